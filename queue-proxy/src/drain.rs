//! The shutdown order: the main port and its requests, tunnels, the busy lease and its port, the
//! admin port, and last the stats port.

use crate::sidecar::Sidecar;
use http_proxy::server::tunnel;
use model::revision::NO_LIMIT;
use model::service::DEFAULT_REQUEST_TIMEOUT;
use runtime::shutdown::Shutdown;
use std::convert::Infallible;
use std::future::pending;
use std::pin::pin;
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// How long responses to the preStop hook get to be written before the admin port closes.
const HOOK_RESPONSES: Duration = Duration::from_millis(10);
/// How long a client of the admin or metrics ports may delay shutdown.
const SIDE_PORT_MAX: Duration = Duration::from_millis(200);

/// How often a drain checks whether only event streams are left.
const STREAMS_POLL: Duration = Duration::from_millis(100);

/// Ends the requests that would hold a drain for ever.
pub(crate) async fn bound(sidecar: &Sidecar, shutdown: &Shutdown) -> Infallible {
    shutdown.draining().await;
    if let Some(activity) = &sidecar.options.activity {
        // An embedded sidecar's owner bounds the drain, and begins it early only to free the pod's place. Upgraded
        // connections then end although a lease holds the rest. So do event streams, whose clients reconnect.
        sleep(sidecar.config.tunnel_timeout).await;
        sidecar.tunnels.drain();
        while activity.requests() > 0 {
            sleep(STREAMS_POLL).await;
        }
        sleep(tunnel::LAST_WORDS).await;
        if activity.requests() == 0 && activity.endless() > 0 {
            sidecar.closing.stop();
            sidecar.tunnels.stop();
        }
    } else if sidecar.config.timeouts.total == NO_LIMIT && sidecar.options.is_injected() {
        // The rest of the pod's grace period is the app's.
        sleep(DEFAULT_REQUEST_TIMEOUT).await;
        tracing::warn!("requests did not finish within the drain's bound");
        sidecar.closing.stop();
        sidecar.tunnels.stop();
    }
    pending().await
}

/// Completes when `shutdown` drains and the quiet period after it has ended. Cancels `announced` at the start.
pub(crate) async fn quiet(sidecar: &Sidecar, shutdown: &Shutdown, announced: &CancellationToken) {
    let terminated = async {
        shutdown.draining().await;
        announced.cancel();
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

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn a_stalled_client_delays_the_close_of_a_side_port_by_a_fifth_of_a_second() {
        let ports = [Shutdown::new(), Shutdown::new()];
        for port in &ports {
            port.spawn(pending::<()>());
        }
        let began = Instant::now();
        close(&ports).await;
        assert_eq!(began.elapsed(), Duration::from_millis(10 + 2 * 200));
    }
}
