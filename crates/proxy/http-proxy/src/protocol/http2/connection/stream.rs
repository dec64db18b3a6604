//! The state of one stream.

use super::super::buffers::{self, POOLED_BYTES};
use super::super::message::Responded;
use super::super::reason::Error;
use crate::admission::memory::HeadCharge;
use bytes::Bytes;
use http::HeaderMap;
use std::collections::VecDeque;
use std::task::Waker;
use tokio::time::Instant;

/// The first buffer size for joining small DATA frames.
const FEW_BYTES: usize = 1024;

/// A free slot has stream id 0.
#[derive(Default)]
pub(super) struct Stream {
    pub(super) id: u32,
    /// The number of live handles: receiver and sender.
    pub(super) handles: u8,
    /// The stream can be looked up by id.
    pub(super) open: bool,
    pub(super) sent_end: bool,
    pub(super) got_end: bool,
    /// A response's head has come or, on a server, has been sent.
    pub(super) responded: bool,
    pub(super) head_only: bool,
    /// The receiver was dropped, so data is discarded.
    pub(super) discards: bool,
    pub(super) send_window: i64,
    pub(super) window: i64,
    /// The receive window's full size.
    pub(super) whole_window: u32,
    /// The reader has had to wait for data since the last WINDOW_UPDATE.
    pub(super) has_kept_up: bool,
    /// When the app last sent a 1xx response for this request.
    pub(super) last_interim: Option<Instant>,
    /// Bytes consumed since the last WINDOW_UPDATE.
    pub(super) unannounced: u32,
    /// The remainder of the declared content length.
    pub(super) length: Option<u64>,
    pub(super) response: Option<Box<Responded>>,
    /// 1xx responses that the reader has not taken yet.
    #[expect(clippy::box_collection, reason = "rare, and each stream would be 16 bytes larger")]
    pub(super) interim: Option<Box<Vec<Responded>>>,
    /// The first piece of unread data.
    first: Vec<u8>,
    #[expect(clippy::box_collection, reason = "few have any, and each stream would be 24 bytes larger")]
    more: Option<Box<VecDeque<Vec<u8>>>>,
    pub(super) trailers: Option<Box<HeaderMap>>,
    pub(super) trailers_charge: Option<HeadCharge>,
    /// Data waiting for flow control.
    pub(super) pending: Bytes,
    /// `pending` ends the stream.
    pub(super) pending_end: bool,
    /// The stream is in the connection's blocked queue.
    pub(super) queued: bool,
    pub(super) error: Option<Error>,
    pub(super) reader: Option<Waker>,
    pub(super) writer: Option<Waker>,
}

impl Stream {
    pub(super) fn new(id: u32, send_window: i64, window: u32) -> Stream {
        Stream { id, open: true, send_window, window: i64::from(window), whole_window: window, ..Stream::default() }
    }

    /// Buffers data, joining small frames.
    #[inline]
    pub(super) fn put(&mut self, piece: &[u8]) {
        let last = self.last();
        if piece.len() <= last.capacity() - last.len() {
            last.extend_from_slice(piece);
        } else {
            self.put_elsewhere(piece);
        }
    }

    /// Buffers data that does not fit the last piece.
    fn put_elsewhere(&mut self, piece: &[u8]) {
        let last = self.last();
        let whole = last.len() + piece.len();
        if last.is_empty() {
            *last = buffers::open(piece);
        } else if whole <= FEW_BYTES {
            last.reserve_exact(FEW_BYTES - last.len());
            last.extend_from_slice(piece);
        } else if whole <= POOLED_BYTES {
            let few = std::mem::replace(last, buffers::take());
            last.extend_from_slice(&few);
            last.extend_from_slice(piece);
        } else {
            self.more.get_or_insert_default().push_back(buffers::open(piece));
        }
    }

    /// The piece to append to.
    #[inline]
    fn last(&mut self) -> &mut Vec<u8> {
        match self.more.as_mut().and_then(|more| more.back_mut()) {
            Some(last) => last,
            None => &mut self.first,
        }
    }

    pub(super) fn take(&mut self) -> Option<Bytes> {
        if self.first.is_empty() {
            return None;
        }
        let piece = std::mem::take(&mut self.first);
        if let Some(next) = self.more.as_mut().and_then(|more| more.pop_front()) {
            self.first = next;
        }
        Some(buffers::close(piece))
    }

    /// True for a request whose last data must wait for END_STREAM. With it, an HTTP/1 app would
    /// have a complete request, which the stream may still prove invalid.
    pub(super) fn awaits_end(&self) -> bool {
        self.length == Some(0) && !self.got_end
    }

    pub(super) fn has_unread(&self) -> bool {
        !self.first.is_empty() || self.trailers.is_some()
    }

    pub(super) fn is_one_piece(&self) -> bool {
        self.got_end && !self.first.is_empty() && self.more.is_none() && self.trailers.is_none()
    }

    /// The message has ended, and all of it has been read.
    pub(super) fn is_read(&self) -> bool {
        self.got_end && !self.has_unread()
    }

    pub(super) fn unread_bytes(&self) -> u32 {
        (self.first.len() + self.more.iter().flat_map(|more| more.iter()).map(Vec::len).sum::<usize>()) as u32
    }

    /// Drops unread data and returns its length.
    pub(super) fn discard(&mut self) -> u32 {
        let unread = self.unread_bytes();
        self.discards = true;
        self.first = Vec::new();
        self.more = None;
        self.trailers = None;
        self.response = None;
        self.reader = None;
        unread
    }

    /// Fails the stream. A completely received message stays readable.
    pub(super) fn give_up(&mut self, error: Error) {
        self.error.get_or_insert(error);
        self.pending = Bytes::new();
        self.pending_end = false;
    }

    /// There is something to send.
    pub(super) fn is_pending(&self) -> bool {
        !self.pending.is_empty() || self.pending_end
    }
}
