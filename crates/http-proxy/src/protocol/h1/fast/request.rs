//! Recognizes a fast request and rewrites its head for the app or a pod.

use super::super::fields::length;
use super::super::inbox::Inbox;
use super::super::incoming::Interim;
use super::super::limits::FIELDS_USUAL;
use super::super::lines::Scan;
use super::super::link::Link;
use super::super::outgoing::has_usually_a_body;
use super::super::{buffers, encode, request as general};
use super::fields::{Field, GRPC, field};
use super::heads;
use super::line::{Line, Lines};
use super::origin::Origin;
use crate::admission::budget::Budget;
use crate::admission::memory::KeptBody;
use crate::body::deadline::Deadlines;
use crate::body::replay::{PREFIX_BYTES_MAX, ReplayBody};
use crate::message::forwarded::RepeatedHost;
use crate::message::headers;
use crate::message::headers::NamePeer;
use crate::message::host::{self, table};
use crate::message::login;
use crate::message::secret::Secret;
use crate::message::trust::Trust;
use crate::scheduling::wheel::{Sleep, Wheel};
use bytes::{Buf, Bytes, BytesMut};
use http::{HeaderValue, Method};
use model::compat::Compat;
use model::revision::Timeouts;
use policy::admission::retry::{Idempotence, Repeat};
use std::net::IpAddr;
use std::sync::Arc;
use tokio::time::Instant;

/// The largest head, which is also the largest that needs no charge of its own.
const HEAD_BYTES_MAX: usize = 8 << 10;
/// The largest body. It must have arrived in full.
const BODY_BYTES_MAX: u64 = 64 << 10;
/// User agent prefixes of probers, whose requests we may have to handle ourselves.
const PROBERS: [&[u8]; 2] = [b"kube-probe/", b"Knative-"];

/// How to rewrite the fast requests of one connection.
pub struct Rules {
    /// The peer's address for `X-Forwarded-For`; `None` if the peer is not listed there.
    pub(crate) peer: Option<HeaderValue>,
    naming: NamePeer,
    /// Whether the peer is trusted with internal and with forwarding headers.
    trusted_peer: bool,
    trusted_proxy: bool,
    /// What a trusted peer must also send with internal headers.
    pub(crate) secret: Option<Secret>,
    /// Every request must have the secret.
    demands_secret: bool,
    repeated_host: RepeatedHost,
    to: To,
}

/// Where requests go.
#[derive(Clone, Copy, PartialEq, Eq)]
enum To {
    App,
    /// A pod, which is chosen later.
    Pod,
}

impl Rules {
    /// For a sidecar, which forwards to the app.
    pub fn of(peer: IpAddr, trust: &Trust) -> Rules {
        Rules::to(To::App, peer, trust)
    }

    /// Leaves the peer out of `X-Forwarded-For`.
    #[doc(hidden)]
    pub fn without_peer(mut self) -> Rules {
        self.peer = None;
        self
    }

    #[doc(hidden)]
    pub fn naming_peer(mut self, naming: NamePeer) -> Rules {
        self.naming = naming;
        self
    }

    #[doc(hidden)]
    pub fn with_repeated_host(mut self, repeated_host: RepeatedHost) -> Rules {
        self.repeated_host = repeated_host;
        self
    }

    /// Believes internal headers only beside this secret.
    #[doc(hidden)]
    pub fn with_secret(mut self, secret: &Secret) -> Rules {
        self.secret = Some(secret.clone());
        self
    }

    /// Leaves every request without this secret to the general path.
    #[doc(hidden)]
    pub fn only_with_secret(mut self, secret: &Secret) -> Rules {
        self.demands_secret = true;
        self.with_secret(secret)
    }

    /// For an activator, which forwards to pods.
    pub fn to_pods(peer: IpAddr, trust: &Trust) -> Rules {
        Rules::to(To::Pod, peer, trust)
    }

