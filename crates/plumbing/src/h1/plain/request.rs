//! A plain request: known by its bytes, and made ready for the app, or for
//! whichever pod it will go to.

use super::super::fields::{is_host_byte, length, table};
use super::super::inbox::Inbox;
use super::super::incoming::Interim;
use super::super::limits::FIELDS_USUAL;
use super::super::lines::Scan;
use super::super::link::Link;
use super::super::outgoing::has_usually_a_body;
use super::super::request as whole;
use super::super::{buffers, encode};
use super::fields::{Field, GRPC, field, write};
use super::heads;
use super::line::{Line, Lines};
use super::origin::Origin;
use crate::deadline::Limits;
use crate::headers;
use crate::replay::PREFIX_BYTES_MAX;
use crate::trust::Trust;
use crate::wheel::{Sleep, Wheel};
use bytes::{Buf, Bytes, BytesMut};
use http::{HeaderValue, Method};
use policy::revision::Timeouts;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::time::Instant;

/// Bytes of a plain request's head. Where fewer are allowed, none is plain.
pub(in super::super) const HEAD_BYTES_MAX: usize = 4 << 10;
/// Bytes of a plain request's body: it is here in full, or goes the whole way.
const BODY_BYTES_MAX: u64 = 64 << 10;
/// The same of one that goes to a pod, and may be handed back.
const BODY_BYTES_MAX_TO_POD: u64 = PREFIX_BYTES_MAX as u64;
/// User agents of probers begin with these: what they send may be for us.
const PROBERS: [&[u8]; 2] = [b"kube-probe/", b"Knative-"];

/// By what the plain requests of a connection are made ready.
pub struct Rules {
    /// Its address, as `X-Forwarded-For` has it.
    peer: Option<HeaderValue>,
    /// The peer may speak internally, and say where requests came from.
    may_speak: bool,
    may_say_origin: bool,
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
    /// For requests of a peer, to the app.
    pub fn of(peer: IpAddr, trust: &Trust) -> Rules {
        Rules::to(To::App, peer, trust)
    }

    /// For requests of a peer, to pods.
    pub fn to_pods(peer: IpAddr, trust: &Trust) -> Rules {
        Rules::to(To::Pod, peer, trust)
    }

    fn to(to: To, peer: IpAddr, trust: &Trust) -> Rules {
        let peer = peer.to_canonical();
        Rules {
            to,
            peer: headers::peer_line(peer),
            may_speak: trust.peers.contains(peer),
            may_say_origin: trust.proxies.contains(peer),
        }
    }
}

/// A plain request, ready for the app; or for a pod, once it is told which.
pub struct Plain {
    /// In a box: it is moved about, and may wait.
    found: Box<Found>,
    link: Arc<Link>,
    turn: u64,
    /// Of the request before on its connection.
    timer: Option<Box<Sleep>>,
}

impl Plain {
    pub(in super::super) fn new(found: Box<Found>, link: Arc<Link>, turn: u64, timer: Option<Box<Sleep>>) -> Plain {
        Plain { found, link, turn, timer }
    }

    /// Limits that began then, by the connection's timer.
    pub fn limits(&mut self, wheel: &Wheel, timeouts: &Timeouts, began: Instant) -> Limits {
        Limits::with(self.timer.take(), wheel, timeouts, began)
    }

    /// Its method.
    pub fn method(&self) -> &Method {
        &self.found.method
    }

    /// The host that the client named.
    pub fn host(&self) -> &str {
        std::str::from_utf8(self.found.host()).unwrap_or("")
    }

    /// The same as it came.
    pub fn host_bytes(&self) -> &[u8] {
        self.found.host()
    }

    /// True when it came through an activator.
    pub fn is_proxied(&self) -> bool {
        self.found.proxied
    }

    /// Takes the nonce of an offer: serve at once, or hand back.
    pub fn take_offer(&mut self) -> Option<Box<HeaderValue>> {
        self.found.offer.take()
    }

