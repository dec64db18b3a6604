//! Buffers the start of a response as Go's server does, so that one that fails early sends nothing.

use super::feed::Fed;
use crate::message::headers;
use http::HeaderMap;
use http::header::CONTENT_LENGTH;

/// The size of Go's buffer.
const BODY_BYTES: usize = 2048;

/// A response extension that turns this buffering on, for strict mode.
#[derive(Clone, Copy, Debug)]
pub struct Withheld;

impl Withheld {
    /// True unless Knative would flush each piece of this response.
    pub fn is_due(fields: &HeaderMap) -> bool {
        let streams = headers::is_event_stream(fields);
        fields.contains_key(CONTENT_LENGTH) && !streams
    }

    /// Whether to keep waiting with `there` bytes buffered, of which `head` are the head.
    pub(super) fn holds(fed: Fed, there: usize, head: usize) -> bool {
        fed == Fed::Waiting && there < head + BODY_BYTES
    }
}
