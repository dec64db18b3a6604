//! The released fast request: a simple HTTP/1.1 request that has arrived whole, with its head rewritten for the next hop.

use super::view::{self, Headers};
use crate::body::deadline::Deadlines;
use crate::body::replay::PREFIX_BYTES_MAX;
use crate::message::forwarded::RepeatedHost;
use crate::message::head::{self, is_prober};
use crate::message::headers::{self, HOP_BY_HOP, INTERNAL, NamePeer, ORIGIN, REVISION};
use crate::message::name::{Name, Names};
use crate::message::request::{Checkpoint, RequestHead};
use crate::message::trust::{Ranges, Trust};
use crate::message::{grpc_status, login};
use crate::protocol::h1::{Incoming, Interim};
use crate::scheduling::wheel::Wheel;
use bytes::Bytes;
use http::{HeaderName, HeaderValue, Method, Version, request};
use http_body::Body;
use model::compat::Compat;
use model::revision::Timeouts;
use std::net::IpAddr;
use tokio::time::Instant;

/// The headers that a fast request's rewriting deals with.
const REWRITTEN: Names =
    Names::of(&[Name::Connection, Name::Offer, Name::OriginalHost, Name::ProxyRequest]).and(REVISION);
/// The headers that a handler has to see as they came.
const SIGNIFICANT: Names = INTERNAL.and(HOP_BY_HOP).and(Names::of(&[
    Name::DefaultRoute,
    Name::Disguised,
    Name::Expect,
    Name::Lease,
    Name::Reason,
    Name::RouteTag,
    Name::ScrapeTimeout,
]));

/// How to rewrite the fast requests of one connection.
pub struct Rules {
    peer: IpAddr,
    trust: Trust,
    is_to_pods: bool,
}

impl Rules {
    /// For a sidecar, which forwards to the app.
    pub fn of(peer: IpAddr, trust: &Trust) -> Rules {
        let of_peer = |ranges: &Ranges| if ranges.contains(peer) { Ranges::everybody() } else { Ranges::nobody() };
        Rules {
            peer,
            trust: Trust { peers: of_peer(&trust.peers), proxies: of_peer(&trust.proxies) },
            is_to_pods: false,
        }
    }

    /// For an activator, which forwards to pods.
    pub fn to_pods(peer: IpAddr, trust: &Trust) -> Rules {
        Rules { is_to_pods: true, ..Rules::of(peer, trust) }
    }

    /// Takes the body of a request that qualifies.
    pub(super) fn accept(&self, head: &RequestHead, body: &mut Incoming) -> Option<Bytes> {
        let methods = [Method::GET, Method::POST, Method::PUT, Method::DELETE, Method::PATCH, Method::OPTIONS];
        let names_no_header =
            |line: &[u8]| line.eq_ignore_ascii_case(b"keep-alive") || line.eq_ignore_ascii_case(b"close");
        let is_simple = head.version == Version::HTTP_11
            && methods.contains(&head.method)
            && head.target().starts_with('/')
            && head.wire_target() == head.target().as_bytes()
            && head.charge.is_none()
            && !head.has(SIGNIFICANT.without(REWRITTEN))
            && head.get_all(Name::Connection).all(names_no_header)
            && !(is_prober(head) || grpc_status::Rpc::of(head).is_some() || login::binds_connection(head));
        match is_simple {
            true if body.is_end_stream() => Some(Bytes::new()),
            true => body.take_arrived(PREFIX_BYTES_MAX),
            false => None,
        }
    }

    pub(super) fn rewrite(&self, mut head: RequestHead, body: Bytes, interim: Interim) -> FastRequest {
        headers::receive(&mut head, self.peer, &self.trust);
        let host = head.host().into();
        let mut named = Default::default();
        let mut offer = None;
        if self.is_to_pods {
            named = (head.revision().0.into(), head.revision().1.into());
            headers::before_routing(&mut head, self.peer, NamePeer::Always);
            head.remove(REVISION);
            head.restore_host();
        } else {
            offer = head.get(Name::Offer).and_then(|offer| HeaderValue::from_bytes(offer).ok()).map(Box::new);
            headers::to_app(&mut head, Compat::Better, RepeatedHost::Kept);
            headers::add_peer(&mut head, self.peer, NamePeer::Always);
        }
        if !head.has(Name::ContentLength) && [Method::POST, Method::PUT, Method::PATCH].contains(&head.method) {
            head.append(Name::ContentLength, b"0");
        }
        let is_proxied = head::is_proxied(&head);
        FastRequest {
            head,
            body,
            interim,
            host,
            named,
            offer,
            is_proxied,
            is_to_pod: self.is_to_pods,
            unaddressed: None,
        }
    }
}

/// A complete request. One for a pod must be addressed before it is sent.
pub struct FastRequest {
    pub(super) head: RequestHead,
    pub(super) body: Bytes,
    interim: Interim,
    host: Box<str>,
    named: (Box<str>, Box<str>),
    offer: Option<Box<HeaderValue>>,
    is_proxied: bool,
    pub(super) is_to_pod: bool,
    /// The head before it was addressed to a pod.
    unaddressed: Option<Checkpoint>,
}

