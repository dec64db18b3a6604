//! Phase 5: pass the app's response on. The slot is held until its last byte, or
//! until both ends of an upgraded connection have closed.

use super::admit;
use super::context::RequestContext;
use super::reject::{Rejection, reject};
use crate::lease;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderValue};
use http::{Response, StatusCode, Version};
use http_proxy::body::{Body, Origin};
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
use tokio::time::Instant;

/// What the client expects of the response.
#[derive(Default)]
pub(super) struct Expected {
    /// The client's side of a requested upgrade, and the protocols that it offers.
    pub(super) upgrade: Option<Box<(OnUpgrade, HeaderValue)>>,
    pub(super) head_only: bool,
}

pub(super) fn respond(mut ctx: RequestContext<'_>, expected: Expected, response: Response<Received>) -> Response<Body> {
    let sidecar = ctx.sidecar;
    let now = Instant::now();
    let (mut parts, mut body) = response.into_parts();
    let flags = HeaderFlags::of(&parts.headers);
    if flags.have(HeaderFlags::ANSWER) && sidecar.settings.leases {
        lease::take_from_response(sidecar, &mut parts.headers);
    }
    let grpc_status = || if parts.version == Version::HTTP_2 { grpc_status::code(&parts.headers) } else { None };
    ctx.responded(parts.status.as_u16(), grpc_status, clock::at(now));
    let is_event_stream = || parts.headers.get(CONTENT_TYPE).is_some_and(|it| admit::is_event_stream(it.as_bytes()));
    let leave = ctx.slot.in_flight.as_mut().and_then(|in_flight| in_flight.responded(is_event_stream));
    let switching = parts.status == StatusCode::SWITCHING_PROTOCOLS;
    if switching && let Err(refusal) = check_upgrade(&expected, headers::upgrade_protocol(&parts.headers).as_ref()) {
        return reject(ctx, Rejection::Refused(refusal));
    }
    headers::marked_to_client(&mut parts.headers, flags, true, switching);
    // The client's HTTP version does not depend on the app's.
    parts.version = Version::HTTP_11;
    if switching && let Some((upgrade, app)) = expected.upgrade.zip(body.take_upgraded()) {
        let (client, _) = *upgrade;
        if let Some(waiting_client) = &mut ctx.waiting_client {
            waiting_client.served();
        }
        let limits = tunnel::Limits { life: sidecar.config.timeouts.upgrade, idle: sidecar.config.timeouts.idle };
        let protocol = headers::upgrade_protocol(&parts.headers);
        let close_frame = sidecar.settings.websocket_close_frame
            && protocol.is_some_and(|it| it.as_bytes().eq_ignore_ascii_case(b"websocket"));
        let guard = Box::new((ctx.slot, ctx.telemetry.tunnels()));
        let revision = Some(sidecar.config.revision.clone());
        let options = TunnelOptions { is_websocket: close_frame, limits, first_byte: None, stream: None, revision };
        open_tunnel((client, app), options, &ctx.downstream.worker, &sidecar.tunnels, guard);
        return Response::from_parts(parts, Body::empty());
    }
    let bodiless = expected.head_only || matches!(parts.status.as_u16(), 101 | 204 | 304);
    if !bodiless && body.is_end_stream() {
        parts.headers.entry(CONTENT_LENGTH).or_insert(HeaderValue::from_static("0"));
    }
    if sidecar.settings.buffer_response_start && Withheld::is_due(&parts.headers) {
        parts.extensions.insert(Withheld);
    }
    let grpc = sidecar.settings.grpc_errors && grpc_status::is_call(&parts.headers);
    ctx.deadlines.answered_at(now);
    let mut body = Body::carried(body, Origin::App { grpc }, ctx.deadlines, Box::new(ctx.slot));
    if let Some(leave) = leave {
        body.end_when(leave);
    }
    let response = ctx.telemetry.passes_on(Response::from_parts(parts, body));
    let Some(client) = ctx.waiting_client else { return response };
    response.map(|body| body.also_metered(client))
}

/// Passes on a response whose head the codec has already rewritten.
#[inline]
pub(super) fn relay(mut ctx: RequestContext<'_>, response: Source, home: Home) -> Box<Relay> {
    let status = response.status().as_u16();
    let now = response.came_at();
    ctx.responded(status, || None, clock::at(now));
    let leave = ctx.slot.in_flight.as_mut().and_then(|in_flight| in_flight.responded(|| response.is_event_stream()));
    let RequestContext { waiting_client, slot, mut deadlines, telemetry, .. } = ctx;
    deadlines.answered_at(now);
    let meter = telemetry.meter(status, |at| slot.release(at));
    let mut relay: Box<Relay> = match waiting_client {
        None => Box::new(Relay::new(response, home, deadlines, meter)),
        Some(client) => Box::new(Relay::new(response, home, deadlines, (client, Some(Box::new(meter))))),
    };
    if let Some(leave) = leave {
        relay.end_when(leave);
    }
    relay
}

/// The app may switch only to protocols that the client offered. The message is Knative's.
fn check_upgrade(expected: &Expected, got: Option<&HeaderValue>) -> Result<(), Refusal> {
    let wanted = expected.upgrade.as_deref().map(|(_, protocol)| protocol);
    let is_offered = |name: &[u8]| wanted.into_iter().flat_map(upgrade_offers).any(|it| it.eq_ignore_ascii_case(name));
    if !got.is_some_and(|got| !got.is_empty() && upgrade_offers(got).all(is_offered)) {
        let [got, wanted] =
            [got, wanted].map(|name| String::from_utf8_lossy(name.map_or(&[][..], HeaderValue::as_bytes)));
        let text = format!("backend tried to switch protocol \"{got}\" when \"{wanted}\" was requested");
        return Err(Refusal::because(ReasonCode::BadAnswer, text));
    }
    Ok(())
}