    /// It is to wait, perhaps for long: it keeps no more room than it needs.
    pub fn shrink(&mut self) {
        let exact = self.found.head.clone();
        heads::give(std::mem::replace(&mut self.found.head, exact));
    }

    /// The revision that it names, by namespace and name, whatever of them is
    /// there. (Of those for pods alone.)
    pub fn named(&self) -> (&str, &str) {
        self.found.named.as_ref().map_or(("", ""), |named| (&named.namespace, &named.name))
    }

    /// Addresses it to the pod of this host, with this nonce of an offer.
    /// `held`: it has been counted on its way.
    pub fn to_pod(&mut self, host: &str, offer: Option<&HeaderValue>, held: bool) {
        self.found.address(|head| {
            write_known(b"Host: ", host.as_bytes(), head);
            if let Some(offer) = offer {
                write_known(b"X-Zeroscale-Offer: ", offer.as_bytes(), head);
            }
            if held {
                head.extend_from_slice(PROXIED);
            }
        });
    }

    /// True if it has no body and is [idempotent](crate::head::is_idempotent).
    pub fn is_retryable(&self) -> bool {
        let is_key = |line: &[u8]| {
            let name = line.split(|byte| *byte == b':').next().unwrap_or_default();
            crate::head::IDEMPOTENCY_KEYS.iter().any(|key| name.eq_ignore_ascii_case(key.as_bytes()))
        };
        self.body_bytes() == 0
            && (self.method().is_idempotent() || self.found.head.split(|byte| *byte == b'\n').any(is_key))
    }

    /// The length of its body, in bytes.
    pub fn body_bytes(&self) -> usize {
        self.found.body.iter().map(BytesMut::len).sum()
    }

    /// By which interim answers can be given.
    pub fn interim(&self) -> Interim {
        Interim::new(self.link.clone(), self.turn)
    }

    /// Head and body, to be written in this order.
    pub(super) fn pieces(&self) -> [&[u8]; 3] {
        let Found { head, body, .. } = &*self.found;
        [head, &body[0], &body[1]]
    }

    /// Bytes of both.
    pub(super) fn bytes(&self) -> usize {
        self.found.head.len() + self.body_bytes()
    }

    /// The app has all of it, and it is not asked for again: its body is let go
    /// of. (A pod may hand it back.)
    pub(super) fn sent(&mut self) {
        if self.found.common.is_none() {
            self.found.give_body();
        }
    }

    /// The same request with its fields in a map, and its body. One for a pod
    /// has the host that the client named.
    pub fn into_whole(self) -> (http::request::Parts, Bytes) {
        let mut found = self.found;
        if found.common.is_some() {
            let host: Box<[u8]> = found.host().into();
            found.address(|head| {
                write_known(b"Host: ", &host, head);
                head.extend_from_slice(PROXIED);
            });
        }
        let [mut first, second] = std::mem::take(&mut found.body);
        let mut input = BytesMut::from(&found.head[..]);
        let head = whole::head(&mut input, &mut Scan::default(), usize::MAX);
        let parts = match head.ok().flatten() {
            Some(head) => head.into_parts(),
            // It cannot be: a head that was found plain has nothing else in it.
            None => http::Request::builder().method(&found.method).body(()).unwrap_or_default().into_parts().0,
        };
        first.extend_from_slice(&second);
        (parts, first.freeze())
    }
}

/// The host that the client named.
enum Host {
    /// It stands here in the head.
    Within(u32, u32),
    /// It was an activator's, and the app is told the one before.
    Replaced(Box<[u8]>),
}

/// A plain request as it was found: its head as it is sent, its body in up to
/// two pieces as it came.
pub(in super::super) struct Found {
    method: Method,
    head: Vec<u8>,
    host: Host,
    /// Bytes of the head that are the same for each pod; the others come
    /// behind them. `None`: it goes to the app.
    common: Option<u32>,
    named: Option<Box<Named>>,
    proxied: bool,
    offer: Option<Box<HeaderValue>>,
    body: [BytesMut; 2],
}

/// What an ingress says of the revision.
struct Named {
    namespace: Box<str>,
    name: Box<str>,
}

