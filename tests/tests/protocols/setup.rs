//! `streamapp` behind the shipped programs, in each way that a request can take.

use http::Version;
use std::net::SocketAddr;
use tests::support::local::Instance;
use tests::support::wire::channel::{self, Channel, WEB};
use tests::support::*;
use tokio::net::TcpStream;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    Sidecar,
    /// The activator and a sidecar.
    Pair,
    /// An ingress port, with the app as a plain upstream.
    Ingress,
    Run,
}

pub(crate) const WAYS: [Way; 4] = [Way::Sidecar, Way::Pair, Way::Ingress, Way::Run];

/// These must not fire on a slow host.
const NO_TIMEOUTS: [(&str, &str); 2] = [("ZEROSCALE_BODY_TIMEOUT", "0"), ("ZEROSCALE_SEND_TIMEOUT", "0")];

pub(crate) struct Setup {
    /// Where requests go.
    pub(crate) address: SocketAddr,
    /// Where the app listens.
    pub(crate) app: SocketAddr,
    pub(crate) reaches_app_by_http2: bool,
    /// The processes, from the app to the one that takes the requests.
    pub(crate) pids: Vec<i32>,
    _running: Vec<Box<dyn std::any::Any>>,
}

impl Setup {
    /// `protocol` is the app's protocol setting. An ingress detects none, and takes `auto` for `h2c`.
    pub(crate) async fn start(way: Way, protocol: &str) -> Setup {
        let reaches_app_by_http2 = protocol != "http1";
        if way == Way::Run {
            return Setup::run(protocol, reaches_app_by_http2).await;
        }
        let (app, process) = streamapp::spawn();
        let mut setup = Setup::in_front_of(app, way, protocol).await;
        setup.pids.insert(0, process.pid());
        setup._running.insert(0, Box::new(process));
        setup
    }

    /// Starts the proxies of any way but [`Way::Run`] for an app that runs already.
    pub(crate) async fn in_front_of(app: SocketAddr, way: Way, protocol: &str) -> Setup {
        let reaches_app_by_http2 = protocol != "http1";
        let mut setup = Setup { address: app, app, reaches_app_by_http2, pids: Vec::new(), _running: Vec::new() };
        if way == Way::Ingress {
            let protocol = if reaches_app_by_http2 { "h2c" } else { "http1" };
            let port = closed_address();
            let snapshot = format!(
                "ingress:
                  listeners: [{{port: {}}}]
                  upstreams: [{{name: a, endpoints: ['{app}'], protocol: {protocol}}}]
                  routes: [{{name: a, rules: [{{backends: [{{upstream: a}}]}}]}}]",
                port.port()
            );
            setup.add_activator(&snapshot, &[("ZEROSCALE_INGRESS_BIND", &port.ip().to_string())]);
            wait_for("the port opens", async || TcpStream::connect(port).await.is_ok()).await.unwrap();
            setup.address = port;
            return setup;
        }
        let sidecar = SidecarProcess::start(app, &[&NO_TIMEOUTS[..], &[("ZEROSCALE_APP_PROTOCOL", protocol)]].concat());
        setup.address = sidecar.main;
        setup.pids.push(sidecar.pid());
        setup._running.push(Box::new(sidecar));
        if way == Way::Pair {
            let pod = format!("{{name: p, address: '{}'}}", setup.address);
            // An `ingress` section lifts the default request timeout, as on Kubernetes.
            let revision = format!("{{name: default/r, hosts: [{WEB}], pods: [{pod}]}}");
            setup.add_activator(&format!("revisions: [{revision}]\ningress: {{}}"), &[]);
        }
        setup
    }

    fn add_activator(&mut self, snapshot: &str, variables: &Variables<'_>) {
        let files = PlatformFiles::default();
        write_atomically(&files.snapshots, &format!("{snapshot}\n...\n"));
        // With one worker, all clients share its upstream connections.
        let common =
            [("ZEROSCALE_WORKERS", "1"), ("ZEROSCALE_DRAIN_SETTLE", "0s"), ("ZEROSCALE_DRAIN_TUNNEL_TIMEOUT", "1s")];
        let activator = ActivatorProcess::start(&files, &[&NO_TIMEOUTS, variables, &common].concat());
        self.address = activator.http;
        self.pids.push(activator.pid());
        self._running.push(Box::new((activator, files)));
    }

    async fn run(protocol: &str, reaches_app_by_http2: bool) -> Setup {
        let flags = format!("--min-scale 1 --max-scale 1 --body-timeout 0 --send-timeout 0 --app-protocol {protocol}");
        let instance = Instance::start(&flags, &[binaries::streamapp().unwrap().into()]).await.unwrap();
        let app = async || port_after(instance.output().split_once('\n')?.1, "listening on http://127.0.0.1:");
        let app = poll(TIMEOUT, app, Option::is_some).await.unwrap().unwrap();
        let pids = vec![instance.apps()[0].pid, instance.pid()];
        Setup { address: instance.address, app, reaches_app_by_http2, pids, _running: vec![Box::new(instance)] }
    }

    /// Asks the app directly.
    pub(crate) async fn ask_app(&self, path: &str) -> String {
        let response = Channel::new(self.app, Version::HTTP_11).post(path, "text/plain", || channel::full("")).await;
        let (text, _) = channel::rest(response.unwrap().into_body()).await.unwrap();
        String::from_utf8(text.into()).unwrap()
    }

    /// The requests in progress at the app.
    pub(crate) async fn open_at_app(&self) -> usize {
        self.ask_app("/open").await.parse().unwrap()
    }
}
