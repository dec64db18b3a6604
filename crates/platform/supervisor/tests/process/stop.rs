//! Stopping a pod: drain, SIGTERM, then SIGKILL.

use crate::support::{Harness, apps};
use model::service::PodState;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// An app that logs SIGTERM and exits.
fn graceful_app() -> Vec<std::ffi::OsString> {
    apps::python(
        r#"
def leave(*_):
    log("got TERM")
    sys.exit(0)
on_term(leave)
server = listen()
note_pid("pid")
serve(server)
"#,
    )
}

#[tokio::test]
async fn a_held_pod_is_not_stopped_until_released() {
    let harness = Harness::start(graceful_app());
    harness.want(1).await;
    let pod = harness.until_ready(1).await.remove(0);
    let pid = harness.pid_in("pid").await;
    harness.hold(&[&pod]);
    harness.want(0).await;
    harness.until("it leaves", |view| view.pods[0].state == PodState::Terminating).await;
    // Starting and stopping another pod takes long enough for this one to have stopped too.
    harness.want(1).await;
    harness.until("another", |view| view.ready_pods().count() == 1).await;
    harness.want(0).await;
    harness.until("the other one gone", |view| view.pods.len() == 1).await;
    assert!(apps::runs(pid));
    assert_eq!(harness.lines().iter().filter(|line| line.contains("got TERM")).count(), 1);

    harness.hold(&[]);
    harness.until_ready(0).await;
    apps::until_gone(&[pid]).await;
    let logged = harness.lines();
    let closed = format!("sidecar: {} closed", pod.address.port());
    let closed = logged.iter().position(|line| *line == closed).unwrap();
    let term = logged.iter().rposition(|line| line.contains("got TERM")).unwrap();
    assert!(closed < term, "the sidecar closes before the app: {logged:#?}");
    harness.end().await;
}

#[tokio::test]
async fn a_drain_times_out() {
    let harness = Harness::with(graceful_app(), |config| {
        let spec = Arc::make_mut(&mut config.apps[0].spec);
        spec.timeouts.total = Duration::from_millis(50);
        spec.timeouts.upgrade = Some(Duration::from_millis(100));
    });
    harness.want(1).await;
    let pod = harness.until_ready(1).await.remove(0);
    harness.hold(&[&pod]);
    let began = Instant::now();
    harness.want(0).await;
    harness.until_ready(0).await;
    assert!(began.elapsed() >= Duration::from_millis(100), "tunnels have the longer limit");
    harness.end().await;
}

#[tokio::test]
async fn an_app_that_ignores_term_is_killed() {
    let app = apps::python(r#"on_term(signal.SIG_IGN); server = listen(); note_pid("pid"); serve(server)"#);
    // The setting is above the default of 10 s, so the lower limit shows that it applies.
    let stop_timeout = Duration::from_secs(11);
    let harness = Harness::with(app, |config| Arc::make_mut(&mut config.apps[0].spec).stop_timeout = stop_timeout);
    harness.hold(&[]);
    harness.want(1).await;
    harness.until_ready(1).await;
    let pid = harness.pid_in("pid").await;
    let began = Instant::now();
    harness.want(0).await;
    harness.until_ready(0).await;
    let took = began.elapsed();
    assert!(took >= stop_timeout, "{took:?}");
    assert!(!apps::exists(pid));
    harness.end().await;
}

#[tokio::test]
async fn an_app_whose_name_is_cut_inside_a_letter_is_killed() {
    let app = apps::python(
        r#"
with open("/proc/self/comm", "wb") as name:
    name.write("интернет-магазин".encode())
on_term(signal.SIG_IGN)
server = listen()
note_pid("pid")
serve(server)
"#,
    );
    let stop_timeout = Duration::from_millis(100);
    let harness = Harness::with(app, |config| Arc::make_mut(&mut config.apps[0].spec).stop_timeout = stop_timeout);
    harness.hold(&[]);
    harness.want(1).await;
    harness.until_ready(1).await;
    let pid = harness.pid_in("pid").await;
    harness.want(0).await;
    harness.until("it is gone", |view| view.pods.is_empty()).await;
    assert!(!std::path::Path::new(&format!("/proc/{pid}")).exists());
}

#[tokio::test]
async fn the_grace_period_outlasts_the_main_process() {
    // The main process exits on SIGTERM, and its child takes a moment longer to clean up.
    let app = apps::python(
        r#"
def leave(*_):
    on_term(lambda *_: log("signalled twice"))
    time.sleep(0.15)
    log("tidied up")
    os._exit(0)
if os.fork() == 0:
    on_term(leave)
    note_pid("child")
    # Python runs the handler of a signal that comes just before a sleep only after that sleep.
    while True:
        time.sleep(0.05)
server = listen()
while not os.path.exists("child"):
    time.sleep(0.002)
serve(server)
"#,
    );
    let harness = Harness::start(app);
    harness.hold(&[]);
    harness.want(1).await;
    harness.until_ready(1).await;
    let child = harness.pid_in("child").await;
    harness.want(0).await;
    harness.until_ready(0).await;
    harness.until_logged("tidied up").await;
    apps::until_gone(&[child]).await;
    assert!(!harness.lines().iter().any(|line| line.contains("signalled twice")));
    harness.end().await;
}

#[tokio::test]
async fn a_starting_pod_that_is_not_wanted_any_more_ends_at_once() {
    let app = apps::python(r#"note_pid("pid"); time.sleep(1000)"#);
    let harness = Harness::start(app);
    harness.want(1).await;
    let pid = harness.pid_in("pid").await;
    // No `Holding` is published, because a pod that was never ready needs no drain.
    harness.want(0).await;
    harness.until_ready(0).await;
    assert!(!apps::exists(pid));
    harness.end().await;
}

#[tokio::test]
async fn shutdown_stops_held_pods_too() {
    let harness = Harness::start(graceful_app());
    harness.want(3).await;
    let pods = harness.until_ready(3).await;
    harness.hold(&pods.iter().collect::<Vec<_>>());
    let log = Arc::clone(&harness.log);
    harness.end().await;
    let logged = log.lock().unwrap();
    assert_eq!(logged.iter().filter(|line| line.contains("got TERM")).count(), 3, "{logged:#?}");
    assert_eq!(logged.iter().filter(|line| line.ends_with("closed")).count(), 3, "{logged:#?}");
}
