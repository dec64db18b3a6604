//! Starts a sidecar.

use crate::replay::cases::env::BASE;
use crate::support::wire::h1;
use crate::support::{
    ANY_PORT, App, NEVER, Process, TIMEOUT, Variables, binaries, closed_address, fixtures, head_and_body, poll,
    port_after,
};
use http_proxy::message::trust::Trust;
use http_proxy::server::worker::Worker;
use model::service::{Embedded, Pod};
use proto::stats::Stat;
use queue_proxy::{Config, Links, Sockets};
use request_telemetry::Observer;
use runtime::net::fds::Budget;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::{self, StatSource};
use std::net::SocketAddr;
use std::process::Command;
use tokio::net::TcpListener;

/// The autoscaler reads no more of a scraped stat.
pub const STAT_BYTES_MAX: usize = 336;

/// How an activator reaches a sidecar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// At its port.
    Socket,
    /// By a call, as inside `zeroscale`.
    Call,
}

/// Both kinds.
pub const TARGETS: [Target; 2] = [Target::Socket, Target::Call];

/// A sidecar on the test's runtime.
pub struct TestSidecar {
    /// Where it listens, or its app if it is called.
    pub address: SocketAddr,
    embedded: Option<Embedded>,
    /// Drains or stops it.
    pub shutdown: Shutdown,
    /// Its reports.
    pub stats: StatSource,
    /// Resolves when it has ended.
    pub ended: tokio::task::JoinHandle<()>,
}

impl TestSidecar {
    /// Starts one in front of `app`, with this concurrency limit and timeouts that never fire.
    pub async fn start(app: SocketAddr, limit: u32) -> TestSidecar {
        TestSidecar::with(app, limit, |_| {}).await
    }

    /// Starts an [`App::gated`] and a sidecar in front of it.
    pub async fn gated(limit: u32) -> (App, TestSidecar) {
        let app = App::gated().await;
        let sidecar = TestSidecar::start(app.address, limit).await;
        (app, sidecar)
    }

    /// Like [`TestSidecar::start`], with changed settings.
    pub async fn with(app: SocketAddr, limit: u32, change: impl FnOnce(&mut Config)) -> TestSidecar {
        TestSidecar::launch(app, limit, change, |_| {}).await
    }

    /// Like [`TestSidecar::with`], and `add_ports` gives it more listeners than the main one.
    pub async fn with_ports(
        app: SocketAddr,
        change: impl FnOnce(&mut Config),
        add_ports: impl FnOnce(&mut Sockets),
    ) -> TestSidecar {
        TestSidecar::launch(app, 0, change, add_ports).await
    }

    /// Like [`TestSidecar::with`], as either kind of target.
    pub async fn of(target: Target, app: SocketAddr, limit: u32, change: impl FnOnce(&mut Config)) -> TestSidecar {
        if target == Target::Socket {
            return TestSidecar::with(app, limit, change).await;
        }
        let (links, stats, shutdown) = links();
        let (callee, run) = queue_proxy::embed(config(app, limit, change), None, links, shutdown.clone());
        let ended = tokio::spawn(async { run.await.expect("it has no port to open") });
        TestSidecar { address: app, embedded: Some(Embedded(callee)), shutdown, stats, ended }
    }

    /// Its pod, which is ready.
    pub fn pod(&self, name: &str) -> Pod {
        Pod { embedded: self.embedded.clone(), ..fixtures::pod(name, self.address) }
    }

    async fn launch(
        app: SocketAddr,
        limit: u32,
        change: impl FnOnce(&mut Config),
        add_ports: impl FnOnce(&mut Sockets),
    ) -> TestSidecar {
        let listener = TcpListener::bind(ANY_PORT).await.expect("a free port");
        let address = listener.local_addr().expect("an address");
        let mut sockets = Sockets::serving(listener);
        add_ports(&mut sockets);
        let (links, stats, shutdown) = links();
        let run = queue_proxy::run(config(app, limit, change), sockets, links, shutdown.clone());
        TestSidecar { address, embedded: None, shutdown, stats, ended: tokio::spawn(run) }
    }
}

fn config(app: SocketAddr, limit: u32, change: impl FnOnce(&mut Config)) -> Config {
    let mut config = Config::new("pod-1", fixtures::id("rev"), app, Trust::loopback());
    config.limit_to(limit);
    config.timeouts = fixtures::LONG_TIMEOUTS;
    config.serve.head_timeout = NEVER;
    change(&mut config);
    config
}

