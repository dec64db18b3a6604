//! Phase 1: remove untrusted headers, respond to probes, and start telemetry.

use super::context::{InboundRequest, Session};
use super::probes::Probe;
use super::route_probe::RouteProbe;
use super::{memory, reject, respond};
use crate::Activator;
use http::header::{CONNECTION, CONTENT_TYPE, EXPECT};
use http::request::Parts;
use http::{HeaderName, HeaderValue, Method, Request, Response, StatusCode, Version};
use http_proxy::admission::memory::of_fields as memory_of_fields;
use http_proxy::body::Body;
use http_proxy::body::incoming::Incoming;
use http_proxy::body::replay::ReplayBody;
use http_proxy::body::upload::Upload;
use http_proxy::message::flags::HeaderFlags;
use http_proxy::message::grpc_status;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::target::{self, AsItCame};
use http_proxy::message::upgrade::decline_http2;
use http_proxy::message::view::RequestHead;
use http_proxy::message::{head, headers, scrape};
use http_proxy::protocol::h1::FastRequest;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::refusal::Refusal;
use hyper::body::Body as _;
use observe::{RequestFacts, RequestTelemetry};
use std::sync::Arc;
use tokio::time::Instant;

/// The headers that the activator adds and that a request log template can show, as in Knative.
static LOGGED_HEADERS: [HeaderName; 2] = [headers::ORIGINAL_HOST, headers::PROXY_REQUEST];

/// Starts the session of a request on the fast path. The codec has removed its untrusted headers already, and sends
/// probes to the general path.
pub(super) fn fast(activator: Activator, downstream: Arc<Downstream>, request: &FastRequest) -> Session {
    let mut session = Session::new(activator, downstream, RequestTelemetry::off(), Instant::now());
    let shared = &session.activator.shared;
    session.telemetry =
        shared.observed(|observer| observer.begin_fast(request, &session.downstream, session.arrived_at));
    session.forwarded = request.was_forwarded();
    session.is_get = request.method() == Method::GET;
    session.head_bytes = memory::charged_head_bytes(request.head_bytes() + request.body_bytes());
    session
}

/// Starts the session of a request on the general path, and prepares the request for the next hop. `Err` is the
/// response to a request that needs no routing.
#[expect(clippy::type_complexity, reason = "the parts are boxed apart, because they are freed apart")]
pub(super) fn general(
    activator: Activator,
    downstream: Arc<Downstream>,
    request: Request<Incoming>,
) -> Result<(Box<Session>, Box<InboundRequest>), Box<Response<Body>>> {
    let (mut parts, incoming) = request.into_parts();
    // A route probe is taken out first, so that it is neither stripped as untrusted nor taken for another probe.
    let route_probe = RouteProbe::take(&mut parts, &activator.shared);
    let flags = headers::receive(&mut parts.headers, downstream.ip(), activator.shared.trust());
    if let Some(probe) = Probe::detect(&parts.headers, &activator, &downstream) {
        return Err(Box::new(probe.response(&activator.shared.health)));
    }
    let is_grpc = !activator.shared.behavior.knative_responses && grpc_status::is_call(&parts.headers);
    let telemetry = start_telemetry(&activator, &downstream, &parts, &incoming);
    let is_http10 = parts.version == Version::HTTP_10;
    let has_forwarding_headers = flags.have(HeaderFlags::ORIGIN);
    let forwarded = has_forwarding_headers || (is_http10 && looks_forwarded_by_nginx(&parts));
    let session = Session::new(activator, downstream, telemetry, Instant::now());
    let head_bytes = memory::charged_head_bytes(memory_of_fields(&parts.headers) + parts.target().len());
    let is_get = parts.method == Method::GET;
    let mut session = Box::new(Session { is_grpc, is_get, forwarded, is_http10, head_bytes, ..session });
    if let Some(target) = scrape::discovered_target(&parts, flags)
        && session.activator.shared.listener.service_port() == Some(target.port())
    {
        return Err(empty_metrics_response(&mut session));
    }

    let has_hop_by_hop_headers = flags.have(HeaderFlags::HOP);
    if has_hop_by_hop_headers && !session.activator.shared.behavior.forward_h2c_upgrade {
        decline_http2(&mut parts.headers);
    }
    let upgrade = if headers::upgrade_protocol(&parts.headers).is_some() { incoming.on_upgrade() } else { None };
    let interim = incoming.interim();
    session.downstream.note_credentials(&parts.headers);
    if flags.have(HeaderFlags::EXPECT) && !session.activator.shared.behavior.forward_expect {
        incoming.continue_if_empty();
    }
    let idempotent = head::is_idempotent(&parts);
    rewrite_headers(&mut session, &mut parts);
    if let Some(probe) = route_probe {
        parts.extensions.insert(probe);
    }
    // The connection was accepted while file descriptors were running out.
    if session.downstream.fds_scarce {
        let response = reject::without_revision(&session, Refusal::new(ReasonCode::FdLimit).closing());
        return Err(Box::new(respond::finish(&mut session, response)));
    }
    // `upload` is `None` if the body is empty.
    let (body, upload) = Upload::watch(incoming, &parts.headers, &session.downstream);
    let body =
        if upload.is_some() { Some(ReplayBody::within(body, &session.activator.shared.budgets.bytes)) } else { None };
    session.upload = upload;
    Ok((session, Box::new(InboundRequest { parts, idempotent, body, interim, upgrade })))
}

