//! A platform with real processes, and ways to wait for what it does.

pub(crate) mod apps;
mod sidecar;
mod spec;

use model::moment::Moment;
use model::revision::RevisionId;
use model::service::{Holding, Order, Path, Pod, PodState, Routes, ServiceView, Snapshot};
use runtime::platform::Platform;
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};
use supervisor::config::{App, Check, Config, Links, ReaperCommand, RunningSidecar, SidecarRequest};
use supervisor::{Stream, setup};
use tempfile::TempDir;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

/// The guard against hanging.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);
/// The length of a timer that must not fire.
pub(crate) const NEVER: Duration = Duration::from_secs(3600);

/// The apps' output lines and the sidecars' events, in order.
pub(crate) type Log = Arc<Mutex<Vec<String>>>;

/// A platform with one revision, `default/web`.
pub(crate) struct Harness {
    pub(crate) platform: Platform,
    pub(crate) holding: watch::Sender<Arc<Holding>>,
    pub(crate) shutdown: CancellationToken,
    pub(crate) log: Log,
    /// The working directory of the apps.
    pub(crate) dir: TempDir,
}

/// The harness's only revision.
pub(crate) fn web() -> RevisionId {
    RevisionId::new("default", "web")
}

pub(crate) fn command(words: &[&str]) -> Vec<OsString> {
    words.iter().map(OsString::from).collect()
}

fn reaper() -> ReaperCommand {
    ReaperCommand {
        locks: Vec::new(),
        program: PathBuf::from(env!("CARGO_BIN_EXE_supervisor-host")),
        args: vec!["__guard".into()],
        soft_nofile: None,
    }
}

/// The settings for `default/web` with this command.
pub(crate) fn config_for(command: Vec<OsString>) -> Config {
    let app = App::new(web(), spec::spec(), command);
    // The apps close each connection at once, which looks like a port forwarder without an app behind it.
    Config { wait_for_forwarders: false, keep_stdin_open: false, ..Config::new(vec![app], Routes::default(), reaper()) }
}

pub(crate) fn http_check(path: &str) -> Check {
    Check::Http { path: path.to_owned(), headers: Vec::new() }
}

pub(crate) fn links_without_sidecars() -> Links {
    Links { sidecars: mpsc::channel(1).0, holding: watch::channel(Arc::default()).1, now }
}

fn now() -> Moment {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    Moment::from_unix_nanos(i64::try_from(since.as_nanos()).unwrap_or(i64::MAX))
}

impl Harness {
    /// Starts a platform that runs this command.
    pub(crate) fn start(command: Vec<OsString>) -> Harness {
        Harness::with(command, |_| {})
    }

    /// Like [`Harness::start`], with a changed configuration.
    pub(crate) fn with(command: Vec<OsString>, change: impl FnOnce(&mut Config)) -> Harness {
        let dir = tempfile::tempdir().unwrap();
        let log = Log::default();
        let mut config = config_for(command);
        config.sidecar_timeout = NEVER;
        let app = &mut config.apps[0];
        app.cwd = Some(dir.path().to_owned());
        app.start_timeout = NEVER;
        app.probing.attempt = NEVER;
        Arc::make_mut(&mut app.spec).stop_timeout = NEVER;
        let lines = Arc::clone(&log);
        config.output.sink = Arc::new(move |line| {
            let kind = match line.stream {
                Stream::Stdout => "out",
                Stream::Stderr => "err",
                Stream::Note => "note",
            };
            lines.lock().unwrap().push(format!("{kind}: {}", line.text));
        });
        change(&mut config);
        let (sidecars, requests) = mpsc::channel(16);
        tokio::spawn(run_sidecars(requests, Arc::clone(&log)));
        let (holding, seen) = watch::channel(Arc::default());
        let shutdown = CancellationToken::new();
        let links = Links { sidecars, holding: seen, now };
        let (platform, _control) = setup::start(config, links, shutdown.clone()).unwrap();
        Harness { platform, holding, shutdown, log, dir }
    }

