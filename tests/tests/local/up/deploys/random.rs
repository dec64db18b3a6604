//! Good and bad edits of many apps under load, with restarts and kills of Zeroscale in between.
//!
//! `ZEROSCALE_TEST_SEED` and `ZEROSCALE_TEST_STEPS` choose another or a longer run.

use super::*;
use fastrand::Rng;
use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

const APPS: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Edit {
    Good,
    Crashing,
    Hanging,
    FailingRelease,
    UnknownKey,
    NotYaml,
    Empty,
    /// Its writer stops in the middle, and closes it in a later step.
    HalfWritten,
    /// `zeroscale restart`, without an edit.
    Restart,
}

const EDITS: [Edit; 10] = [
    Edit::Good,
    Edit::Good,
    Edit::Crashing,
    Edit::Hanging,
    Edit::FailingRelease,
    Edit::UnknownKey,
    Edit::NotYaml,
    Edit::Empty,
    Edit::HalfWritten,
    Edit::Restart,
];

/// What the test knows of one app.
struct Model {
    name: String,
    serving: String,
    /// Its file describes the version that serves.
    is_current: bool,
    /// Its open file, the rest of the text, and that text's version.
    writer: Option<(std::fs::File, String, String)>,
}

/// Its first half is valid too, and would serve the version `unset`.
fn halves(name: &str, app: &Value) -> (String, String) {
    let keys = app.as_object().unwrap().iter().filter(|(key, _)| *key != "command");
    let rest = keys.map(|(key, value)| format!("    {key}: {value}\n")).collect();
    (format!("apps:\n  {name}:\n    command: {}\n", app["command"]), rest)
}