impl Drop for Found {
    fn drop(&mut self) {
        heads::give(std::mem::take(&mut self.head));
        self.give_body();
    }
}

impl Found {
    fn give_body(&mut self) {
        self.body.iter_mut().for_each(|piece| buffers::give(std::mem::take(piece)));
    }

    fn host(&self) -> &[u8] {
        match &self.host {
            Host::Within(from, to) => &self.head[*from as usize..*to as usize],
            Host::Replaced(host) => host,
        }
    }

    /// Writes the rest of the head anew.
    fn address(&mut self, rest: impl FnOnce(&mut Vec<u8>)) {
        if let Some(common) = self.common {
            self.head.truncate(common as usize);
            if self.head.len() == self.head.capacity() {
                // It has waited.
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

/// Takes a plain request off the front of what came in; `None`: there is none
/// that is known to be one, and nothing was touched. `more` reads once what is
/// there already; a body that has just filled a buffer may be.
pub(in super::super) fn take(inbox: &mut Inbox, rules: &Rules, more: impl FnOnce(&mut Inbox)) -> Option<Box<Found>> {
    let (mut found, head_bytes, body_bytes) = read(&inbox.bytes, rules)?;
    let whole = head_bytes + body_bytes;
    if inbox.bytes.len() >= whole {
        inbox.bytes.advance(head_bytes);
        let body = match body_bytes {
            0 => BytesMut::new(),
            _ if inbox.bytes.len() == body_bytes => std::mem::take(&mut inbox.bytes),
            _ => inbox.bytes.split_to(body_bytes),
        };
        found.body[0] = body;
        return Some(found);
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
    found.body = [first, second];
    Some(found)
}

/// The head of a plain request, ready for the app; bytes of the head as it
/// came, and of the body.
fn read(input: &[u8], rules: &Rules) -> Option<(Box<Found>, usize, usize)> {
    let (method, target, first) = first_line(input)?;
    let (mut head, mut lines) = (Head::default(), Lines::behind(input, first));
    let (mut passed_on, mut count) = ([[0_u16; 4]; FIELDS_USUAL], 0);
    let head_bytes = loop {
        let from = lines.read;
        let line = lines.next().ok()?;
        if lines.read > HEAD_BYTES_MAX {
            return None;
        }
        let Some(line) = line else { break lines.read };
        if head.look(line, rules)? {
            let to = lines.read - 2;
            *passed_on.get_mut(count)? = [from, from + line.name.len(), to - line.value.len(), to].map(|at| at as u16);
            count += 1;
        }
    };
    let body_bytes = head.length.unwrap_or(0);
    let to_pod = rules.to == To::Pod;
    if body_bytes > if to_pod { BODY_BYTES_MAX_TO_POD } else { BODY_BYTES_MAX } {
        return None;
    }
    let mut out = heads::take();
    let host = if to_pod { " HTTP/1.1\r\nK-Original-Host: " } else { " HTTP/1.1\r\nHost: " };
    for part in [method.as_str().as_bytes(), b" ", target, host.as_bytes()] {
        out.extend_from_slice(part);
    }
    let (from, named) = (out.len() as u32, head.host?);
    out.extend_from_slice(head.original_host.unwrap_or(named));
    let host = match head.original_host {
        None => Host::Within(from, out.len() as u32),
        Some(_) => Host::Replaced(named.into()),
    };
    let revision = if to_pod { head.named() } else { None };
    out.extend_from_slice(b"\r\n");
    for field in &passed_on[..count] {
        let [name, colon, value, end] = field.map(usize::from);
        write(&input[name..colon], &input[value..end], &mut out);
    }
    head.origin.write_for(rules.peer.as_ref()?.as_bytes(), &mut out);
    if !to_pod {
        head.origin.write_forwarded(&mut out);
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
    let (proxied, offer) = (head.proxied.unwrap_or(false), head.offer);
    let found = Found { method, head: out, host, common, named: revision, proxied, offer, body: Default::default() };
    Some((Box::new(found), head_bytes, body_bytes as usize))
}

/// What an activator says of itself.
const PROXIED: &[u8] = b"K-Proxy-Request: activator\r\n";

/// Writes a field whose name is written as it should be.
fn write_known(name: &[u8], value: &[u8], out: &mut Vec<u8>) {
    for part in [name, value, b"\r\n"] {
        out.extend_from_slice(part);
    }
}

/// What is gathered of a head.
#[derive(Default)]
struct Head<'i> {
    host: Option<&'i [u8]>,
    length: Option<u64>,
    /// Empty unless its peer may say where it came from.
    origin: Origin<'i>,
    original_host: Option<&'i [u8]>,
    namespace: Option<&'i [u8]>,
    revision: Option<&'i [u8]>,
    proxied: Option<bool>,
    offer: Option<Box<HeaderValue>>,
}

const _: () = assert!(HEAD_BYTES_MAX <= u16::MAX as usize);

impl<'i> Head<'i> {
    /// Looks at a field: does it go on as it is? `None`: the request is not plain.
    fn look(&mut self, Line { name, value }: Line<'i>, rules: &Rules) -> Option<bool> {
        Some(match field(name) {
            Field::Host if self.host.is_none() && value.iter().all(|byte| is_host_byte(*byte)) => {
                self.host = Some(value);
                false
            }
            Field::Length if self.length.is_none() => {
                self.length = Some(length(value)?);
                false
            }
            Field::Connection if value.eq_ignore_ascii_case(b"keep-alive") => false,
            Field::Agent if !PROBERS.iter().any(|prober| value.starts_with(prober)) => true,
            Field::ContentType if !value.starts_with(GRPC) => true,
            Field::Other | Field::Date => true,
            Field::Origin => rules.may_say_origin && self.origin.look(Line { name, value })?,
            // What nobody may say who is not believed is not there.
            Field::ProxyRequest | Field::OriginalHost | Field::Offer | Field::Revision | Field::Namespace
                if !rules.may_speak =>
            {
                false
            }
            // The first of two counts.
            Field::Revision => {
                self.revision.get_or_insert(value);
                false
            }
            Field::Namespace => {
                self.namespace.get_or_insert(value);
                false
            }
            // To pods it is ours to say.
            Field::ProxyRequest | Field::Offer if rules.to == To::Pod => false,
            Field::ProxyRequest if self.proxied.is_none() => {
                self.proxied = Some(value == b"activator");
                true
            }
            Field::OriginalHost if self.original_host.is_none() && is_host(value) => {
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

    fn named(&self) -> Option<Box<Named>> {
        let text = |value: Option<&[u8]>| String::from_utf8_lossy(value.unwrap_or_default()).into();
        let is_there = self.namespace.is_some() || self.revision.is_some();
        is_there.then(|| Box::new(Named { namespace: text(self.namespace), name: text(self.revision) }))
    }
}

/// A host that can stand in for another.
fn is_host(value: &[u8]) -> bool {
    !value.is_empty() && value.iter().all(|byte| is_host_byte(*byte))
}

/// Methods of plain requests. (The answer to HEAD has a length and no body.)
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

/// Bytes of the longest of them.
const METHOD_BYTES_MAX: usize = 7;

/// Bytes of a target that mean the same to everybody.
const TARGET_BYTES: [bool; 256] = table(b"-._~!$&'()*+,;=:@%/?");

/// Method and target, and bytes of the line.
fn first_line(input: &[u8]) -> Option<(Method, &[u8], usize)> {
    const BEHIND: &[u8] = b" HTTP/1.1\r\n";
    let space = input.iter().take(METHOD_BYTES_MAX + 1).position(|byte| *byte == b' ')?;
    let method = method(&input[..space])?;
    let behind = &input[space + 1..];
    let length = behind.iter().position(|byte| !TARGET_BYTES[usize::from(*byte)])?;
    let (target, behind) = behind.split_at(length);
    let is_plain = target.starts_with(b"/") && behind.starts_with(BEHIND);
    is_plain.then_some((method, target, space + 1 + length + BEHIND.len()))
}