impl FastRequest {
    /// Starts the request's deadlines at `began`.
    pub fn limits(&mut self, wheel: &Wheel, timeouts: &Timeouts, began: Instant) -> Deadlines {
        Deadlines::since(wheel, timeouts, began)
    }

    pub fn method(&self) -> &Method {
        &self.head.method
    }

    /// The host that the client named.
    pub fn host(&self) -> &str {
        &self.host
    }

    pub fn host_bytes(&self) -> &[u8] {
        self.host.as_bytes()
    }

    /// True when it came through an activator.
    pub fn is_proxied(&self) -> bool {
        self.is_proxied
    }

    /// Takes the nonce of an offer: serve at once, or hand back.
    pub fn take_offer(&mut self) -> Option<Box<HeaderValue>> {
        self.offer.take()
    }

    /// Frees spare buffer capacity before the request is queued.
    pub fn shrink(&mut self) {
        self.edit().shrink();
        self.body = Bytes::copy_from_slice(&self.body);
    }

    /// The namespace and name from the revision headers; empty if absent, and at a sidecar.
    pub fn named(&self) -> (&str, &str) {
        (&self.named.0, &self.named.1)
    }

    /// The current head, for the telemetry of released programs.
    #[doc(hidden)]
    pub fn head(&self) -> &RequestHead {
        &self.head
    }

    /// The head without a pod's headers.
    #[doc(hidden)]
    pub fn edit(&mut self) -> &mut RequestHead {
        if let Some(checkpoint) = self.unaddressed.take() {
            self.head.restore(checkpoint);
        }
        &mut self.head
    }

    /// Replaces the pod's headers. A sidecar's request is never addressed.
    fn address(&mut self, host: Option<&str>, offer: Option<&HeaderValue>, is_counted: bool) {
        if !self.is_to_pod {
            return;
        }
        self.unaddressed = Some(self.edit().checkpoint());
        if let Some(host) = host {
            self.head.append_host_as(Name::OriginalHost);
            self.head.address(host.as_bytes());
        }
        offer.inspect(|offer| self.head.append(Name::Offer, offer.as_bytes()));
        if is_counted {
            self.head.append(Name::ProxyRequest, b"activator");
        }
    }

    /// Addresses the request to a pod's sidecar. `held` means that the activator has counted it.
    pub fn to_pod(&mut self, host: &str, offer: Option<&HeaderValue>, held: bool) {
        self.address(Some(host), offer, held);
    }

    /// Addresses it to an upstream without a sidecar, under the client's host.
    /// `counted`: the activator reports it to the autoscaler.
    pub fn to_app(&mut self, counted: bool) {
        self.address(None, None, counted);
    }

    /// True if it has no body and is idempotent.
    pub fn is_retryable(&self) -> bool {
        self.head.is_idempotent() && self.body.is_empty()
    }

    pub fn body_bytes(&self) -> usize {
        self.body.len()
    }

    /// A sender of 1xx responses.
    pub fn interim(&self) -> Interim {
        self.interim.clone()
    }

    /// Names and values as they will go upstream, without the host.
    pub fn headers(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.head.iter().map(|field| (field.spelled, field.value))
    }

    /// True if [`FastRequest::headers`] shows this header exactly as the client sent it.
    pub fn preserves(name: &HeaderName) -> bool {
        !SIGNIFICANT.and(ORIGIN).with(Name::Host).with(Name::ContentLength).has(Name::of(name.as_ref()))
    }

    /// Converts the request to parts. One for a pod gets the client's host back.
    pub fn into_general(mut self) -> (request::Parts, Bytes) {
        self.address(Some(&self.host.clone()), None, true);
        ((&self.head).into(), self.body)
    }

    /// The same as [`FastRequest::into_general`].
    pub fn into_whole(self) -> (request::Parts, Bytes) {
        self.into_general()
    }
}

impl Headers for FastRequest {
    fn append_header(&mut self, name: &str, value: &[u8]) {
        self.edit().append_header(name, value);
    }

    fn remove_headers(&mut self, is_removed: impl Fn(&[u8]) -> bool) {
        self.edit().remove_if(|field| is_removed(field.spelled));
    }
}

impl view::RequestHead for FastRequest {
    fn method(&self) -> &Method {
        &self.head.method
    }

    fn target(&self) -> &str {
        self.head.target()
    }

    fn host(&self) -> &str {
        &self.host
    }

    fn revision(&self) -> (&str, &str) {
        self.named()
    }

    fn header_values(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        (*self.head).header_values(name)
    }

    fn set_target(&mut self, target: &str) {
        self.edit().set_target(target);
    }

    fn set_host(&mut self, host: &str) {
        self.edit().set_host(host);
        self.host = host.into();
    }
}
