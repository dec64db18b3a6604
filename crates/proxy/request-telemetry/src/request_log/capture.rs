//! The request data kept for its log line.

use crate::arrival::Arrival;
use crate::identity::Identity;
use http::{HeaderName, Method};
use http_proxy::message::name::{Name, Names};
use std::borrow::Cow;
use std::net::SocketAddr;

/// Which headers a template reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Wanted {
    Some(Vec<HeaderName>),
    /// The template computes header names at run time.
    All,
}

impl Wanted {
    /// The name, if the template reads it.
    fn find(&self, spelled: &[u8]) -> Option<HeaderName> {
        match self {
            Wanted::All => HeaderName::from_bytes(spelled).ok(),
            Wanted::Some(names) => names.iter().find(|name| spelled.eq_ignore_ascii_case(name.as_ref())).cloned(),
        }
    }
}

/// Headers that Go's server removes from `Request.Header`.
const TAKEN_OUT: Names = Names::of(&[Name::Host, Name::TransferEncoding, Name::Trailer]);

/// The parts of a request that its log line needs.
pub(crate) struct Captured {
    pub(super) method: Method,
    pub(super) target: String,
    pub(super) host: String,
    pub(super) protocol: &'static str,
    pub(super) peer: SocketAddr,
    pub(super) content_length: i64,
    pub(super) headers: Vec<(HeaderName, Box<[u8]>)>,
    /// Overrides the trace ID in the headers.
    pub(super) trace: Option<String>,
}

/// The input of one log line.
pub(crate) struct Entry<'a> {
    pub(crate) request: &'a Captured,
    pub(crate) code: u16,
    pub(crate) size: u64,
    pub(crate) seconds: f64,
    pub(crate) who: &'a Identity,
}

impl Captured {
    pub(crate) fn of(arrival: &Arrival<'_>, wanted: &Wanted) -> Captured {
        let head = arrival.head;
        let fields = head.iter().filter(|field| !TAKEN_OUT.has(field.name));
        let kept = fields.filter_map(|field| Some((wanted.find(field.spelled)?, field.value.into())));
        Captured {
            method: head.method.clone(),
            target: arrival.target().to_owned(),
            host: head.host().to_owned(),
            protocol: arrival.protocol(),
            peer: arrival.peer(),
            content_length: arrival.body_length.map_or(-1, |length| i64::try_from(length).unwrap_or(i64::MAX)),
            headers: kept.collect(),
            trace: None,
        }
    }

    /// The peer as `IP:PORT`. `Display` takes several times as long.
    pub(super) fn remote_addr(&self) -> String {
        let SocketAddr::V4(peer) = self.peer else { return self.peer.to_string() };
        let mut text = String::with_capacity(21);
        let mut digits = itoa::Buffer::new();
        for (octet, separator) in peer.ip().octets().into_iter().zip(['.', '.', '.', ':']) {
            text.push_str(digits.format(octet));
            text.push(separator);
        }
        text + digits.format(peer.port())
    }

    /// Sets a header, if the template reads it.
    pub(super) fn add(&mut self, wanted: &Wanted, name: &str, value: &[u8]) {
        if let Some(name) = wanted.find(name.as_bytes()) {
            self.headers.retain(|(known, _)| *known != name);
            self.headers.push((name, value.into()));
        }
    }

    /// Values of a header, in their order.
    pub(super) fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = Cow<'a, str>> + 'a {
        let same = move |known: &HeaderName| known.as_str().eq_ignore_ascii_case(name);
        self.headers.iter().filter(move |(known, _)| same(known)).map(|(_, value)| String::from_utf8_lossy(value))
    }

    /// A header's first value, else empty.
    pub(super) fn first<'a>(&'a self, name: &'a str) -> Cow<'a, str> {
        self.values(name).next().unwrap_or_default()
    }

    /// The second part of `traceparent`, else B3's id, else empty.
    pub(super) fn trace_id(&self) -> Cow<'_, str> {
        if let Some(trace) = &self.trace {
            return Cow::Borrowed(trace);
        }
        match self.first("traceparent") {
            parent if parent.is_empty() => self.first("x-b3-traceid"),
            parent => Cow::Owned(parent.split('-').nth(1).unwrap_or("").to_owned()),
        }
    }
}
