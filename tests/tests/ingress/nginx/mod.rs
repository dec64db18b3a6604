//! The ingress's choice of a rule, against a model of ingress-nginx's.
//!
//! `ZEROSCALE_TEST_SEED` and `ZEROSCALE_TEST_SETS` choose other and more sets of Ingresses.

mod features;
mod generate;
mod model;
mod real;

use crate::support::{Response, echo, encode, own_address};
use activator::config::{AuthServers, Config, Routes};
use activator::{Activator, Sockets};
use generate::{INGRESSES_MAX, Ingress, PathType};
use http_proxy::message::trust::Trust;
use http_proxy::server::worker::{Worker, Workers};
use kube_ingress::Options;
use model::{Outcome, Servers};
use routes::config::{RouteConfig, Upstream};
use runtime::net::fds::Budget;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats;
use std::net::SocketAddr;
use std::sync::Arc;
use tests::support::wire::h1;
use tokio::sync::watch;

const REQUESTS_PER_SET: usize = 24;

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect(name))
}

/// Sets that nginx accepts, each with the generator of its requests.
fn sets() -> impl Iterator<Item = (Vec<Ingress>, Servers, fastrand::Rng)> {
    let mut random = fastrand::Rng::with_seed(setting("ZEROSCALE_TEST_SEED", 1));
    let all = std::iter::repeat_with(move || (generate::ingresses(&mut random), random.fork()));
    all.filter_map(|(ingresses, random)| Some((ingresses.clone(), Servers::new(&ingresses)?, random)))
}

async fn apps() -> Vec<SocketAddr> {
    let mut apps = Vec::new();
    for name in &["i0", "i1", "i2", "i3", "i4"][..INGRESSES_MAX] {
        apps.push(echo(name).await);
    }
    apps
}

async fn outcome(connection: &mut h1::Conn, host: &str, path: &str) -> Outcome {
    connection.send(encode(&format!("GET {host}{path}"), &[]).as_bytes()).await.unwrap();
    let response = Response::from(connection.response().await.unwrap_or_else(|error| panic!("{host}{path}: {error}")));
    let number = |text: &str| text.chars().find_map(|it| it.to_digit(10)).unwrap() as usize;
    match response.status {
        200 => Outcome::Served(number(&response.seen("app"))),
        401 => Outcome::Challenged(number(response.header("www-authenticate"))),
        301 => Outcome::Redirected,
        // We refuse some paths that apps read in several ways.
        400 | 404 => Outcome::NotFound,
        _ => panic!("{host}{path}: {response:?}"),
    }
}

/// An activator that serves what the Kubernetes platform makes of Ingresses.
struct Ours {
    address: SocketAddr,
    activator: Activator,
    routes: watch::Sender<Arc<RouteConfig>>,
    apps: Vec<SocketAddr>,
}

impl Ours {
    async fn start() -> Ours {
        Ours::trusting(Trust::nobody()).await
    }

    async fn trusting(trust: Trust) -> Ours {
        let address = SocketAddr::from((own_address(), 1997));
        let routes = watch::Sender::default();
        let mut config = Config::new("activator", Trust::nobody(), AuthServers::Anywhere);
        config.ingress.trust = trust;
        config.routes = Some(Routes::new(routes.subscribe(), address.ip()));
        let activator = Activator::new(config, stats::link().0, watch::Sender::default());
        let shutdown = Shutdown::new();
        let world = watch::Sender::default();
        let workers = Workers::only(Worker::here(&shutdown, Budget::unlimited()));
        let links = activator::Links { snapshots: world.subscribe(), workers };
        let running = activator::run(activator.clone(), Sockets { serving: Vec::new() }, links, shutdown);
        tokio::spawn(async move { (running.await, world) });
        Ours { address, activator, routes, apps: apps().await }
    }

    async fn serve(&self, ingresses: &[Ingress]) -> h1::Conn {
        self.serve_objects(&generate::objects(ingresses), Options::default(), |service| {
            vec![self.apps[service.strip_prefix('i').unwrap().parse::<usize>().unwrap()]]
        })
        .await
    }

    /// `endpoints` returns the pods of the Service with this name.
    async fn serve_objects(
        &self,
        objects: &[serde_json::Value],
        options: Options,
        endpoints: impl Fn(&str) -> Vec<SocketAddr>,
    ) -> h1::Conn {
        let (port, upstreams) = kube_ingress::check::http_port(objects, options);
        let mut config = RouteConfig { version: self.routes.borrow().version + 1, ..RouteConfig::default() };
        config.ports.insert(self.address.port(), Arc::new(port));
        for (id, upstream) in upstreams {
            let endpoints = endpoints(id.split(['/', ':']).nth(1).unwrap());
            config.upstreams.insert(id, Arc::new(Upstream { endpoints, ..Upstream::clone(&upstream) }));
        }
        self.publish(config).await
    }

