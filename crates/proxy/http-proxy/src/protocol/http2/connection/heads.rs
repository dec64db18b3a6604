//! Assembles and decodes incoming header blocks.

use super::super::frame::{self, Head, flag, kind};
use super::super::hpack::Discard;
use super::super::message::{InvalidHead, Message};
use super::super::reason::Reason;
use super::stream::Stream;
use super::{Connection, Key, Side};
use crate::admission::memory::HeadCharge;
use crate::message::headers::REASON;
use crate::message::reason_code::ReasonCode;
use http::{Method, StatusCode};

/// How much an encoded block may exceed the header list limit.
const SLACK_BYTES: usize = 16 * 1024;
/// A head up to this multiple of the limit fails only its stream. A longer one
/// is a CONTINUATION flood, and ends the connection.
const DISCARD_FACTOR: usize = 10;
/// 1xx responses queued for one stream's reader; further ones are dropped.
const INTERIM_QUEUED_MAX: usize = 16;
/// Frames of any size allowed per block.
const FRAMES_MAX: usize = 32;
/// The least average size of further frames.
const FRAME_BYTES_MIN: usize = 1024;
/// The length of the priority fields, which are ignored.
const PRIORITY_BYTES: usize = 5;

/// An incomplete header block.
pub(super) struct Block {
    pub(super) stream: u32,
    end_stream: bool,
    bytes: Vec<u8>,
    frames: usize,
    received: usize,
    charge: Option<HeadCharge>,
    /// Replaces `bytes` once the head exceeds the limit or the memory for heads.
    discard: Option<Box<Discard>>,
}

impl Connection {
    pub(super) fn headers(&mut self, head: Head, payload: &[u8]) -> Result<(), Reason> {
        if head.stream == 0 {
            return Err(Reason::PROTOCOL_ERROR);
        }
        let mut bytes = frame::unpad(head, payload).ok_or(Reason::PROTOCOL_ERROR)?;
        if head.has(flag::PRIORITY) {
            bytes = bytes.get(PRIORITY_BYTES..).ok_or(Reason::FRAME_SIZE_ERROR)?;
        }
        let end_stream = head.has(flag::END_STREAM);
        if head.has(flag::END_HEADERS) {
            return self.head(head.stream, end_stream, bytes);
        }
        let received = bytes.len();
        let bytes = bytes.to_vec();
        let charge = None;
        let discard = None;
        self.input.block = Some(Block { stream: head.stream, end_stream, bytes, frames: 1, received, charge, discard });
        Ok(())
    }

    pub(super) fn continuation(&mut self, head: Head, payload: &[u8]) -> Result<(), Reason> {
        let limit = self.limits.head_bytes_max;
        let block = self.input.block.as_mut().ok_or(Reason::PROTOCOL_ERROR)?;
        block.frames += 1;
        let many = block.frames > FRAMES_MAX + block.received / FRAME_BYTES_MIN;
        block.received += payload.len();
        let size = block.received.saturating_sub(SLACK_BYTES);
        if many || size > limit.saturating_mul(DISCARD_FACTOR) {
            return Err(Reason::ENHANCE_YOUR_CALM);
        }
        block.bytes.extend_from_slice(payload);
        let is_paid = self.side == Side::Client || HeadCharge::renew(&mut block.charge, block.bytes.len()).is_ok();
        if size > limit || !is_paid || block.discard.is_some() {
            block.charge = None;
            let discard = block.discard.get_or_insert_default();
            for fragment in std::mem::take(&mut block.bytes).chunks(frame::PAYLOAD_BYTES_MAX) {
                discard.feed(&mut self.input.decoder, fragment).map_err(|_| Reason::ENHANCE_YOUR_CALM)?;
            }
        }
        let Some(mut block) = self.input.block.take_if(|_| head.has(flag::END_HEADERS)) else { return Ok(()) };
        block.charge = None;
        match block.discard {
            None => self.head(block.stream, block.end_stream, &block.bytes),
            Some(discard) if discard.is_complete() => {
                self.dispatch(block.stream, block.end_stream, Message::discarded(size > limit))
            }
            Some(_) => Err(Reason::COMPRESSION_ERROR),
        }
    }

    /// Handles a complete block. It is always decoded, to keep the HPACK table in step.
    fn head(&mut self, id: u32, end_stream: bool, block: &[u8]) -> Result<(), Reason> {
        let mut message = Message::new(self.limits.head_bytes_max);
        let read = self.input.decoder.read(block, &mut |line| message.take(line));
        read.map_err(|_| Reason::COMPRESSION_ERROR)?;
        self.dispatch(id, end_stream, message)
    }

    fn dispatch(&mut self, id: u32, end_stream: bool, message: Message) -> Result<(), Reason> {
        self.input.heads_received += 1;
        match (self.streams.key(id), self.side) {
            (Some(key), Side::Client) if !self.stream(key).responded => self.response_head(key, end_stream, message),
            (Some(key), _) => self.trailers(key, end_stream, message),
            (None, Side::Server) => self.request_head(id, end_stream, message),
            (None, Side::Client) if self.is_idle(id) => Err(Reason::PROTOCOL_ERROR),
            (None, Side::Client) => self.floods.count_idle_frame(),
        }
    }

