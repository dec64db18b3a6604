//! The spelling of an HTTP/1 head, which a header map and a status code cannot hold.

use bytes::Bytes;
use http::{HeaderName, HeaderValue, StatusCode};

/// An extension with a head as it came. It is present only if we would write a name or the reason phrase differently.
///
/// The parsed values are slices of these bytes, so a value's address leads to its name. A header that a proxy has set
/// or changed lies elsewhere, and a peer cannot choose its spelling.
#[derive(Clone, Debug)]
pub struct RawHead(pub Bytes);

impl RawHead {
    /// The name as the peer wrote it, if the peer sent this very header.
    #[inline]
    pub fn name(&self, name: &HeaderName, value: &HeaderValue) -> Option<&[u8]> {
        let name = name.as_str().as_bytes();
        let offset = value.as_bytes().as_ptr().addr().checked_sub(self.0.as_ptr().addr())?;
        let before_colon = self.0.get(..offset)?.trim_ascii_end().strip_suffix(b":")?;
        let written = &before_colon[before_colon.len().checked_sub(name.len())?..];
        (written == name || written.eq_ignore_ascii_case(name)).then_some(written)
    }

    /// Returns extensions that hold only this head. Reusing those of a `finished` message saves three allocations.
    pub(crate) fn into_extensions(self, mut finished: http::Extensions) -> http::Extensions {
        if finished.len() == 1
            && let Some(place) = finished.get_mut()
        {
            *place = self;
            return finished;
        }
        finished.clear();
        finished.insert(self);
        finished
    }

    /// The reason phrase, if this is the head of a response with that status.
    #[inline]
    pub(crate) fn reason(&self, status: StatusCode) -> Option<&[u8]> {
        let rest = self.0.get("HTTP/1.1 ".len()..)?.strip_prefix(status.as_str().as_bytes())?;
        let rest = rest.strip_prefix(b" ").unwrap_or(rest);
        rest.split(|byte| matches!(byte, b'\r' | b'\n')).next()
    }
}

/// True for a name that is spelled `Like-This`, as we write our own.
#[inline]
pub(crate) fn is_canonical(name: &[u8]) -> bool {
    let mut starts_word = true;
    for byte in name {
        let is_wrong_case = if starts_word { byte.is_ascii_lowercase() } else { byte.is_ascii_uppercase() };
        if is_wrong_case {
            return false;
        }
        starts_word = *byte == b'-';
    }
    true
}
