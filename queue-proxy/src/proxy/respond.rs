//! Phase 5: pass the app's response on. The slot is held until its last byte, or
//! until both ends of an upgraded connection have closed.

use super::context::RequestContext;
use super::reject::{Rejection, reject};
use crate::lease;
use crate::sidecar::Sidecar;
use http::header::{CONTENT_LENGTH, HeaderValue};
use http::{HeaderMap, Response, StatusCode, Version};
use http_proxy::body::Body;
use http_proxy::body::rpc::RpcStream;
use http_proxy::client::{Home, Received};
use http_proxy::message::flags::HeaderFlags;
use http_proxy::message::grpc_status;
use http_proxy::message::headers;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::upgrade::upgrade_offers;
use http_proxy::protocol::h1::{OnUpgrade, Relay, Source, Withheld};
use http_proxy::server::refusal::Refusal;
use http_proxy::server::tunnel;
use http_proxy::server::tunnel::{TunnelOptions, open_tunnel};
use hyper::body::Body as _;
use runtime::clock;
use std::borrow::Cow;
use tokio::time::Instant;

/// What the client expects of the response.
#[derive(Default)]
pub(super) struct Expected {
    pub(super) upgrade: Option<Box<RequestedUpgrade>>,
    /// Whether the request is a HEAD, whose response has no body.
    pub(super) head_only: bool,
}

/// A client's request to switch protocols.
pub(super) struct RequestedUpgrade {
    /// The client's side of the connection, which becomes available after the switch.
    pub(super) client: OnUpgrade,
    /// The protocols that the client offers in its `Upgrade` header.
    pub(super) protocols: HeaderValue,
}

/// Turns the app's response into the client's, and opens a tunnel if the app has switched protocols.
pub(super) fn respond(mut ctx: RequestContext<'_>, expected: Expected, response: Response<Received>) -> Response<Body> {
    let sidecar = ctx.sidecar;
    let now = Instant::now();
    let (mut parts, mut body) = response.into_parts();
    let flags = HeaderFlags::of(&parts.headers);
    let has_internal_headers = flags.have(HeaderFlags::ANSWER);
    if has_internal_headers && sidecar.settings.read_lease_header {
        lease::take_from_response(sidecar, &mut parts.headers);
    }
    ctx.note_response(parts.status.as_u16(), || grpc_status_in_head(parts.version, &parts.headers), clock::at(now));

    let is_switching = parts.status == StatusCode::SWITCHING_PROTOCOLS;
    if is_switching && let Err(refusal) = check_upgrade(&expected, &parts.headers) {
        return reject(ctx, Rejection::Refused(refusal));
    }
    let is_from_app = true;
    // The headers are rewritten for the client, using the flags that are already known.
    headers::marked_to_client(&mut parts.headers, flags, is_from_app, is_switching);
    // The client's HTTP version does not depend on the app's.
    parts.version = Version::HTTP_11;
    if is_switching && let Some((upgrade, app)) = expected.upgrade.zip(body.take_upgraded()) {
        if let Some(waiting_client) = &mut ctx.waiting_client {
            waiting_client.served();
        }
        let options = tunnel_options(sidecar, &parts.headers);
        // The tunnel keeps the slot and the telemetry until both of its ends have closed.
        let guard = Box::new((ctx.slot, ctx.telemetry.tunnels()));
        open_tunnel((upgrade.client, app), options, &ctx.downstream.worker, &sidecar.tunnels, guard);
        return Response::from_parts(parts, Body::empty());
    }

    let forbids_body = expected.head_only || matches!(parts.status.as_u16(), 101 | 204 | 304);
    if !forbids_body && body.is_end_stream() {
        parts.headers.entry(CONTENT_LENGTH).or_insert(HeaderValue::from_static("0"));
    }
    if sidecar.settings.buffer_response_start && Withheld::is_due(&parts.headers) {
        // This marker makes the server buffer the start of the response.
        parts.extensions.insert(Withheld);
    }
    let rpc = if body.is_end_stream() { None } else { RpcStream::of(&parts.headers) };
    let stop_signal = match rpc {
        Some(_) => ctx.slot.track_rpc_stream(),
        None => ctx.slot.track_event_stream(|| headers::is_event_stream(&parts.headers)),
    };
    let rpc = if sidecar.settings.grpc_errors { rpc } else { None };
    ctx.deadlines.answered_at(now);
    // From here on, the body enforces the deadlines and holds the slot.
    let mut body = Body::response(body, is_from_app, rpc, ctx.deadlines, Box::new(ctx.slot));
    if let Some(stop_signal) = stop_signal {
        body.end_when(stop_signal);
    }
    let response = ctx.telemetry.passes_on(Response::from_parts(parts, body));
    let Some(waiting_client) = ctx.waiting_client else { return response };
    // The queue learns from the body's end whether the client has stayed.
    response.map(|body| body.also_metered(waiting_client))
}

