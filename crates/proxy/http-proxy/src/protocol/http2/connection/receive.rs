//! Parses incoming frames across read boundaries, and delivers DATA to streams.

use super::super::frame::{self, HEAD_BYTES, Head, PAYLOAD_BYTES_MAX, PREFACE, flag, kind};
use super::super::hpack::Decoder;
use super::super::reason::{Error, Reason};
use super::heads::Block;
use super::{Connection, Key, Side};
use bytes::Bytes;
use http::HeaderMap;
use std::task::{Context, Poll};

/// The state that incoming frames carry from one read to the next.
pub(super) struct Input {
    reading: Reading,
    pub(super) decoder: Decoder,
    pub(super) block: Option<Block>,
    /// A counter by which timers see progress.
    pub(super) heads_received: u64,
}

impl Input {
    pub(super) fn new(side: Side) -> Input {
        Input { reading: Reading::first(side), decoder: Decoder::new(), block: None, heads_received: 0 }
    }
}

/// The parser's state.
enum Reading {
    /// Bytes of the preface received.
    Preface(usize),
    /// The length and the bytes of a partial frame header.
    Head(usize, [u8; HEAD_BYTES]),
    /// Inside a DATA frame.
    Data(Data),
    /// The partial payload of another frame.
    Payload(Head, Vec<u8>),
}

/// A partly received DATA frame.
#[derive(Clone, Copy)]
struct Data {
    /// 0 if the data is discarded.
    stream: u32,
    /// The bytes of its data that are still to come.
    left: usize,
    /// Whether it has END_STREAM.
    last: bool,
}

impl Reading {
    fn first(side: Side) -> Reading {
        match side {
            Side::Server => Reading::Preface(0),
            Side::Client => Reading::between_frames(),
        }
    }

    fn between_frames() -> Reading {
        Reading::Head(0, [0; HEAD_BYTES])
    }
}

/// Data or trailers.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::protocol::http2) enum Piece {
    Data(Bytes),
    Trailers(Box<HeaderMap>),
}

impl Connection {
    /// Processes bytes from the socket.
    pub(in crate::protocol::http2) fn receive(&mut self, bytes: &[u8]) {
        if self.end.is_some() {
            return;
        }
        self.floods.begin_read();
        match self.read(bytes) {
            Ok(()) => {
                // Streams are reset until the unread data fits the memory budget.
                while !self.charge_unread() && self.reset_fullest() {}
                self.update_window();
            }
            Err(reason) => self.connection_error(reason),
        }
    }

    fn read(&mut self, mut bytes: &[u8]) -> Result<(), Reason> {
        while !bytes.is_empty() {
            match &mut self.input.reading {
                Reading::Head(0, _) if bytes.len() >= HEAD_BYTES => {
                    bytes = self.read_simple_data(bytes);
                    let Some((head, rest)) = bytes.split_first_chunk() else { continue };
                    bytes = self.begin(Head::read(head), rest)?;
                }
                Reading::Head(filled, head) => {
                    let count = (HEAD_BYTES - *filled).min(bytes.len());
                    head[*filled..][..count].copy_from_slice(&bytes[..count]);
                    *filled += count;
                    bytes = &bytes[count..];
                    if *filled == HEAD_BYTES {
                        let head = Head::read(head);
                        self.input.reading = Reading::between_frames();
                        bytes = self.begin(head, bytes)?;
                    }
                }
                Reading::Data(data) => {
                    let data = *data;
                    bytes = self.continue_data(data, bytes)?;
                }
                Reading::Payload(head, payload) => {
                    let count = (head.length - payload.len()).min(bytes.len());
                    payload.extend_from_slice(&bytes[..count]);
                    bytes = &bytes[count..];
                    if payload.len() == head.length {
                        let head = *head;
                        let payload = std::mem::take(payload);
                        self.input.reading = Reading::between_frames();
                        self.frame(head, &payload)?;
                    }
                }
                Reading::Preface(seen) => {
                    let count = (PREFACE.len() - *seen).min(bytes.len());
                    if bytes[..count] != PREFACE[*seen..][..count] {
                        return Err(Reason::PROTOCOL_ERROR);
                    }
                    *seen += count;
                    bytes = &bytes[count..];
                    if *seen == PREFACE.len() {
                        self.input.reading = Reading::between_frames();
                    }
                }
            }
        }
        if self.floods.has_reset_burst() { self.end_reset_burst() } else { Ok(()) }
    }

