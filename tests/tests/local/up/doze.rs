//! Dozing under `run` and `up`, in real cgroups.

use super::*;
use crate::support::{body, python, run};
use jiff::{SignedDuration, Timestamp};
use tests::support::swap::Swap;

/// Holds 64 MiB, notes each request's path, and reads all of its memory for `/all`.
const APP: &str = "heap = bytearray(os.urandom(1 << 20)) * 64
def respond(path):
    print(path, file=open('requests', 'a'))
    return (500 if path == '/bad' else 200), (heap.count(heap[:64]) if path == '/all' else os.getpid())
serve(listen(), respond)";

/// For an app of up to 256 MiB.
const PAGE_OUT_DEADLINE: SignedDuration = SignedDuration::from_secs(2);

/// The time of the first log line that contains `text`.
async fn logged_at(instance: &Instance, text: &str) -> Timestamp {
    wait_for(text, async || instance.output().contains(text)).await.unwrap();
    let output = instance.output();
    let line = output.lines().find(|line| line.contains(text)).unwrap();
    line.split_once(' ').unwrap().0.parse().unwrap()
}

async fn revision(instance: &Instance) -> Value {
    serde_json::from_str::<Value>(&output(instance, "status --json").await).unwrap()[0]["revisions"][0].take()
}

/// The doze in the status, once it has a result.
async fn until_dozing(instance: &Instance) -> Value {
    let mut doze = Value::Null;
    let has_result = async || {
        doze = revision(instance).await["doze"].take();
        doze["summary"].as_str().is_some_and(|summary| summary != "paging out")
    };
    wait_for("the pod dozes", has_result).await.unwrap();
    doze
}

