//! What a request keeps of its guards until its response has ended.

use http::{HeaderName, HeaderValue};
use pingora_limits::inflight;
use plumbing::message::view::Headers;

#[derive(Default)]
pub(super) struct Guarded {
    /// CORS headers, which replace the app's.
    pub(super) set: Vec<(HeaderName, HeaderValue)>,
    /// `Vary`, and an auth server's cookies.
    pub(super) added: Vec<(HeaderName, HeaderValue)>,
    /// Counts it against its client's limit.
    pub(super) _connection: Option<inflight::Guard>,
}

impl Guarded {
    #[cold]
    pub(super) fn filter_response(&self, headers: &mut impl Headers) {
        self.set.iter().for_each(|(name, value)| headers.set_header(name.as_str(), value.as_bytes()));
        self.added.iter().for_each(|(name, value)| headers.append_header(name.as_str(), value.as_bytes()));
    }
}
