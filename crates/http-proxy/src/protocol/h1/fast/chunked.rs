//! Re-frames a chunked response with the general path's decoder and encoder, so
//! that the client never sees framing that the upstream wrote.

use super::super::chunk::{Chunked, Piece};
use super::super::encode::{self, Encoder};
use super::super::limits::FLAT_BYTES_MAX;
use super::super::outbox::Outbox;
use crate::body::meter::Meter;
use crate::message::headers;
use crate::server::graceful_close::Leave;
use bytes::{Buf, BytesMut};
use http_body::Frame;
use std::task::Context;

pub(super) struct Reframer {
    decoder: Chunked,
    /// False for a sidecar's response, whose trailers may carry a reason of ours.
    from_app: bool,
    /// Bytes for the client.
    pub(super) out: Outbox,
    pub(super) leave: Option<Leave>,
}

impl Reframer {
    pub(super) fn new(from_app: bool) -> Reframer {
        Reframer { decoder: Chunked::Size, from_app, out: Outbox::default(), leave: None }
    }

    pub(super) fn is_done(&self) -> bool {
        matches!(self.decoder, Chunked::Done)
    }

    /// Ends the body for the client, and returns true, if `leave` has completed.
    pub(super) fn end_if_leaving(&mut self, cx: &mut Context<'_>) -> bool {
        let is_leaving = self.leave.take_if(|leave| leave.as_mut().poll(cx).is_ready()).is_some();
        is_leaving && Encoder::Chunked.end(None, &mut self.out).is_ok()
    }

    /// Moves all that can be decoded from `input` to `out`. Returns true if that
    /// included data. Chunks before an error are in `out` too.
    pub(super) fn feed(&mut self, input: &mut BytesMut, meter: &mut dyn Meter) -> Result<bool, &'static str> {
        let mut had_data = false;
        let trailers = loop {
            match self.decoder.decode_with(input, |input, length| write_chunk(input, length, &mut self.out))? {
                Piece::Data(length) => {
                    meter.passed(length);
                    had_data = true;
                }
                Piece::More => return Ok(had_data),
                Piece::End => break None,
                Piece::Trailers(fields) => {
                    break headers::trailers_to_client(Frame::trailers(fields), self.from_app).into_trailers().ok();
                }
            }
        };
        trailers.iter().for_each(|fields| meter.trailers(fields));
        // Only a body with a declared length can end wrongly.
        let _ = Encoder::Chunked.end(trailers.as_ref(), &mut self.out);
        Ok(had_data)
    }
}

/// Copying a small chunk costs less than sharing its buffer.
fn write_chunk(input: &mut BytesMut, length: usize, out: &mut Outbox) -> usize {
    encode::size_line(length, out);
    if length <= FLAT_BYTES_MAX {
        out.flat(&input[..length]);
        input.advance(length);
    } else {
        out.data(input.split_to(length).freeze());
    }
    out.flat(b"\r\n");
    length
}
