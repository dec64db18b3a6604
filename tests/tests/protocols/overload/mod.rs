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
    /// Both, with a sidecar that is called.
    Called,
    ActivatorAlone,
}

const ENTRIES: [Entry; 4] = [Entry::Sidecar, Entry::Both, Entry::Called, Entry::ActivatorAlone];

/// The proxies in front of one app.
struct Front {
    address: SocketAddr,
    sidecar: TestSidecar,
    /// Responds to probes.
    probed: SocketAddr,
    _activator: TestActivator,
}

impl Front {
    async fn start(entry: Entry, app: SocketAddr, limit: u32, compat: Compat) -> Front {
        let target = if entry == Entry::Called { Target::Call } else { Target::Socket };
        let sidecar = TestSidecar::of(target, app, limit, |config| config.compat = compat).await;
        let own = std::net::TcpListener::bind("127.0.15.1:0").unwrap().local_addr().unwrap();
        let mut activator = TestActivator::with(limit, |config| {
            config.compat = compat;
            config.own_ports = Some(own.ip());
            config.trust = Trust::loopback();
            config.cluster = (entry == Entry::ActivatorAlone).then(|| Cluster::new("cluster.local", "10.0.0.1"));
        })
        .await;
        let address = match entry {
            Entry::Sidecar => sidecar.address,
            Entry::Both | Entry::Called => activator.address,
            Entry::ActivatorAlone => own,
        };
        if entry == Entry::ActivatorAlone {
            activator.port = Some(OwnPort { uid: "uid".into(), number: own.port() });
            activator.has_sidecar = Some(false);
            activator.ready(&[("pod", app)]).await;
        } else {
            activator.ready_at(&[&sidecar]).await;
        }
        let probed = if entry == Entry::Called { activator.address } else { sidecar.address };
        Front { address, sidecar, probed, _activator: activator }
    }

    /// Returns once the proxies have seen what was sent before. They share the test's thread, and a later
    /// connection's round trip cannot overtake that.
    async fn settle(&self) {
        for _ in 0..2 {
            get(self.probed, "/", "user-agent: kube-probe/1\r\nk-network-probe: queue\r\n").await;
        }
    }

    async fn request(&self, path: &str, headers: &str) -> TcpStream {
        let client = send(self.address, &format!("GET {path} HTTP/1.1\r\nhost: a\r\n{headers}\r\n")).await;
        self.settle().await;
        client
    }
}
