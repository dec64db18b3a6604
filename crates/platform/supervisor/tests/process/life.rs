//! Starting, restarting and removing pods.

use crate::support::{Harness, NEVER, apps, http_check};
use model::service::{Path, PodState, Snapshot};
use std::collections::BTreeSet;
use std::time::Duration;

#[tokio::test]
async fn pods_come_and_go_as_they_are_wanted() {
    let harness = Harness::start(apps::plain());
    assert_eq!(harness.snapshot().version, 1);
    assert!(harness.view().pods.is_empty());
    harness.hold(&[]);

    harness.want(1).await;
    let first = harness.until_ready(1).await.remove(0);
    assert!(first.name.starts_with("web-"));
    assert!(first.start_took.is_some_and(|took| took > Duration::ZERO));

    harness.want(3).await;
    let three = harness.until_ready(3).await;
    assert_eq!(three[0], first);
    let ports: BTreeSet<u16> = three.iter().map(|pod| pod.address.port()).collect();
    assert_eq!(ports.len(), 3, "each has its own port");

    // The named pod goes before the youngest.
    harness.order(2, Path::Activator, &[&first]).await;
    assert_eq!(harness.until_ready(2).await, three[1..]);
    harness.want(1).await;
    assert_eq!(harness.until_ready(1).await, three[1..2]);
    harness.want(0).await;
    harness.until_ready(0).await;
    harness.end().await;
}

#[tokio::test]
async fn a_terminating_pod_never_comes_back() {
    let harness = Harness::start(apps::plain());
    harness.want(1).await;
    let first = harness.until_ready(1).await.remove(0);
    harness.want(0).await;
    harness.until("it leaves", |view| view.pods[0].state == PodState::Terminating).await;
    harness.want(1).await;
    let both = harness
        .until("another one beside it", |view| view.pods.len() == 2 && view.pods[1].state == PodState::Ready)
        .await;
    assert_eq!(both.pods[0].name, first.name);
    assert_eq!(both.pods[0].state, PodState::Terminating);
    assert_ne!(both.pods[1].name, first.name);
    harness.end().await;
}

#[tokio::test]
async fn the_path_is_switched_with_the_next_snapshot() {
    let harness = Harness::start(apps::plain());
    let before = harness.view();
    assert_eq!(before.path, Path::Activator);
    harness.order(0, Path::Direct, &[]).await;
    let after = harness.until("the direct path", |view| view.path == Path::Direct).await;
    assert!(after.path_since > before.path_since);
    let version = harness.snapshot().version;
    // The same order again changes nothing, so nothing is published.
    harness.order(0, Path::Direct, &[]).await;
    harness.order(0, Path::Activator, &[]).await;
    harness.until("the first path", |view| view.path == Path::Activator).await;
    assert_eq!(harness.snapshot().version, version + 1);
    harness.end().await;
}

#[tokio::test]
async fn the_app_gets_its_port_and_its_names() {
    let app = apps::python(
        r#"
names = ["PORT", "K_SERVICE", "K_REVISION", "K_CONFIGURATION", "EXTRA", "ZEROSCALE_POD"]
log("seen: " + " ".join(os.environ[name] for name in names))
log("stdin: %d" % len(sys.stdin.read()))
log("group: %s" % (os.getpgid(0) == os.getpid()))
log("inherited: %s" % ("PATH" in os.environ))
log("mine: " + sys.argv[2] + " in " + os.getcwd())
serve(listen())
"#,
    );
    let mut app = app;
    app.push("--bind=127.0.0.1:{port}/{port}".into());
    let harness = Harness::with(app, |config| {
        let env = &mut config.apps[0].env;
        env.push(("EXTRA".into(), "more".into()));
        env.push(("PORT".into(), "1".into()));
    });
    harness.want(1).await;
    let pod = harness.until_ready(1).await.remove(0);
    let port = pod.address.port();
    harness.until_logged("mine: ").await;
    let logged = harness.lines();
    let has = |line: String| assert!(logged.contains(&line), "{line} not in {logged:#?}");
    has(format!("out: seen: {port} web web web-config more {}", pod.name));
    has("out: stdin: 0".into());
    has("out: group: True".into());
    has("out: inherited: True".into());
    let dir = harness.dir.path().display();
    has(format!("out: mine: --bind=127.0.0.1:{port}/{port} in {dir}"));
    harness.end().await;
}

