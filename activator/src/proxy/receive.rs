//! Phase 1: remove untrusted headers, respond to probes, and start telemetry.

use super::context::{InboundRequest, Session};
use super::probes::Probe;
use super::{client, memory, reject, respond};
use crate::Activator;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Method, Response, StatusCode, Version};
use http_body::Body as _;
use http_proxy::body::Body;
use http_proxy::body::incoming::Incoming;
use http_proxy::body::request::RequestBody;
use http_proxy::body::upload::Upload;
use http_proxy::message::fields::Fields;
use http_proxy::message::headers::NamePeer;
use http_proxy::message::name::Name;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use http_proxy::message::response::Reply;
use http_proxy::message::trust::{Ranges, Trust};
use http_proxy::message::upgrade::decline_http2;
use http_proxy::message::{grpc_status, headers, scrape};
use http_proxy::server::downstream::Downstream;
use http_proxy::server::refusal::Refusal;
use request_telemetry::{Arrival, RequestTelemetry};
use std::sync::{Arc, LazyLock};
use tokio::time::Instant;

/// It keeps the forwarding headers, and removes the internal ones.
static FOR_LOCAL_PROXY: LazyLock<Trust> = LazyLock::new(|| Trust { peers: Ranges::nobody(), ..Trust::loopback() });

/// Starts a request's session, and prepares the request for the next hop. `Err` is the response to a request that needs
/// no routing.
#[inline]
pub(super) fn receive(
    activator: Activator,
    downstream: Arc<Downstream>,
    mut head: RequestHead,
    mut incoming: Incoming,
) -> Result<(Session, InboundRequest), Reply<Body>> {
    let peer = downstream.ip();
    let is_unlisted_proxy = client::may_be_unlisted_proxy(&activator.shared, &downstream, &head);
    let trust = if is_unlisted_proxy { &*FOR_LOCAL_PROXY } else { activator.shared.trust() };
    let received = headers::receive(&mut head, peer, trust);
    if let Some(probe) = Probe::detect(&head, &activator, &downstream) {
        return Err(probe.response(&activator.shared.health).into());
    }
    let mut session = Session::new(activator, downstream, Instant::now());
    let shared = &session.activator.shared;
    let downstream = &session.downstream;
    // A probe of the kubelet has had its response.
    let by_agent = false;
    let body_length = incoming.size_hint().exact();
    let arrival = Arrival { head: &head, peer: downstream.peer, by_agent, tls: downstream.tls, body_length };
    session.telemetry = shared.observed(|observer| observer.arrive(&arrival, session.arrived_at));
    session.is_grpc = !shared.behavior.knative_responses && grpc_status::is_call(&head);
    session.is_unlisted_proxy = is_unlisted_proxy;
    session.is_get = head.method == Method::GET;
    session.is_http10 = head.version == Version::HTTP_10;
    session.forwarded = received.has(headers::ORIGIN) || (session.is_http10 && looks_forwarded_by_nginx(&head));
    if let Some(target) = scrape::discovered_target(&head, received)
        && shared.listener.service_port() == Some(target.port())
    {
        let response = empty_metrics(&session);
        return Err(without_routing(session, &head, response));
    }
    // The connection was accepted while file descriptors were running out.
    if downstream.fds_scarce {
        let response = reject::without_revision(&session, Refusal::new(ReasonCode::FdLimit).closing());
        return Err(without_routing(session, &head, response));
    }
    if !shared.behavior.forward_h2c_upgrade {
        decline_http2(&mut head);
    }
    let upgrade = if headers::upgrade_protocol(&head).is_some() { incoming.on_upgrade() } else { None };
    let interim = incoming.interim();
    downstream.note_credentials(&head);
    // We send the `100` ourselves when we first read the body.
    if head.has(Name::Expect) && !shared.behavior.forward_expect {
        head.remove(Name::Expect);
        incoming.continue_if_empty();
    }
    headers::before_routing(&mut head, peer, if is_unlisted_proxy { NamePeer::Never } else { shared.name_peer() });
    note_added_headers(&mut session.telemetry, &head);
    let (body, upload) = Upload::watch(incoming, &head, downstream);
    let request = InboundRequest { head, body: RequestBody::within(body, &shared.budgets.bytes), interim, upgrade };
    session.upload = upload;
    session.head_bytes = memory::charged_head_bytes(request.memory());
    session.arrived_bytes = request.body.arrived_bytes().try_into().unwrap_or(u16::MAX);
    Ok((session, request))
}

/// Returns whether an HTTP/1.0 request has the `Connection` header that nginx sends. A client such as `ab` sends no
/// such header, or `keep-alive`.
#[cold]
fn looks_forwarded_by_nginx(fields: &Fields) -> bool {
    fields.get(Name::Connection).is_some_and(|value| !value.eq_ignore_ascii_case(b"keep-alive"))
}

/// Responds to a scrape by Prometheus with no metrics. Prometheus scrapes the pods themselves too, so forwarding the
/// scrape would only keep the service awake.
#[cold]
fn empty_metrics(session: &Session) -> Response<Body> {
    let headers = [(CONTENT_TYPE, HeaderValue::from_static("text/plain; version=0.0.4"))];
    respond::local(session, ReasonCode::DiscoveredScrape, StatusCode::OK, headers, String::new())
}

#[cold]
fn without_routing(mut session: Session, head: &RequestHead, response: Response<Body>) -> Reply<Body> {
    session.telemetry.asks_for(head.host_bytes());
    respond::finish(&mut session, response)
}

/// Shows a request log's template the two headers that an attempt adds, as in Knative.
#[inline]
fn note_added_headers(telemetry: &mut RequestTelemetry, head: &RequestHead) {
    if head.get(Name::OriginalHost).is_none_or(<[u8]>::is_empty) {
        telemetry.note_header(Name::OriginalHost.as_str(), head.host_bytes());
    }
    telemetry.note_header(Name::ProxyRequest.as_str(), b"activator");
}
