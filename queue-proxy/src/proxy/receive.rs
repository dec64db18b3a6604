//! Phase 1: remove untrusted headers, start telemetry and deadlines, and rewrite
//! the head for the app.

use super::context::{RequestContext, Slot};
use super::respond::{Expected, RequestedUpgrade};
use crate::kubelet;
use crate::sidecar::Sidecar;
use http::header::{CONTENT_LENGTH, COOKIE, EXPECT, HeaderValue};
use http::{HeaderMap, Method, Request, Version, request};
use http_proxy::body::Body;
use http_proxy::body::deadline::Deadlines;
use http_proxy::body::incoming::Incoming;
use http_proxy::body::upload::Upload;
use http_proxy::client::warm_up::WARM_UP;
use http_proxy::message::flags::HeaderFlags;
use http_proxy::message::head::{Head, Probe};
use http_proxy::message::target::{self, AsItCame};
use http_proxy::message::trust::Trust;
use http_proxy::message::upgrade::decline_http2;
use http_proxy::message::view::RequestHead;
use http_proxy::message::{headers, scrape};
use http_proxy::protocol::h1::{FastRequest, Interim};
use http_proxy::server::downstream::Downstream;
use hyper::body::Body as _;
use model::compat::Compat;
use observe::RequestFacts;
use runtime::clock;
use std::sync::Arc;
use tokio::time::Instant;

/// What [`receive`] hands to the later phases.
pub(super) struct Arrival<'a> {
    pub(super) ctx: RequestContext<'a>,
    pub(super) request: InboundRequest,
    pub(super) expected: Expected,
}

/// A request on the general path.
pub(super) struct InboundRequest {
    pub(super) arrived: Instant,
    pub(super) head: Head,
    /// Whether the request is hidden from the autoscaler, because it is not real load.
    pub(super) is_uncounted: bool,
    /// The kinds of headers that the request had before it was rewritten.
    pub(super) flags: HeaderFlags,
    pub(super) parts: request::Parts,
    pub(super) body: Body,
    /// The progress of the request's body, or `None` if there is no body.
    pub(super) upload: Option<Upload>,
    /// The handle that sends 1xx responses to the client.
    pub(super) interim: Option<Interim>,
}

/// Returns whether a request has reached an embedded sidecar without passing its activator. The sidecar's port is open
/// to the whole machine, and such a request has evaded the activator's access checks.
#[inline]
pub(super) fn bypasses_activator(sidecar: &Sidecar, request_headers: &HeaderMap) -> bool {
    sidecar.options.embedded && lacks_peer_secret(sidecar, request_headers)
}

/// Returns whether the sidecar has a peer secret that the request does not carry.
#[inline]
fn lacks_peer_secret(sidecar: &Sidecar, request_headers: &HeaderMap) -> bool {
    sidecar.options.peer_secret.as_ref().is_some_and(|secret| !secret.is_in(request_headers))
}