    fn to(to: To, peer: IpAddr, trust: &Trust) -> Rules {
        let peer = peer.to_canonical();
        Rules {
            to,
            peer: headers::peer_line(peer),
            naming: NamePeer::Always,
            trusted_peer: trust.peers.contains(peer),
            trusted_proxy: trust.proxies.contains(peer),
            secret: None,
            demands_secret: false,
            repeated_host: RepeatedHost::Kept,
        }
    }
}

/// A complete request in wire format. One for a pod must be addressed before it is sent.
pub struct FastRequest {
    /// Boxed, to keep moves cheap and futures small.
    pub(super) rewritten: Box<Rewritten>,
    link: Arc<Link>,
    turn: u64,
    /// Reused from the connection's previous request.
    timer: Option<Box<Sleep>>,
}

impl FastRequest {
    pub(in crate::protocol::h1) fn new(
        rewritten: Box<Rewritten>,
        link: Arc<Link>,
        turn: u64,
        timer: Option<Box<Sleep>>,
    ) -> FastRequest {
        FastRequest { rewritten, link, turn, timer }
    }

    /// Starts the request's deadlines at `began`, reusing the connection's timer.
    pub fn limits(&mut self, wheel: &Wheel, timeouts: &Timeouts, began: Instant) -> Deadlines {
        Deadlines::with(self.timer.take(), wheel, timeouts, began)
    }

    pub fn method(&self) -> &Method {
        &self.rewritten.method
    }

    /// The host that the client named.
    pub fn host(&self) -> &str {
        std::str::from_utf8(self.rewritten.host()).unwrap_or("")
    }

    /// [`FastRequest::host`] without the UTF-8 check.
    pub fn host_bytes(&self) -> &[u8] {
        self.rewritten.host()
    }

    /// True when it came through an activator.
    pub fn is_proxied(&self) -> bool {
        self.rewritten.proxied
    }

    /// True if the request came with forwarding headers, which may have been removed since.
    #[doc(hidden)]
    #[inline]
    pub fn was_forwarded(&self) -> bool {
        self.rewritten.forwarded
    }

    /// Takes the nonce of an offer: serve at once, or hand back.
    pub fn take_offer(&mut self) -> Option<Box<HeaderValue>> {
        self.rewritten.offer.take()
    }

    /// Frees spare buffer capacity before the request is queued.
    pub fn shrink(&mut self) {
        let exact = self.rewritten.head.clone();
        heads::give(std::mem::replace(&mut self.rewritten.head, exact));
        for piece in self.rewritten.body.iter_mut().filter(|piece| piece.capacity() > 0) {
            let exact = BytesMut::from(&piece[..]);
            buffers::give(std::mem::replace(piece, exact));
        }
    }

    /// The namespace and name from the revision headers; empty if absent, and at a sidecar.
    pub fn named(&self) -> (&str, &str) {
        self.rewritten.named.as_ref().map_or(("", ""), |named| (&named.namespace, &named.name))
    }

    /// Addresses the request to a pod's sidecar, which may demand a secret. `held` means that the activator has counted it.
    #[doc(hidden)]
    pub fn address_sidecar(&mut self, host: &str, secret: Option<&Secret>, offer: Option<&HeaderValue>, held: bool) {
        self.rewritten.address(|head| {
            write_known(b"Host: ", host.as_bytes(), head);
            if let Some(secret) = secret {
                write_known(b"X-Zeroscale-Secret: ", secret.value().as_bytes(), head);
            }
            if let Some(offer) = offer {
                write_known(b"X-Zeroscale-Offer: ", offer.as_bytes(), head);
            }
            if held {
                head.extend_from_slice(PROXIED);
            }
        });
    }

    /// Addresses it to an upstream without a sidecar, under the client's host.
    /// `counted`: the activator reports it to the autoscaler.
    pub fn to_app(&mut self, counted: bool) {
        self.rewritten.name_host(false);
        self.rewritten.address(|head| head.extend_from_slice(if counted { PROXIED } else { b"" }));
    }

