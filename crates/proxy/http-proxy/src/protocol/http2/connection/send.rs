//! Sends heads, and bodies within flow control.

use super::super::frame::{self, HEAD_BYTES, Head, flag, kind};
use super::super::hpack::{Encoder, LINE_BYTES};
use super::super::message::Responded;
use super::super::reason::{Error, Reason, Unprocessed};
use super::stream::Stream;
use super::{Connection, Key, OUTBOX_BYTES_MAX, OUTBOX_STOP_BYTES, Side};
use crate::admission::memory;
use crate::message::fields::{Field, Fields};
use crate::message::host;
use crate::message::name::Name;
use crate::message::request::RequestHead;
use crate::protocol::h1::limits::INTERIM_BYTES_MAX;
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use std::task::{Context, Poll};
use tokio::time::Instant;

const STREAM_MAX: u32 = u32::MAX >> 1;

impl Connection {
    /// Opens a stream when the peer's limit allows. It has a receiving handle, and a sending one if
    /// there is a body.
    pub(in crate::protocol::http2) fn poll_open(
        &mut self,
        cx: &Context<'_>,
        head: &RequestHead,
        has_body: bool,
    ) -> Poll<Result<Key, Error>> {
        if let Some(error) = self.end {
            return Poll::Ready(Err(error));
        }
        if let Some((_, reason)) = self.go_away.received {
            return Poll::Ready(Err(Error::GoneAway(reason)));
        }
        if self.streams.next_ours > STREAM_MAX {
            return Poll::Ready(Err(Error::GoneAway(Reason::NO_ERROR)));
        }
        if !self.fits_one_more() {
            self.wait_to_open(cx);
            return Poll::Pending;
        }
        let id = self.streams.next_ours;
        self.streams.next_ours += 2;
        let mut stream = Stream::new(id, self.peer.window, self.side.first_window());
        stream.handles = 1 + u8::from(has_body);
        stream.sent_end = !has_body;
        stream.head_only = Connection::is_head_request(&head.method);
        let key = self.streams.add(stream);
        self.sharing.senders += u32::from(has_body);
        self.write_block(id, !has_body, |encoder, out| {
            request(encoder, out, head);
            fields(encoder, out, head);
        });
        self.open_window(key);
        Poll::Ready(Ok(key))
    }

    fn wait_to_open(&mut self, cx: &Context<'_>) {
        if !self.streams.openers.iter().any(|known| known.will_wake(cx.waker())) {
            self.streams.openers.push_back(cx.waker().clone());
        }
    }

    /// Ready once the server's SETTINGS have arrived, or cannot any more.
    pub(in crate::protocol::http2) fn poll_settings(&mut self, cx: &Context<'_>) -> Poll<Result<(), Error>> {
        match (self.peer.received, self.end) {
            (true, _) => Poll::Ready(Ok(())),
            (false, Some(error)) => Poll::Ready(Err(error)),
            (false, None) => {
                self.wait_to_open(cx);
                Poll::Pending
            }
        }
    }

    /// The server's announced header list limit, if this head exceeds it.
    pub(in crate::protocol::http2) fn exceeded_head_limit(&self, head: &RequestHead) -> Option<usize> {
        let limit = Some(self.peer.head_bytes_max).filter(|limit| *limit != usize::MAX)?;
        let fields = head.iter().map(|field| field.spelled.len() + field.value.len() + LINE_BYTES);
        (fields.sum::<usize>() + head.wire_target().len() > limit).then_some(limit)
    }

    /// Whether the server guarantees that it did not process this stream
    /// (RFC 9113, 8.7).
    pub(in crate::protocol::http2) fn unprocessed(&self, key: Key) -> Option<Unprocessed> {
        let stream = &self.streams.slots[key as usize];
        match self.go_away.received {
            Some((0, _)) => Some(Unprocessed::Refused),
            Some((last, _)) if stream.id > last => Some(Unprocessed::Retired),
            _ => (stream.error == Some(Error::Reset(Reason::REFUSED_STREAM))).then_some(Unprocessed::Refused),
        }
    }

    /// Takes the 1xx responses that have arrived.
    pub(in crate::protocol::http2) fn take_interim(&mut self, key: Key) -> Vec<Responded> {
        self.stream(key).interim.take().map_or_else(Vec::new, |queued| *queued)
    }

    /// Sends a 1xx response, or drops it for a client that takes none. False once the final response has begun.
    pub(in crate::protocol::http2) fn send_interim(&mut self, id: u32, status: StatusCode, lines: &Fields) -> bool {
        let Some(key) = self.streams.key(id).filter(|key| !self.stream(*key).responded) else { return false };
        let is_first = self.stream(key).last_interim.replace(Instant::now()).is_none();
        // The client may wait for the first, and other streams' bodies may fill the outbox.
        if is_first || self.outbox.len() < OUTBOX_BYTES_MAX + INTERIM_BYTES_MAX {
            self.write_block(id, false, |encoder, out| {
                encode_status(encoder, out, status);
                fields(encoder, out, lines);
            });
        }
        true
    }