fn links() -> (Links, StatSource, Shutdown) {
    let (sink, stats) = stats::link();
    let shutdown = Shutdown::new();
    let worker = Worker::here(&shutdown, Budget::unlimited());
    (Links { stats: Some(sink), observer: Observer::off(), worker }, stats, shutdown)
}

/// The `queue-proxy` program.
pub struct SidecarProcess {
    /// Where it takes requests.
    pub main: SocketAddr,
    /// Where it serves the drain hook.
    pub admin: SocketAddr,
    /// Where the autoscaler scrapes it.
    pub metrics: SocketAddr,
    process: Process,
}

deref!(SidecarProcess, process: Process);

impl SidecarProcess {
    /// Opens the lease port. A test that must act within the quiet period holds that open with a lease.
    pub const LEASE_PORT: (&str, &str) = ("ZEROSCALE_LEASE_PORT", "0");

    /// The command with the environment of Knative's controller, free ports, and `changes`.
    fn command(app: SocketAddr, changes: &Variables) -> Command {
        let ports = ["QUEUE_SERVING_PORT", "QUEUE_SERVING_TLS_PORT", "ZEROSCALE_ADMIN_PORT", "ZEROSCALE_METRICS_PORT"];
        let mut command = Command::new(binaries::queue_proxy().expect("the program"));
        command.env_clear().envs(BASE.iter().copied()).envs(ports.map(|name| (name, "0"))).envs([
            ("SERVING_READINESS_PROBE", r#"{"tcpSocket":{"host":"127.0.0.1"},"successThreshold":1}"#),
            ("USER_PORT", &app.port().to_string()),
            ("ZEROSCALE_APP_ADDR", &app.ip().to_string()),
            ("ZEROSCALE_BIND", "127.0.0.1"),
        ]);
        command.envs(changes.iter().copied());
        command
    }

    /// Starts it in front of `app`, and blocks until it listens.
    pub fn start(app: SocketAddr, changes: &Variables) -> SidecarProcess {
        let process = Process::spawn(&mut SidecarProcess::command(app, changes));
        let mut sidecar = SidecarProcess { main: ANY_PORT, admin: ANY_PORT, metrics: ANY_PORT, process };
        [sidecar.main, sidecar.admin, sidecar.metrics] = ["main", "admin", "metrics"].map(|name| sidecar.port(name));
        sidecar
    }

    /// Runs it to its end without the `removed` variables. Returns the exit code and standard error.
    pub fn run(changes: &Variables, removed: &[&str]) -> (i32, Vec<String>) {
        let mut command = SidecarProcess::command(closed_address(), changes);
        let output = removed.iter().fold(&mut command, Command::env_remove).output().expect("it runs");
        (
            output.status.code().unwrap_or(-1),
            String::from_utf8_lossy(&output.stderr).lines().map(str::to_owned).collect(),
        )
    }

    /// The address of the server `name`, from its log.
    pub fn port(&self, name: &str) -> SocketAddr {
        let marker = format!("Starting http server {name}:");
        self.find_line(&marker, |line| port_after(line, &marker))
    }

    /// Sets its busy lease, which needs [`SidecarProcess::LEASE_PORT`].
    pub async fn lease(&self, span: &str) {
        let path = format!("/v1/lease?for={span}");
        let (head, body) = head_and_body(self.port("lease"), "POST", &path, "content-length: 0\r\n").await;
        assert!(head.starts_with("http/1.1 200"), "{head}: {body}");
    }

    /// Sends SIGTERM, and waits until the quiet period has begun.
    pub async fn begin_drain(&self) {
        self.terminate();
        self.logged("to allow K8s propagation").await;
    }

    /// Scrapes its stat.
    pub async fn stat(&self) -> Stat {
        let response = h1::fetch(self.metrics, b"GET /metrics HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n").await;
        proto::decode(&response.expect("a response").body, STAT_BYTES_MAX).expect("a stat that the autoscaler accepts")
    }

    /// Scrapes until a stat `holds`, and returns it.
    pub async fn stat_with(&self, what: &str, holds: impl Fn(&Stat) -> bool) -> Stat {
        poll(TIMEOUT, async || self.stat().await, holds).await.expect(what)
    }
}
