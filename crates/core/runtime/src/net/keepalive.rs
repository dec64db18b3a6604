//! TCP keepalive: detects peers that vanish without a FIN or a reset.
//!
//! Keepalive does not run while sent data is unacknowledged, and [`limit_unacknowledged`] covers that case only towards
//! upstreams. Elsewhere the request's timeouts and the send timeout apply. A tunnel has neither by default, so it lasts
//! until the kernel stops retransmitting.

use rustix::net::sockopt;
use std::os::fd::AsFd;
use std::time::Duration;

const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// Silence before the first probe of a client, and the number of probes: Go's
/// listener defaults.
const CLIENT_IDLE: Duration = Duration::from_secs(15);
const CLIENT_PROBES: u32 = 9;
/// Silence before the first probe of an upstream, as in Knative's dialer.
const UPSTREAM_IDLE: Duration = Duration::from_secs(5);
const UPSTREAM_PROBES: u32 = 5;
const UNACKNOWLEDGED_MAX_MS: u32 = 30_000;

/// Drops vanished clients after 60 s. Accepted sockets inherit the options, so
/// there is no system call per connection.
pub fn on_listener(listener: &impl AsFd) {
    enable(listener, CLIENT_IDLE, CLIENT_PROBES);
}

/// Fails a connection 30 s after its upstream vanished or stopped reading.
pub fn on_upstream(socket: &impl AsFd) {
    enable(socket, UPSTREAM_IDLE, UPSTREAM_PROBES);
    limit_unacknowledged(socket, true);
}

/// Sets or clears `TCP_USER_TIMEOUT`. Keepalive is suspended while data is
/// unacknowledged, and this timeout covers that case. It also fires when a live
/// peer keeps its window closed, so uploads and tunnels must go without it.
pub fn limit_unacknowledged(socket: &impl AsFd, limited: bool) {
    let _ = sockopt::set_tcp_user_timeout(socket, if limited { UNACKNOWLEDGED_MAX_MS } else { 0 });
}

fn enable(socket: &impl AsFd, idle: Duration, probes: u32) {
    let enabled = sockopt::set_tcp_keepidle(socket, idle)
        .and_then(|()| sockopt::set_tcp_keepintvl(socket, PROBE_INTERVAL))
        .and_then(|()| sockopt::set_tcp_keepcnt(socket, probes))
        .and_then(|()| sockopt::set_socket_keepalive(socket, true));
    if let Err(error) = enabled {
        tracing::debug!(%error, "cannot enable TCP keepalive");
    }
}
