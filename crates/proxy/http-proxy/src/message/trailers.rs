//! The fields that are dropped from trailers, because their receiver may merge them into the head.

use super::headers::{self, HOP_BY_HOP, INTERNAL, ORIGIN};
use super::name::{Name, Names};
use super::spelling::describes_client;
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
    const GUARDED: Names = INTERNAL.and(ORIGIN).and(HOP_BY_HOP).with(Name::Lease);
    remove_if(trailers, |name| {
        let name = Vec::from_iter(name.iter().map(|byte| if *byte == b'_' { b'-' } else { *byte }));
        is_forbidden(&name) || describes_client(&name) || GUARDED.has(Name::of(&name))
    });
}

/// Removes from a response's trailers what its head loses too.
pub(crate) fn filter_response(trailers: &mut HeaderMap, is_from_app: bool) {
    remove_if(trailers, |name| HOP_BY_HOP.and(headers::hidden_from_client(is_from_app)).has(Name::of(name)));
}

fn remove_if(trailers: &mut HeaderMap, is_removed: impl Fn(&[u8]) -> bool) {
    for name in Vec::from_iter(trailers.keys().filter(|name| is_removed(name.as_ref())).cloned()) {
        trailers.remove(name);
    }
}
