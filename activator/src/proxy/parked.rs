//! Packs a queued request's head into one allocation. A header map takes three times the space, and
//! keeps the connection's read buffer alive.

use super::context::InboundRequest;
use bytes::Bytes;
use http::header::{HeaderMap, HeaderName, HeaderValue};
use http::uri::{self, Authority, PathAndQuery, Scheme};
use http::{Extensions, Method, Request, Uri, Version, request};
use http_proxy::body::replay::ReplayBody;
use http_proxy::message::target::AsItCame;
use http_proxy::protocol::h1::{Interim, OnUpgrade};

pub(super) struct Parked {
    /// Length-prefixed pieces: path and query, scheme, authority, then header names and values.
    bytes: Box<[u8]>,
    fields: u32,
    version: Version,
    idempotent: bool,
    method: Method,
    extensions: Extensions,
    pub(super) body: Option<ReplayBody>,
    pub(super) interim: Option<Interim>,
    upgrade: Option<OnUpgrade>,
}

/// Lengths are varints; this is the continuation bit.
const MORE: u8 = 1 << 7;
/// The lowest bit of a length marks a sensitive value.
const SENSITIVE: usize = 1;

impl Parked {
    pub(super) fn new(inbound: Box<InboundRequest>) -> Box<Parked> {
        let InboundRequest { idempotent, parts, body, interim, upgrade } = *inbound;
        let request::Parts { method, uri, version, headers, extensions, .. } = parts;
        let path = uri.path_and_query().map_or("", PathAndQuery::as_str);
        let scheme = uri.scheme_str().unwrap_or("");
        let authority = uri.authority().map_or("", Authority::as_str);
        let whole = [path, scheme, authority];
        let mut length: usize = whole.iter().map(|part| encoded_len(part.len())).sum();
        for (name, value) in &headers {
            length += encoded_len(name.as_str().len()) + encoded_len(value.len());
        }
        let mut bytes = Vec::with_capacity(length);
        for part in whole {
            put(&mut bytes, part.as_bytes(), 0);
        }
        for (name, value) in &headers {
            put(&mut bytes, name.as_str().as_bytes(), 0);
            put(&mut bytes, value.as_bytes(), if value.is_sensitive() { SENSITIVE } else { 0 });
        }
        let fields = headers.len() as u32;
        let bytes = bytes.into_boxed_slice();
        Box::new(Parked { bytes, fields, version, idempotent, method, extensions, body, interim, upgrade })
    }

    pub(super) fn head_bytes(&self) -> usize {
        // A raw target is kept beside the escaped one, and is no longer.
        self.bytes.len() * if self.extensions.get::<AsItCame>().is_some() { 2 } else { 1 }
    }

    pub(super) fn resume(self) -> Box<InboundRequest> {
        let Parked { bytes, fields, version, idempotent, method, extensions, body, interim, upgrade } = self;
        let mut pieces = Pieces(Bytes::from(bytes));
        let mut part = || pieces.next().map(|(part, _)| part).filter(|part| !part.is_empty());
        // These came from a valid URI, so they parse.
        let mut whole = uri::Parts::default();
        whole.path_and_query = part().and_then(|path| PathAndQuery::from_maybe_shared(path).ok());
        whole.scheme = part().and_then(|scheme| Scheme::try_from(&scheme[..]).ok());
        whole.authority = part().and_then(|authority| Authority::from_maybe_shared(authority).ok());
        let uri = Uri::from_parts(whole).unwrap_or_default();
        let mut headers = HeaderMap::with_capacity(fields as usize);
        while let Some((name, _)) = pieces.next()
            && let Some((value, mark)) = pieces.next()
        {
            // These came from a header map, so they parse.
            if let (Ok(name), Ok(mut value)) = (HeaderName::from_bytes(&name), HeaderValue::from_maybe_shared(value)) {
                value.set_sensitive(mark != 0);
                let _ = headers.try_append(name, value);
            }
        }
        let mut parts = Request::new(()).into_parts().0;
        parts.method = method;
        parts.uri = uri;
        parts.version = version;
        parts.headers = headers;
        parts.extensions = extensions;
        Box::new(InboundRequest { idempotent, parts, body, interim, upgrade })
    }
}

/// The bytes that [`put`] writes for a piece of this length.
fn encoded_len(length: usize) -> usize {
    let bits = usize::BITS - (length << 1 | 1).leading_zeros();
    bits.div_ceil(7) as usize + length
}

fn put(bytes: &mut Vec<u8>, piece: &[u8], mark: usize) {
    let mut left = piece.len() << 1 | mark;
    while left >= usize::from(MORE) {
        bytes.push(left as u8 | MORE);
        left >>= 7;
    }
    bytes.push(left as u8);
    bytes.extend_from_slice(piece);
}

struct Pieces(Bytes);

impl Iterator for Pieces {
    type Item = (Bytes, usize);

    fn next(&mut self) -> Option<(Bytes, usize)> {
        let last = self.0.iter().position(|byte| byte & MORE == 0)?;
        let length = self.0.split_to(last + 1);
        let length = length.iter().rev().fold(0, |length, byte| length << 7 | usize::from(byte & !MORE));
        Some((self.0.split_to(length >> 1), length & SENSITIVE))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inbound(request: request::Builder) -> Box<InboundRequest> {
        let parts = request.body(()).unwrap().into_parts().0;
        Box::new(InboundRequest { idempotent: true, parts, body: None, interim: None, upgrade: None })
    }

    #[test]
    fn a_parked_request_resumes_unchanged() {
        let long = "v".repeat(70_000);
        let mut secret = HeaderValue::from_static("s");
        secret.set_sensitive(true);
        for uri in [
            "/",
            "/a/b?c=d&e",
            "*",
            "http://host:80/x?y",
            "/x?",
            "https://host",
            "http://host?y",
            "host:443",
            "x-other://[::1]:8080/",
        ] {
            let make = || {
                Request::builder()
                    .method("BREW")
                    .uri(uri)
                    .version(Version::HTTP_2)
                    .header("a", "1")
                    .header("x-own", "")
                    .header("a", HeaderValue::from_bytes(b"\xff 2").unwrap())
                    .header("host", "h")
                    .header("x-long", &long)
                    .header("authorization", secret.clone())
                    .extension(7_u8)
            };
            let before = inbound(make());
            let after = Parked::new(inbound(make())).resume();
            let seen = |inbound: &InboundRequest| {
                let parts = &inbound.parts;
                let fields: Vec<_> =
                    parts.headers.iter().map(|(n, v)| (n.clone(), v.clone(), v.is_sensitive())).collect();
                let marked = parts.extensions.get::<u8>().copied();
                (parts.method.clone(), parts.uri.clone(), parts.version, fields, marked, inbound.idempotent)
            };
            assert_eq!(seen(&before), seen(&after), "{uri}");
        }
    }

    #[test]
    fn a_parked_request_is_barely_larger_than_its_head() {
        let fields = [("host", "127.0.0.1:80"), ("user-agent", "agent"), ("accept", "*/*"), ("x-forwarded-for", "::1")];
        let request = fields.iter().fold(Request::get("/path"), |request, (name, value)| request.header(*name, *value));
        let head: usize = fields.iter().map(|(name, value)| name.len() + value.len()).sum();
        let parked = Parked::new(inbound(request));
        assert!(parked.bytes.len() < head + 20, "{} for {head}", parked.bytes.len());
        assert!(size_of::<Parked>() <= 104, "{}", size_of::<Parked>());
    }
}
