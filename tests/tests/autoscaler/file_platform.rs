//! The file platform: activators and autoscalers that stand alone, their file
//! rewritten under load, and the whole loop over several processes.

use model::service::Snapshot;
use runtime::clock;
use runtime::net::fds::Budget;
use snapshot_file::follow::follow;
use snapshot_file::{Health, Source};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tests::support::host::Host;
use tests::support::*;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// What the revision says beside its pods, so that the loop takes seconds.
const REVISION: &str = "  containerConcurrency: 1
  scale: {window: 6s, grace: 0s, activation: 1, max: 3}
";

/// What clients have met.
#[derive(Default)]
struct Tally {
    sent: AtomicUsize,
    lost: std::sync::Mutex<Vec<String>>,
    over: AtomicBool,
}

/// One request after another through an activator, until it is over.
async fn client(address: SocketAddr, tally: Arc<Tally>) {
    while !tally.over.load(Ordering::SeqCst) {
        tally.sent.fetch_add(1, Ordering::SeqCst);
        let response = read_until(&mut send(address, GET).await, "\r\n\r\nok").await;
        if !response.starts_with("HTTP/1.1 200") {
            tally.lost.lock().unwrap().push(response);
        }
    }
}

/// An activator that follows a snapshot file.
struct Follower {
    address: SocketAddr,
    world: watch::Receiver<Arc<Snapshot>>,
    health: watch::Receiver<Health>,
}

impl Follower {
    async fn start(path: &Path) -> Follower {
        let (followed, _routes) = follow(Source { path: path.to_owned(), now: clock::now }, std::future::pending());
        let activator = TestActivator::empty(Budget::unlimited(), |_| {}).await;
        let mut world = followed.latest.clone();
        let first = timeout(TIMEOUT, world.wait_for(|world| world.version > 0)).await.unwrap().unwrap().clone();
        activator.apply(Snapshot::clone(&first)).await;
        let address = activator.address;
        tokio::spawn(async move {
            while world.changed().await.is_ok() {
                let snapshot = Snapshot::clone(&world.borrow_and_update());
                activator.apply(snapshot).await;
            }
        });
        Follower { address, world: followed.latest, health: followed.health }
    }
}

async fn bad(activators: &mut [Follower], path: &Path, content: &str, why: &str) {
    let before: Vec<u64> = activators.iter().map(|one| one.health.borrow().bad).collect();
    // As an editor or a script does that knows no better.
    std::fs::write(path, content).unwrap();
    for (one, before) in activators.iter_mut().zip(before) {
        let kept = one.world.borrow().version;
        let told = timeout(TIMEOUT, one.health.wait_for(|health| health.bad > before)).await;
        let told = told.expect("it is told").expect("it runs").clone();
        assert!(told.fault.as_ref().is_some_and(|fault| fault.contains(why)), "{told:?}");
        assert_eq!((told.bad, one.world.borrow().version), (before + 1, kept), "{why}: once, and nothing changed");
    }
}

async fn good(activators: &mut [Follower], path: &Path, pods: &[PodEntry<'_>]) {
    let text = snapshot_text("  containerConcurrency: 2\n", pods);
    let before: Vec<u64> = activators.iter().map(|one| one.health.borrow().good).collect();
    write_atomically(path, &text);
    for (one, before) in activators.iter_mut().zip(before) {
        timeout(TIMEOUT, one.health.wait_for(|health| health.good > before)).await.expect("taken in").expect("it runs");
    }
}

#[tokio::test]
async fn no_request_is_lost_while_the_file_is_rewritten_under_load() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("world.yaml");
    let (app, mut lines) = (App::slow(Duration::from_millis(10)).await, Vec::new());
    for name in ["p0", "p1", "p2", "p3", "p4", "p5"] {
        lines.push((name, TestSidecar::start(app.address, 2).await.address, "ready"));
    }
    // One never becomes ready; one is said to be, and nobody listens there.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (never, dead) = (("never", silent.local_addr().unwrap(), "starting"), ("dead", closed_address(), "ready"));

    write_atomically(&path, &snapshot_text("  containerConcurrency: 2\n", &lines));
    let mut activators = [Follower::start(&path).await, Follower::start(&path).await];
    let tally = Arc::new(Tally::default());
    let clients: Vec<_> = (0..12).map(|n| tokio::spawn(client(activators[n % 2].address, tally.clone()))).collect();
    until("requests are served", || app.received() > 20).await;

    let whole = snapshot_text("  containerConcurrency: 2\n", &lines);
    let half = &whole[..whole.find("  - {name: p3").unwrap()];
    for round in 0..8_usize {
        let with = |keep: &dyn Fn(usize) -> bool| -> Vec<PodEntry> {
            let some = lines.iter().enumerate().filter(|(n, _)| keep(*n)).map(|(_, line)| *line);
            some.chain([never, dead]).collect()
        };
        good(&mut activators, &path, &with(&|n| (n + round) % 3 != 0)).await;
        good(&mut activators, &path, &with(&|n| (n + round) % 2 == 0)).await;
        let mut ending = with(&|_| true);
        ending[round % 6].2 = "terminating";
        good(&mut activators, &path, &ending).await;
        match round % 4 {
            0 => bad(&mut activators, &path, "", "empty").await,
            1 => bad(&mut activators, &path, "revisions:\n- name: [\n...\n", "line").await,
            2 => bad(&mut activators, &path, half, "half").await,
            _ => bad(&mut activators, &path, &whole.replace("fallback", "falback"), "unknown field `falback`").await,
        }
        let before = app.received();
        until("requests are served all the same", || app.received() > before + 10).await;
        // No pod at all for a moment: all are held.
        good(&mut activators, &path, &[never]).await;
        sleep(Duration::from_millis(50)).await;
        good(&mut activators, &path, &with(&|_| true)).await;
    }
    until("enough requests are sent", || tally.sent.load(Ordering::SeqCst) > 200).await;
    tally.over.store(true, Ordering::SeqCst);
    for client in clients {
        timeout(TIMEOUT, client).await.expect("each has its answer").unwrap();
    }
    let lost = tally.lost.lock().unwrap();
    assert!(lost.is_empty(), "{} of {}: {:?}", lost.len(), tally.sent.load(Ordering::SeqCst), lost.first());
}

