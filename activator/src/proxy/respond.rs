//! Phase 7: pass the response to the client. The request keeps its slot and
//! stays counted until the last byte, or until an upgraded connection closes.

use super::context::{Admission, RequestContext, Session};
use super::guarded::Guarded;
use super::memory;
use super::outcome::{self, Cutoff, WithCutoff};
use super::upstream::{self, UpstreamResponse};
use crate::revision::load::InFlightGuard;
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, Version};
use http_proxy::admission::budget::Charge;
use http_proxy::admission::limiter::Permit;
use http_proxy::body::Body;
use http_proxy::body::deadline::Deadlines;
use http_proxy::body::quiet::OpenStream;
use http_proxy::body::rpc::RpcStream;
use http_proxy::client::Home;
use http_proxy::message::grpc_status;
use http_proxy::message::headers;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::protocol::h1::{OnUpgrade, Relay, Source, Withheld};
use http_proxy::server::graceful_close::Leave;
use http_proxy::server::tunnel::{TunnelOptions, open_tunnel};
use http_proxy::server::{refusal, tunnel};
use model::revision::NO_LIMIT;
use runtime::clock;
use std::sync::atomic::Ordering;

/// What a request keeps until its response or its upgraded connection has ended. Dropping it releases everything.
struct Resources {
    _permit: Permit,
    _in_flight: Option<InFlightGuard>,
    _memory: Option<Charge>,
    _guarded: Option<Box<Guarded>>,
}

impl Resources {
    #[inline(always)]
    fn take(permit: Permit, admission: &mut Admission, guarded: Option<Box<Guarded>>) -> Resources {
        Resources {
            _permit: permit,
            _in_flight: admission.in_flight.take(),
            _memory: admission.memory.take(),
            _guarded: guarded,
        }
    }
}

/// Turns the upstream's response into the client's, on the general path.
pub(super) fn respond(
    ctx: &mut RequestContext,
    permit: Permit,
    UpstreamResponse { response, mut deadlines, has_sidecar }: UpstreamResponse,
    upgrade: Option<OnUpgrade>,
) -> Response<Body> {
    let (mut parts, mut body) = response.into_parts();
    ctx.mark_responded();
    record_outcome(ctx, &permit, parts.status, &parts.headers);
    let shared = &ctx.session.activator.shared;
    let guarded = ctx.session.guarded.take();
    let is_switching = parts.status == StatusCode::SWITCHING_PROTOCOLS;
    if let Some(upload) = &ctx.session.upload {
        upload.response_began();
    }
    // A sidecar's own headers, such as its reason code, must reach the client, so they are not stripped like an app's.
    let is_from_app = false;
    headers::to_client(&mut parts.headers, is_from_app, is_switching);
    if let Some(guarded) = &guarded {
        guarded.filter_response(&mut parts.headers);
    }
    if is_switching && let Some(charge) = &mut ctx.admission.memory {
        charge.overdraw(memory::tunnel_bytes(&ctx.session));
    }
    // Only a request that counts as load is watched for going quiet, which ends its counting.
    let mut stream = if ctx.admission.in_flight.is_some() { ctx.revision.open_stream() } else { None };
    let resources = Resources::take(permit, &mut ctx.admission, guarded);
    if let Some(cold_start) = &ctx.cold_start {
        cold_start.record_response(&mut parts.headers, &shared.metrics, &ctx.revision, &mut ctx.session.telemetry);
        if parts.status == StatusCode::SERVICE_UNAVAILABLE && !parts.headers.contains_key(headers::REASON) {
            shared.config.on_unavailable_wake.iter().for_each(|callback| callback(&ctx.revision.id));
        }
    }
    // The upstream's HTTP version must not leak into the client's connection.
    parts.version = Version::HTTP_11;
    // Knative does not flush each piece of a response whose length is known, and `Withheld` reproduces that.
    if shared.behavior.knative_responses && Withheld::is_due(&parts.headers) {
        parts.extensions.insert(Withheld);
    }

    let body = if is_switching
        && let Some(client) = upgrade
        && let Some(pod) = body.take_upgraded()
    {
        let options = tunnel_options(ctx, &parts.headers, stream.take());
        let guard = Box::new((resources, ctx.session.telemetry.take().tunnels()));
        open_tunnel((client, pod), options, &ctx.session.downstream.worker, &shared.tunnels, guard);
        Body::empty()
    } else {
        deadlines.answered();
        deadlines.set_follows_sidecar(upstream::follows_sidecar(ctx));
        // A sidecar cannot end a call with a status if it is stopped itself.
        let rpc = if shared.behavior.knative_responses { None } else { RpcStream::of(&parts.headers) };
        let is_from_app = !has_sidecar && ctx.session.is_grpc;
        let is_endless = rpc.is_some() || (ctx.session.is_get && headers::is_event_stream(&parts.headers));
        let mut body = Body::response(body, is_from_app, rpc, deadlines, Box::new(resources));
        if is_endless && let Some(signal) = end_of_streams(ctx) {
            body.end_when(signal);
        }
        body
    };
    let mut response = finish(&mut ctx.session, Response::from_parts(parts, body));
    if let Some(sticky) = &ctx.session.sticky {
        sticky.filter_response(response.headers_mut());
    }
    add_meters(ctx, response, stream)
}