    fn request_head(&mut self, id: u32, end_stream: bool, message: Message) -> Result<(), Reason> {
        if id.is_multiple_of(2) {
            return Err(Reason::PROTOCOL_ERROR);
        }
        if id <= self.streams.last_theirs {
            return if self.streams.was_given_up(id) {
                self.floods.count_idle_frame()
            } else {
                Err(Reason::STREAM_CLOSED)
            };
        }
        if self.go_away.excludes(id) {
            return self.floods.count_excluded_frame();
        }
        self.streams.last_theirs = id;
        if self.streams.open_count() >= self.limits.streams_max as usize || !self.streams.charge_one_more() {
            self.say_reset(id, Reason::REFUSED_STREAM);
            return self.floods.count_idle_frame();
        }
        let head_only = message.is_head_only();
        if self.strict
            && let Some(name) = message.connection_header()
        {
            let text = format!("request header \"{name}\" is not valid in HTTP/2\n");
            self.reject(id, end_stream, &[(":status", "400")], if head_only { "" } else { &text });
            return self.floods.count_stream_error();
        }
        let head = match message.into_request() {
            Ok(head) if !end_stream || head.length.unwrap_or(0) == 0 => head,
            Err(InvalidHead::TooLarge) => {
                self.reject(id, end_stream, &[(":status", "431"), (REASON.as_str(), ReasonCode::Malformed.name())], "");
                return self.floods.count_stream_error();
            }
            Err(InvalidHead::NoMemory) => {
                let reason = ReasonCode::HeldBytesFull.name();
                self.reject(id, end_stream, &[(":status", "503"), (REASON.as_str(), reason), ("retry-after", "1")], "");
                return self.floods.count_stream_error();
            }
            _ => {
                self.say_reset(id, Reason::PROTOCOL_ERROR);
                return self.floods.count_stream_error();
            }
        };
        let mut stream = Stream::new(id, self.peer.window, self.side.first_window());
        stream.got_end = end_stream;
        stream.length = head.length;
        let key = self.streams.add(stream);
        self.streams.unaccepted.push_back((key, head));
        Ok(())
    }

    /// Responds to a request that no handler will see. The text is left out if
    /// flow control would delay it.
    fn reject(&mut self, id: u32, end_stream: bool, lines: &[(&str, &str)], text: &str) {
        let has_body = (1..=self.flow.send_window.min(self.peer.window)).contains(&(text.len() as i64));
        let encoder = &mut self.encoder;
        let out = self.outbox.small();
        let start = out.len();
        out.extend_from_slice(&[0; frame::HEAD_BYTES]);
        encoder.begin(out);
        lines.iter().for_each(|(name, value)| encoder.line(out, name.as_bytes(), value.as_bytes()));
        if has_body {
            encoder.line(out, b"content-type", b"text/plain; charset=utf-8");
            encoder.line(out, b"x-content-type-options", b"nosniff");
            encoder.line(out, b"content-length", text.len().to_string().as_bytes());
        }
        frame::close_headers(out, start, id, !has_body, self.peer.frame_bytes_max);
        if has_body {
            frame::write(out, kind::DATA, flag::END_STREAM, id, text.as_bytes());
            self.flow.send_window -= text.len() as i64;
        }
        self.floods.count_reply(out.len() - start);
        if end_stream {
            return;
        }
        self.say_reset(id, Reason::NO_ERROR);
    }

    fn response_head(&mut self, key: Key, end_stream: bool, message: Message) -> Result<(), Reason> {
        if let Some(header) = message.connection_header() {
            tracing::warn!(header, "refusing a response with a header that HTTP/2 forbids");
        }
        let response = match message.into_response() {
            Ok(response) => response,
            Err(InvalidHead::TooLarge | InvalidHead::NoMemory) => {
                return self.stream_error(key, Reason::HEAD_TOO_LARGE);
            }
            Err(InvalidHead::Malformed) => return self.stream_error(key, Reason::PROTOCOL_ERROR),
        };
        let status = response.head.status();
        if status.is_informational() {
            if end_stream || status == StatusCode::SWITCHING_PROTOCOLS {
                return self.stream_error(key, Reason::PROTOCOL_ERROR);
            }
            let stream = self.stream(key);
            let queued = stream.interim.get_or_insert_default();
            if queued.len() < INTERIM_QUEUED_MAX {
                queued.push(response);
            }
            let reader = stream.reader.take();
            self.wakes.extend(reader);
            return self.floods.count_idle_frame();
        }
        let stream = self.stream(key);
        // These declare the length of a body that they omit.
        let bare = stream.head_only || matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
        stream.length = if bare { Some(0) } else { response.length };
        stream.responded = true;
        if !stream.discards {
            stream.response = Some(Box::new(response));
        }
        if end_stream {
            return self.end_of_message(key);
        }
        let reader = stream.reader.take();
        self.wakes.extend(reader);
        Ok(())
    }

    fn trailers(&mut self, key: Key, end_stream: bool, message: Message) -> Result<(), Reason> {
        let stream = self.stream(key);
        if stream.got_end {
            return self.stream_error(key, Reason::STREAM_CLOSED);
        }
        let trailers = match self.side {
            Side::Server => message.into_request_trailers(),
            Side::Client => message.into_trailers().map(|fields| (fields, None)),
        };
        let Ok((fields, charge)) = trailers else {
            return self.stream_error(key, Reason::PROTOCOL_ERROR);
        };
        if !end_stream {
            return self.stream_error(key, Reason::PROTOCOL_ERROR);
        }
        let stream = self.stream(key);
        if !stream.discards && !fields.is_empty() {
            stream.trailers = Some(Box::new(fields));
            stream.trailers_charge = charge;
        }
        self.end_of_message(key)
    }

    /// True if the response will have no body.
    pub(super) fn is_head_request(method: &Method) -> bool {
        *method == Method::HEAD
    }
}
