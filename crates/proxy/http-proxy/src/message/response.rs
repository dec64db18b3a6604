//! The head of a response, in either HTTP version.

use super::fields::{Fields, Span};
use http::{StatusCode, Version};
use std::ops::{Deref, DerefMut};

/// A response.
#[derive(Debug)]
pub struct Reply<B> {
    pub head: ResponseHead,
    pub body: B,
}

/// A response without its body. It dereferences to its headers.
#[derive(Clone, Debug)]
pub struct ResponseHead {
    fields: Fields,
    status: StatusCode,
    /// The upstream's reason phrase. Without one, the status's usual phrase is sent.
    reason: Option<Span>,
    /// The version in which it came. The client's does not depend on it.
    pub version: Version,
    /// Over HTTP/1, the start of the response is buffered as by Go's server, so that one that fails early sends nothing.
    pub is_withheld: bool,
    /// It is a 2xx, and its sender still gets the rest of the request's body.
    pub reads_on: bool,
    /// The sender closes its connection after it.
    pub(crate) is_last: bool,
    /// Over HTTP/1, the connection closes instead.
    pub(crate) hangs_up: bool,
    /// Over HTTP/2, the stream is refused instead.
    pub(crate) refuses_stream: bool,
}

impl ResponseHead {
    #[inline]
    pub(crate) fn new(status: StatusCode, fields: Fields) -> ResponseHead {
        let version = Version::HTTP_11;
        ResponseHead {
            fields,
            status,
            reason: None,
            version,
            is_withheld: false,
            reads_on: false,
            is_last: false,
            hangs_up: false,
            refuses_stream: false,
        }
    }

    #[inline]
    pub fn status(&self) -> StatusCode {
        self.status
    }

    pub(crate) fn set_status(&mut self, status: StatusCode) {
        self.status = status;
        self.reason = None;
    }

    #[inline]
    pub(crate) fn reason(&self) -> &[u8] {
        match self.reason {
            Some(reason) => self.fields.at(reason),
            None => self.status.canonical_reason().unwrap_or("").as_bytes(),
        }
    }

    /// Sets a phrase that lies in the buffer.
    #[inline]
    pub(crate) fn set_reason(&mut self, reason: Span) {
        self.reason = Some(reason);
    }
}

impl Deref for ResponseHead {
    type Target = Fields;

    #[inline]
    fn deref(&self) -> &Fields {
        &self.fields
    }
}

impl DerefMut for ResponseHead {
    #[inline]
    fn deref_mut(&mut self) -> &mut Fields {
        &mut self.fields
    }
}
