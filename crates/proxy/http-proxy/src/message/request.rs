//! The head of a request, in either HTTP version.

use super::fields::{self, Fields, Span};
use super::name::{Name, Names};
use super::target;
use crate::admission::memory::HeadCharge;
use http::{Method, Version};
use std::ops::{Deref, DerefMut};

/// A request without its body. It dereferences to its headers, among which `Host` is not.
#[derive(Clone, Debug)]
pub struct RequestHead {
    pub(super) fields: Fields,
    pub method: Method,
    /// The version in which it came, until it is translated for the upstream.
    pub version: Version,
    /// Whether HTTP/2's `:scheme` is `https`.
    pub is_https: bool,
    /// Path and query, with the bytes escaped that a URI cannot hold. It is empty for a tunnel.
    pub(super) target: Span,
    /// The target as it came, if that differs.
    pub(super) raw_target: Span,
    pub(super) host: Option<Span>,
    /// Pays for a large head.
    pub(crate) charge: Option<HeadCharge>,
}

/// What [`RequestHead::restore`] returns a head to.
#[derive(Clone, Copy)]
pub struct Checkpoint {
    stored_bytes: u32,
    host: Option<Span>,
}

impl RequestHead {
    /// A head without a target. `host` lies in the buffer of `fields`.
    #[inline]
    pub(crate) fn of(method: Method, version: Version, host: Option<Span>, fields: Fields) -> RequestHead {
        let target = Span::default();
        RequestHead { fields, method, version, is_https: false, target, raw_target: target, host, charge: None }
    }

    /// A request in HTTP/1.1 without a host or headers. `target` must be valid.
    pub fn new(method: Method, target: &str) -> RequestHead {
        let mut head = RequestHead::of(method, Version::HTTP_11, None, Fields::default());
        head.set_target(target);
        head
    }

    /// Sets the target that a client has sent, which lies in the buffer. `None` if it is invalid.
    #[inline]
    pub(crate) fn parse_target(&mut self, sent: Span) -> Option<()> {
        if target::is_plain(self.fields.at(sent)) {
            self.target = sent;
            return Some(());
        }
        let (escaped, raw) = target::escape(self.fields.at(sent))?;
        self.set_target(escaped.as_str());
        self.raw_target = self.fields.store(raw.as_deref().unwrap_or_default());
        Some(())
    }

    /// Path and query.
    #[inline]
    pub fn target(&self) -> &str {
        str::from_utf8(self.fields.at(self.target)).unwrap_or("")
    }

    /// The path, and the query with its `?` if there is one.
    #[inline]
    pub fn path_and_query(&self) -> (&str, &str) {
        let target = self.target();
        target.split_at(target.find('?').unwrap_or(target.len()))
    }

    /// The target to send upstream. It need not be UTF-8.
    #[inline]
    pub fn wire_target(&self) -> &[u8] {
        if self.is_tunnel() {
            return self.host_bytes();
        }
        self.fields.at(if self.raw_target.is_empty() { self.target } else { self.raw_target })
    }

    /// Replaces path and query with a valid target.
    pub fn set_target(&mut self, target: &str) {
        self.target = self.fields.store(target.as_bytes());
        self.raw_target = Span::default();
    }

    /// Replaces what [`RequestHead::wire_target`] returns.
    pub fn set_wire_target(&mut self, target: &[u8]) {
        self.raw_target = self.fields.store(target);
    }

    /// Makes `authority`, which lies in the buffer, the host of a CONNECT request. Its `Host` becomes a header.
    pub(crate) fn make_tunnel(&mut self, authority: Span) {
        if self.has_host() {
            self.append_host_as(Name::Host);
        }
        self.host = Some(authority);
    }

    /// True for a CONNECT request whose target is a host. That host never changes.
    #[inline]
    pub(crate) fn is_tunnel(&self) -> bool {
        self.target.is_empty() && self.method == Method::CONNECT
    }

    /// The host with its port; empty if there is none.
    #[inline]
    pub fn host(&self) -> &str {
        str::from_utf8(self.host_bytes()).unwrap_or("")
    }