    /// When it may be sent twice. Strict mode has no fast path.
    #[doc(hidden)]
    pub fn repeat(&self) -> Repeat {
        let is_key = |line: &[u8]| {
            let name = line.split(|byte| *byte == b':').next().unwrap_or_default();
            crate::message::head::IDEMPOTENCY_KEYS.iter().any(|key| name.eq_ignore_ascii_case(key.as_bytes()))
        };
        let has_body = self.body_bytes() > 0;
        let idempotence = match self.method().is_idempotent() {
            true => Idempotence::Method,
            // A key does not count beside a body, so the search is spared.
            false if !has_body && self.rewritten.head.split(|byte| *byte == b'\n').any(is_key) => Idempotence::Key,
            false => Idempotence::None,
        };
        Repeat::of(idempotence, has_body, Compat::Better)
    }

    pub fn body_bytes(&self) -> usize {
        self.rewritten.body.iter().map(BytesMut::len).sum()
    }

    /// The bytes of the body that a queue must pay for.
    #[doc(hidden)]
    #[inline]
    pub fn held_body_bytes(&self) -> usize {
        if self.rewritten.kept.is_some() { PREFIX_BYTES_MAX } else { self.body_bytes() }
    }

    /// The size of the head as it will go upstream.
    #[doc(hidden)]
    #[inline]
    pub fn head_bytes(&self) -> usize {
        self.rewritten.head.len()
    }

    /// A sender of 1xx responses.
    pub fn interim(&self) -> Interim {
        Interim::new(self.link.clone(), self.turn)
    }

    /// Head and body, to be written in this order.
    pub(super) fn pieces(&self) -> [&[u8]; 3] {
        let Rewritten { head, body, .. } = &*self.rewritten;
        [head, &body[0], &body[1]]
    }

    /// The length of head and body.
    pub(super) fn bytes(&self) -> usize {
        self.rewritten.head.len() + self.body_bytes()
    }

    /// Like [`FastRequest::into_general`], with a body that is buffered within `budget` unless it is empty.
    #[doc(hidden)]
    pub fn into_buffered(mut self, budget: &Arc<Budget>) -> (http::request::Parts, Option<ReplayBody>) {
        let kept = self.rewritten.kept.take();
        let (parts, body) = self.into_general();
        (parts, (!body.is_empty()).then(|| ReplayBody::arrived(body, kept, budget)))
    }

    /// Converts the request for the general path. One for a pod gets the client's host back.
    pub fn into_general(self) -> (http::request::Parts, Bytes) {
        let mut rewritten = self.rewritten;
        if rewritten.common.is_some() {
            let host: Box<[u8]> = rewritten.host().into();
            rewritten.name_host(true);
            rewritten.address(|head| {
                write_known(b"Host: ", &host, head);
                head.extend_from_slice(PROXIED);
            });
        }
        let [mut first, second] = std::mem::take(&mut rewritten.body);
        let mut input = BytesMut::from(&rewritten.head[..]);
        let head = general::head(&mut input, &mut Scan::default(), usize::MAX);
        let parts = match head.ok().flatten() {
            Some(head) => head.into_parts(),
            // Unreachable: the general parser accepts every head that we write.
            None => http::Request::builder().method(&rewritten.method).body(()).unwrap_or_default().into_parts().0,
        };
        first.extend_from_slice(&second);
        (parts, first.freeze())
    }
}

/// The host that the client named.
pub(super) enum Host {
    /// A byte range of the rewritten head.
    Within(u32, u32),
    /// Stored apart, because `K-Original-Host` replaced it in the head.
    Replaced(Box<[u8]>),
}