    pub(crate) async fn want(&self, wanted: u32) {
        self.order(wanted, Path::Activator, &[]).await;
    }

    pub(crate) async fn order(&self, wanted: u32, path: Path, go_first: &[&Pod]) {
        let go_first = go_first.iter().map(|pod| Arc::clone(&pod.name)).collect();
        let order = Order {
            revision: web(),
            wanted,
            path,
            reason: "a test",
            go_first,
            for_needs: 0,
            doze: false,
            is_used: false,
            profile: Default::default(),
            silent_pod: None,
        };
        self.platform.orders.send(order).await.unwrap();
    }

    pub(crate) fn snapshot(&self) -> Arc<Snapshot> {
        Arc::clone(&self.platform.snapshots.borrow())
    }

    pub(crate) fn view(&self) -> Arc<ServiceView> {
        Arc::clone(&self.snapshot().revisions[&web()])
    }

    /// Waits for a view that satisfies `is`.
    pub(crate) async fn until(&self, what: &str, is: impl Fn(&ServiceView) -> bool) -> Arc<ServiceView> {
        let mut world = self.platform.snapshots.clone();
        let seen = world.wait_for(|snapshot| is(&snapshot.revisions[&web()]));
        match tokio::time::timeout(DEADLINE, seen).await {
            Ok(seen) => Arc::clone(&seen.unwrap().revisions[&web()]),
            Err(_) => panic!("not seen: {what}; there is {:#?}", self.view()),
        }
    }

    /// Waits until there are exactly so many pods, all ready.
    pub(crate) async fn until_ready(&self, count: usize) -> Vec<Pod> {
        let is =
            |view: &ServiceView| view.pods.len() == count && view.pods.iter().all(|pod| pod.state == PodState::Ready);
        self.until(&format!("{count} ready pods"), is).await.pods.clone()
    }

    /// Publishes that the proxy has applied every snapshot and holds these pods.
    pub(crate) fn hold(&self, pods: &[&Pod]) {
        let pods = pods.iter().map(|pod| Arc::clone(&pod.name)).collect();
        self.holding.send_replace(Arc::new(Holding { version: u64::MAX, pods }));
    }

    /// Waits until a log line contains `text`.
    pub(crate) async fn until_logged(&self, text: &str) {
        let logged = || self.log.lock().unwrap().iter().any(|line| line.contains(text));
        eventually(&format!("{text:?} in {:#?}", self.log), logged).await;
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        self.log.lock().unwrap().clone()
    }

    /// Stops everything and waits for the end.
    pub(crate) async fn end(self) {
        self.shutdown.cancel();
        tokio::time::timeout(DEADLINE, self.platform.ended).await.unwrap().unwrap();
    }

    /// The process id that an app wrote to this file.
    pub(crate) async fn pid_in(&self, file: &str) -> i32 {
        apps::pid_in(&self.dir.path().join(file)).await
    }
}

/// Runs fake sidecars, which log when they open and close.
async fn run_sidecars(mut requests: mpsc::Receiver<SidecarRequest>, log: Log) {
    while let Some(SidecarRequest { upstream: app, readiness, reply, .. }) = requests.recv().await {
        let shutdown = CancellationToken::new();
        let (closed, ended) = oneshot::channel();
        let token = shutdown.clone();
        let log = Arc::clone(&log);
        log.lock().unwrap().push(format!("sidecar: {} opened", app.port()));
        tokio::spawn(async move {
            token.cancelled().await;
            log.lock().unwrap().push(format!("sidecar: {} closed", app.port()));
            let _ = closed.send(());
        });
        let _ = reply.send(Ok(RunningSidecar { callee: sidecar::probing(app, readiness), shutdown, ended }));
    }
}

/// Waits until `is` holds.
pub(crate) async fn eventually(what: &str, is: impl Fn() -> bool) {
    let began = Instant::now();
    while !is() {
        assert!(began.elapsed() < DEADLINE, "never came true: {what}");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}