#[tokio::test]
#[ignore = "needs root, to add swap"]
async fn a_dozing_app_is_paged_out_stays_whole_and_wakes_in_the_same_process() {
    let Some(_swap) = Swap::add(concat!(env!("CARGO_MANIFEST_DIR"), "/hold-swap"), 512) else { return };
    let instance = run("--name web --window 6s --doze 1h --doze-warm /one --doze-warm /two?a=b", APP).await;
    let pid = body(&instance, "/first").await;
    let cgroups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap();
    assert!(cgroups.contains(&format!("/zeroscale-{}-web-", instance.pid())), "{cgroups}");
    let doze = until_dozing(&instance).await;
    assert!(doze["before_mib"].as_u64() >= Some(64) && doze["after_mib"].as_u64() < Some(32), "{doze}");
    assert_eq!(doze["problems"], json!({}));
    let requests = std::fs::read_to_string(instance.file("requests")).unwrap();
    let warm_up = "/one\n".repeat(3) + &"/two?a=b\n".repeat(3);
    let rounds = requests.matches(&warm_up).count();
    assert_eq!(requests, format!("/first\n{}", warm_up.repeat(rounds)));
    // Only a page-out that a busy disk held until its deadline leaves enough memory to cause the repeat.
    let took = logged_at(&instance, "pod dozing").await.duration_since(logged_at(&instance, r#"reason="doze""#).await);
    assert!(rounds == 1 || (rounds == 2 && took >= PAGE_OUT_DEADLINE), "{rounds} warm-ups in {took:?}");
    for line in ["status web", "why web"] {
        assert!(output(&instance, line).await.contains(doze["summary"].as_str().unwrap()), "{line}");
    }

    assert_eq!((body(&instance, "/all").await, body(&instance, "/").await), ("64".to_owned(), pid));
    wait_for("the pod is awake", async || revision(&instance).await["doze"].is_null()).await.unwrap();
    output(&instance, "sleep web").await;
    let find = ["/sys/fs/cgroup", "-ignore_readdir_race", "-name", &format!("zeroscale-{}-*", instance.pid())];
    assert_eq!(std::process::Command::new("find").args(find).output().unwrap().stdout, b"");
}

#[tokio::test]
async fn a_doze_ends_at_zero_despite_its_warm_up_and_replays() {
    let annotations = json!({
        "autoscaling.knative.dev/window": "6s", "zeroscale.dev/doze": "6s", "zeroscale.dev/doze-warm": "/one, /bad",
    });
    let file = File::with(yaml(&[&annotated(service("web", &python(APP)), annotations)]));
    let (instance, folder) = (file.up("").await, file.folder.path().join("recording"));
    let mut record = zeroscale(["record", "--out", folder.to_str().unwrap()]).unwrap();
    let mut recorder = record.env("XDG_RUNTIME_DIR", instance.file("")).spawn().unwrap();
    assert!(post(instance.address, "web", "/").await.is_good());
    let problems = until_dozing(&instance).await["problems"].take();
    let failure = problems["warm-up-failed"].as_str();
    assert!(
        failure.is_some_and(|it| it.ends_with("/bad failed: status 500")) || problems["no-cgroup"].is_string(),
        "{problems}"
    );
    assert!(output(&instance, "why web").await.contains("zeroscale.dev/doze = "));
    instance.until_zero().await.unwrap();

    instance.signal(rustix::process::Signal::TERM).unwrap();
    assert!(recorder.wait().unwrap().success());
    let explain =
        |more: &[&str]| zeroscale(["explain", folder.to_str().unwrap()]).unwrap().args(more).output().unwrap();
    assert!(explain(&[]).status.success(), "{:?}", explain(&[]));
    assert_eq!(explain(&["--set", "doze=0s"]).status.code(), Some(1));
}

#[tokio::test]
async fn a_dozing_pod_makes_room_for_a_request_to_another_service() {
    let annotations = json!({"autoscaling.knative.dev/window": "6s", "zeroscale.dev/doze": "1h"});
    let [one, two] =
        ["one", "two"].map(|name| annotated(service(name, &python("serve(listen())")), annotations.clone()));
    let file = File::with(yaml(&[&one, &two]));
    let instance = file.up("--max-pods 1 --wait-limit 1h").await;
    assert!(post(instance.address, "one", "/").await.is_good());
    until_dozing(&instance).await;
    assert!(post(instance.address, "two", "/").await.is_good());
    wait_for("the first is at zero", async || revision(&instance).await["wanted"] == 0).await.unwrap();
}

#[test]
fn the_demo_wakes_the_process_that_it_started() {
    let output = zeroscale(["demo", "--doze"]).unwrap().output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let process = |label| Some(text.lines().find(|line| line.starts_with(label))?.split_once("process")?.1);
    assert!(output.status.success() && text.contains("\ndozing "), "{text}");
    assert!(process("cold start").is_some() && process("cold start") == process("wake-up"), "{text}");
}

#[test]
fn a_doze_that_could_not_happen_is_refused() {
    for (flags, error) in [
        ("--doze 1h --min-scale 1", "--doze: needs a minimum scale of 0"),
        ("--doze 1h --worker", "--doze: a worker cannot doze"),
        ("--doze-warm /", "--doze-warm: needs a time"),
        ("--doze 1h --doze-warm health", "--doze-warm: \"health\" must begin with /"),
    ] {
        let output = zeroscale(format!("run {flags} -- true").split(' ')).unwrap().output().unwrap();
        assert!(
            output.status.code() == Some(64) && String::from_utf8_lossy(&output.stderr).contains(error),
            "{output:?}"
        );
    }
    for (warm, is_valid) in [("/a,/b", true), ("[\"/a\", '/b?c=1,2']", true), ("- /a\n- /b\n", true), ("/a b", false)] {
        let annotations = json!({"zeroscale.dev/doze": "1h", "zeroscale.dev/doze-warm": warm});
        let file = File::with(yaml(&[&annotated(service("web", &["true".into()]), annotations)]));
        let output = zeroscale(["check", file.path.to_str().unwrap()]).unwrap().output().unwrap();
        assert_eq!(output.status.success(), is_valid, "{warm}: {output:?}");
    }
}
