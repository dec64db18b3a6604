//! The state that a request's guards leave behind, which the request keeps until its response has ended.

use http::{HeaderName, HeaderValue};
use http_proxy::message::fields::Fields;
use runtime::quota::Permit;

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
    pub(super) fn filter_response(&self, headers: &mut Fields) {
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
fn expose_all(headers: &mut Fields) {
    const EXPOSE: &str = "access-control-expose-headers";
    headers.remove_header(EXPOSE);
    let names = Vec::from_iter(headers.iter().map(|field| field.spelled.to_ascii_lowercase()));
    if !names.is_empty() {
        headers.append_header(EXPOSE, &names.join(&b", "[..]));
    }
}
