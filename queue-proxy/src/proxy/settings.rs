//! The switches in which the request path differs between the default mode and strict mode, which reproduces Knative.
//! They are resolved once, at startup.

use crate::config::Config;
use model::compat::Compat;
use std::time::Duration;

pub(crate) struct ProxySettings {
    /// Accept offers (requests that a full sidecar hands back to the activator), and say so in probe responses.
    pub(super) accept_offers: bool,
    /// Share the queue fairly among clients, and serve the newest request first while clients are giving up.
    pub(super) reorder_queue: bool,
    /// Keep an abandoned request's slot while the app works on the request.
    pub(super) hold_abandoned: bool,
    /// Read the busy lease from response headers.
    pub(super) read_lease_header: bool,
    /// Report our own errors to gRPC clients as a gRPC status.
    pub(crate) grpc_errors: bool,
    /// Send a close frame when we end a WebSocket.
    pub(super) websocket_close_frame: bool,
    /// Check whether an app that closes an HTTP/1 connection speaks only HTTP/2.
    pub(super) probe_version_after_close: bool,
    /// Send an HTTP/2 client's ordinary requests in HTTP/1, so that they share no connection with other clients'.
    pub(super) prefer_http1: bool,
    /// Set `X-Forwarded-Proto` on the TLS port.
    pub(super) name_scheme: bool,
    /// Pass `Upgrade: h2c` on, although its tunnel carries many requests in one slot.
    pub(super) forward_h2c_upgrade: bool,
    /// Neither limit nor count a request that is marked as a kubelet probe.
    pub(super) exempt_kubelet_probes: bool,
    /// Send non-retryable requests on idle connections that the app may be closing.
    pub(super) reuse_unproven_connections: bool,
    /// While the app's listen backlog is full, let a request wait until its own timeout.
    pub(super) wait_for_backlog: bool,
    /// Buffer the start of a response as Go's server does.
    pub(super) buffer_response_start: bool,
    /// Respond 400 to a connection-specific header in HTTP/2 instead of resetting the stream.
    pub(super) respond_to_malformed_http2: bool,
    /// Wait for a small body before its request takes a limited slot.
    pub(super) await_small_bodies: bool,
    /// Restart the idle timeout whenever more of the request's body arrives.
    pub(super) upload_resets_idle: bool,
    /// Build `Forwarded` from `X-Forwarded-*`. It lacks the port, and some apps prefer it to those headers.
    pub(super) add_forwarded: bool,
    /// How long to wait for the app's `100 Continue`. Some apps never send one.
    pub(super) continue_timeout: Duration,
}

impl ProxySettings {
    pub(crate) fn new(config: &Config) -> ProxySettings {
        let strict = config.compat == Compat::Strict;
        ProxySettings {
            accept_offers: !strict,
            reorder_queue: !strict,
            hold_abandoned: !strict,
            read_lease_header: !strict,
            grpc_errors: !strict,
            websocket_close_frame: !strict,
            probe_version_after_close: !strict,
            prefer_http1: !strict,
            name_scheme: !strict && config.standalone,
            forward_h2c_upgrade: strict,
            exempt_kubelet_probes: strict,
            reuse_unproven_connections: strict,
            wait_for_backlog: !strict,
            buffer_response_start: strict,
            respond_to_malformed_http2: strict,
            await_small_bodies: !strict,
            upload_resets_idle: !strict,
            add_forwarded: strict || config.is_in_knative(),
            continue_timeout: if strict { Duration::from_secs(1) } else { Duration::from_millis(5) },
        }
    }
}