/// A rewritten head, and the body in up to two read buffers.
pub(in crate::protocol::h1) struct Rewritten {
    pub(super) method: Method,
    pub(super) head: Vec<u8>,
    pub(super) host: Host,
    /// The length of the head before its pod-specific headers. `None` at a sidecar.
    pub(super) common: Option<u32>,
    named: Option<Box<Named>>,
    /// False if the client sent `Connection: close`.
    pub(in crate::protocol::h1) keep_alive: bool,
    /// It came with forwarding headers, trusted or not.
    forwarded: bool,
    proxied: bool,
    offer: Option<Box<HeaderValue>>,
    body: [BytesMut; 2],
    /// Pays for the part of a pod's body that is beyond the prefix.
    kept: Option<KeptBody>,
}

/// The values of the revision headers.
struct Named {
    namespace: Box<str>,
    name: Box<str>,
}

impl Drop for Rewritten {
    fn drop(&mut self) {
        heads::give(std::mem::take(&mut self.head));
        self.body.iter_mut().for_each(|piece| buffers::give(std::mem::take(piece)));
    }
}

impl Rewritten {
    fn host(&self) -> &[u8] {
        match &self.host {
            Host::Within(from, to) => &self.head[*from as usize..*to as usize],
            Host::Replaced(host) => host,
        }
    }

    /// Replaces the pod-specific headers.
    fn address(&mut self, rest: impl FnOnce(&mut Vec<u8>)) {
        if let Some(common) = self.common {
            self.head.truncate(common as usize);
            if self.head.len() == self.head.capacity() {
                // The head was shrunk for the queue.
                let exact = std::mem::replace(&mut self.head, heads::take());
                self.head.extend_from_slice(&exact);
            }
            rest(&mut self.head);
            self.head.extend_from_slice(b"\r\n");
        }
    }

    /// Its head as it goes to the app, and its body.
    #[cfg(test)]
    pub(super) fn pieces(&self) -> (&[u8], Vec<u8>) {
        (&self.head, self.body.concat())
    }

    #[cfg(test)]
    pub(super) fn is_proxied(&self) -> bool {
        self.proxied
    }

    #[cfg(test)]
    pub(super) fn offer(&self) -> Option<&HeaderValue> {
        self.offer.as_deref()
    }
}

/// Takes a fast request from the inbox, or returns `None` and consumes nothing. `more` reads once
/// without waiting, for a body that overflowed the first buffer.
pub(in crate::protocol::h1) fn take(
    inbox: &mut Inbox,
    rules: &Rules,
    head_bytes_max: usize,
    more: impl FnOnce(&mut Inbox),
) -> Option<Box<Rewritten>> {
    let (mut rewritten, head_bytes, body_bytes) = read(&inbox.bytes, rules)?;
    if head_bytes > head_bytes_max {
        return None;
    }
    let whole = head_bytes + body_bytes;
    if inbox.bytes.len() >= whole {
        inbox.bytes.advance(head_bytes);
        let body = match body_bytes {
            0 => BytesMut::new(),
            _ if inbox.bytes.len() == body_bytes => std::mem::take(&mut inbox.bytes),
            _ => inbox.bytes.split_to(body_bytes),
        };
        rewritten.body[0] = body;
        return Some(rewritten);
    }
    if !inbox.was_filled() {
        return None;
    }
    let mut first = std::mem::take(&mut inbox.bytes);
    more(inbox);
    let missing = whole - first.len();
    if inbox.bytes.len() < missing {
        first.extend_from_slice(&inbox.bytes);
        inbox.bytes = first;
        return None;
    }
    first.advance(head_bytes);
    let second =
        if inbox.bytes.len() == missing { std::mem::take(&mut inbox.bytes) } else { inbox.bytes.split_to(missing) };
    rewritten.body = [first, second];
    Some(rewritten)
}