#[tokio::test]
async fn from_zero_and_back_over_three_processes() {
    // Before anything is timed: it may have to be built.
    binaries::queue_proxy().and_then(|_| binaries::testapp()).unwrap();
    let files = PlatformFiles::default();
    let autoscaler = AutoscalerProcess::start(&files, &[], &[]);
    let (stats, admin) = (autoscaler.port("stats"), autoscaler.port("admin"));
    loop {
        let health = get(admin, "/healthz", "").await;
        assert!(health.starts_with("HTTP/1.1 503"), "{health}");
        if health.contains("No such file") {
            break;
        }
    }
    let variables = [
        ("CONTAINER_CONCURRENCY", "1"),
        ("SERVING_NAMESPACE", "default"),
        ("SERVING_REVISION", "rev"),
        ("ZEROSCALE_STATS_ADDR", &stats.to_string()),
        ("ZEROSCALE_DRAIN_SETTLE", "200ms"),
    ];
    let host = Host::start(&files, REVISION, Duration::from_millis(300), &variables);
    let activator = ActivatorProcess::reporting(&files, "activator-1", stats).await;
    let door = activator.http;
    poll(TIMEOUT, async || get(admin, "/healthz", "").await, |health| health.starts_with("HTTP/1.1 200"))
        .await
        .unwrap();
    for round in 1..=2 {
        assert_eq!(host.pods(), 0);
        let began = Instant::now();
        let responses: Vec<_> = (0..3)
            .map(|_| tokio::spawn(async move { read_until(&mut send(door, GET).await, "\r\n\r\n").await }))
            .collect();
        for response in responses {
            let response = response.await.unwrap();
            assert!(response.starts_with("HTTP/1.1 200"), "{response}");
        }
        println!("round {round}: three requests from zero took {:?}", began.elapsed());
        assert!(host.started() >= round && host.pods() > 0);
        let status = get(admin, "/status", "").await;
        assert!(status.contains("\"revision\":\"default/rev\"") && status.contains("\"fault\":null"), "{status}");
        // A window of 6 s, and the drain.
        poll(TIMEOUT, async || host.pods(), |pods| *pods == 0).await.expect("it returns to zero");
    }
    let metrics = get(admin, "/metrics", "").await;
    for name in ["zeroscale_autoscaler_stat_messages_total{call=\"report\"}", "zeroscale_file_good 1"] {
        assert!(metrics.contains(name), "{name}: {metrics}");
    }
    activator.assert_stops().await;
    autoscaler.assert_stops().await;
}

#[tokio::test]
async fn a_failed_start_names_its_cause_and_exits_1() {
    let binary = binaries::autoscaler().unwrap();
    let faults = [("ZEROSCALE_TICK", "soon"), ("ZEROSCALE_STATS_LISTEN", "x")];
    let process = Process::spawn(Command::new(binary).args(["--colour", "red"]).env_clear().envs(faults));
    let (code, text) = (process.exit_code().await, process.lines().join("\n"));
    assert_eq!(code, 1);
    for name in
        ["ZEROSCALE_TICK", "ZEROSCALE_STATS_LISTEN", "ZEROSCALE_SNAPSHOT_FILE", "ZEROSCALE_ORDER_FILE", "--colour"]
    {
        assert!(text.contains(name), "{name}: {text}");
    }
    let files = PlatformFiles::default();
    let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let process = AutoscalerProcess::start(&files, &[], &[("ZEROSCALE_STATS_LISTEN", &address)]);
    let (code, lines) = (process.exit_code().await, process.lines());
    assert!(code == 1 && lines.join("\n").contains(&address), "{lines:?}");
}
