mod api;
mod check;
mod hanging_webhook;
mod load;
mod namespace;
mod readers;
mod state;
mod streams;
mod system;
#[path = "../../../../src/support/task.rs"]
#[allow(dead_code, unreachable_pub, reason = "the other tests export all of it")]
mod task;

pub(crate) use api::*;
pub(crate) use hanging_webhook::*;
pub(crate) use load::*;
pub(crate) use namespace::*;
pub(crate) use readers::*;
pub(crate) use serde_json::{Value, json};
pub(crate) use streams::*;
pub(crate) use system::*;

use std::io::Write;
use std::ops::{Range, RangeInclusive};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

pub(crate) const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

pub(crate) fn is_full() -> bool {
    std::env::var_os("ZEROSCALE_TEST_FULL").is_some()
}

/// The count for CI, or the one for `--full`.
pub(crate) fn count(small: usize, full: usize) -> usize {
    if is_full() { full } else { small }
}

#[track_caller]
pub(crate) fn until(what: &str, holds: impl FnMut() -> bool) {
    until_with_pauses(what, Duration::from_millis(200)..=Duration::from_secs(3), holds);
}

/// [`until`] with pauses that grow within this range.
#[track_caller]
pub(crate) fn until_with_pauses(what: &str, pauses: RangeInclusive<Duration>, mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed().as_secs() < count(150, 900) as u64, "timed out waiting for: {what}");
        std::thread::sleep((began.elapsed() / 20).clamp(*pauses.start(), *pauses.end()));
    }
}

pub(crate) fn in_parallel(all: Range<usize>, work: impl Fn(usize) + Sync) {
    std::thread::scope(|scope| {
        for lane in 0..4 {
            let (all, work) = (all.clone(), &work);
            scope.spawn(move || all.skip(lane).step_by(4).for_each(work));
        }
    });
}

/// Runs a shell command in the repository. Returns its output, or on failure all that it printed.
pub(crate) fn try_sh(command: &str, input: &[u8]) -> Result<String, String> {
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).current_dir(ROOT).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = shell.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    let output = child.wait_with_output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        Ok(stdout)
    } else {
        Err(format!("{stdout}{}", String::from_utf8_lossy(&output.stderr)))
    }
}

#[track_caller]
pub(crate) fn sh(command: &str) -> String {
    try_sh(command, b"").expect(command)
}

/// Runs a `zeroscale ui` command until an activator has reported, and returns that update of the page.
pub(crate) fn dashboard(command: &str) -> Value {
    parse(&sh(&format!(
        r#"out=$(mktemp); {command} >$out & trap "kill $!; rm $out" EXIT
        update() {{ curl -s --noproxy '*' "$(sed 's/.* //; s/?/api\/updates?/' $out)"; }}
        for _ in $(seq 60); do sleep 0.5; update | grep '"held":0' && exit; done; update; exit 1"#
    )))
}

pub(crate) fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

pub(crate) fn merged(mut base: Value, patch: Value) -> Value {
    json_patch::merge(&mut base, &patch);
    base
}

#[track_caller]
pub(crate) fn parse(text: &str) -> Value {
    serde_json::from_str(text).expect(text)
}

#[track_caller]
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

#[track_caller]
pub(crate) fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "`{part}` is not in: {text}");
}

#[track_caller]
pub(crate) fn assert_none_lost(what: &str, report: &Value) {
    println!("figure: {what}: {report}");
    assert!(report["ok"].as_u64() > Some(0) && report["failures"] == json!({}), "{what}: {report}");
}

/// The part for Kubernetes of a page of the manual, such as `tasks/upgrade`.
pub(crate) fn task_example(page: &str) -> task::Example {
    task::Example::of(&sh(&format!("cat docs/{page}.md")), task::Platform::Kubernetes).unwrap()
}

impl Namespace {
    /// Pastes that part into a shell whose default namespace this is.
    #[track_caller]
    pub(crate) fn do_task(&self, page: &str) {
        let example = task_example(page);
        let folder = tempfile::tempdir().unwrap();
        let setup = format!(r#"cd {}; kubectl() {{ command kubectl -n {} "$@"; }}"#, folder.path().display(), self.0);
        let script = example.script.replace("-n default", &format!("-n {}", self.0));
        example.assert_printed(&sh(&format!("set -e; {setup}\n{script}")));
    }
}