/// Returns the rewritten head, the original head's length and the body's length.
fn read(input: &[u8], rules: &Rules) -> Option<(Box<Rewritten>, usize, usize)> {
    let (method, target, first) = first_line(input)?;
    let mut head = Head::default();
    let mut lines = Lines::behind(input, first);
    let mut passed_on = [[0_u16; 4]; FIELDS_USUAL];
    let mut count = 0;
    let head_bytes = loop {
        let from = lines.read;
        let line = lines.next().ok()?;
        if lines.read > HEAD_BYTES_MAX {
            return None;
        }
        let Some(line) = line else { break lines.read };
        if head.record(line, rules)? {
            let to = lines.read - 2;
            *passed_on.get_mut(count)? = [from, from + line.name.len(), to - line.value.len(), to].map(|at| at as u16);
            count += 1;
        }
    };
    // The general path removes the internal headers, or refuses the request.
    if rules.secret.is_some() && !head.has_secret && (rules.demands_secret || head.has_internal_headers()) {
        return None;
    }
    let body_bytes = head.length.unwrap_or(0);
    let to_pod = rules.to == To::Pod;
    if body_bytes > BODY_BYTES_MAX {
        return None;
    }
    let beyond_prefix = body_bytes.saturating_sub(PREFIX_BYTES_MAX as u64);
    let kept = if to_pod && beyond_prefix > 0 { Some(KeptBody::new(beyond_prefix)?) } else { None };
    let mut out = heads::take();
    let host = if to_pod { " HTTP/1.1\r\nK-Original-Host: " } else { " HTTP/1.1\r\nHost: " };
    for part in [method.as_str().as_bytes(), b" ", target, host.as_bytes()] {
        out.extend_from_slice(part);
    }
    let from = out.len() as u32;
    let named = head.host?;
    out.extend_from_slice(head.original_host.unwrap_or(named));
    let host = match head.original_host {
        None => Host::Within(from, out.len() as u32),
        Some(_) => Host::Replaced(named.into()),
    };
    let revision = if to_pod { head.named() } else { None };
    out.extend_from_slice(b"\r\n");
    for field in &passed_on[..count] {
        let [name, colon, value, end] = field.map(usize::from);
        encode::copy(&input[name..colon], &input[value..end], &mut out);
    }
    head.origin.write_for(rules.peer.as_ref().map(HeaderValue::as_bytes), rules.naming, &mut out);
    if !to_pod {
        head.origin.write_forwarded(head.original_host.unwrap_or(named), rules.repeated_host, &mut out);
    }
    if head.length.is_some() || has_usually_a_body(&method) {
        out.extend_from_slice(b"Content-Length: ");
        encode::number(body_bytes, &mut out);
        out.extend_from_slice(b"\r\n");
    }
    let common = to_pod.then_some(out.len() as u32);
    if !to_pod {
        out.extend_from_slice(b"\r\n");
    }
    let proxied = head.proxied.unwrap_or(false);
    let offer = head.offer;
    let rewritten = Rewritten {
        method,
        head: out,
        host,
        common,
        named: revision,
        keep_alive: !head.close,
        forwarded: head.forwarded,
        proxied,
        offer,
        body: Default::default(),
        kept,
    };
    Some((Box::new(rewritten), head_bytes, body_bytes as usize))
}

const PROXIED: &[u8] = b"K-Proxy-Request: activator\r\n";

/// Writes a header whose name already has canonical case and its colon.
fn write_known(name: &[u8], value: &[u8], out: &mut Vec<u8>) {
    for part in [name, value, b"\r\n"] {
        out.extend_from_slice(part);
    }
}

/// The values collected while reading a head.
#[derive(Default)]
struct Head<'i> {
    host: Option<&'i [u8]>,
    length: Option<u64>,
    close: bool,
    forwarded: bool,
    /// Empty unless the peer is a trusted proxy.
    origin: Origin<'i>,
    original_host: Option<&'i [u8]>,
    namespace: Option<&'i [u8]>,
    revision: Option<&'i [u8]>,
    proxied: Option<bool>,
    offer: Option<Box<HeaderValue>>,
    has_secret: bool,
}

const _: () = assert!(HEAD_BYTES_MAX <= u16::MAX as usize);

