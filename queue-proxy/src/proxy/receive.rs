//! Phase 1: remove untrusted headers, start telemetry and deadlines, and rewrite
//! the head for the app.

use super::context::{RequestContext, Slot};
use crate::kubelet;
use crate::sidecar::Sidecar;
use http::{Method, Version};
use http_body::Body as _;
use http_proxy::body::Body;
use http_proxy::body::deadline::Deadlines;
use http_proxy::body::incoming::Incoming;
use http_proxy::body::upload::Upload;
use http_proxy::message::fields::Fields;
use http_proxy::message::head::{self, Probe};
use http_proxy::message::name::{Name, Names};
use http_proxy::message::request::RequestHead;
use http_proxy::message::trust::Trust;
use http_proxy::message::upgrade::decline_http2;
use http_proxy::message::{forwarded, headers, scrape};
use http_proxy::protocol::h1::Interim;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::tunnel::ClientSide;
use http_proxy::warm_up::WARM_UP;
use model::compat::Compat;
use request_telemetry::Arrival;
use runtime::clock;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::time::Instant;

/// What the later phases need of a request, beside its head.
pub(super) struct InboundRequest {
    pub(super) arrived: Instant,
    /// The sidecar responds to it itself.
    pub(super) probe: Option<Box<Probe>>,
    /// Whether an activator counts the request too.
    pub(super) is_proxied: bool,
    /// Whether the request is hidden from the autoscaler, because it is not real load.
    pub(super) is_uncounted: bool,
    /// Whether the request is a HEAD, whose response has no body.
    pub(super) is_head: bool,
    pub(super) upgrade: Option<Box<RequestedUpgrade>>,
    pub(super) body: Body,
    /// The progress of the request's body, or `None` if all of it has arrived.
    pub(super) upload: Option<Upload>,
    /// The handle that sends 1xx responses to the client.
    pub(super) interim: Option<Interim>,
}

/// A client's request to switch protocols.
pub(super) struct RequestedUpgrade {
    /// The client's side of the connection, which becomes available after the switch.
    pub(super) client: ClientSide,
    /// The protocols that the client offers in its `Upgrade` header.
    pub(super) protocols: Box<[u8]>,
}

#[inline]
pub(super) fn receive<'a>(
    sidecar: &'a Arc<Sidecar>,
    downstream: &'a Downstream,
    head: &mut RequestHead,
    mut body: Incoming,
) -> (RequestContext<'a>, InboundRequest) {
    let now = Instant::now();
    let moment = clock::at(now);
    let peer = downstream.ip();
    let trust = trust_for(sidecar, head);
    let is_link_local_probe = is_link_local_probe(sidecar, peer, head);
    let received = headers::receive(head, peer, trust);
    if !sidecar.settings.forward_h2c_upgrade {
        decline_http2(head);
    }
    let upgrade = requested_upgrade(head, &mut body);
    // Only a trusted peer's user agent can mark a probe, so that other clients cannot pose as the kubelet.
    let by_agent = sidecar.config.in_pod && head::is_prober(head) && trust.peers.contains(peer);
    let body_length = body.size_hint().exact();
    let arrival = Arrival { head, peer: downstream.peer, by_agent, tls: downstream.tls, body_length };
    let telemetry = sidecar.observer.arrive(&arrival, moment);
    // A link-local kubelet is not a trusted peer, so the header that marks its probe has been removed.
    let probe = if is_link_local_probe { Some(Probe::Readiness) } else { Probe::at_sidecar(head, by_agent) };
    let is_proxied = head::is_proxied(head);
    let is_uncounted = is_uncounted(sidecar, head, received);
    let offer = if sidecar.settings.accept_offers { head.get(Name::Offer).map(Box::from) } else { None };
    // A call comes with the client's own connection.
    if offer.is_some() && !matches!(body, Incoming::Called(_)) {
        note_activator(downstream);
    }
    downstream.note_credentials(head);
    if head.has(Name::Expect) && sidecar.config.compat == Compat::Better {
        body.continue_if_empty();
    }
    let interim = body.interim();
    let (body, upload) = Upload::watch(body, head, downstream);
    let deadlines = deadlines(sidecar, downstream, now, upload.as_ref());
    let slot = Slot::default();
    let ctx =
        RequestContext { sidecar, downstream, waiting_client: None, slot, deadlines, telemetry, offer, now, moment };
    if probe.is_none() {
        rewrite_for_app(&ctx, peer, head);
    }
    let probe = probe.map(Box::new);
    let is_head = head.method == Method::HEAD;
    (ctx, InboundRequest { arrived: now, probe, is_proxied, is_uncounted, is_head, upgrade, body, upload, interim })
}

