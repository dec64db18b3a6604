//! Starts an activator.

use super::TestSidecar;
use crate::support::{ANY_PORT, PlatformFiles, Process, TIMEOUT, Variables, binaries, closed_address, fixtures};
use activator::config::{AuthServers, Config};
use activator::{Activator, Links, Sockets};
use http_proxy::message::trust::Trust;
use http_proxy::server::worker::{Worker, Workers};
use model::service::{
    Holding, Network, OwnPort, Path, Pod, PodState, Routes, ServiceSpec, ServiceView, Snapshot, StartFailure,
};
use runtime::net::fds::Budget;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::{self, StatSource};
use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::timeout;

/// An activator on the test's runtime. The test is its platform.
pub struct TestActivator {
    /// Where it listens.
    pub address: SocketAddr,
    /// Publishes a snapshot without waiting for it.
    pub snapshots: watch::Sender<Arc<Snapshot>>,
    /// The snapshot version that it has applied, and the terminating pods that it still uses.
    pub holding: watch::Receiver<Arc<Holding>>,
    /// Its reports.
    pub stats: StatSource,
    /// Drains or stops it.
    pub shutdown: Shutdown,
    /// Resolves when it has ended.
    pub ended: tokio::task::JoinHandle<()>,
    /// The spec that [`TestActivator::publish`] uses.
    pub spec: ServiceSpec,
    /// The network that [`TestActivator::publish`] uses.
    pub network: Network,
    /// The revision's own port in [`TestActivator::publish`]. It opens only if `own_ports` is set in the settings.
    pub port: Option<OwnPort>,
    /// What [`TestActivator::publish`] says of each pod.
    pub has_sidecar: Option<bool>,
    activator: Activator,
}

deref!(TestActivator, activator: Activator);

impl TestActivator {
    /// Starts one for `default/rev`, which has this concurrency limit and no pods.
    pub async fn start(limit: u32) -> TestActivator {
        TestActivator::with(limit, |_| {}).await
    }

    /// Like [`TestActivator::start`], with changed settings.
    pub async fn with(limit: u32, change: impl FnOnce(&mut Config)) -> TestActivator {
        let mut activator = TestActivator::empty(Budget::unlimited(), change).await;
        activator.spec.container_concurrency = limit;
        activator.ready(&[]).await;
        activator
    }

    /// Starts one for the revisions of `snapshot`.
    pub async fn serving(snapshot: Snapshot) -> TestActivator {
        let activator = TestActivator::empty(Budget::unlimited(), |_| {}).await;
        activator.apply(snapshot).await;
        activator
    }

    /// Starts one without revisions.
    pub async fn empty(fds: Budget, change: impl FnOnce(&mut Config)) -> TestActivator {
        TestActivator::on(|shutdown| Workers::only(Worker::here(shutdown, fds)), change).await
    }

    /// Like [`TestActivator::empty`], on these workers.
    pub async fn on(workers: impl FnOnce(&Shutdown) -> Workers, change: impl FnOnce(&mut Config)) -> TestActivator {
        let listener = TcpListener::bind(ANY_PORT).await.expect("a free port");
        let address = listener.local_addr().expect("an address");
        let ((snapshots, world), (applied, holding)) = (watch::channel(Arc::default()), watch::channel(Arc::default()));
        let ((sink, stats), shutdown) = (stats::link(), Shutdown::new());
        let mut config = Config::new("activator", Trust::nobody(), AuthServers::Nowhere);
        change(&mut config);
        let activator = Activator::new(config, sink, applied);
        let links = Links { snapshots: world, workers: workers(&shutdown) };
        let sockets = Sockets { serving: vec![listener.into()] };
        let ended = tokio::spawn(activator::run(activator.clone(), sockets, links, shutdown.clone()));
        let (spec, network) = (fixtures::spec(0), Network::default());
        TestActivator {
            address,
            snapshots,
            holding,
            stats,
            shutdown,
            ended,
            spec,
            network,
            port: None,
            has_sidecar: None,
            activator,
        }
    }

    /// Publishes `snapshot` as the next version, and waits until it is applied.
    pub async fn apply(&self, snapshot: Snapshot) {
        let version = self.snapshots.borrow().version + 1;
        self.snapshots.send_replace(Arc::new(Snapshot { version, ..snapshot }));
        let mut holding = self.holding.clone();
        let applied = timeout(TIMEOUT, holding.wait_for(|holding| holding.version >= version)).await;
        applied.expect("the snapshot is applied").expect("the activator runs");
    }