#[tokio::test]
async fn a_crashed_app_is_started_again_under_its_pods_name() {
    let app = apps::python(r#"note_pid("pid"); serve(listen())"#);
    let harness = Harness::start(app);
    harness.want(1).await;
    let before = harness.until_ready(1).await.remove(0);
    let pid = harness.pid_in("pid").await;
    apps::signal(pid, "KILL");
    harness.until("no ready pod", |view| view.ready_pods().count() == 0).await;
    let after = harness.until_ready(1).await.remove(0);
    assert_eq!(after.name, before.name);
    assert_ne!(after.address, before.address, "a new port at each start");
    assert_ne!(harness.pid_in("pid").await, pid);
    let logged = harness.lines();
    let closed = format!("sidecar: {} closed", before.address.port());
    assert!(logged.contains(&closed), "{logged:#?}");
    assert_eq!(harness.view().start_failure, None, "one crash is no failed start");
    harness.end().await;
}

#[tokio::test]
async fn a_pod_that_fails_its_readiness_path_gets_no_new_work_until_it_passes() {
    let app = apps::python(
        r#"
server = listen()
while True:
    connection, _ = server.accept()
    request = connection.recv(4096)
    asked = request.startswith(b"GET /ready?x=1 HTTP/1.1\r\n") and b"\r\nHost: 127.0.0.1" in request
    good = asked and os.path.exists("good")
    line = b"HTTP/1.1 204 Fine" if good else b"HTTP/1.1 503 Not now"
    connection.sendall(line + b"\r\nConnection: close\r\n\r\n")
    connection.close()
"#,
    );
    let harness = Harness::with(app, |config| {
        config.apps[0].readiness = http_check("/ready?x=1");
        config.apps[0].probing.period = Duration::from_millis(20);
    });
    let good = harness.dir.path().join("good");
    harness.want(1).await;
    harness.until_logged("opened").await;
    assert_eq!(harness.view().ready_pods().count(), 0);
    std::fs::write(&good, "").unwrap();
    let first = harness.until_ready(1).await.remove(0);
    std::fs::remove_file(&good).unwrap();
    let unready = harness.until("not ready", |view| view.ready_pods().count() == 0).await;
    assert_eq!(unready.pods[0].state, PodState::Starting);
    assert_eq!(unready.pods[0].address, first.address, "the process is the same");
    std::fs::write(&good, "").unwrap();
    let again = harness.until_ready(1).await.remove(0);
    assert_eq!((again.address, again.start_took), (first.address, first.start_took));
    harness.end().await;
}

#[tokio::test]
async fn pods_over_the_limit_are_counted_until_no_longer_wanted() {
    let harness = Harness::with(apps::plain(), |config| config.max_pods = 2);
    harness.hold(&[]);
    harness.want(5).await;
    harness.until_ready(2).await;
    let mut world = harness.platform.snapshots.clone();
    let over_limit = |world: &Snapshot| world.revisions[&crate::support::web()].over_limit;
    let waiting = world.wait_for(|world| over_limit(world) == 3);
    tokio::time::timeout(crate::support::DEADLINE, waiting).await.unwrap().unwrap();
    harness.want(1).await;
    harness.until_ready(1).await;
    let none = world.wait_for(|world| over_limit(world) == 0);
    tokio::time::timeout(crate::support::DEADLINE, none).await.unwrap().unwrap();
    harness.end().await;
}

#[tokio::test]
async fn initial_pods_are_there_from_the_first_snapshot_on() {
    let harness = Harness::with(apps::plain(), |config| config.apps[0].initial = 2);
    let pods = harness.view().pods.clone();
    assert_eq!(pods.len(), 2);
    assert!(pods.iter().all(|pod| pod.state == PodState::Starting && pod.address.port() == 0));
    harness.until_ready(2).await;
    harness.end().await;
}

/// A starting app has a probe interval of its own, whose length the supervisor's unit tests check.
#[tokio::test]
async fn a_pod_is_ready_soon_after_its_app_listens() {
    let app = apps::python(
        r#"
log("up")
while not os.path.exists("go"):
    time.sleep(0.002)
serve(listen())
"#,
    );
    let harness = Harness::with(app, |config| config.apps[0].probing.period = NEVER);
    harness.want(1).await;
    harness.until_logged("up").await;
    assert_eq!(harness.view().ready_pods().count(), 0);
    std::fs::write(harness.dir.path().join("go"), "").unwrap();
    harness.until_ready(1).await;
    harness.end().await;
}
