//! Parses the framing and connection headers of requests and responses.

use crate::message::fields::has_token;
use crate::message::name::Name;
use crate::message::{content_length, host};

/// A summary of those headers.
#[derive(Debug, Default)]
pub(super) struct Framing {
    pub(super) length: Option<u64>,
    pub(super) coding: Option<Coding>,
    /// `Content-Length` is invalid, or has conflicting values.
    pub(super) bad_length: bool,
    pub(super) close: bool,
    pub(super) keep_alive: bool,
    pub(super) upgrade: bool,
    pub(super) hosts: u32,
    pub(super) bad_host: bool,
    pub(super) expect: Option<Expect>,
}

/// A `Transfer-Encoding`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Coding {
    Chunked,
    /// Any other coding, or a repeated header.
    Other,
}

/// An `Expect`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Expect {
    Continue,
    Other,
}

impl Framing {
    /// Records a header. Returns false for a duplicate that can be dropped.
    #[inline]
    pub(super) fn read(&mut self, name: Name, value: &[u8]) -> bool {
        match name {
            Name::ContentLength => return self.content_length(value),
            Name::TransferEncoding => {
                let chunked = self.coding.is_none() && value.eq_ignore_ascii_case(b"chunked");
                self.coding = Some(if chunked { Coding::Chunked } else { Coding::Other });
            }
            Name::Connection if value == b"keep-alive" => self.keep_alive = true,
            Name::Connection => {
                self.close |= has_token(value, b"close");
                self.keep_alive |= has_token(value, b"keep-alive");
                self.upgrade |= has_token(value, b"upgrade");
            }
            Name::Host => {
                self.hosts += 1;
                self.bad_host |= !host::is_valid(value);
            }
            Name::Expect if !value.is_empty() => {
                let asks = has_token(value, b"100-continue") && self.expect != Some(Expect::Other);
                self.expect = Some(if asks { Expect::Continue } else { Expect::Other });
            }
            _ => {}
        }
        true
    }

    fn content_length(&mut self, value: &[u8]) -> bool {
        match (content_length::parse(value), self.length) {
            (Some(length), None) => self.length = Some(length),
            (Some(length), Some(before)) if length == before => return false,
            _ => self.bad_length = true,
        }
        true
    }
}
