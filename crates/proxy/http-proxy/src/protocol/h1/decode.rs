//! Decodes a body in any framing.

use super::buffers;
use super::chunk::{Chunked, LineEnds, Piece};
use super::error::BodyError;
use bytes::BytesMut;
use http_body::SizeHint;

/// A body's framing and progress.
#[derive(Clone, Debug)]
pub(super) enum Decoder {
    /// This many bytes; 0 at the end.
    Length(u64),
    Chunked(Chunked),
    /// Delimited by the connection's close; responses only.
    UntilClose,
}

impl Decoder {
    pub(super) const EMPTY: Decoder = Decoder::Length(0);

    /// The next piece of the body.
    pub(super) fn decode(&mut self, input: &mut BytesMut, ends: LineEnds) -> Result<Piece, &'static str> {
        match self {
            Decoder::Length(0) => Ok(Piece::End),
            _ if input.is_empty() => Ok(Piece::More),
            Decoder::Length(left) => {
                let here = input.len().min(usize::try_from(*left).unwrap_or(usize::MAX));
                *left -= here as u64;
                Ok(Piece::Data(buffers::split(input, here)))
            }
            Decoder::Chunked(Chunked::Done) => Ok(Piece::End),
            Decoder::Chunked(chunked) => chunked.decode(input, ends),
            Decoder::UntilClose => Ok(Piece::Data(buffers::split(input, input.len()))),
        }
    }

    /// True after the last byte.
    pub(super) fn is_done(&self) -> bool {
        matches!(self, Decoder::Length(0) | Decoder::Chunked(Chunked::Done))
    }

    /// Handles EOF once all buffered input has been decoded.
    pub(super) fn end(&mut self) -> Result<(), BodyError> {
        match self {
            Decoder::UntilClose => *self = Decoder::EMPTY,
            _ if self.is_done() => {}
            _ => return Err(BodyError::Truncated),
        }
        Ok(())
    }

    /// True if the buffered bytes in `ahead` complete the body.
    pub(super) fn would_end_with(&self, ahead: &[u8]) -> bool {
        match self {
            Decoder::Length(left) => *left <= ahead.len() as u64,
            Decoder::UntilClose => true,
            Decoder::Chunked(chunked) => {
                let mut chunked = chunked.clone();
                let mut ahead = BytesMut::from(ahead);
                loop {
                    match chunked.decode(&mut ahead, LineEnds::CrLf) {
                        Ok(Piece::Data(_)) => {}
                        Ok(Piece::Trailers(_) | Piece::End) => return true,
                        // The body's reader will report the error.
                        Err(_) => return true,
                        Ok(Piece::More) => return false,
                    }
                }
            }
        }
    }

    /// Bytes to come, as far as they are known.
    pub(super) fn hint(&self) -> SizeHint {
        match self {
            Decoder::Length(left) => SizeHint::with_exact(*left),
            Decoder::Chunked(Chunked::Done) => SizeHint::with_exact(0),
            _ => SizeHint::default(),
        }
    }
}