    /// [`RequestHead::host`] without the UTF-8 check.
    #[inline]
    pub fn host_bytes(&self) -> &[u8] {
        self.fields.at(self.host.unwrap_or_default())
    }

    /// False for an HTTP/1.0 request that names no host, not even an empty one.
    #[inline]
    pub fn has_host(&self) -> bool {
        self.host.is_some()
    }

    /// Sets the host that the next hop gets, which must be a valid header value.
    #[inline]
    pub fn address(&mut self, host: &[u8]) {
        debug_assert!(fields::is_value(host));
        if !self.is_tunnel() {
            self.host = Some(self.fields.store(host));
        }
    }

    /// Replaces the host that the app will see.
    pub fn set_host(&mut self, host: &str) {
        if fields::is_value(host.as_bytes()) {
            self.fields.remove(Name::OriginalHost);
            self.address(host.as_bytes());
        }
    }

    /// Appends a header whose value is the host.
    #[inline]
    pub fn append_host_as(&mut self, name: Name) {
        self.fields.append_stored(name, self.host.unwrap_or_default());
    }

    /// Takes the host back that an earlier hop has moved to `K-Original-Host`.
    #[inline]
    pub fn restore_host(&mut self) {
        let Some(original) = self.fields.span_of(Name::OriginalHost) else { return };
        self.fields.remove(Name::OriginalHost);
        if !original.is_empty() && !self.is_tunnel() {
            self.host = Some(original);
        }
    }

    /// The first value of a header, or the host.
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.header_values(name).next()
    }

    /// The values of a header, or the host.
    pub fn header_values(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        let host = if name.eq_ignore_ascii_case("host") { self.host } else { None };
        host.map(|host| self.fields.at(host)).into_iter().chain(self.fields.header_values(name))
    }

    /// The namespace and name in the revision headers; empty where one is missing.
    pub fn revision(&self) -> (&str, &str) {
        let text = |name| self.get(name).map_or("", |value| str::from_utf8(value).unwrap_or("\u{fffd}"));
        (text(Name::ServingNamespace), text(Name::ServingRevision))
    }

    /// True for an idempotent method or, as in Go, a request with an idempotency key.
    #[inline]
    pub fn is_idempotent(&self) -> bool {
        const KEYS: Names = Names::of(&[Name::IdempotencyKey, Name::XIdempotencyKey]);
        self.method.is_idempotent() || self.has(KEYS)
    }

    /// Puts the request into another version of HTTP.
    #[inline]
    pub fn translate(&mut self, version: Version) {
        if std::mem::replace(&mut self.version, version) == Version::HTTP_2 && version != Version::HTTP_2 {
            self.join_cookies();
        }
    }

    /// Browsers send one header per cookie over HTTP/2, and HTTP/1 allows only one (RFC 9113, section 8.2.3).
    pub fn join_cookies(&mut self) {
        if self.get_all(Name::Cookie).nth(1).is_some() {
            self.fields.join(Name::Cookie, b"; ", |_| true, None);
        }
    }

    /// Marks the start of an attempt, which may then append headers and address the request.
    #[inline]
    pub fn checkpoint(&self) -> Checkpoint {
        Checkpoint { stored_bytes: self.fields.stored_bytes(), host: self.host }
    }

    /// Takes back what was appended since, and the address. A header that was removed stays removed.
    pub fn restore(&mut self, Checkpoint { stored_bytes, host }: Checkpoint) {
        self.fields.truncate(stored_bytes);
        self.host = host;
    }

    /// Frees all spare memory, before a wait that may be long. It invalidates checkpoints.
    pub fn shrink(&mut self) {
        let mut no_host = Span::default();
        let host = self.host.as_mut().unwrap_or(&mut no_host);
        self.fields.shrink(&mut [&mut self.target, &mut self.raw_target, host]);
    }
}

impl Deref for RequestHead {
    type Target = Fields;

    #[inline]
    fn deref(&self) -> &Fields {
        &self.fields
    }
}

impl DerefMut for RequestHead {
    #[inline]
    fn deref_mut(&mut self) -> &mut Fields {
        &mut self.fields
    }
}
