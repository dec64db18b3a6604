//! The activator, as a program written against a release uses it.

use crate::internal_tls;
use activator::{Activator, Cluster, Config, IngressSettings, Links, Sockets};
use http_proxy::message::trust::{Ranges, Trust};
use http_proxy::released::head::Head;
use http_proxy::server::worker::{Worker, Workers};
use policy::revision::RevisionSpec;
use policy::world::{Frontend, Frontends, Holding, Network, Path, Pod, PodPhase, RevisionView, Routes, Snapshot};
use routes::{Backend, Filters, Host, Listener, Port, Route, RouteConfig, Rule, Target};
use runtime::config::env::Env;
use runtime::net::fds::Budget;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::{self, StatSource};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tests::support::fixtures::{self, EPOCH};
use tests::support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::timeout;

/// A program that embeds an activator and is its platform.
struct Program {
    activator: Activator,
    address: SocketAddr,
    spec: RevisionSpec,
    snapshots: watch::Sender<Arc<Snapshot>>,
    holding: watch::Receiver<Arc<Holding>>,
    _stats: StatSource,
}

impl Program {
    /// Calls `prepare` before the activator runs.
    async fn start(config: Config, prepare: impl FnOnce(&Activator)) -> Program {
        let listener = TcpListener::bind(ANY_PORT).await.unwrap();
        let address = listener.local_addr().unwrap();
        let (snapshots, world) = watch::channel(Arc::default());
        let (applied, holding) = watch::channel(Arc::default());
        let (sink, _stats) = stats::link();
        let activator = Activator::new(config, sink, applied);
        prepare(&activator);
        let shutdown = Shutdown::new();
        let links = Links { world, workers: Workers::only(Worker::here(&shutdown, Budget::unlimited())) };
        tokio::spawn(activator::run(activator.clone(), Sockets { serving: vec![listener.into()] }, links, shutdown));
        let spec = RevisionSpec::from(&fixtures::spec(0));
        Program { activator, address, spec, snapshots, holding, _stats }
    }

    /// Publishes `default/rev` with one pod, and waits until that is applied.
    async fn publish(&mut self, address: SocketAddr, phase: PodPhase) {
        let view = RevisionView {
            spec: Arc::new(self.spec.clone()),
            pods: vec![Pod { name: "pod".into(), address, phase, since: EPOCH, start_took: None }],
            path: Path::Activator,
            path_since: EPOCH,
            trouble: None,
            without_room: 0,
            // Only the phase makes the pod ready.
            network: Network { trust_probe: false, ..Network::default() },
        };
        let version = self.snapshots.borrow().version + 1;
        let revisions = [(fixtures::id("rev"), Arc::new(view))].into();
        let routes = Routes { fallback: Some(fixtures::id("rev")), ..Routes::default() };
        self.snapshots.send_replace(Arc::new(Snapshot { version, revisions, routes }));
        timeout(TIMEOUT, self.holding.wait_for(|holding| holding.version == version)).await.unwrap().unwrap();
    }

    fn held(&self) -> usize {
        self.activator.load().iter().map(|load| load.held).sum()
    }
}

fn config() -> Config {
    Config::new("activator", Trust::nobody())
}

fn in_cluster() -> Config {
    let mut cluster = Cluster::new("cluster.local", "10.0.0.1");
    cluster.probing.answer_max = NEVER;
    Config { cluster: Some(cluster), ..config() }
}

#[tokio::test]
async fn requests_wait_for_a_ready_pod_within_the_configured_limit() {
    let app = App::start().await;
    let mut program = Program::start(Config { held_per_revision_max: 1, ..config() }, |_| {}).await;
    program.publish(app.address, PodPhase::Starting).await;
    let mut held = send(program.address, GET).await;
    until("the request is held", || program.held() == 1).await;
    let refused = read_head(&mut send(program.address, GET).await).await;
    assert!(refused.starts_with("HTTP/1.1 503"), "{refused}");

    program.publish(app.address, PodPhase::Ready).await;
    assert_ok(&mut held).await;
}

#[tokio::test]
async fn a_head_leads_to_its_revision() {
    let head = Head::read(&http::Request::get("http://shop/").body(()).unwrap().into_parts().0);
    let mut program = Program::start(config(), |_| {}).await;
    assert_eq!(program.activator.revision_of(&head), None);
    program.publish(closed_address(), PodPhase::Starting).await;
    assert_eq!(program.activator.revision_of(&head), Some(fixtures::id("rev")));
}