/// Passes on a response on the fast path. The codec has already rewritten its head. `home` returns the app's
/// connection to its pool afterwards.
#[inline]
pub(super) fn relay(mut ctx: RequestContext<'_>, response: Source, home: Home) -> Box<Relay> {
    let status = response.status().as_u16();
    let now = response.came_at();
    // gRPC never takes the fast path, so there is no gRPC status.
    ctx.note_response(status, || None, clock::at(now));
    let stop_signal = ctx.slot.track_event_stream(|| response.is_event_stream());
    let RequestContext { waiting_client, slot, mut deadlines, telemetry, .. } = ctx;
    deadlines.answered_at(now);
    // When the response ends, the meter records the request's telemetry and releases the slot.
    let meter = telemetry.meter(status, |at| slot.release(at));
    let mut relay: Box<Relay> = match waiting_client {
        None => Box::new(Relay::new(response, home, deadlines, meter)),
        // A pair of meters notifies both, so the queue also learns whether the client has stayed.
        Some(client) => Box::new(Relay::new(response, home, deadlines, (client, Some(Box::new(meter))))),
    };
    if let Some(stop_signal) = stop_signal {
        relay.end_when(stop_signal);
    }
    relay
}

#[inline]
fn grpc_status_in_head(version: Version, response_headers: &HeaderMap) -> Option<u8> {
    if version == Version::HTTP_2 { grpc_status::code(response_headers) } else { None }
}

fn tunnel_options(sidecar: &Sidecar, response_headers: &HeaderMap) -> TunnelOptions {
    let protocol = headers::upgrade_protocol(response_headers);
    let is_websocket = protocol.is_some_and(|protocol| protocol.as_bytes().eq_ignore_ascii_case(b"websocket"));
    TunnelOptions {
        // A tunnel sends a close frame only if it is marked as a WebSocket.
        is_websocket: is_websocket && sidecar.settings.websocket_close_frame,
        limits: tunnel::Limits { life: sidecar.config.timeouts.upgrade, idle: sidecar.config.timeouts.idle },
        first_byte: None,
        stream: None,
        revision: Some(sidecar.config.revision.clone()),
    }
}

/// Checks that the app switches only to protocols that the client offered. The error's message is Knative's.
fn check_upgrade(expected: &Expected, response_headers: &HeaderMap) -> Result<(), Refusal> {
    let offered = expected.upgrade.as_deref().map(|upgrade| &upgrade.protocols);
    let chosen = headers::upgrade_protocol(response_headers);
    if let Some(chosen) = &chosen
        && !chosen.is_empty()
        && upgrade_offers(chosen).all(|protocol| is_offered(protocol, offered))
    {
        return Ok(());
    }
    let chosen = text_or_empty(chosen.as_ref());
    let offered = text_or_empty(offered);
    let text = format!("backend tried to switch protocol \"{chosen}\" when \"{offered}\" was requested");
    Err(Refusal::because(ReasonCode::BadAnswer, text))
}

fn is_offered(protocol: &[u8], offered: Option<&HeaderValue>) -> bool {
    let Some(offered) = offered else { return false };
    upgrade_offers(offered).any(|offer| offer.eq_ignore_ascii_case(protocol))
}

fn text_or_empty(value: Option<&HeaderValue>) -> Cow<'_, str> {
    String::from_utf8_lossy(value.map(HeaderValue::as_bytes).unwrap_or_default())
}
