//! The shipped proxies, on each kind of port.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU16, Ordering};
use tests::support::latency::SlowNetwork;
use tests::support::wire::h1;
use tests::support::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// An ingress port, with the app as a plain upstream.
    Ingress,
    Sidecar,
    /// The activator's shared port, with a sidecar behind it.
    Activator,
}

pub(super) const KINDS: [Kind; 3] = [Kind::Ingress, Kind::Sidecar, Kind::Activator];

/// All are in a network namespace of the test's own, and listen on all its addresses.
pub(super) struct Proxy {
    /// Without the network's latency.
    pub(super) near: SocketAddr,
    pub(super) far: SocketAddr,
    program: Program,
}

enum Program {
    Sidecar(SidecarProcess),
    Activator { process: ActivatorProcess, _files: PlatformFiles, _sidecar: Option<SidecarProcess> },
}

impl std::ops::Deref for Proxy {
    type Target = Process;

    fn deref(&self) -> &Process {
        match &self.program {
            Program::Sidecar(sidecar) => sidecar,
            Program::Activator { process, .. } => process,
        }
    }
}

const ALL_ADDRESSES: (&str, &str) = ("ZEROSCALE_BIND", "0.0.0.0");

impl Proxy {
    /// Starts one in front of `app`, and waits until it serves.
    pub(super) async fn start(kind: Kind, network: &SlowNetwork, app: SocketAddr, variables: &Variables<'_>) -> Proxy {
        match kind {
            Kind::Sidecar => {
                let sidecar = sidecar(app, variables);
                Proxy { near: sidecar.main, far: network.far(sidecar.main), program: Program::Sidecar(sidecar) }
            }
            Kind::Activator => {
                let sidecar = sidecar(app, variables);
                let snapshot = revision(&[network.far(sidecar.main)]);
                Proxy::activator(network, &snapshot, None, Some(sidecar), variables).await
            }
            Kind::Ingress => {
                static NEXT_PORT: AtomicU16 = AtomicU16::new(2000);
                let port = NEXT_PORT.fetch_add(1, Ordering::Relaxed);
                let snapshot = format!(
                    "ingress:
                      listeners: [{{port: {port}}}]
                      upstreams: [{{name: a, endpoints: ['{app}'], protocol: http1}}]
                      routes: [{{name: a, rules: [{{backends: [{{upstream: a}}]}}]}}]"
                );
                Proxy::activator(network, &snapshot, Some(port), None, variables).await
            }
        }
    }

    /// An activator whose list of pods never changes.
    pub(super) async fn before(network: &SlowNetwork, sidecars: &[SocketAddr]) -> Proxy {
        Proxy::activator(network, &revision(sidecars), None, None, &[]).await
    }

    async fn activator(
        network: &SlowNetwork,
        snapshot: &str,
        ingress_port: Option<u16>,
        sidecar: Option<SidecarProcess>,
        variables: &Variables<'_>,
    ) -> Proxy {
        let files = PlatformFiles::default();
        write_atomically(&files.snapshots, &format!("{snapshot}\n...\n"));
        // A probe takes three round trips, which may exceed the default timeout.
        let own = [ALL_ADDRESSES, ("ZEROSCALE_WORKERS", "1"), ("PROBE_TIMEOUT", "1h")];
        let process = ActivatorProcess::start(&files, &[&own, variables].concat());
        let near = SocketAddr::from((Ipv4Addr::LOCALHOST, ingress_port.unwrap_or(process.http.port())));
        let accepts = async || h1::Conn::open(near).await.is_ok();
        wait_for("the port opens", accepts).await.unwrap();
        let program = Program::Activator { process, _files: files, _sidecar: sidecar };
        Proxy { near, far: network.far(near), program }
    }

    /// Sends SIGTERM, and waits until the drain has begun.
    pub(super) async fn begin_drain(&self) {
        self.terminate();
        self.logged(if matches!(self.program, Program::Sidecar(_)) { "Sleeping" } else { "terminating" }).await;
    }

    /// Waits until its port is closed, without connecting to it.
    pub(super) async fn until_closed(&self) {
        let is_closed = async || !sockets::on_port(self.near.port()).iter().any(|socket| socket.is_listening);
        wait_for("the port closes", is_closed).await.unwrap();
    }
}

fn sidecar(app: SocketAddr, variables: &Variables<'_>) -> SidecarProcess {
    // Without a period, the probe times out after 100 ms, which may be less than a round trip.
    let probe = r#"{"tcpSocket":{},"periodSeconds":1,"timeoutSeconds":3600}"#;
    let own = [ALL_ADDRESSES, ("ZEROSCALE_APP_PROTOCOL", "http1"), ("SERVING_READINESS_PROBE", probe)];
    SidecarProcess::start(app, &[&own, variables].concat())
}

fn revision(sidecars: &[SocketAddr]) -> String {
    let pods = Vec::from_iter(sidecars.iter().map(|pod| format!("{{name: p{}, address: '{pod}'}}", pod.port())));
    format!("revisions: [{{name: default/r, hosts: [shop.example], pods: [{}]}}]", pods.join(", "))
}
