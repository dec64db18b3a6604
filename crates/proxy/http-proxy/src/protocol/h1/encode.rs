//! Encodes bodies and their framing.

use crate::message::fields::Fields;
use crate::message::name::Names;
use crate::net::outbox::Outbox;
use bytes::Bytes;
use http::HeaderMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoder {
    /// The message has no body; any data is dropped.
    Nothing,
    /// This many bytes to come.
    Length(u64),
    Chunked,
    UntilClose,
}

/// A body that does not match its declared length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the body is not as long as its head says")]
pub(super) struct WrongLength;

impl Encoder {
    /// True when nothing can follow, whatever the body still yields.
    pub(super) fn is_full(self) -> bool {
        matches!(self, Encoder::Nothing | Encoder::Length(0))
    }

    pub(super) fn data(&mut self, bytes: Bytes, out: &mut Outbox) -> Result<(), WrongLength> {
        match self {
            Encoder::Nothing => {}
            Encoder::Length(left) => {
                *left = left.checked_sub(bytes.len() as u64).ok_or(WrongLength)?;
                out.push(bytes);
            }
            Encoder::Chunked if bytes.is_empty() => {}
            Encoder::Chunked => {
                size_line(bytes.len(), out);
                out.push(bytes);
                out.copy(b"\r\n");
            }
            Encoder::UntilClose => out.push(bytes),
        }
        Ok(())
    }

    pub(super) fn end(self, trailers: Option<&HeaderMap>, out: &mut Outbox) -> Result<(), WrongLength> {
        match self {
            Encoder::Length(left) if left > 0 => return Err(WrongLength),
            Encoder::Chunked => match trailers {
                None => out.copy(b"0\r\n\r\n"),
                Some(trailers) => {
                    out.copy(b"0\r\n");
                    Fields::from_map(trailers).write_lines(Names::NONE, out.small());
                    out.copy(b"\r\n");
                }
            },
            _ => {}
        }
        Ok(())
    }
}

pub(super) fn size_line(size: usize, out: &mut Outbox) {
    let mut line = [0; 18];
    let mut at = 16;
    let mut left = size;
    loop {
        at -= 1;
        line[at] = b"0123456789abcdef"[left & 15];
        left >>= 4;
        if left == 0 {
            break;
        }
    }
    line[16..].copy_from_slice(b"\r\n");
    out.copy(&line[at..]);
}

#[inline]
pub(super) fn content_length(length: u64, out: &mut Vec<u8>) {
    out.extend_from_slice(b"Content-Length: ");
    number(length, out);
    out.extend_from_slice(b"\r\n");
}

pub(super) fn number(value: u64, out: &mut Vec<u8>) {
    out.extend_from_slice(itoa::Buffer::new().format(value).as_bytes());
}