/// Returns whether an HTTP/1.0 request has the `Connection` header that nginx sends. A client such as `ab` sends no
/// such header, or `keep-alive`.
#[cold]
fn looks_forwarded_by_nginx(parts: &Parts) -> bool {
    parts.headers.get(CONNECTION).is_some_and(|value| !value.as_bytes().eq_ignore_ascii_case(b"keep-alive"))
}

/// Responds to a scrape by Prometheus with no metrics. Prometheus scrapes the pods themselves too, so forwarding the
/// scrape would only keep the service awake.
#[cold]
fn empty_metrics_response(session: &mut Session) -> Box<Response<Body>> {
    let headers = [(CONTENT_TYPE, HeaderValue::from_static("text/plain; version=0.0.4"))];
    let response = respond::local(session, ReasonCode::DiscoveredScrape, StatusCode::OK, headers, String::new());
    Box::new(respond::finish(session, response))
}

/// Removes what belongs to the client's connection, and adds the activator's headers.
fn rewrite_headers(session: &mut Session, parts: &mut Parts) {
    // This removes every extension but the raw target and head.
    AsItCame::alone(parts);
    let host = target::host_of(parts);
    // `before_routing` removes `Expect`, so the header is put back if it is to be forwarded.
    let expect =
        if session.activator.shared.behavior.forward_expect { parts.headers.get(EXPECT).cloned() } else { None };
    let naming = session.activator.shared.name_peer();
    headers::before_routing_with(&mut parts.headers, session.downstream.ip(), host, naming);
    if let Some(expect) = expect {
        parts.headers.insert(EXPECT, expect);
    }
    let logged_headers = LOGGED_HEADERS.iter().filter_map(|name| parts.headers.get(name).map(|value| (name, value)));
    session.telemetry.marked(logged_headers);
}

fn start_telemetry(activator: &Activator, downstream: &Downstream, parts: &Parts, body: &Incoming) -> RequestTelemetry {
    activator.shared.observed(|observer| {
        if observer.is_off() {
            return RequestTelemetry::off();
        }
        observer.begin(&RequestFacts {
            parts,
            target: AsItCame::of(parts),
            peer: downstream.peer,
            by_agent: activator.shared.may_be_kubelet(downstream),
            tls: downstream.tls,
            body_length: body.size_hint().exact(),
        })
    })
}