impl<'i> Head<'i> {
    /// Records a header and returns whether to forward it unchanged. `None` if it needs the general
    /// path.
    fn record(&mut self, Line { name, value }: Line<'i>, rules: &Rules) -> Option<bool> {
        Some(match field(name) {
            Field::Host if self.host.is_none() && host::is_valid(value) => {
                self.host = Some(value);
                false
            }
            Field::Length if self.length.is_none() => {
                self.length = Some(length(value)?);
                false
            }
            Field::Connection if value.eq_ignore_ascii_case(b"keep-alive") => false,
            Field::Connection if value.eq_ignore_ascii_case(b"close") => {
                self.close = true;
                false
            }
            Field::Agent if !PROBERS.iter().any(|prober| value.starts_with(prober)) => true,
            Field::ContentType if !value.starts_with(GRPC) => true,
            Field::Other if name.len() == "authorization".len() && login::is_connection_bound(value) => return None,
            Field::Other | Field::Date => true,
            Field::Origin => {
                self.forwarded = true;
                rules.trusted_proxy && self.origin.record(Line { name, value }, rules.naming)?
            }
            // Internal headers from untrusted peers are dropped.
            Field::ProxyRequest | Field::OriginalHost | Field::Offer | Field::Revision | Field::Namespace
                if !rules.trusted_peer =>
            {
                false
            }
            Field::Secret => {
                self.has_secret = rules.secret.as_ref().is_some_and(|secret| secret.is(value));
                false
            }
            // The first value wins.
            Field::Revision => {
                self.revision.get_or_insert(value);
                false
            }
            Field::Namespace => {
                self.namespace.get_or_insert(value);
                false
            }
            // The activator sets these itself.
            Field::ProxyRequest | Field::Offer if rules.to == To::Pod => false,
            Field::ProxyRequest if self.proxied.is_none() => {
                self.proxied = Some(value == b"activator");
                true
            }
            Field::OriginalHost if self.original_host.is_none() && !value.is_empty() && host::is_valid(value) => {
                self.original_host = Some(value);
                false
            }
            Field::Offer if self.offer.is_none() => {
                self.offer = Some(Box::new(HeaderValue::from_bytes(value).ok()?));
                false
            }
            _ => return None,
        })
    }

    fn has_internal_headers(&self) -> bool {
        self.proxied.is_some() || self.original_host.is_some() || self.offer.is_some()
    }

    fn named(&self) -> Option<Box<Named>> {
        let text = |value: Option<&[u8]>| String::from_utf8_lossy(value.unwrap_or_default()).into();
        let is_there = self.namespace.is_some() || self.revision.is_some();
        is_there.then(|| Box::new(Named { namespace: text(self.namespace), name: text(self.revision) }))
    }
}

/// HEAD is excluded, because its response declares a length but has no body.
fn method(name: &[u8]) -> Option<Method> {
    Some(match name {
        b"GET" => Method::GET,
        b"POST" => Method::POST,
        b"PUT" => Method::PUT,
        b"DELETE" => Method::DELETE,
        b"PATCH" => Method::PATCH,
        b"OPTIONS" => Method::OPTIONS,
        _ => return None,
    })
}

const METHOD_BYTES_MAX: usize = 7;

/// Target bytes that need no escaping.
const TARGET_BYTES: [bool; 256] = table(b"-._~!$&'()*+,;=:@%/?");

/// Returns the method, the target and the line's length.
fn first_line(input: &[u8]) -> Option<(Method, &[u8], usize)> {
    const BEHIND: &[u8] = b" HTTP/1.1\r\n";
    let space = input.iter().take(METHOD_BYTES_MAX + 1).position(|byte| *byte == b' ')?;
    let method = method(&input[..space])?;
    let behind = &input[space + 1..];
    let length = behind.iter().position(|byte| !TARGET_BYTES[usize::from(*byte)])?;
    let (target, behind) = behind.split_at(length);
    let is_simple = target.starts_with(b"/") && behind.starts_with(BEHIND);
    is_simple.then_some((method, target, space + 1 + length + BEHIND.len()))
}
