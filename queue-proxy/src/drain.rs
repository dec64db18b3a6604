//! The steps of a drain.
//!
//! The sidecar keeps serving until no request has arrived for the quiet period. It then closes the main port, and waits
//! for the requests, the upgraded connections (tunnels) and the busy lease, in that order. The side ports close last:
//! first the lease port, then the admin port, and at the end the stats port.
//!
//! The drain's deadline bounds all of those waits. An embedded sidecar's owner keeps that deadline itself.

use crate::last_resort;
use crate::sidecar::Sidecar;
use http_proxy::server::tunnel;
use runtime::shutdown::Shutdown;
use std::future::pending;
use std::pin::pin;
use std::time::Duration;
use tokio::time::sleep;

/// How long the responses to the preStop hook have to be written before the admin port closes.
const HOOK_RESPONSE_GRACE: Duration = Duration::from_millis(10);
/// How long a client of a side port may delay the shutdown.
const SIDE_PORT_TIMEOUT: Duration = Duration::from_millis(200);
/// How often a drain checks whether only event streams are left.
const STREAMS_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Waits for a drain, and keeps it from lasting for ever. Never returns.
pub(crate) async fn limit(sidecar: &Sidecar, shutdown: &Shutdown) -> ! {
    shutdown.draining().await;
    let config = &sidecar.config;
    if config.embedded {
        end_tunnels_and_streams(sidecar).await;
        pending::<!>().await;
    }
    let only_streams_left = async {
        wait_until_only_streams_are_left(sidecar).await;
        sidecar.drain.released().await;
    };
    tokio::select! {
        () = sleep_if_set(config.drain_deadline) => {}
        () = only_streams_left => {}
    }
    tracing::warn!("the drain has reached its deadline, and no longer waits for what is open");
    let_go(sidecar);
    pending().await
}

/// Closes the main port and releases the app's preStop hook.
fn let_go(sidecar: &Sidecar) {
    sidecar.drain.close();
    let _ = sidecar.drain_finished.set(());
    // An injected sidecar's app gets SIGTERM now. It decides what becomes of the open requests, as it does without us.
    if !sidecar.config.is_injected() {
        sidecar.connections.stop();
        sidecar.tunnels.stop();
    }
}

/// Ends an embedded sidecar's tunnels, and later its event streams, whose clients reconnect.
///
/// The owner starts a drain early only to make room for another pod, so they end even during a busy lease.
async fn end_tunnels_and_streams(sidecar: &Sidecar) {
    let Some(activity) = &sidecar.config.activity else { return };
    sleep(sidecar.config.tunnel_timeout).await;
    sidecar.tunnels.drain();
    wait_until_only_streams_are_left(sidecar).await;
    // The tunnels get time for their closing handshakes.
    sleep(tunnel::LAST_WORDS).await;
    if activity.requests() == 0 && activity.endless() > 0 {
        sidecar.connections.stop();
        sidecar.tunnels.stop();
    }
}

/// Waits until the tunnels and event streams have had their grace, and no other request is open.
async fn wait_until_only_streams_are_left(sidecar: &Sidecar) {
    let config = &sidecar.config;
    let hurry = config.hurry.clone().unwrap_or_default();
    hurry.run_until_cancelled(sleep_if_set(config.stream_grace)).await;
    while config.activity.as_ref().is_some_and(|activity| activity.requests() > 0) {
        sleep(STREAMS_POLL_INTERVAL).await;
    }
}

/// Never returns without a duration.
async fn sleep_if_set(duration: Option<Duration>) {
    match duration {
        Some(duration) => sleep(duration).await,
        None => pending().await,
    }
}

/// Waits until `shutdown` drains, the quiet period has ended, and nobody needs the pod any more.
pub(crate) async fn wait_until_port_may_close(sidecar: &Sidecar, shutdown: &Shutdown) {
    let terminated = async {
        shutdown.draining().await;
        sidecar.terminated.cancel();
        let last_resort = last_resort::begin(sidecar);
        sidecar.drain.terminate();
        last_resort
    };
    let (last_resort, ()) = tokio::join!(terminated, sidecar.drain.drive());
    if sidecar.config.drains_sessions {
        wait_for_sessions(sidecar).await;
    }
    if let Some(from) = last_resort {
        last_resort::serve(sidecar, from).await;
    }
}

/// Waits until nothing is open, or the drain has reached its deadline. A client with an open stream or a long poll
/// sends its other requests to this pod too.
async fn wait_for_sessions(sidecar: &Sidecar) {
    while sidecar.has_open_requests() && !sidecar.drain_finished.initialized() {
        sleep(STREAMS_POLL_INTERVAL).await;
    }
}

/// Waits for the requests, the tunnels and the busy lease, each within its own timeout. The main port must have closed.
pub(crate) async fn finish(sidecar: &Sidecar) {
    finish_connections(sidecar).await;
    // The busy lease holds the drain back only until the deadline.
    tokio::select! {
        () = sidecar.drain.released() => {}
        _ = sidecar.drain_finished.wait() => {}
    }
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