    async fn publish(&self, config: RouteConfig) -> h1::Conn {
        let version = config.version;
        self.routes.send_replace(Arc::new(config));
        self.activator.routes_applied().wait_for(|applied| *applied == version).await.unwrap();
        h1::Conn::open(self.address).await.unwrap()
    }
}

#[tokio::test]
#[ignore = "computes for long"]
async fn no_request_that_ingress_nginx_guards_reaches_an_app() {
    let ours = Ours::start().await;
    let [mut all, mut guarded, mut same] = [0; 3];
    for (ingresses, servers, mut random) in sets().take(setting("ZEROSCALE_TEST_SETS", 600) as usize) {
        let mut connection = ours.serve(&ingresses).await;
        for _ in 0..REQUESTS_PER_SET {
            let (host, path) = generate::request(&mut random);
            let (expected, is_guarded) = servers.choose(host, &path);
            let got = outcome(&mut connection, host, &path).await;
            let set: Vec<_> = ingresses.iter().map(|ingress| format!("{ingress:?}")).collect();
            assert!(
                !(is_guarded && matches!(got, Outcome::Served(_))),
                "after {all} requests, {host}{path} is {got:?}, but {expected:?} by ingress-nginx: {set:#?}"
            );
            all += 1;
            guarded += usize::from(is_guarded);
            same += usize::from(got == expected);
        }
    }
    println!("{all} requests, {guarded} guarded, {same} with the same outcome");
    // Refusing everything would be safe too. The rest is mostly where a host without annotations falls to another.
    assert!(guarded > all / 4 && same > all * 8 / 10, "{all} requests, {guarded} guarded, {same} the same");
}

#[tokio::test]
async fn an_open_path_takes_nothing_from_an_older_guarded_one_with_the_same_text() {
    let ours = Ours::start().await;
    let types = [PathType::Exact, PathType::Prefix, PathType::ImplementationSpecific];
    let ingress =
        |text, kind| Ingress { namespace: "shop", rules: vec![("a.x", vec![(text, kind)])], ..Ingress::default() };
    for text in ["/admin", "/admin/"] {
        for (guarded, open) in types.iter().flat_map(|guarded| types.map(|open| (*guarded, open))) {
            for has_body_size in [false, true] {
                let set = [
                    Ingress { has_auth: true, ..ingress(text, guarded) },
                    Ingress { has_body_size, ..ingress(text, open) },
                ];
                let servers = Servers::new(&set).expect("nginx accepts it");
                let mut connection = ours.serve(&set).await;
                for path in ["/admin", "/admin/", "/admin/x"] {
                    let (_, is_guarded) = servers.choose("a.x", path);
                    let got = outcome(&mut connection, "a.x", path).await;
                    assert!(!(is_guarded && matches!(got, Outcome::Served(_))), "{path} is {got:?} with {set:?}");
                }
            }
        }
    }
}

#[tokio::test]
#[ignore = "needs nginx"]
async fn the_model_chooses_as_a_real_nginx_does() {
    let [a, b, c, _] = own_address().octets();
    let addresses = (1..=80).map(|d| SocketAddr::from(([a, b, c, d], 1996)));
    let (servers, generators): (Vec<_>, Vec<_>) =
        addresses.zip(sets()).map(|(address, (_, servers, random))| ((address, servers), random)).unzip();
    let Some(nginx) = real::Nginx::start(&servers, &apps().await).await else {
        return tests::skip("nginx is not installed");
    };
    let mut outcomes = Vec::new();
    for ((address, servers), mut random) in servers.iter().zip(generators) {
        let mut connection = h1::Conn::open(*address).await.unwrap();
        for _ in 0..REQUESTS_PER_SET {
            let (host, path) = generate::request(&mut random);
            let got = outcome(&mut connection, host, &path).await;
            assert_eq!(servers.choose(host, &path).0, got, "{host}{path} in {servers:#?}");
            outcomes.push(got);
        }
    }
    assert!(nginx.process.is_running());
    for kind in [Outcome::Challenged(0), Outcome::Served(0), Outcome::Redirected, Outcome::NotFound] {
        assert!(outcomes.contains(&kind), "no request was {kind:?}");
    }
}
