//! The shutdown order: the main port and its requests, tunnels, the busy lease and its port, the
//! admin port, and last the stats port.

use crate::sidecar::Sidecar;
use plumbing::runtime::shutdown::Shutdown;
use plumbing::server::tunnel;
use std::pin::pin;
use std::time::Duration;
use tokio::time::sleep;

/// How long responses to the preStop hook get to be written before the admin port closes.
const HOOK_RESPONSES: Duration = Duration::from_millis(10);
/// How long a client of the admin or metrics ports may delay shutdown.
const SIDE_PORT_MAX: Duration = Duration::from_millis(200);

/// Completes when `shutdown` drains and the quiet period after it has ended.
pub(crate) async fn quiet(sidecar: &Sidecar, shutdown: &Shutdown) {
    let terminated = async {
        shutdown.draining().await;
        sidecar.drain.terminate();
    };
    tokio::join!(terminated, sidecar.drain.drive());
}

/// After the main port has closed, waits for requests, tunnels and the busy lease, each within its
/// own timeout.
pub(crate) async fn finish(sidecar: &Sidecar) {
    finish_connections(sidecar).await;
    sidecar.drain.released().await;
}

async fn finish_connections(sidecar: &Sidecar) {
    // Requests first, since one may still become a tunnel.
    let mut finished = pin!(async {
        sidecar.closing.finished().await;
        sidecar.tunnels.finished().await;
    });
    tokio::select! {
        () = &mut finished => return,
        () = sleep(sidecar.config.tunnel_timeout) => sidecar.tunnels.drain(),
    }
    tokio::select! {
        () = &mut finished => return,
        () = sleep(tunnel::LAST_WORDS) => sidecar.tunnels.stop(),
    }
    finished.await;
}

/// Closes the admin and metrics ports in order, dropping clients that stall.
pub(crate) async fn close(ports: &[Shutdown]) {
    if ports.is_empty() {
        return;
    }
    sleep(HOOK_RESPONSES).await;
    for port in ports {
        port.drain();
        let _ = tokio::time::timeout(SIDE_PORT_MAX, port.finished()).await;
        port.stop();
    }
}