/// Receives a request on the general path.
pub(super) fn receive<'a>(
    sidecar: &'a Arc<Sidecar>,
    downstream: &'a Downstream,
    request: Request<Incoming>,
) -> Arrival<'a> {
    let now = Instant::now();
    let moment = clock::at(now);
    let (mut parts, body) = request.into_parts();

    let trust = trust_for(sidecar, &parts.headers);
    let is_link_local_probe = is_link_local_probe(sidecar, downstream, &parts.headers);
    let flags = headers::receive(&mut parts.headers, downstream.ip(), trust);
    let may_ask_for_upgrade = flags.have(HeaderFlags::HOP);
    if may_ask_for_upgrade && !sidecar.settings.forward_h2c_upgrade {
        decline_http2(&mut parts.headers);
    }
    let upgrade = requested_upgrade(&parts.headers, flags, &body);
    let expected = Expected { upgrade, head_only: parts.method == Method::HEAD };

    // Only a trusted peer's user agent can mark a probe, so that other clients cannot pose as the kubelet.
    let trusts_user_agent = sidecar.config.in_pod && trust.peers.contains(downstream.ip());
    let facts = RequestFacts {
        by_agent: trusts_user_agent,
        parts: &parts,
        target: AsItCame::of(&parts),
        peer: downstream.peer,
        tls: downstream.tls,
        body_length: body.size_hint().exact(),
    };
    let telemetry = sidecar.observer.begin_at(&facts, flags, moment);
    let mut head = Head::at_sidecar(&parts, flags, trusts_user_agent);
    if is_link_local_probe {
        // This kubelet is not a trusted peer, so the header that marks its probe has been removed.
        head.probe = Some(Probe::Readiness);
    }
    let is_uncounted = is_uncounted(sidecar, &head, &parts, flags);
    let offer = match head.offer.take() {
        Some(nonce) if sidecar.settings.accept_offers => Some(Box::new(nonce)),
        _ => None,
    };
    if offer.is_some() {
        note_activator(downstream);
    }

    downstream.note_credentials(&parts.headers);
    if flags.have(HeaderFlags::EXPECT) && sidecar.config.compat == Compat::Better {
        body.continue_if_empty();
    }
    let interim = body.interim();
    let (body, upload) = Upload::watch(body, &parts.headers, downstream);
    let deadlines = deadlines(sidecar, downstream, now, upload.as_ref());
    let slot = Slot::default();
    let ctx =
        RequestContext { sidecar, downstream, waiting_client: None, slot, deadlines, telemetry, offer, now, moment };
    if head.probe.is_none() {
        rewrite_for_app(&ctx, &mut parts, flags, &body);
    }
    Arrival {
        ctx,
        request: InboundRequest { arrived: now, head, is_uncounted, flags, parts, body, upload, interim },
        expected,
    }
}

#[inline]
fn trust_for<'a>(sidecar: &'a Sidecar, request_headers: &HeaderMap) -> &'a Trust {
    if lacks_peer_secret(sidecar, request_headers) { &sidecar.trust_without_secret } else { &sidecar.config.trust }
}

/// Returns whether the request is a probe from a kubelet with a link-local address. Call it before the internal headers
/// of an untrusted peer are removed, because it reads them.
#[inline]
fn is_link_local_probe(sidecar: &Sidecar, downstream: &Downstream, request_headers: &HeaderMap) -> bool {
    kubelet::is_link_local_caller(downstream.ip(), sidecar.options.peer_secret.as_ref(), request_headers)
        && request_headers.get(headers::NETWORK_PROBE).is_some_and(|value| value == "queue")
}

#[inline]
fn requested_upgrade(
    request_headers: &HeaderMap,
    flags: HeaderFlags,
    body: &Incoming,
) -> Option<Box<RequestedUpgrade>> {
    if !flags.have(HeaderFlags::CONNECTION) {
        return None;
    }
    let protocols = headers::upgrade_protocol(request_headers)?;
    let client = body.on_upgrade()?;
    Some(Box::new(RequestedUpgrade { client, protocols }))
}

/// Returns whether the request is for the app, but is no real load: a kubelet's probe in strict mode, a warm-up
/// request (which is marked as a kubelet's probe), or a metrics scrape.
#[inline]
fn is_uncounted(sidecar: &Sidecar, head: &Head, parts: &request::Parts, flags: HeaderFlags) -> bool {
    let is_exempt_probe = head.kubelet_probe && (sidecar.settings.exempt_kubelet_probes || is_warm_up(head, parts));
    // Prometheus finds this port in the Service's EndpointSlices, and its scrapes would keep the service awake.
    let is_scrape = scrape::discovered_target(parts, flags).is_some() && sidecar.options.is_injected();
    is_exempt_probe || is_scrape
}

#[inline]
fn is_warm_up(head: &Head, parts: &request::Parts) -> bool {
    !head.proxied && parts.headers.get(headers::KUBELET_PROBE) == Some(&WARM_UP)
}