/// Requests may fail only while `outages` is odd, or if it has changed meanwhile.
async fn client(address: SocketAddr, name: String, outages: Arc<AtomicUsize>, stop: CancellationToken) -> usize {
    let mut served = 0;
    while !stop.is_cancelled() {
        let before = outages.load(Ordering::SeqCst);
        match Request::get("").body(1).send_to(&format!("{name}.localhost"), address).await {
            Ok(response) if response.is_good() => {
                assert!(response.text.contains("\r\n\r\ngood-"), "{name}: {}", response.text);
                served += 1;
            }
            failed => {
                let is_excused = before % 2 == 1 || outages.load(Ordering::SeqCst) != before;
                assert!(is_excused, "{name}: {:?}", failed.map(|response| response.text));
            }
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    served
}

struct Run {
    host: Host,
    random: Rng,
    apps: Vec<Model>,
    outages: Arc<AtomicUsize>,
}

impl Run {
    async fn processes(&self) -> BTreeMap<String, String> {
        let mut all = BTreeMap::new();
        for Model { name, serving, .. } in &self.apps {
            let process = self.host.process(name).await;
            assert!(process.starts_with(&format!("{serving} ")), "{name} serves {process}, and not {serving}");
            all.insert(name.clone(), process);
        }
        all
    }

    /// Makes an edit, and returns the version that it should bring.
    fn edit(&mut self, index: usize, edit: Edit, step: usize) -> Option<String> {
        let model = &mut self.apps[index];
        if let Some((mut writer, rest, version)) = model.writer.take() {
            writer.write_all(rest.as_bytes()).unwrap();
            return Some(version);
        }
        let kind = match edit {
            Edit::Crashing => "crash",
            Edit::Hanging => "hang",
            Edit::FailingRelease => "unmigrated",
            Edit::Good | Edit::HalfWritten | Edit::Restart => "good",
            Edit::UnknownKey | Edit::NotYaml | Edit::Empty => "invalid",
        };
        let version = format!("{kind}-{step}");
        let (first, rest) = halves(&model.name, &with_release(&version));
        let path = self.host.path(&format!("{}.yaml", model.name));
        let text = match edit {
            Edit::HalfWritten => {
                let mut writer = std::fs::File::create(path).unwrap();
                writer.write_all(first.as_bytes()).unwrap();
                model.writer = Some((writer, rest, version));
                return None;
            }
            Edit::UnknownKey => format!("{first}{rest}    colour: blue\n"),
            Edit::NotYaml => format!("{first}{rest}    hosts: [\n"),
            Edit::Empty => String::new(),
            _ => first + &rest,
        };
        if self.random.bool() {
            std::fs::write(path, text).unwrap()
        } else {
            write_atomically(&path, &text)
        }
        (kind == "good").then_some(version)
    }

    async fn interrupt(&mut self) {
        // The pause is part of the input: it chooses the step of the deploy that is cut short.
        tokio::time::sleep(Duration::from_millis(self.random.u64(..700))).await;
        self.outages.fetch_add(1, Ordering::SeqCst);
        self.host.restart(if self.random.bool() { Signal::KILL } else { Signal::TERM }).await;
        self.outages.fetch_add(1, Ordering::SeqCst);
    }

    async fn step(&mut self, step: usize, edit: Edit) {
        let index = self.random.usize(..APPS);
        let name = self.apps[index].name.clone();
        let is_interrupted = self.random.u8(..3) == 0;
        println!("step {step}: {edit:?} of {name}, interrupted: {is_interrupted}");
        let mut before = self.processes().await;
        let released_before = self.host.releases().len();
        let is_restart = edit == Edit::Restart && self.apps[index].is_current;
        let expected = if is_restart {
            self.host.output(&format!("restart {name}")).await;
            Some(self.apps[index].serving.clone())
        } else {
            self.edit(index, edit, step)
        };
        if is_interrupted {
            self.interrupt().await;
        }
        let limit = if self.apps[index].writer.is_some() { "300ms" } else { "1m" };
        let outcome = command(self.host.instance(), &format!("rollout-status {name} --timeout {limit}")).await;
        assert_eq!(outcome.status.code(), Some(if expected.is_some() { 0 } else { 1 }), "{outcome:?}");

        // A command that Zeroscale's end has cut short, or whose success it has not saved, runs again.
        let released = &self.host.releases()[released_before..];
        let most = if is_interrupted && !is_restart { 2 } else { 1 };
        assert!(released.len() <= most && released.iter().all(|line| line.starts_with(&name)), "{released:?}");
        self.apps[index].is_current = expected.is_some();
        if let Some(version) = expected {
            assert!(!released.is_empty() && released.iter().all(|line| line.ends_with(&version)), "{released:?}");
            self.apps[index].serving = version;
        }
        let mut after = self.processes().await;
        before.remove(&name);
        after.remove(&name);
        assert!(is_interrupted || after == before, "{before:?} became {after:?}");
    }
}

#[tokio::test]
async fn every_app_keeps_serving_no_other_restarts_no_release_repeats_and_each_exit_status_is_true() {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let random = Rng::with_seed(number("ZEROSCALE_TEST_SEED", 1));
    let mut run = Run { host: Host::new().await, random, apps: Vec::new(), outages: Arc::default() };
    let stop = CancellationToken::new();
    let mut clients = JoinSet::new();
    for index in 0..APPS {
        let name = format!("app-{index}");
        run.host.deploy(&name, with_release("good-first")).await;
        clients.spawn(client(run.host.address, name.clone(), run.outages.clone(), stop.clone()));
        run.apps.push(Model { name, serving: "good-first".to_owned(), is_current: true, writer: None });
    }
    let mut edits = Vec::from_iter(EDITS.into_iter().cycle().take(number("ZEROSCALE_TEST_STEPS", 30) as usize));
    run.random.shuffle(&mut edits);
    for (step, edit) in edits.into_iter().enumerate() {
        run.step(step, edit).await;
    }
    stop.cancel();
    let served: usize = clients.join_all().await.into_iter().sum();
    println!("figure: {served} requests, {} restarts of Zeroscale", run.host.instances.len() - 1);
}