#[inline]
fn trust_for<'a>(sidecar: &'a Sidecar, request_headers: &Fields) -> &'a Trust {
    let lacks_secret = sidecar.config.peer_secret.as_ref().is_some_and(|secret| !secret.is_in(request_headers));
    if lacks_secret { &sidecar.trust_without_secret } else { &sidecar.config.trust }
}

/// Returns whether the request is a probe from a kubelet with a link-local address. Call it before the internal headers
/// of an untrusted peer are removed, because it reads them.
#[inline]
fn is_link_local_probe(sidecar: &Sidecar, peer: IpAddr, request_headers: &Fields) -> bool {
    request_headers.get(Name::NetworkProbe) == Some(b"queue")
        && kubelet::is_link_local_caller(peer, sidecar.config.peer_secret.as_ref(), request_headers)
}

#[inline]
fn requested_upgrade(request_headers: &Fields, body: &mut Incoming) -> Option<Box<RequestedUpgrade>> {
    let protocols = headers::upgrade_protocol(request_headers)?.into();
    Some(Box::new(RequestedUpgrade { client: body.on_upgrade()?, protocols }))
}

/// Returns whether the request is for the app, but is no real load: a kubelet's probe in strict mode, a warm-up
/// request (which is marked as a kubelet's probe), or a metrics scrape.
#[inline]
fn is_uncounted(sidecar: &Sidecar, head: &RequestHead, received: Names) -> bool {
    let is_exempt_probe = sidecar.settings.exempt_kubelet_probes && head::is_kubelet_probe(head);
    let is_warm_up =
        head.get(Name::KubeletProbe).is_some_and(|mark| mark == WARM_UP.as_bytes()) && !head::is_proxied(head);
    // Prometheus finds this port in the Service's EndpointSlices, and its scrapes would keep the service awake.
    let is_scrape = scrape::discovered_target(head, received).is_some() && sidecar.config.is_injected();
    is_exempt_probe || is_warm_up || is_scrape
}

/// Returns the deadlines of a request, counted from `arrived`.
#[inline]
pub(super) fn deadlines(
    sidecar: &Sidecar,
    downstream: &Downstream,
    arrived: Instant,
    upload: Option<&Upload>,
) -> Deadlines {
    let mut deadlines = Deadlines::for_client(downstream, &sidecar.config.timeouts, arrived);
    deadlines.require_progress(sidecar.config.progress_timeout);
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

#[inline]
fn rewrite_for_app(ctx: &RequestContext<'_>, peer: IpAddr, head: &mut RequestHead) {
    let Sidecar { config, settings, .. } = &**ctx.sidecar;
    if settings.add_forwarded && head.has(headers::ORIGIN) {
        forwarded::add(head, config.compat);
    }
    headers::to_app(head, config.compat);
    if !head.has_host() {
        head.address(config.app.to_string().as_bytes());
    }
    headers::add_peer(head, peer, config.name_peer);
    // In a pod, the TLS port's peer is a proxy, which knows the real scheme.
    if ctx.downstream.tls && settings.name_scheme && !head.has(Name::XForwardedProto) {
        head.append(Name::XForwardedProto, b"https");
    }
    // HTTP/2 clients may split the header, but apps expect a single one.
    if head.version == Version::HTTP_2 {
        head.join_cookies();
    }
    if ctx.offer.is_some() {
        // This `Expect` is for the sidecar, whose own `100 Continue` tells the activator that its offer is accepted.
        head.remove(Name::Expect);
    }
}
