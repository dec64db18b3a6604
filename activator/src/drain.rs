//! The activator's drain: requests finish, those still queued are rejected, then tunnels close.

use crate::Activator;
use plumbing::runtime::shutdown::Shutdown;
use plumbing::server::tunnel;
use std::future::pending;
use std::pin::pin;
use std::time::Duration;
use tokio::time::sleep;

/// How often the queues are emptied once the drain's wait is over.
const REJECT_EVERY: Duration = Duration::from_millis(100);

/// Waits for requests and tunnels. The listeners must be closed.
pub(crate) async fn finish(activator: &Activator, requests: &Shutdown) {
    let tunnels = &activator.shared.tunnels;
    let mut finished = pin!(async {
        // In this order, because a request may still become a tunnel.
        requests.finished().await;
        tunnels.finished().await;
    });
    let mut rejecting = pin!(reject_queue(activator));
    tokio::select! {
        () = &mut finished => return,
        () = &mut rejecting => {}
        () = sleep(activator.shared.config.tunnel_timeout) => {}
    }
    tunnels.drain();
    let closing = async {
        sleep(tunnel::LAST_WORDS).await;
        tunnels.stop();
        pending::<()>().await;
    };
    tokio::select! {
        () = finished => {}
        () = rejecting => {}
        () = closing => {}
    }
}

/// Rejects queued requests once the drain's wait is over.
async fn reject_queue(activator: &Activator) {
    let Some(timeout) = activator.shared.config.drain_wait else { return pending().await };
    sleep(timeout).await;
    loop {
        for revision in activator.shared.table.all() {
            revision.reject_queue();
        }
        sleep(REJECT_EVERY).await;
    }
}
