//! The steps of a drain.
//!
//! The sidecar keeps serving until no request has arrived for the quiet period. It then closes the main port, and waits
//! for the requests, the upgraded connections (tunnels) and the busy lease, in that order. The side ports close last:
//! first the lease port, then the admin port, and at the end the stats port.

use crate::activity::Activity;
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

/// How long the responses to the preStop hook have to be written before the admin port closes.
const HOOK_RESPONSE_GRACE: Duration = Duration::from_millis(10);
/// How long a client of a side port may delay the shutdown.
const SIDE_PORT_TIMEOUT: Duration = Duration::from_millis(200);
/// How often a drain checks whether only event streams are left.
const STREAMS_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Waits for a drain, and then ends the requests that would make the drain last for ever. Never returns.
pub(crate) async fn end_endless_requests(sidecar: &Sidecar, shutdown: &Shutdown) -> Infallible {
    shutdown.draining().await;
    // Only an embedded sidecar records its activity.
    if let Some(activity) = &sidecar.options.activity {
        end_tunnels_and_streams(sidecar, activity).await;
    } else if sidecar.config.timeouts.total == NO_LIMIT && sidecar.options.is_injected() {
        // The requests have no timeout of their own. They are cut off anyway, because the app needs the rest of the
        // pod's termination grace period for its own shutdown.
        sleep(DEFAULT_REQUEST_TIMEOUT).await;
        tracing::warn!("requests did not finish within the drain's bound");
        sidecar.connections.stop();
        sidecar.tunnels.stop();
    }
    pending().await
}

/// Ends an embedded sidecar's tunnels, and its event streams once no other request is left.
///
/// The sidecar's owner limits the length of the drain, and starts a drain early only to make room for another pod. So
/// tunnels end even while a busy lease delays the drain. Event streams end too, because their clients reconnect.
async fn end_tunnels_and_streams(sidecar: &Sidecar, activity: &Activity) {
    sleep(sidecar.config.tunnel_timeout).await;
    sidecar.tunnels.drain();
    while activity.requests() > 0 {
        sleep(STREAMS_POLL_INTERVAL).await;
    }
    // The tunnels get time for their closing handshakes.
    sleep(tunnel::LAST_WORDS).await;
    if activity.requests() == 0 && activity.endless() > 0 {
        sidecar.connections.stop();
        sidecar.tunnels.stop();
    }
}

/// Waits until `shutdown` drains and the quiet period has ended. Cancels `drain_started` when `shutdown` begins to
/// drain.
pub(crate) async fn wait_for_quiet_period(sidecar: &Sidecar, shutdown: &Shutdown, drain_started: &CancellationToken) {
    let terminated = async {
        shutdown.draining().await;
        drain_started.cancel();
        sidecar.drain.terminate();
    };
    tokio::join!(terminated, sidecar.drain.drive());
}

/// Waits for the requests, the tunnels and the busy lease, each within its own timeout. The main port must have closed.
pub(crate) async fn finish(sidecar: &Sidecar) {
    finish_connections(sidecar).await;
    // The drain is released when the busy lease ends.
    sidecar.drain.released().await;
}

/// Waits for the requests and the tunnels. After `tunnel_timeout` the tunnels are asked to close. Those that have
/// not finished their closing handshake within [`tunnel::LAST_WORDS`] are cut off.
async fn finish_connections(sidecar: &Sidecar) {
    // The requests are awaited first, because a request may still become a tunnel.
    let mut finished = pin!(async {
        sidecar.connections.finished().await;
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

/// Closes the side ports in order, and drops the clients that stall.
pub(crate) async fn close_side_ports(ports: &[Shutdown]) {
    if ports.is_empty() {
        return;
    }
    sleep(HOOK_RESPONSE_GRACE).await;
    for port in ports {
        port.drain();
        let _ = tokio::time::timeout(SIDE_PORT_TIMEOUT, port.finished()).await;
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
        close_side_ports(&ports).await;
        assert_eq!(began.elapsed(), Duration::from_millis(10 + 2 * 200));
    }
}