/// Returns the signal at which a drain ends an endless response, together with the tunnels. A request timeout says how
/// long the service's responses may take, and so replaces the signal.
fn end_of_streams(ctx: &RequestContext) -> Option<Leave> {
    let shared = &ctx.session.activator.shared;
    // Inside `zeroscale`, the sidecars end the streams.
    if shared.config.cluster.is_none() || !shared.behavior.announce_drain {
        return None;
    }
    let (timeouts, _progress_timeout) = ctx.revision.timeouts();
    if timeouts.total < NO_LIMIT {
        return None;
    }
    let tunnels = shared.tunnels.clone();
    Some(Box::pin(async move { tunnels.draining().await }))
}

/// Records a response head as the app's response, or as a failure if the sidecar has generated it.
#[inline(always)]
fn record_outcome(ctx: &mut RequestContext, permit: &Permit, status: StatusCode, fields: &HeaderMap) {
    if let Some(reason) = outcome::sidecar_reason(ctx, status, fields) {
        ctx.revision.note_failure(reason);
        ctx.stop_watching_for_departure();
        return;
    }
    let grpc_status = if ctx.session.is_grpc { grpc_status::code(fields) } else { None };
    let status = status.as_u16();
    outcome::record_response(ctx, permit, status, grpc_status, clock::now());
}

fn tunnel_options(ctx: &RequestContext, response_headers: &HeaderMap, stream: Option<OpenStream>) -> TunnelOptions {
    let protocol = headers::upgrade_protocol(response_headers);
    let is_websocket = protocol.is_some_and(|name| name.as_bytes().eq_ignore_ascii_case(b"websocket"));
    let (timeouts, _progress_timeout) = upstream::timeouts(ctx);
    let limits = tunnel::Limits { life: timeouts.upgrade, idle: timeouts.idle };
    let requires_first_byte = ctx.session.activator.shared.time_out_mute_tunnels.load(Ordering::Relaxed);
    let first_byte = if requires_first_byte { timeouts.response_start } else { None };
    TunnelOptions { is_websocket, limits, first_byte, stream, revision: Some(ctx.revision.id.clone()) }
}

/// Watches the response body for being cut off, for a client that leaves after waiting, and for going quiet.
#[inline(always)]
fn add_meters(ctx: &mut RequestContext, response: Response<Body>, stream: Option<OpenStream>) -> Response<Body> {
    let mut response = response.map(|body| body.also_metered(Cutoff { revision: ctx.revision.clone() }));
    if let Some(client) = ctx.waiting_client.take() {
        response = response.map(|body| body.also_metered(client));
    }
    let Some(stream) = stream else { return response };
    if let Some(upload) = &ctx.session.upload {
        upload.belongs_to(&stream);
    }
    response.map(|body| body.also_metered(stream))
}

