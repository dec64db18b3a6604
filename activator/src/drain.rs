//! Drains the activator after its listeners have closed.
//!
//! Requests may finish, but those that are still queued after the *drain's wait* (`Config::drain_wait`) are rejected.
//! Upgraded connections, or *tunnels*, are closed after the tunnel timeout, and so are event streams and gRPC responses.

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

/// Makes `port` warn its clients of a drain once `announced` is cancelled. In strict mode the port stays as it is.
pub(crate) fn with_announcement(port: Port, shared: &Scope, announced: CancellationToken) -> Port {
    if !shared.behavior.announce_drain {
        return port;
    }
    // The linger takes at most half of the drain's wait, because a request that arrives at its end needs time too.
    let remote_linger = shared.config.drain_wait.map_or(REMOTE_LINGER, |wait| REMOTE_LINGER.min(wait / 2));
    // Outside a cluster, a listener may belong to systemd and stay open, so its handshakes need not finish here.
    let finishes_handshakes = shared.config.cluster.is_some();
    port.with_drain_rules(DrainRules { announced, remote_linger, finishes_handshakes })
}

/// Waits for requests and tunnels to end, and stops the requests at the drain's deadline. The listeners must be closed.
pub(crate) async fn finish(activator: &Activator, requests: &Shutdown) {
    tokio::select! {
        () = finish_requests_and_tunnels(activator, requests) => {}
        () = sleep_until_deadline(activator) => {
            tracing::warn!(connections = requests.unfinished(), "requests did not finish within the drain's bound");
            requests.stop();
        }
    }
}

/// Sleeps until the drain's deadline: the longest wait in the queue, plus the longest drain timeout of any revision.
///
/// Without this deadline, a request that has no timeout would hold up the drain for as long as it makes progress. If
/// every revision has a request timeout, no deadline is needed and this function never returns.
async fn sleep_until_deadline(activator: &Activator) {
    let specs: Vec<_> = activator.shared.table.all().iter().map(|revision| revision.spec()).collect();
    if specs.iter().all(|spec| spec.request_timeout().is_some()) {
        return pending().await;
    }
    let longest_drain_timeout = specs.iter().map(|spec| spec.drain_timeout()).max().unwrap_or_default();
    let config = &activator.shared.config;
    let longest_wait = config.drain_wait.unwrap_or(config.wait_max);
    sleep(longest_wait + longest_drain_timeout).await;
}

/// Waits for requests and tunnels to end. Tunnels that outlast the tunnel timeout are closed.
async fn finish_requests_and_tunnels(activator: &Activator, requests: &Shutdown) {
    let tunnels = &activator.shared.tunnels;
    let mut finished = pin!(async {
        // The requests come first, because a request may still become a tunnel.
        requests.finished().await;
        tunnels.finished().await;
    });
    // This future never completes. Both `select!`s poll it only to keep it running.
    let mut rejecting = pin!(reject_queued_requests(activator));
    tokio::select! {
        () = &mut finished => return,
        () = &mut rejecting => {}
        () = sleep(activator.shared.config.tunnel_timeout) => {}
    }
    // The tunnels send their close frames now, and are dropped a moment later.
    tunnels.drain();
    let dropping_tunnels = async {
        sleep(tunnel::LAST_WORDS).await;
        tunnels.stop();
        pending::<()>().await;
    };
    tokio::select! {
        () = finished => {}
        () = rejecting => {}
        () = dropping_tunnels => {}
    }
}

/// Keeps rejecting queued requests once the drain's wait is over. This function never returns.
async fn reject_queued_requests(activator: &Activator) {
    let Some(drain_wait) = activator.shared.config.drain_wait else { return pending().await };
    sleep(drain_wait).await;
    loop {
        for revision in activator.shared.table.all() {
            revision.reject_queue();
        }
        sleep(REJECT_EVERY).await;
    }
}