    /// Starts a frame and returns the remaining input.
    fn begin<'b>(&mut self, head: Head, bytes: &'b [u8]) -> Result<&'b [u8], Reason> {
        if head.length > PAYLOAD_BYTES_MAX {
            return Err(Reason::FRAME_SIZE_ERROR);
        }
        // A header block's frames must be contiguous.
        let is_in_sequence = match &self.input.block {
            Some(block) => head.kind == kind::CONTINUATION && head.stream == block.stream,
            None => head.kind != kind::CONTINUATION,
        };
        let precedes_settings = !self.peer.received && head.kind != kind::SETTINGS;
        if !is_in_sequence || precedes_settings {
            return Err(Reason::PROTOCOL_ERROR);
        }
        if head.kind == kind::DATA && !head.has(flag::PADDED) {
            let data = self.begin_data(head, head.length)?;
            return self.continue_data(data, bytes);
        }
        match bytes.split_at_checked(head.length) {
            Some((payload, rest)) => {
                self.frame(head, payload)?;
                Ok(rest)
            }
            None => {
                let mut payload = Vec::with_capacity(head.length);
                payload.extend_from_slice(bytes);
                self.input.reading = Reading::Payload(head, payload);
                Ok(&[])
            }
        }
    }

    /// A number that stays the same while one head is arriving; `None` between heads. The preface
    /// counts as one.
    pub(in crate::protocol::http2) fn unfinished_head(&self) -> Option<u64> {
        let unfinished = matches!(&self.input.reading, Reading::Payload(head, _) if head.kind == kind::HEADERS);
        (unfinished || self.input.block.is_some() || !self.peer.received).then_some(self.input.heads_received)
    }

    /// Handles a whole frame.
    fn frame(&mut self, head: Head, payload: &[u8]) -> Result<(), Reason> {
        match head.kind {
            kind::DATA => self.padded_data(head, payload),
            kind::HEADERS => self.headers(head, payload),
            kind::CONTINUATION => self.continuation(head, payload),
            kind::PRIORITY => self.priority(head),
            kind::RST_STREAM => self.rst_stream(head, payload),
            kind::SETTINGS => self.settings(head, payload),
            kind::PUSH_PROMISE => Err(Reason::PROTOCOL_ERROR),
            kind::PING => self.ping(head, payload),
            kind::GOAWAY => self.goaway(head, payload),
            kind::WINDOW_UPDATE => self.window_update(head, payload),
            _ => self.floods.count_idle_frame(),
        }
    }

    /// A tight loop for complete, valid, non-final DATA frames. Returns the remaining input.
    fn read_simple_data<'b>(&mut self, mut bytes: &'b [u8]) -> &'b [u8] {
        if self.input.block.is_some() || !self.peer.received {
            return bytes;
        }
        while let Some((head, rest)) = bytes.split_first_chunk() {
            let head = Head::read(head);
            let is_simple = head.kind == kind::DATA && head.flags == 0 && head.length <= PAYLOAD_BYTES_MAX;
            let Some((piece, rest)) = rest.split_at_checked(head.length) else { break };
            if !is_simple || !self.try_deliver(head.stream, piece) {
                break;
            }
            bytes = rest;
        }
        bytes
    }

    /// Delivers a DATA frame's payload. Returns false, without effect, if the frame needs the checks of `begin_data`.
    #[inline]
    fn try_deliver(&mut self, id: u32, piece: &[u8]) -> bool {
        let bytes = piece.len() as i64;
        let Some(key) = self.streams.key(id) else { return false };
        let stream = &mut self.streams.slots[key as usize];
        let fits = !(stream.got_end || stream.discards)
            && (stream.responded || self.side == Side::Server)
            && stream.length.is_none_or(|left| left >= bytes as u64)
            && bytes > 0
            && bytes <= stream.window.min(self.flow.window);
        if fits {
            self.flow.window -= bytes;
            stream.window -= bytes;
            stream.length = stream.length.map(|left| left - bytes as u64);
            stream.put(piece);
            if let Some(reader) = stream.reader.take() {
                self.wakes.push(reader);
            }
        }
        fits
    }

    fn padded_data(&mut self, head: Head, payload: &[u8]) -> Result<(), Reason> {
        let piece = frame::unpad(head, payload).ok_or(Reason::PROTOCOL_ERROR)?;
        let data = self.begin_data(head, piece.len())?;
        // Padding counts against flow control, and is consumed at once.
        let padding = (payload.len() - piece.len()) as u32;
        self.flow.unannounced += padding;
        if let Some(key) = self.streams.key(data.stream) {
            self.credit_stream(key, padding);
        }
        self.continue_data(data, piece)?;
        Ok(())
    }

    /// Checks a DATA frame and charges it to the flow-control windows. `bytes` is its length without padding.
    fn begin_data(&mut self, head: Head, bytes: usize) -> Result<Data, Reason> {
        let counted = head.length as i64;
        if counted > self.flow.window {
            return Err(Reason::FLOW_CONTROL_ERROR);
        }
        let discarded = Data { stream: 0, left: bytes, last: false };
        let Some(key) = self.streams.key(head.stream) else {
            self.flow.window -= counted;
            self.unknown(head.stream)?;
            return Ok(discarded);
        };
        self.flow.window -= counted;
        let waits_for_head = self.side == Side::Client;
        let stream = self.stream(key);
        let error = if stream.got_end {
            Some(Reason::STREAM_CLOSED)
        } else if counted > stream.window {
            Some(Reason::FLOW_CONTROL_ERROR)
        } else if stream.length.is_some_and(|left| left < bytes as u64) || (waits_for_head && !stream.responded) {
            Some(Reason::PROTOCOL_ERROR)
        } else {
            None
        };
        if let Some(reason) = error {
            self.stream_error(key, reason)?;
            return Ok(discarded);
        }
        stream.window -= counted;
        stream.length = stream.length.map(|left| left - bytes as u64);
        let last = head.has(flag::END_STREAM);
        if bytes == 0 && !last {
            self.floods.count_idle_frame()?;
        }
        Ok(Data { stream: head.stream, left: bytes, last })
    }

    /// Delivers the available part of a DATA frame and returns the remaining input.
    fn continue_data<'b>(&mut self, mut data: Data, bytes: &'b [u8]) -> Result<&'b [u8], Reason> {
        let (piece, rest) = bytes.split_at(data.left.min(bytes.len()));
        data.left -= piece.len();
        self.input.reading = if data.left > 0 { Reading::Data(data) } else { Reading::between_frames() };
        let last = data.last && data.left == 0;
        match self.streams.key(data.stream) {
            Some(key) => self.put(key, piece, last)?,
            None => self.flow.unannounced += piece.len() as u32,
        }
        Ok(rest)
    }

    fn put(&mut self, key: Key, piece: &[u8], last: bool) -> Result<(), Reason> {
        let stream = self.stream(key);
        if stream.discards {
            self.flow.unannounced += piece.len() as u32;
        } else if !piece.is_empty() {
            stream.put(piece);
        }
        if last {
            return self.end_of_message(key);
        }
        let reader = self.stream(key).reader.take();
        self.wakes.extend(reader);
        Ok(())
    }

    /// Handles END_STREAM.
    pub(super) fn end_of_message(&mut self, key: Key) -> Result<(), Reason> {
        let stream = self.stream(key);
        if stream.length.is_some_and(|left| left > 0) {
            return self.stream_error(key, Reason::PROTOCOL_ERROR);
        }
        stream.got_end = true;
        let reader = stream.reader.take();
        self.wakes.extend(reader);
        self.close_if_done(key);
        Ok(())
    }

    /// Handles a frame on a stream that is not open.
    pub(super) fn unknown(&mut self, id: u32) -> Result<(), Reason> {
        if self.is_idle(id) {
            return Err(Reason::PROTOCOL_ERROR);
        }
        if !self.streams.was_given_up(id) && !self.go_away.excludes(id) {
            self.floods.count_idle_frame()?;
            self.say_reset(id, Reason::STREAM_CLOSED);
        }
        Ok(())
    }

    /// True for a stream in the idle state.
    pub(super) fn is_idle(&self, id: u32) -> bool {
        if self.go_away.excludes(id) {
            return id.is_multiple_of(2);
        }
        match (self.side, id % 2) {
            // Even streams belong to server push, which is never used.
            (_, 0) => true,
            (Side::Server, _) => id > self.streams.last_theirs,
            (Side::Client, _) => id >= self.streams.next_ours,
        }
    }

    /// The body's next piece, or `None` at its end, and whether it was the last.
    pub(in crate::protocol::http2) fn poll_piece(
        &mut self,
        key: Key,
        cx: &Context<'_>,
    ) -> Poll<(Option<Result<Piece, Error>>, bool)> {
        let is_request = self.side == Side::Server;
        let stream = self.stream(key);
        if !(is_request && stream.awaits_end())
            && let Some(piece) = stream.take()
        {
            let count = piece.len() as u32;
            let read = stream.is_read();
            self.flow.unannounced += count;
            self.credit_stream(key, count);
            self.update_window();
            return Poll::Ready((Some(Ok(Piece::Data(piece))), read));
        }
        if stream.got_end {
            return Poll::Ready((stream.trailers.take().map(|trailers| Ok(Piece::Trailers(trailers))), true));
        }
        if let Some(error) = stream.error {
            // Not the last: a body that failed must not look ended.
            return Poll::Ready((Some(Err(error)), false));
        }
        stream.has_kept_up = true;
        Connection::wait(&mut stream.reader, cx);
        Poll::Pending
    }
}
