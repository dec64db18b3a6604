//! Phase 7: pass the response to the client. The request keeps its slot and
//! stays counted until the last byte, or until an upgraded connection closes.

use super::access_log::{AccessLog, UntilClosed};
use super::context::{Admission, RequestContext, Session};
use super::guarded::Guarded;
use super::memory;
use super::outcome::{self, Cutoff};
use super::upstream::{self, UpstreamResponse};
use crate::revision::load::InFlightGuard;
use http::{HeaderName, HeaderValue, Response, StatusCode};
use http_proxy::admission::budget::Charge;
use http_proxy::admission::limiter::Permit;
use http_proxy::body::Body;
use http_proxy::body::meter::Both;
use http_proxy::body::quiet::OpenStream;
use http_proxy::body::rpc::RpcStream;
use http_proxy::body::transfer::Forwarded;
use http_proxy::message::name::Name;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::response::{Reply, ResponseHead};
use http_proxy::message::{grpc_status, headers};
use http_proxy::server::graceful_close::Leave;
use http_proxy::server::tunnel::{TunnelOptions, open_tunnel};
use http_proxy::server::{refusal, tunnel};
use model::moment::Moment;
use model::revision::NO_LIMIT;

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

/// Turns the upstream's response into the client's.
#[inline]
pub(super) fn respond(ctx: &mut RequestContext, permit: Permit, response: UpstreamResponse) -> Reply<Body> {
    let UpstreamResponse {
        reply: Reply { mut head, body: mut received },
        arrived: (now, moment),
        mut deadlines,
        has_sidecar,
    } = response;
    let status = head.status().as_u16();
    let grpc_status = grpc_status::code_in_head(&head);
    ctx.mark_responded();
    record_outcome(ctx, &permit, &head, grpc_status, moment);
    let shared = &ctx.session.activator.shared;
    let guarded = ctx.session.guarded.take();
    let is_switching = head.status() == StatusCode::SWITCHING_PROTOCOLS;
    ctx.request.body.commit();
    if let Some(guarded) = &guarded {
        guarded.filter_response(&mut head);
    }
    if is_switching && let Some(charge) = &mut ctx.admission.memory {
        charge.overdraw(memory::tunnel_bytes(&ctx.session));
    }
    // Only a request that counts as load is watched for going quiet, which ends its counting.
    let stream = if ctx.admission.in_flight.is_some() { ctx.revision.open_stream() } else { None };
    if let Some(upload) = &ctx.session.upload {
        upload.response_began();
        stream.iter().for_each(|stream| upload.belongs_to(stream));
    }
    let resources = Resources::take(permit, &mut ctx.admission, guarded);
    if let Some(cold_start) = &ctx.cold_start {
        cold_start.record_response(&mut head, &shared.metrics, &ctx.revision, &mut ctx.session.telemetry);
        if head.status() == StatusCode::SERVICE_UNAVAILABLE && !head.has(Name::Reason) {
            shared.config.on_unavailable_wake.iter().for_each(|callback| callback(&ctx.revision.id));
        }
    }
    head.is_withheld = shared.behavior.knative_responses && headers::is_withheld_by_knative(&head);
    // A sidecar cannot end a call with a status if it is stopped itself.
    let rpc = if shared.behavior.knative_responses { None } else { RpcStream::of(&head) };
    let is_endless = rpc.is_some() || (ctx.session.is_get && headers::is_event_stream(&head));
    let tunnel = if is_switching { ctx.request.upgrade.take().zip(received.take_upgraded()) } else { None };
    let is_websocket = is_switching && headers::is_websocket(&head);
    let log = finish_head(&mut ctx.session, &mut head);
    if let Some(sticky) = &ctx.session.sticky {
        sticky.filter_response(&mut head);
    }
    let mut telemetry = ctx.session.telemetry.take();
    if let Some(sides) = tunnel {
        let options = tunnel_options(ctx, is_websocket, stream);
        let guard = Box::new((resources, telemetry.tunnels(), log.map(UntilClosed)));
        open_tunnel(sides, options, &ctx.session.downstream.worker, &ctx.session.activator.shared.tunnels, guard);
        return Reply { head, body: Body::empty().also_metered(ctx.waiting_client.take()) };
    }
    telemetry.note_grpc_status(grpc_status);
    deadlines.answered_at(now);
    deadlines.set_follows_sidecar(upstream::follows_sidecar(ctx));
    let leave = if is_endless { end_of_streams(ctx) } else { None };
    let forwarded = Forwarded { received, deadlines, is_from_app: !has_sidecar, reads_on: head.reads_on, rpc, leave };
    // The limiter learns whether the client has stayed before the telemetry's meter passes the slot on.
    let meter = Both(ctx.waiting_client.take(), telemetry.meter(status, |_| drop(resources)));
    let meter = Both(meter, Both(stream, Both(Cutoff { revision: ctx.revision.clone() }, log)));
    for_client(&ctx.session, Reply { head, body: forwarded.into_body(now, meter) })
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
fn record_outcome(ctx: &mut RequestContext, permit: &Permit, head: &ResponseHead, grpc_status: Option<u8>, at: Moment) {
    if let Some(reason) = outcome::sidecar_reason(ctx, head.status(), head) {
        ctx.revision.note_failure(reason);
        ctx.stop_watching_for_departure();
        return;
    }
    let grpc_status = if ctx.session.is_grpc { grpc_status } else { None };
    outcome::record_response(ctx, permit, head.status().as_u16(), grpc_status, at);
}

fn tunnel_options(ctx: &RequestContext, is_websocket: bool, stream: Option<OpenStream>) -> TunnelOptions {
    let (timeouts, _progress_timeout) = upstream::timeouts(ctx);
    let limits = tunnel::Limits { life: timeouts.upgrade, idle: timeouts.idle };
    let requires_first_byte = ctx.session.activator.shared.config.time_out_mute_tunnels;
    let first_byte = if requires_first_byte { timeouts.response_start } else { None };
    TunnelOptions { is_websocket, limits, first_byte, stream, revision: Some(ctx.revision.id.clone()) }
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

/// Applies the memory limit, telemetry, the route's headers and the access log to a response of the activator's own.
pub(super) fn finish(session: &mut Session, mut response: Response<Body>) -> Reply<Body> {
    let fits_in_memory = response.body_mut().charge_response(&session.downstream);
    if !fits_in_memory {
        response = without_body(session, response);
    }
    let Reply { mut head, mut body } = session.telemetry.take().passes_on(response).into();
    if let Some(guarded) = &session.guarded {
        guarded.filter_response(&mut head);
    }
    if let Some(log) = finish_head(session, &mut head) {
        body = body.also_metered(*log);
    }
    for_client(session, Reply { head, body })
}

/// Applies the route's headers. Returns the access log's line, which is to follow the body.
#[inline]
fn finish_head(session: &mut Session, head: &mut ResponseHead) -> Option<Box<AccessLog>> {
    let status = head.status().as_u16();
    match &session.matched {
        Some(matched) if head.has(Name::Reason) => matched.filter_own_response(status, head),
        Some(matched) => matched.filter_response(status, head),
        None => {}
    }
    let mut log = session.log.take()?;
    log.status = status;
    if let Some(reason) = head.get(Name::Reason) {
        log.step(format_args!("a proxy responds with the reason {:?}", String::from_utf8_lossy(reason)));
        log.field("reason", reason);
    }
    Some(log)
}

#[inline]
fn for_client(session: &Session, reply: Reply<Body>) -> Reply<Body> {
    if session.is_grpc { refusal::as_grpc(reply) } else { reply }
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
