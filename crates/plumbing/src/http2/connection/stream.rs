//! One stream.

use super::super::message::AnswerHead;
use super::super::reason::Error;
use super::super::rooms::{self, ROOM_BYTES};
use bytes::Bytes;
use http::HeaderMap;
use std::collections::VecDeque;
use std::task::Waker;

/// Small pieces are put together here first: where one follows another, more
/// will, but most of the time they are few.
const FEW_BYTES: usize = 1024;

/// A place of the table that is free is a stream with the number 0.
#[derive(Default)]
pub(super) struct Stream {
    pub(super) id: u32,
    /// Who holds it: whoever reads, and whoever sends.
    pub(super) handles: u8,
    /// It is in the table by its number.
    pub(super) open: bool,
    pub(super) sent_end: bool,
    pub(super) got_end: bool,
    /// An answer's head has come or, on a server, has been sent.
    pub(super) answered: bool,
    /// It asks for a head alone.
    pub(super) head_only: bool,
    /// Nobody reads what comes.
    pub(super) discards: bool,
    /// What may still be sent.
    pub(super) room: i64,
    /// What may still come.
    pub(super) window: i64,
    /// What may come without being read.
    pub(super) whole_window: u32,
    /// What has been read since the other side was told of it.
    pub(super) untold: u32,
    /// What is still to come, as far as it was said.
    pub(super) length: Option<u64>,
    pub(super) answer: Option<Box<AnswerHead>>,
    /// 1xx responses that the reader has not taken yet.
    #[expect(clippy::box_collection, reason = "rare, and each stream would be 16 bytes larger")]
    pub(super) interim: Option<Box<Vec<AnswerHead>>>,
    /// What has come and was not read: the first piece, and those behind it.
    first: Vec<u8>,
    #[expect(clippy::box_collection, reason = "few have any, and each stream would be 24 bytes larger")]
    more: Option<Box<VecDeque<Vec<u8>>>>,
    pub(super) trailers: Option<Box<HeaderMap>>,
    /// What is to be sent, and could not be.
    pub(super) pending: Bytes,
    /// It is the last.
    pub(super) pending_end: bool,
    /// It stands among the blocked ones.
    pub(super) queued: bool,
    pub(super) error: Option<Error>,
    pub(super) reader: Option<Waker>,
    pub(super) writer: Option<Waker>,
}

impl Stream {
    /// With so much that may be sent, and that may come.
    pub(super) fn new(id: u32, room: i64, window: u32) -> Stream {
        Stream { id, open: true, room, window: i64::from(window), whole_window: window, ..Stream::default() }
    }

    /// What comes in small frames is made one piece.
    #[inline]
    pub(super) fn put(&mut self, piece: &[u8]) {
        let last = self.last();
        if piece.len() <= last.capacity() - last.len() {
            last.extend_from_slice(piece);
        } else {
            self.put_elsewhere(piece);
        }
    }

    /// It has no room behind the last.
    fn put_elsewhere(&mut self, piece: &[u8]) {
        let last = self.last();
        let whole = last.len() + piece.len();
        if last.is_empty() {
            *last = rooms::open(piece);
        } else if whole <= FEW_BYTES {
            last.reserve_exact(FEW_BYTES - last.len());
            last.extend_from_slice(piece);
        } else if whole <= ROOM_BYTES {
            let few = std::mem::replace(last, rooms::take());
            last.extend_from_slice(&few);
            last.extend_from_slice(piece);
        } else {
            self.more.get_or_insert_default().push_back(rooms::open(piece));
        }
    }

    /// What the next bytes go behind.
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
        Some(rooms::close(piece))
    }

    pub(super) fn has_unread(&self) -> bool {
        !self.first.is_empty() || self.trailers.is_some()
    }

    /// Nothing is left to be read, nor will be.
    pub(super) fn is_read(&self) -> bool {
        self.got_end && !self.has_unread()
    }

    pub(super) fn unread_bytes(&self) -> u32 {
        (self.first.len() + self.more.iter().flat_map(|more| more.iter()).map(Vec::len).sum::<usize>()) as u32
    }

    /// Whoever read it is gone. Returns how much had not been read.
    pub(super) fn discard(&mut self) -> u32 {
        let unread = self.unread_bytes();
        self.discards = true;
        (self.first, self.more) = (Vec::new(), None);
        (self.trailers, self.answer, self.reader) = (None, None, None);
        unread
    }

    /// What has come in full stays; all else has this end.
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
