//! What a request keeps of its guards until its response has ended.

use http::{HeaderName, HeaderValue};
use http_proxy::message::view::Headers;
use runtime::quota::Permit;
use std::cell::RefCell;

#[derive(Default)]
pub(super) struct Guarded {
    /// CORS headers, which replace the app's.
    pub(super) set: Vec<(HeaderName, HeaderValue)>,
    /// `Vary`, and an auth server's cookies.
    pub(super) added: Vec<(HeaderName, HeaderValue)>,
    /// Scripts may read all of the response's headers, which must be listed for that.
    pub(super) exposes_all: bool,
    /// Counts it against its client's limit.
    pub(super) _connection: Option<Permit<u128>>,
}

impl Guarded {
    #[cold]
    pub(super) fn filter_response(&self, headers: &mut impl Headers) {
        if self.exposes_all {
            expose_all(headers);
        }
        self.set.iter().for_each(|(name, value)| headers.set_header(name.as_str(), value.as_bytes()));
        self.added.iter().for_each(|(name, value)| headers.append_header(name.as_str(), value.as_bytes()));
    }
}

fn expose_all(headers: &mut impl Headers) {
    const EXPOSE: &str = "access-control-expose-headers";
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