/// Like [`respond`], for a response that the fast path relays as bytes. `home` takes the upstream connection back into
/// the pool afterwards.
pub(super) fn relay(
    ctx: &mut RequestContext,
    permit: Permit,
    mut response: Source,
    home: Home,
    mut deadlines: Deadlines,
) -> Box<Relay> {
    let status = response.status().as_u16();
    let received = response.came_at();
    let received_at = clock::at(received);
    ctx.mark_responded();
    // gRPC never takes the fast path.
    let grpc_status = None;
    outcome::record_response(ctx, &permit, status, grpc_status, received_at);
    deadlines.set_follows_sidecar(upstream::follows_sidecar(ctx));
    let signal = if response.is_event_stream() && ctx.session.is_get { end_of_streams(ctx) } else { None };
    let session = &mut ctx.session;
    if let Some(guarded) = &session.guarded {
        guarded.filter_response(&mut response);
    }
    let resources = Resources::take(permit, &mut ctx.admission, session.guarded.take());
    session.telemetry.answered_fast(status, received_at);
    deadlines.answered_at(received);
    // The meter owns the resources, and releases them when the response ends.
    let meter = WithCutoff {
        meter: session.telemetry.take().meter(status, |_| drop(resources)),
        cutoff: Cutoff { revision: ctx.revision.clone() },
    };
    if let Some(matched) = &session.matched {
        matched.filter_response(status, &mut response);
    }
    if let Some(sticky) = &session.sticky {
        sticky.filter_response(&mut response);
    }
    if let Some(log) = &mut session.log {
        log.status = status;
    }
    // A pair of a meter and an optional boxed meter is itself a meter.
    let meter = (meter, session.log.take());
    let mut relay: Box<Relay> = match ctx.waiting_client.take() {
        None => Box::new(Relay::new(response, home, deadlines, meter)),
        Some(client) => Box::new(Relay::new(response, home, deadlines, (client, Some(Box::new(meter))))),
    };
    if let Some(signal) = signal {
        relay.end_when(signal);
    }
    relay
}

/// Counts and builds a response that the activator sends instead of the app's, such as a redirect or a static response.
pub(super) fn local(
    session: &Session,
    reason: ReasonCode,
    status: StatusCode,
    fields: impl IntoIterator<Item = (HeaderName, HeaderValue)>,
    body: String,
) -> Response<Body> {
    session.activator.shared.metrics.responded(reason);
    let mut response = Response::new(if body.is_empty() { Body::empty() } else { Body::full(body.into()) });
    *response.status_mut() = status;
    response.headers_mut().extend(fields);
    reason.set_header(response.headers_mut());
    response
}

/// Applies the memory limit, telemetry, the route's headers and the access log to a response. This is the last step of
/// every response that is not relayed, whether it is the upstream's or the activator's.
pub(super) fn finish(session: &mut Session, mut response: Response<Body>) -> Response<Body> {
    let fits_in_memory = response.body_mut().charge_response(&session.downstream);
    if !fits_in_memory {
        response = without_body(session, response);
    }
    let mut response = session.telemetry.take().passes_on(response);
    if let Some(guarded) = &session.guarded {
        guarded.filter_response(response.headers_mut());
    }
    if let Some(matched) = &session.matched {
        let status = response.status().as_u16();
        if response.headers().contains_key(headers::REASON) {
            matched.filter_own_response(status, response.headers_mut());
        } else {
            matched.filter_response(status, response.headers_mut());
        }
    }
    if let Some(mut log) = session.log.take() {
        log.status = response.status().as_u16();
        if let Some(reason) = response.headers().get(headers::REASON) {
            log.step(format_args!("a proxy responds with the reason {reason:?}"));
            log.field("reason", reason.as_bytes());
        }
        response = response.map(|body| body.also_metered(*log));
    }
    if session.is_grpc { refusal::as_grpc(response) } else { response }
}

/// Replaces a generated response whose body does not fit into memory. A refusal keeps its meaning without its text, and
/// any other response becomes a refusal.
#[cold]
fn without_body(session: &Session, response: Response<Body>) -> Response<Body> {
    let is_refusal = response.status().is_client_error() || response.status().is_server_error();
    let mut response = if is_refusal { response } else { memory::refuse(session) };
    response.headers_mut().remove(http::header::CONTENT_LENGTH);
    response.map(|_| Body::empty())
}
