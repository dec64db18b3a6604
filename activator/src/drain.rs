//! The activator's drain: requests finish, those still queued are rejected, then tunnels close.

use crate::{Activator, Scope};
use http_proxy::server::serve::Port;
use http_proxy::server::serve::port::DrainRules;
use http_proxy::server::tunnel;
use runtime::shutdown::Shutdown;
use std::future::pending;
use std::pin::pin;
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// How often the queues are emptied once the drain's wait is over.
const REJECT_EVERY: Duration = Duration::from_millis(100);

/// How long an idle connection from another machine may send a last request once its port has closed.
const REMOTE_LINGER: Duration = Duration::from_secs(10);

/// Makes `port` warn its clients once `announced` is cancelled, unless the mode is strict.
pub(crate) fn announcing(port: Port, shared: &Scope, announced: CancellationToken) -> Port {
    if !shared.behavior.announce_drain {
        return port;
    }
    // A request that comes at the end of the linger needs time too.
    let remote_linger = shared.config.drain_wait.map_or(REMOTE_LINGER, |wait| REMOTE_LINGER.min(wait / 2));
    // Inside `zeroscale`, a listener may belong to systemd, and stay open.
    let finishes_handshakes = shared.config.cluster.is_some();
    port.with_drain_rules(DrainRules { announced, remote_linger, finishes_handshakes })
}

/// Waits for requests and tunnels. The listeners must be closed.
pub(crate) async fn finish(activator: &Activator, requests: &Shutdown) {
    tokio::select! {
        () = finish_unbounded(activator, requests) => {}
        () = overdue(activator) => {
            tracing::warn!(connections = requests.unfinished(), "requests did not finish within the drain's bound");
            requests.stop();
        }
    }
}

/// Completes when the last request to leave the queue has had its revision's drain timeout. A request that has
/// no timeout of its own would otherwise hold the drain for as long as it makes progress.
async fn overdue(activator: &Activator) {
    let specs: Vec<_> = activator.shared.table.all().iter().map(|revision| revision.spec()).collect();
    if specs.iter().all(|spec| spec.request_timeout().is_some()) {
        return pending().await;
    }
    let longest = specs.iter().map(|spec| spec.drain_timeout()).max().unwrap_or_default();
    let config = &activator.shared.config;
    sleep(config.drain_wait.unwrap_or(config.wait_max) + longest).await;
}

async fn finish_unbounded(activator: &Activator, requests: &Shutdown) {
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