    pub(in crate::protocol::http2) fn last_interim(&mut self, id: u32) -> Option<Instant> {
        let key = self.streams.key(id)?;
        self.stream(key).last_interim
    }

    /// The stream's identifier on the wire.
    pub(in crate::protocol::http2) fn id(&self, key: Key) -> u32 {
        self.streams.slots[key as usize].id
    }

    pub(super) fn fits_one_more(&self) -> bool {
        self.streams.open_count() < self.peer.streams_max && self.outbox.len() <= OUTBOX_STOP_BYTES
    }

    /// A response's head, when it has come.
    pub(in crate::protocol::http2) fn poll_response(
        &mut self,
        key: Key,
        cx: &Context<'_>,
    ) -> Poll<Result<Responded, Error>> {
        let stream = self.stream(key);
        if let Some(head) = stream.response.take() {
            return Poll::Ready(Ok(*head));
        }
        if let Some(error) = stream.error {
            return Poll::Ready(Err(error));
        }
        Connection::wait(&mut stream.reader, cx);
        Poll::Pending
    }

    /// True if the message has been read to its end.
    pub(in crate::protocol::http2) fn is_read(&mut self, key: Key) -> bool {
        self.stream(key).is_read()
    }

    /// True if the whole body has arrived, as one piece without trailers.
    pub(in crate::protocol::http2) fn is_one_piece(&mut self, key: Key) -> bool {
        self.stream(key).is_one_piece()
    }

    pub(in crate::protocol::http2) fn send_response(
        &mut self,
        key: Key,
        status: StatusCode,
        lines: &Fields,
        end: bool,
    ) -> Result<(), Error> {
        let id = self.sendable(key)?;
        self.stream(key).responded = true;
        self.write_block(id, end, |encoder, out| {
            encode_status(encoder, out, status);
            fields(encoder, out, lines);
        });
        self.ended(key, end);
        Ok(())
    }

    /// Sends trailers. All data must have been sent.
    pub(in crate::protocol::http2) fn send_trailers(&mut self, key: Key, lines: &HeaderMap) -> Result<(), Error> {
        let id = self.sendable(key)?;
        if lines.is_empty() {
            return self.send_data(key, Bytes::new(), true);
        }
        self.write_block(id, true, |encoder, out| {
            for (name, value) in lines {
                let spelled = name.as_ref();
                let is_sensitive = value.is_sensitive();
                encoder.field(out, Field { name: Name::of(spelled), spelled, value: value.as_bytes(), is_sensitive });
            }
        });
        self.ended(key, true);
        Ok(())
    }

    /// Sends data, or queues it for flow control. Wait for [`Connection::poll_sent`] before the
    /// next call.
    pub(in crate::protocol::http2) fn send_data(&mut self, key: Key, piece: Bytes, end: bool) -> Result<(), Error> {
        self.sendable(key)?;
        if piece.is_empty() && !end {
            return Ok(());
        }
        let none_blocked = self.streams.blocked.is_empty();
        let stream = self.stream(key);
        stream.pending = piece;
        stream.pending_end = end;
        // An empty END_STREAM frame needs no window.
        if none_blocked || stream.pending.is_empty() {
            while self.send_some(key) {}
        }
        self.queue_if_it_can_go_on(key);
        Ok(())
    }

    /// Ready when the queued data has been sent or the stream has failed.
    pub(in crate::protocol::http2) fn poll_sent(&mut self, key: Key, cx: &Context<'_>) -> Poll<Result<(), Error>> {
        let stream = self.stream(key);
        if let Some(error) = stream.error {
            return Poll::Ready(Err(error));
        }
        if !stream.is_pending() {
            return Poll::Ready(Ok(()));
        }
        Connection::wait(&mut stream.writer, cx);
        Poll::Pending
    }

    /// A number that changes when a blocked stream makes progress. `None` while the socket is the obstacle, which has
    /// its own timer.
    pub(in crate::protocol::http2) fn send_progress(&self, key: Key) -> Option<u64> {
        let stream = &self.streams.slots[key as usize];
        // A stream that waits for the connection window progresses as those ahead of it do.
        let progress = if stream.queued { self.flow.data_sent } else { stream.pending.len() as u64 };
        (!self.write_blocked).then_some(progress)
    }

    /// Ready when the peer resets the stream or disconnects.
    pub(in crate::protocol::http2) fn poll_reset(&mut self, key: Key, cx: &Context<'_>) -> Poll<Error> {
        let stream = self.stream(key);
        if let Some(error) = stream.error {
            return Poll::Ready(error);
        }
        Connection::wait(&mut stream.writer, cx);
        Poll::Pending
    }

