//! Phase 7: pass the response to the client. The request keeps its slot and
//! stays counted until the last byte, or until an upgraded connection closes.

use super::context::{RequestContext, Session};
use super::memory;
use super::outcome::{self, Cutoff, WithCutoff};
use super::upstream::{self, UpstreamResponse};
use http::{HeaderName, HeaderValue, Response, StatusCode, Version};
use http_proxy::admission::limiter::Permit;
use http_proxy::body::deadline::Deadlines;
use http_proxy::body::upload::Upload;
use http_proxy::body::{Body, Origin};
use http_proxy::client::Home;
use http_proxy::message::grpc_status;
use http_proxy::message::headers;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::protocol::h1::{OnUpgrade, Relay, Source, Withheld};
use http_proxy::server::tunnel::{TunnelOptions, open_tunnel};
use http_proxy::server::{refusal, tunnel};
use policy::admission::server_errors::is_server_error;
use runtime::clock;
use std::sync::atomic::Ordering;

pub(super) fn respond(
    ctx: &mut RequestContext,
    permit: Permit,
    UpstreamResponse { response, mut deadlines }: UpstreamResponse,
    upgrade: Option<OnUpgrade>,
) -> Response<Body> {
    let (mut parts, mut body) = response.into_parts();
    ctx.responds();
    match outcome::of_sidecar(ctx, parts.status, &parts.headers) {
        Some(reason) => {
            ctx.revision.note_failure(reason);
            ctx.client_stayed();
        }
        None => {
            let grpc_status = if ctx.session.is_grpc { grpc_status::code(&parts.headers) } else { None };
            let status = parts.status.as_u16();
            outcome::responded(ctx, &permit, status, is_server_error(status, grpc_status), clock::now());
        }
    }
    let shared = &ctx.session.activator.shared;
    let guarded = ctx.session.guarded.take();
    let switching = parts.status == StatusCode::SWITCHING_PROTOCOLS;
    ctx.session.upload.iter().for_each(Upload::response_began);
    headers::to_client(&mut parts.headers, false, switching);
    guarded.iter().for_each(|guarded| guarded.filter_response(&mut parts.headers));
    if switching {
        ctx.admission.memory.iter_mut().for_each(|charge| charge.overdraw(memory::of_tunnel(&ctx.session)));
    }
    let mut stream = ctx.admission.in_flight.as_ref().and_then(|_| ctx.revision.open_stream());
    let guard = (permit, ctx.admission.in_flight.take(), ctx.admission.memory.take(), guarded);
    if let Some(cold_start) = &ctx.cold_start {
        cold_start.responded(&mut parts.headers, &shared.metrics, &ctx.revision, &mut ctx.session.telemetry);
    }
    // The upstream's HTTP version must not leak into the client's connection.
    parts.version = Version::HTTP_11;
    if shared.behavior.knative_responses && Withheld::is_due(&parts.headers) {
        parts.extensions.insert(Withheld);
    }
    let body = if switching
        && let Some(client) = upgrade
        && let Some(pod) = body.take_upgraded()
    {
        let protocol = headers::upgrade_protocol(&parts.headers);
        let is_websocket = protocol.is_some_and(|name| name.as_bytes().eq_ignore_ascii_case(b"websocket"));
        let (timeouts, _) = upstream::timeouts(ctx);
        let limits = tunnel::Limits { life: timeouts.upgrade, idle: timeouts.idle };
        let guard = Box::new((guard, ctx.session.telemetry.take().tunnels()));
        let first_byte = if shared.tunnels_must_start.load(Ordering::Relaxed) { timeouts.response_start } else { None };
        let worker = &ctx.session.downstream.worker;
        let revision = Some(ctx.revision.id.clone());
        let options = TunnelOptions { is_websocket, limits, first_byte, stream: stream.take(), revision };
        open_tunnel((client, pod), options, worker, &shared.tunnels, guard);
        Body::empty()
    } else {
        deadlines.answered();
        deadlines.set_follows_sidecar(upstream::follows_sidecar(ctx));
        Body::carried(body, Origin::Pod, deadlines, Box::new(guard))
    };
    let response = finish(&mut ctx.session, Response::from_parts(parts, body));
    let mut response = response.map(|body| body.also_metered(Cutoff(ctx.revision.clone())));
    if let Some(client) = ctx.waiting_client.take() {
        response = response.map(|body| body.also_metered(client));
    }
    let Some(stream) = stream else { return response };
    ctx.session.upload.iter().for_each(|upload| upload.belongs_to(&stream));
    response.map(|body| body.also_metered(stream))
}

/// [`respond`] for a response that the fast path relays as bytes.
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
    ctx.responds();
    outcome::responded(ctx, &permit, status, is_server_error(status, None), received_at);
    deadlines.set_follows_sidecar(upstream::follows_sidecar(ctx));
    let session = &mut ctx.session;
    session.guarded.iter().for_each(|guarded| guarded.filter_response(&mut response));
    let guard = (permit, ctx.admission.in_flight.take(), ctx.admission.memory.take(), session.guarded.take());
    session.telemetry.answered_fast(status, received_at);
    deadlines.answered_at(received);
    let meter = WithCutoff(session.telemetry.take().meter(status, |_| drop(guard)), Cutoff(ctx.revision.clone()));
    session.matched.iter().for_each(|matched| matched.filter_response(&mut response));
    session.log.iter_mut().for_each(|log| log.status = status);
    let meter = (meter, session.log.take());
    match ctx.waiting_client.take() {
        None => Box::new(Relay::new(response, home, deadlines, meter)),
        Some(client) => Box::new(Relay::new(response, home, deadlines, (client, Some(Box::new(meter))))),
    }
}

/// A configured response that is sent instead of the app's.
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

/// The last step of every response that is not relayed, the upstream's or our own.
pub(super) fn finish(session: &mut Session, mut response: Response<Body>) -> Response<Body> {
    if !response.body_mut().charge_response(&session.downstream) {
        response = without_body(session, response);
    }
    let mut response = session.telemetry.take().passes_on(response);
    session.guarded.iter().for_each(|guarded| guarded.filter_response(response.headers_mut()));
    // A route's headers are meant for the app: a `Cache-Control` among them must not make an error cacheable.
    if !(response.status().is_server_error() && response.headers().contains_key(headers::REASON)) {
        session.matched.iter().for_each(|matched| matched.filter_response(response.headers_mut()));
    }
    if let Some(mut log) = session.log.take() {
        log.status = response.status().as_u16();
        if let Some(reason) = response.headers().get(headers::REASON) {
            log.field("reason", reason.as_bytes());
        }
        response = response.map(|body| body.also_metered(*log));
    }
    if session.is_grpc { refusal::as_grpc(response) } else { response }
}

/// Stands in for a response of ours whose body there is no memory for. A refusal keeps its meaning without its text.
#[cold]
fn without_body(session: &Session, response: Response<Body>) -> Response<Body> {
    let is_refusal = response.status().is_client_error() || response.status().is_server_error();
    let mut response = if is_refusal { response } else { memory::refuse(session) };
    response.headers_mut().remove(http::header::CONTENT_LENGTH);
    response.map(|_| Body::empty())
}
