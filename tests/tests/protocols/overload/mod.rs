//! Clients that give up or have many requests, and pods that respond with errors.

mod abandoned;
mod ejection;
mod order;

use activator::Cluster;
use http_proxy::message::trust::Trust;
use model::compat::Compat;
use model::service::OwnPort;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tests::support::*;
use tokio::net::TcpStream;

/// Who enforces the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Entry {
    Sidecar,
    Both,
    ActivatorAlone,
}

const ENTRIES: [Entry; 3] = [Entry::Sidecar, Entry::Both, Entry::ActivatorAlone];

/// The proxies in front of one app.
struct Front {
    address: SocketAddr,
    sidecar: TestSidecar,
    _activator: TestActivator,
}

impl Front {
    async fn start(entry: Entry, app: SocketAddr, limit: u32, compat: Compat) -> Front {
        let sidecar = TestSidecar::with(app, limit, |config| config.compat = compat).await;
        let own = std::net::TcpListener::bind("127.0.15.1:0").unwrap().local_addr().unwrap();
        let mut activator = TestActivator::with(limit, |config| {
            config.compat = compat;
            config.own_ports = Some(own.ip());
            config.trust = Trust::loopback();
            config.cluster = (entry == Entry::ActivatorAlone).then(|| Cluster::new("cluster.local", "10.0.0.1"));
        })
        .await;
        let (address, pod) = match entry {
            Entry::Sidecar => (sidecar.address, sidecar.address),
            Entry::Both => (activator.address, sidecar.address),
            Entry::ActivatorAlone => {
                activator.port = Some(OwnPort { uid: "uid".into(), number: own.port() });
                activator.has_sidecar = Some(false);
                (own, app)
            }
        };
        activator.ready(&[("pod", pod)]).await;
        Front { address, sidecar, _activator: activator }
    }

    /// Returns once the proxies have seen what was sent before. They share the test's thread, and a later
    /// connection's round trip cannot overtake that.
    async fn settle(&self) {
        for _ in 0..2 {
            get(self.sidecar.address, "/", "user-agent: kube-probe/1\r\nk-network-probe: queue\r\n").await;
        }
    }

    async fn request(&self, path: &str, headers: &str) -> TcpStream {
        let client = send(self.address, &format!("GET {path} HTTP/1.1\r\nhost: a\r\n{headers}\r\n")).await;
        self.settle().await;
        client
    }
}
