//! The state that a request's guards leave behind, which the request keeps until its response has ended.

use http::{HeaderName, HeaderValue};
use http_proxy::message::view::Headers;
use runtime::quota::Permit;
use std::cell::RefCell;

#[derive(Default)]
pub(super) struct Guarded {
    /// The CORS headers for the response, which replace the app's.
    pub(super) cors_headers: Vec<(HeaderName, HeaderValue)>,
    /// The headers to add to the app's: `Vary`, and an auth server's cookies.
    pub(super) added_headers: Vec<(HeaderName, HeaderValue)>,
    /// Whether scripts may read all of the response's headers, which must then be listed by name.
    pub(super) exposes_all: bool,
    /// Counts the request against its client's connection limit.
    pub(super) _connection: Option<Permit<u128>>,
}

impl Guarded {
    /// Applies the guards' headers to the response.
    #[cold]
    pub(super) fn filter_response(&self, headers: &mut impl Headers) {
        if self.exposes_all {
            expose_all(headers);
        }
        for (name, value) in &self.cors_headers {
            headers.set_header(name.as_str(), value.as_bytes());
        }
        for (name, value) in &self.added_headers {
            headers.append_header(name.as_str(), value.as_bytes());
        }
    }
}

/// Replaces `Access-Control-Expose-Headers` with the names of all other headers.
fn expose_all(headers: &mut impl Headers) {
    const EXPOSE: &str = "access-control-expose-headers";
    // `Headers` has no iterator, so the names are collected while the old header is removed.
    let names = RefCell::new(Vec::new());
    headers.remove_headers(|name| {
        let is_replaced = name.eq_ignore_ascii_case(EXPOSE.as_bytes());
        if !is_replaced {
            names.borrow_mut().push(name.to_ascii_lowercase());
        }
        is_replaced
    });
    let names = names.into_inner();
    if !names.is_empty() {
        headers.append_header(EXPOSE, &names.join(&b", "[..]));
    }
}