#[tokio::test]
async fn a_frontend_opens_a_port_with_its_own_wait_limit() {
    let app = App::start().await;
    let own = closed_address();
    let frontend = Frontend {
        uid: "uid".into(),
        port: own.port(),
        wait_limit: Duration::from_millis(50),
        protocol: None,
        without_sidecar: ["pod".into()].into(),
    };
    let (_frontends, frontends) =
        watch::channel(Arc::new(Frontends::from([(fixtures::id("rev"), Arc::new(frontend))])));
    let config = Config { wait_max: NEVER, ..in_cluster() };
    let mut program = Program::start(config, |activator| activator.listen_per_revision(frontends, own.ip())).await;
    program.publish(app.address, PodPhase::Starting).await;
    let timed_out = read_head(&mut send(own, GET).await).await;
    assert!(timed_out.contains("wait_timeout"), "{timed_out}");

    program.publish(app.address, PodPhase::Ready).await;
    assert_ok(&mut send(own, GET).await).await;
}

#[tokio::test]
async fn routes_are_served_with_the_ingress_settings() {
    let app = App::start().await;
    let ingress = closed_address();
    let mut settings = IngressSettings::default();
    settings.proxy_protocol_from = "127.0.0.0/8".parse::<Ranges>().unwrap();
    let (routes, followed) = watch::channel(Arc::default());
    let mut program = Program::start(config(), |activator| {
        activator.serve_routes(followed, ingress.ip());
        activator.configure_ingress(settings);
    })
    .await;
    program.publish(app.address, PodPhase::Ready).await;

    let backend = Backend { target: Target::Revision(fixtures::id("rev")), weight: 1, filters: Filters::default() };
    let route = Route { rules: vec![Rule { backends: vec![backend], ..Rule::default() }], ..Route::default() };
    let listeners = vec![Listener { host: Host::Any, routes: vec![(Host::Any, Arc::new(route))] }];
    let ports = [(ingress.port(), Arc::new(Port { public_port: 80, listeners, ..Port::default() }))].into();
    routes.send_replace(Arc::new(RouteConfig { version: 1, ports, ..RouteConfig::default() }));
    timeout(TIMEOUT, program.activator.routes_applied().wait_for(|version| *version == 1)).await.unwrap().unwrap();

    let request = format!("PROXY TCP4 192.0.2.1 192.0.2.2 1000 80\r\n{GET}");
    assert_ok(&mut send(ingress, &request).await).await;
}

#[tokio::test]
async fn pods_are_reached_over_tls_once_there_are_roots() {
    let authority = internal_tls::authority();
    let pod = internal_tls::Pod::start(&authority, "default").await;
    let roots = internal_tls::trusting(&authority);
    let mut program = Program::start(in_cluster(), |activator| activator.verify_pods(roots)).await;
    program.publish(pod.address, PodPhase::Ready).await;
    assert_ok(&mut send(program.address, GET).await).await;
}

#[tokio::test(start_paused = true)]
async fn a_running_activator_can_be_told_to_time_out_mute_tunnels() {
    pace_clock();
    let app = App::start().await;
    let mut program = Program::start(config(), |_| {}).await;
    program.spec.timeouts.response_start = Some(Duration::from_secs(1));
    program.publish(app.address, PodPhase::Ready).await;
    let open = async || {
        let mut client = send(program.address, UPGRADE).await;
        assert!(read_head(&mut client).await.starts_with("HTTP/1.1 101"));
        client
    };
    let mut before = open().await;
    program.activator.time_out_mute_tunnels();
    let mut after = open().await;
    assert!(timeout(TIMEOUT, after.read_u8()).await.unwrap().is_err());
    before.write_u8(7).await.unwrap();
    assert_eq!(before.read_u8().await.unwrap(), 7);
}

#[test]
fn the_settings_are_read_from_the_environment() {
    let variables = [
        ("POD_NAME", "activator-1"),
        ("POD_IP", "10.0.0.7"),
        ("SYSTEM_NAMESPACE", "knative-serving"),
        ("ZEROSCALE_PLATFORM", "file:/world.yaml"),
        ("ZEROSCALE_DRAIN_SETTLE", "7s"),
    ];
    let mut env = Env::new(variables.map(|(name, value)| (name.into(), value.into())));
    let settings = activator::env::read(&mut env, "search knative-serving.svc.prod svc.prod prod");
    assert!(!env.has_faults());
    assert_eq!((&*settings.config.pod_name, settings.settle), ("activator-1", Duration::from_secs(7)));
    assert_eq!(settings.config.cluster, Some(Cluster::new("prod", "10.0.0.7")));
}
