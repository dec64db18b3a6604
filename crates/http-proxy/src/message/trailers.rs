//! The fields that are dropped from trailers, because an app may merge trailers into the head.

use super::flags::{HeaderFlags, mark};
use super::spelling::describes_client;
use super::view::Headers;
use http::HeaderMap;

/// True for framing, routing and authorization headers (RFC 9110, section 6.5.1). `name` is in lower case.
pub(crate) fn is_forbidden(name: &[u8]) -> bool {
    const FORBIDDEN: [&[u8]; 11] = [
        b"transfer-encoding",
        b"content-length",
        b"host",
        b"connection",
        b"trailer",
        b"te",
        b"upgrade",
        b"expect",
        b"authorization",
        b"proxy-authorization",
        b"content-encoding",
    ];
    FORBIDDEN.contains(&name)
}

/// Filters a request's trailers. They bypass header trust, so they lose what that guards too.
pub(crate) fn filter_request(trailers: &mut HeaderMap) {
    const GUARDED: HeaderFlags =
        HeaderFlags::INTERNAL.or(HeaderFlags::OURS).or(HeaderFlags::ORIGIN).or(HeaderFlags::HOP);
    trailers.remove_headers(|name| {
        let name = Vec::from_iter(name.iter().map(|byte| if *byte == b'_' { b'-' } else { *byte }));
        is_forbidden(&name) || describes_client(&name) || mark(&name).have(GUARDED)
    });
}