    /// Sends the data of blocked streams, round robin.
    pub(in crate::protocol::http2) fn pump(&mut self) {
        while self.flow.send_window > 0
            && !self.is_outbox_full()
            && let Some(key) = self.streams.blocked.pop_front()
        {
            let stream = self.stream(key);
            if !std::mem::replace(&mut stream.queued, false) {
                continue;
            }
            self.send_some(key);
            self.queue_if_it_can_go_on(key);
        }
    }

    fn is_outbox_full(&self) -> bool {
        self.outbox.len() >= memory::transfer_limit().unwrap_or(OUTBOX_BYTES_MAX)
    }

    /// Queues a stream that is blocked only by the connection.
    pub(super) fn queue_if_it_can_go_on(&mut self, key: Key) {
        let stream = self.stream(key);
        let waits = !stream.pending.is_empty() && stream.send_window > 0 && stream.open;
        if waits && !std::mem::replace(&mut stream.queued, true) {
            self.streams.blocked.push_back(key);
        }
    }

    /// Sends one frame. Returns false if no more can be sent.
    fn send_some(&mut self, key: Key) -> bool {
        let send_window = self.flow.send_window;
        let full = self.is_outbox_full();
        let most = self.peer.frame_bytes_max;
        let stream = &mut self.streams.slots[key as usize];
        if !stream.is_pending() || !stream.open {
            return false;
        }
        let send_window = send_window.min(stream.send_window).min(most as i64).max(0) as usize;
        let length = stream.pending.len().min(send_window);
        if length == 0 && !stream.pending.is_empty() || (full && length > 0) {
            return false;
        }
        let whole = length == stream.pending.len();
        let piece = if whole { std::mem::take(&mut stream.pending) } else { stream.pending.split_to(length) };
        stream.send_window -= length as i64;
        self.flow.send_window -= length as i64;
        self.flow.data_sent += length as u64;
        let end = whole && std::mem::take(&mut stream.pending_end);
        let flags = if end { flag::END_STREAM } else { 0 };
        let head = Head { length, kind: kind::DATA, flags, stream: stream.id };
        self.outbox.small().extend_from_slice(&head.bytes());
        self.outbox.push(piece);
        if whole {
            let writer = stream.writer.take();
            self.wakes.extend(writer);
        }
        self.ended(key, end);
        !whole
    }

    /// The stream's id, if it is open for sending.
    fn sendable(&mut self, key: Key) -> Result<u32, Error> {
        let stream = self.stream(key);
        match stream.error {
            Some(error) => Err(error),
            None if stream.sent_end || !stream.open => Err(Error::Closed),
            None => Ok(stream.id),
        }
    }

    fn ended(&mut self, key: Key, end: bool) {
        if end {
            self.stream(key).sent_end = true;
            self.sharing.senders -= u32::from(self.side == Side::Client);
            self.close_if_done(key);
        }
    }

    fn write_block(&mut self, id: u32, end: bool, lines: impl FnOnce(&mut Encoder, &mut Vec<u8>)) {
        let encoder = &mut self.encoder;
        let out = self.outbox.small();
        let start = out.len();
        out.extend_from_slice(&[0; HEAD_BYTES]);
        encoder.begin(out);
        lines(encoder, out);
        frame::close_headers(out, start, id, end, self.peer.frame_bytes_max);
    }
}

fn fields(encoder: &mut Encoder, out: &mut Vec<u8>, fields: &Fields) {
    fields.iter().for_each(|field| encoder.field(out, field));
}

/// Writes the pseudo-headers.
fn request(encoder: &mut Encoder, out: &mut Vec<u8>, head: &RequestHead) {
    match head.method {
        Method::GET => encoder.known(out, 2),
        Method::POST => encoder.known(out, 3),
        _ => encoder.line(out, b":method", head.method.as_str().as_bytes()),
    }
    if head.method != Method::CONNECT {
        encoder.known(out, if head.is_https { 7 } else { 6 });
    }
    let is_authority = host::is_authority(head.host_bytes());
    if is_authority {
        encoder.line(out, b":authority", head.host_bytes());
    }
    if head.method != Method::CONNECT {
        match head.wire_target() {
            b"/" => encoder.known(out, 4),
            path => encoder.line(out, b":path", path),
        }
    }
    if head.has_host() && !is_authority {
        encoder.line(out, b"host", head.host_bytes());
    }
}

fn encode_status(encoder: &mut Encoder, out: &mut Vec<u8>, status: StatusCode) {
    match status.as_u16() {
        200 => encoder.known(out, 8),
        204 => encoder.known(out, 9),
        206 => encoder.known(out, 10),
        304 => encoder.known(out, 11),
        400 => encoder.known(out, 12),
        404 => encoder.known(out, 13),
        500 => encoder.known(out, 14),
        _ => encoder.line(out, b":status", status.as_str().as_bytes()),
    }
}
