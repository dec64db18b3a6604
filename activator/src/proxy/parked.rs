//! Packs a queued request's head into one allocation. A header map takes three times the space, and keeps the
//! connection's read buffer alive.
//!
//! The head becomes a sequence of pieces: the path and query, the scheme, the authority, and then each header. Each
//! piece follows a varint prefix. The prefix is the piece's length shifted left by one, and its lowest bit marks a
//! sensitive header value.
//!
//! A header that keeps its client's spelling is `Name:value`, which a [`RawHead`] can read. Any other is `name=value`.

use super::context::InboundRequest;
use super::hold::HeldParts;
use bytes::Bytes;
use http::header::{HeaderMap, HeaderName, HeaderValue};
use http::uri::{self, Authority, PathAndQuery, Scheme};
use http::{Extensions, Method, Request, Uri, Version, request};
use http_proxy::body::replay::ReplayBody;
use http_proxy::message::raw_head::RawHead;
use http_proxy::message::target::AsItCame;
use http_proxy::protocol::h1::{Interim, OnUpgrade};

/// An [`InboundRequest`] with its head packed.
pub(super) struct Parked {
    /// The encoded pieces.
    bytes: Box<[u8]>,
    header_count: u32,
    version: Version,
    idempotent: bool,
    method: Method,
    extensions: Extensions,
    body: Option<ReplayBody>,
    interim: Option<Interim>,
    upgrade: Option<OnUpgrade>,
}

/// The bit that is set in every byte of a varint but the last.
const CONTINUATION_BIT: u8 = 1 << 7;
/// The flag of every piece that is not a header.
const NOT_SENSITIVE: bool = false;

impl Parked {
    pub(super) fn new(inbound: Box<InboundRequest>) -> Box<Parked> {
        let InboundRequest { idempotent, parts, body, interim, upgrade } = *inbound;
        let request::Parts { method, uri, version, headers, mut extensions, .. } = parts;
        let raw = extensions.remove::<RawHead>();
        if extensions.is_empty() {
            // An emptied map keeps its allocations.
            extensions = Extensions::new();
        }
        let path = uri.path_and_query().map_or("", PathAndQuery::as_str);
        let scheme = uri.scheme_str().unwrap_or("");
        let authority = uri.authority().map_or("", Authority::as_str);
        let uri_parts = [path, scheme, authority];
        let mut length: usize = uri_parts.iter().map(|part| encoded_len(part.len())).sum();
        for (name, value) in &headers {
            length += encoded_len(name.as_str().len() + 1 + value.len());
        }
        let mut bytes = Vec::with_capacity(length);
        for part in uri_parts {
            encode(&mut bytes, &[part.as_bytes()], NOT_SENSITIVE);
        }
        for (name, value) in &headers {
            let (name, separator) = match raw.as_ref().and_then(|raw| raw.name(name, value)) {
                Some(spelled) => (spelled, b":"),
                None => (name.as_str().as_bytes(), b"="),
            };
            encode(&mut bytes, &[name, separator, value.as_bytes()], value.is_sensitive());
        }
        let header_count = headers.len() as u32;
        let bytes = bytes.into_boxed_slice();
        Box::new(Parked { bytes, header_count, version, idempotent, method, extensions, body, interim, upgrade })
    }

    /// Returns the parts that take memory while the request waits.
    pub(super) fn held_parts(&self) -> HeldParts {
        // An extension may keep the target as the client sent it, beside the escaped target in `bytes`. The raw target
        // is never the longer one, so doubling the size covers it.
        let has_raw_target = self.extensions.get::<AsItCame>().is_some();
        let head_bytes = if has_raw_target { 2 * self.bytes.len() } else { self.bytes.len() };
        HeldParts { fixed_bytes: head_bytes, body: self.body.clone(), client: self.interim.clone() }
    }

    /// Unpacks the request.
    pub(super) fn resume(self) -> Box<InboundRequest> {
        let Parked { bytes, header_count, version, idempotent, method, extensions, body, interim, upgrade } = self;
        let bytes = Bytes::from(bytes);
        let mut pieces = Pieces { remaining: bytes.clone() };
        // The pieces came from a valid URI and a header map, so they all parse.
        let mut uri_parts = uri::Parts::default();
        uri_parts.path_and_query = pieces.next_uri_part().and_then(|path| PathAndQuery::from_maybe_shared(path).ok());
        uri_parts.scheme = pieces.next_uri_part().and_then(|scheme| Scheme::try_from(&scheme[..]).ok());
        uri_parts.authority = pieces.next_uri_part().and_then(|authority| Authority::from_maybe_shared(authority).ok());
        let uri = Uri::from_parts(uri_parts).unwrap_or_default();
        let mut headers = HeaderMap::with_capacity(header_count as usize);
        let mut has_spelling = false;
        for Piece { bytes: header, is_sensitive } in pieces {
            if let Some(separator) = memchr::memchr2(b':', b'=', &header)
                && let Ok(name) = HeaderName::from_bytes(&header[..separator])
                && let Ok(mut value) = HeaderValue::from_maybe_shared(header.slice(separator + 1..))
            {
                has_spelling |= header[separator] == b':';
                value.set_sensitive(is_sensitive);
                let _ = headers.try_append(name, value);
            }
        }
        let (mut parts, ()) = Request::new(()).into_parts();
        parts.method = method;
        parts.uri = uri;
        parts.version = version;
        parts.headers = headers;
        parts.extensions = extensions;
        if has_spelling {
            parts.extensions.insert(RawHead(bytes));
        }
        Box::new(InboundRequest { idempotent, parts, body, interim, upgrade })
    }
}

/// Returns the number of bytes that [`encode`] writes for a piece of this length.
fn encoded_len(length: usize) -> usize {
    // The lowest bit is set so that an empty piece still counts one byte of prefix. Each byte holds seven bits.
    let prefix = (length << 1) | 1;
    let prefix_bits = usize::BITS - prefix.leading_zeros();
    prefix_bits.div_ceil(7) as usize + length
}

/// Appends the prefix and the `parts` of one piece to `bytes`.
fn encode(bytes: &mut Vec<u8>, parts: &[&[u8]], is_sensitive: bool) {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    let mut prefix = (length << 1) | usize::from(is_sensitive);
    while prefix >= usize::from(CONTINUATION_BIT) {
        bytes.push(prefix as u8 | CONTINUATION_BIT);
        prefix >>= 7;
    }
    bytes.push(prefix as u8);
    parts.iter().for_each(|part| bytes.extend_from_slice(part));
}

struct Piece {
    bytes: Bytes,
    is_sensitive: bool,
}

/// Decodes the pieces that [`encode`] has written.
struct Pieces {
    remaining: Bytes,
}

impl Pieces {
    /// Returns the next piece as a part of the URI, where an empty piece stands for a missing part.
    fn next_uri_part(&mut self) -> Option<Bytes> {
        let piece = self.next()?;
        if piece.bytes.is_empty() { None } else { Some(piece.bytes) }
    }
}

impl Iterator for Pieces {
    type Item = Piece;

    fn next(&mut self) -> Option<Piece> {
        let varint_end = self.remaining.iter().position(|byte| byte & CONTINUATION_BIT == 0)?;
        let varint = self.remaining.split_to(varint_end + 1);
        let mut prefix = 0;
        for byte in varint.iter().rev() {
            prefix = (prefix << 7) | usize::from(byte & !CONTINUATION_BIT);
        }
        Some(Piece { bytes: self.remaining.split_to(prefix >> 1), is_sensitive: prefix & 1 != 0 })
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