/// Returns the deadlines of a request on the general path, counted from `arrived`.
#[inline]
pub(super) fn deadlines(
    sidecar: &Sidecar,
    downstream: &Downstream,
    arrived: Instant,
    upload: Option<&Upload>,
) -> Deadlines {
    let mut deadlines = Deadlines::since(downstream.worker.wheel(), &sidecar.config.timeouts, arrived);
    deadlines.require_progress(sidecar.options.progress_timeout);
    if let Some(upload) = upload
        && sidecar.settings.upload_resets_idle
    {
        upload.extend(&mut deadlines);
    }
    deadlines
}

/// Marks an activator's connection, and turns its client timeouts off. Behind the activator's buffers a slow client
/// looks like a stalled one, so only the activator can tell them apart.
#[inline]
fn note_activator(downstream: &Downstream) {
    downstream.note_activator();
    downstream.disable_client_timeouts();
}

/// Receives a request on the fast path. The codec has already rewritten its head.
#[inline]
pub(super) fn receive_fast<'a>(
    sidecar: &'a Arc<Sidecar>,
    downstream: &'a Downstream,
    request: &mut FastRequest,
) -> RequestContext<'a> {
    let now = Instant::now();
    let moment = clock::at(now);
    let telemetry = sidecar.observer.begin_fast(request, downstream, moment);
    let mut deadlines = request.limits(downstream.worker.wheel(), &sidecar.config.timeouts, now);
    deadlines.require_progress(sidecar.options.progress_timeout);
    if downstream.tls {
        name_scheme(sidecar, request);
    }
    let offer = request.take_offer();
    if offer.is_some() {
        note_activator(downstream);
    }
    let slot = Slot::default();
    RequestContext { sidecar, downstream, waiting_client: None, slot, deadlines, telemetry, offer, now, moment }
}

fn rewrite_for_app(ctx: &RequestContext<'_>, parts: &mut request::Parts, flags: HeaderFlags, body: &Body) {
    let config = &ctx.sidecar.config;
    // `alone` removes the extensions that belong to the client's connection, which must not travel with the request.
    AsItCame::alone(parts);
    target::to_app(parts, config.app);
    headers::to_app_without_peer(&mut parts.headers, flags, config.compat, ctx.sidecar.settings.repeated_host);
    // An embedded sidecar's peer is the activator in the same process, which is no hop for `X-Forwarded-For`.
    if !ctx.sidecar.options.embedded {
        headers::add_peer(&mut parts.headers, flags, ctx.downstream.ip(), ctx.sidecar.options.name_peer);
    }
    if ctx.downstream.tls {
        name_scheme(ctx.sidecar, parts);
    }
    if parts.version == Version::HTTP_2 {
        join_cookies(&mut parts.headers);
    } else if body.is_end_stream() && matches!(parts.method, Method::POST | Method::PUT | Method::PATCH) {
        parts.headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
    }
    if ctx.offer.is_some() {
        // This `Expect` is for the sidecar, whose own `100 Continue` tells the activator that its offer is accepted.
        parts.headers.remove(EXPECT);
    }
}

/// Tells the app that the client has used TLS. In a pod, the TLS port's peer is a proxy, which knows the real scheme.
fn name_scheme(sidecar: &Sidecar, head: &mut impl RequestHead) {
    if sidecar.settings.name_scheme && head.header("x-forwarded-proto").is_none() {
        head.append_header("x-forwarded-proto", b"https");
    }
}

/// Joins all `Cookie` headers into one. HTTP/2 clients may split the header, but apps expect a single one.
fn join_cookies(headers: &mut HeaderMap) {
    let crumbs: Vec<&[u8]> = headers.get_all(COOKIE).iter().map(HeaderValue::as_bytes).collect();
    if crumbs.len() > 1
        && let Ok(cookie) = HeaderValue::from_bytes(&crumbs.join(&b"; "[..]))
    {
        headers.insert(COOKIE, cookie);
    }
}