    /// Applies a snapshot of `default/rev`, which gets the requests for every host.
    pub async fn publish(
        &self,
        pods: &[(&str, SocketAddr, PodState)],
        path: Path,
        start_failure: Option<StartFailure>,
    ) {
        let has_sidecar = self.has_sidecar;
        let pods =
            pods.iter().map(|&(name, address, state)| Pod { state, has_sidecar, ..fixtures::pod(name, address) });
        self.publish_pods(pods, path, start_failure).await;
    }

    /// Publishes the pods of these sidecars as ready, and no others.
    pub async fn ready_at(&self, sidecars: &[&TestSidecar]) {
        let pods = sidecars.iter().enumerate().map(|(index, sidecar)| sidecar.pod(&format!("pod-{index}")));
        self.publish_pods(pods, Path::Activator, None).await;
    }

    async fn publish_pods(&self, pods: impl Iterator<Item = Pod>, path: Path, start_failure: Option<StartFailure>) {
        let view = ServiceView {
            path,
            start_failure,
            network: self.network.clone(),
            port: self.port.clone(),
            ..fixtures::view(self.spec.clone(), pods)
        };
        let routes = Routes { fallback: Some(fixtures::id("rev")), ..Routes::default() };
        self.apply(Snapshot { routes, ..fixtures::snapshot([(fixtures::id("rev"), view)]) }).await;
    }

    /// Publishes these pods as ready, and no others.
    pub async fn ready(&self, pods: &[(&str, SocketAddr)]) {
        let pods: Vec<_> = pods.iter().map(|&(name, address)| (name, address, PodState::Ready)).collect();
        self.publish(&pods, Path::Activator, None).await;
    }

    /// Requests that wait.
    pub fn held(&self) -> usize {
        self.load().iter().map(|load| load.held).sum()
    }

    /// Requests at pods.
    pub fn in_flight(&self) -> usize {
        self.load().iter().map(|load| load.in_flight).sum()
    }
}

/// The `activator` program on the file platform.
pub struct ActivatorProcess {
    /// Where it takes requests.
    pub http: SocketAddr,
    /// Where it serves `/metrics`.
    pub metrics: SocketAddr,
    process: Process,
}

deref!(ActivatorProcess, process: Process);

impl ActivatorProcess {
    /// The command with free ports, no autoscaler, and `changes` to its environment.
    pub fn command(files: &PlatformFiles, changes: &Variables) -> Command {
        let ports = [
            "ZEROSCALE_HTTP_PORT",
            "ZEROSCALE_HTTP2_PORT",
            "ZEROSCALE_HTTPS_PORT",
            "PROFILING_PORT",
            "METRICS_PROMETHEUS_PORT",
        ];
        let mut command = Command::new(binaries::activator().expect("the program"));
        command.env_clear().envs(ports.map(|name| (name, "0"))).envs([
            ("POD_NAME", "activator-1"),
            ("POD_IP", "127.0.0.1"),
            ("SYSTEM_NAMESPACE", "knative-serving"),
            ("CLUSTER_DOMAIN", "cluster.local"),
            ("ZEROSCALE_PLATFORM", &format!("file:{}", files.snapshots.display())),
            ("ZEROSCALE_BIND", "127.0.0.1"),
            ("ZEROSCALE_AUTOSCALER", &closed_address().to_string()),
        ]);
        command.envs(changes.iter().copied());
        command
    }

    /// Starts [`ActivatorProcess::command`], and blocks until it listens.
    pub fn start(files: &PlatformFiles, changes: &Variables) -> ActivatorProcess {
        let process = Process::spawn(&mut ActivatorProcess::command(files, changes));
        let mut activator = ActivatorProcess { http: ANY_PORT, metrics: ANY_PORT, process };
        (activator.http, activator.metrics) = (activator.port("http"), activator.port("metrics"));
        activator
    }

    /// Starts one that reports to the gRPC port `stats` as `name`, and waits until it has connected.
    pub async fn reporting(files: &PlatformFiles, name: &str, stats: SocketAddr) -> ActivatorProcess {
        let autoscaler = format!("grpc://{stats}");
        let changes = [("POD_NAME", name), ("ZEROSCALE_AUTOSCALER", &autoscaler), ("ZEROSCALE_DRAIN_SETTLE", "0s")];
        let activator = ActivatorProcess::start(files, &changes);
        activator.logged("connected to the autoscaler").await;
        activator
    }

    /// The address of the listener `name`, from its log.
    pub fn port(&self, name: &str) -> SocketAddr {
        self.find_line(name, |line| {
            let entry: serde_json::Value = serde_json::from_str(line).ok()?;
            entry["address"].as_str().filter(|_| entry["message"] == "listening" && entry["name"] == name)?.parse().ok()
        })
    }
}
