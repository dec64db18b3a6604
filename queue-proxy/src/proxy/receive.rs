//! Phase 1: remove untrusted headers, start telemetry and deadlines, and rewrite
//! the head for the app.

use super::context::{RequestContext, Slot};
use super::respond::Expected;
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
use http_proxy::message::upgrade::decline_http2;
use http_proxy::message::{headers, scrape};
use http_proxy::protocol::h1::{FastRequest, Interim};
use http_proxy::server::downstream::Downstream;
use hyper::body::Body as _;
use observe::RequestFacts;
use runtime::clock;
use std::sync::Arc;
use tokio::time::Instant;

/// A request on the general path.
pub(super) struct InboundRequest {
    pub(super) arrived: Instant,
    pub(super) head: Head,
    /// It is not load, so the autoscaler must not learn of it.
    pub(super) is_uncounted: bool,
    /// Describes the headers before they were rewritten.
    pub(super) flags: HeaderFlags,
    pub(super) parts: request::Parts,
    pub(super) body: Body,
    /// `None` without a body.
    pub(super) upload: Option<Upload>,
    /// Sends 1xx responses to the client.
    pub(super) interim: Option<Interim>,
}

/// An embedded sidecar's port is open to the whole machine, and a request that came straight to it has met no guard.
#[inline]
pub(super) fn bypasses_activator(sidecar: &Sidecar, fields: &HeaderMap) -> bool {
    sidecar.options.embedded && sidecar.options.peer_secret.as_ref().is_some_and(|secret| !secret.is_in(fields))
}

pub(super) fn receive<'a>(
    sidecar: &'a Arc<Sidecar>,
    downstream: &'a Downstream,
    request: Request<Incoming>,
) -> (RequestContext<'a>, InboundRequest, Expected) {
    let config = &sidecar.config;
    let now = Instant::now();
    let moment = clock::at(now);
    let (mut parts, body) = request.into_parts();
    let trust = match &sidecar.options.peer_secret {
        Some(secret) if !secret.is_in(&parts.headers) => &sidecar.trust_without_secret,
        _ => &config.trust,
    };
    let is_startup_probe = is_link_local_probe(sidecar, downstream, &parts.headers);
    let flags = headers::receive(&mut parts.headers, downstream.ip(), trust);
    if flags.have(HeaderFlags::HOP) && !sidecar.settings.forward_h2c_upgrade {
        decline_http2(&mut parts.headers);
    }
    let protocol = if flags.have(HeaderFlags::CONNECTION) { headers::upgrade_protocol(&parts.headers) } else { None };
    let upgrade = protocol.and_then(|protocol| Some(Box::new((body.on_upgrade()?, protocol))));
    let expected = Expected { upgrade, head_only: parts.method == Method::HEAD };
    // An untrusted client cannot pose as a prober by its user agent.
    let by_agent = config.in_pod && trust.peers.contains(downstream.ip());
    let facts = RequestFacts {
        by_agent,
        parts: &parts,
        target: AsItCame::of(&parts),
        peer: downstream.peer,
        tls: downstream.tls,
        body_length: body.size_hint().exact(),
    };
    let telemetry = sidecar.observer.begin_at(&facts, flags, moment);
    let mut head = Head::at_sidecar(&parts, flags, by_agent);
    if is_startup_probe {
        head.probe = Some(Probe::Readiness);
    }
    let is_warm_up = || !head.proxied && parts.headers.get(headers::KUBELET_PROBE) == Some(&WARM_UP);
    let is_exempt_probe = head.kubelet_probe && (sidecar.settings.exempt_kubelet_probes || is_warm_up());
    // Prometheus finds this port in the Service's EndpointSlices, and would keep the service awake.
    let is_scrape = scrape::discovered_target(&parts, flags).is_some() && sidecar.options.is_injected();
    let is_uncounted = is_exempt_probe || is_scrape;
    let offer = match head.offer.take() {
        Some(nonce) if sidecar.settings.offers => Some(Box::new(nonce)),
        _ => None,
    };
    leave_timeouts_to_activator(downstream, offer.is_some());
    let interim = body.interim();
    let (body, upload) = Upload::watch(body, &parts.headers, downstream);
    let deadlines = deadlines(sidecar, downstream, now, upload.as_ref());
    let slot = Slot::default();
    let ctx =
        RequestContext { sidecar, downstream, waiting_client: None, slot, deadlines, telemetry, offer, now, moment };
    if head.probe.is_none() {
        rewrite(&ctx, &mut parts, flags, &body);
    }
    (ctx, InboundRequest { arrived: now, head, is_uncounted, flags, parts, body, upload, interim }, expected)
}

/// It must be asked before the internal headers of an untrusted peer are removed.
#[inline]
fn is_link_local_probe(sidecar: &Sidecar, downstream: &Downstream, fields: &HeaderMap) -> bool {
    kubelet::is_link_local_caller(downstream.ip(), sidecar.options.peer_secret.as_ref(), fields)
        && fields.get(headers::NETWORK_PROBE).is_some_and(|value| value == "queue")
}

#[inline]
pub(super) fn deadlines(
    sidecar: &Sidecar,
    client: &Downstream,
    arrived: Instant,
    upload: Option<&Upload>,
) -> Deadlines {
    let mut deadlines = Deadlines::since(client.worker.wheel(), &sidecar.config.timeouts, arrived);
    deadlines.require_progress(sidecar.options.progress_timeout);
    if let Some(upload) = upload
        && sidecar.settings.upload_resets_idle
    {
        upload.extend(&mut deadlines);
    }
    deadlines
}

/// Behind the activator's buffers a slow client looks like a stalled one, so only the activator can tell.
#[inline]
fn leave_timeouts_to_activator(downstream: &Downstream, is_offer: bool) {
    if is_offer {
        downstream.disable_client_timeouts();
    }
}

/// The codec has already rewritten a fast request's head.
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
    let offer = request.take_offer();
    leave_timeouts_to_activator(downstream, offer.is_some());
    let slot = Slot::default();
    RequestContext { sidecar, downstream, waiting_client: None, slot, deadlines, telemetry, offer, now, moment }
}

fn rewrite(ctx: &RequestContext<'_>, parts: &mut request::Parts, flags: HeaderFlags, body: &Body) {
    let config = &ctx.sidecar.config;
    AsItCame::alone(parts);
    target::to_app(parts, config.app);
    headers::to_app_without_peer(&mut parts.headers, flags, config.compat, ctx.sidecar.settings.repeated_host);
    if !ctx.sidecar.options.embedded {
        headers::add_peer(&mut parts.headers, flags, ctx.downstream.ip());
    }
    if parts.version == Version::HTTP_2 {
        join_cookies(&mut parts.headers);
    } else if body.is_end_stream() && matches!(parts.method, Method::POST | Method::PUT | Method::PATCH) {
        parts.headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
    }
    if ctx.offer.is_some() {
        // The activator added it. Our own 100 tells it that the offer is accepted.
        parts.headers.remove(EXPECT);
    }
}

/// HTTP/2 clients may split `Cookie`, but apps expect one header.
fn join_cookies(headers: &mut HeaderMap) {
    let crumbs: Vec<&[u8]> = headers.get_all(COOKIE).iter().map(HeaderValue::as_bytes).collect();
    if crumbs.len() > 1
        && let Ok(cookie) = HeaderValue::from_bytes(&crumbs.join(&b"; "[..]))
    {
        headers.insert(COOKIE, cookie);
    }
}
