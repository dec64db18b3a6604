//! Whether an upstream connection may take another stream. Its streams belong to different clients, so none may use up
//! what the server allows the connection as a whole.

use super::super::frame::{self, PAYLOAD_BYTES_MAX};
use super::super::reason::Reason;
use super::Connection;

/// The resets of streams that a server bears on one connection, in its whole life.
#[derive(Clone, Copy)]
pub(crate) struct Cancels {
    /// On a new connection. Every two streams that complete earn one more, as they do at Tomcat.
    pub(crate) first: u32,
    pub(crate) most: u32,
}

pub(super) struct Sharing {
    /// The open streams whose request bodies have not been sent completely.
    pub(super) senders: u32,
    limit: Cancels,
    cancels: u32,
    /// The streams that have closed, also by a cancel.
    closed: u32,
}

impl Sharing {
    pub(super) fn new() -> Sharing {
        Sharing { senders: 0, limit: Cancels { first: u32::MAX, most: u32::MAX }, cancels: 0, closed: 0 }
    }

    pub(super) fn count_cancel(&mut self) {
        self.cancels = self.cancels.saturating_add(1);
    }

    #[inline]
    fn cancels_left(&self) -> u32 {
        let earned = self.closed.saturating_sub(self.cancels) / 2;
        self.limit.first.saturating_add(earned).min(self.limit.most).saturating_sub(self.cancels)
    }
}

impl Connection {
    /// Once these are used up, the connection takes no new stream, and closes after its last one.
    pub(in crate::protocol::http2) fn limit_cancels(&mut self, limit: Cancels) {
        self.sharing.limit = limit;
    }

    /// Another stream can be opened at once.
    pub(in crate::protocol::http2) fn has_capacity(&self) -> bool {
        self.is_usable() && self.sharing.cancels_left() > 0 && self.fits_one_more()
    }

    /// True if the server would bear the cancels of all open streams, and of another.
    pub(in crate::protocol::http2) fn bears_another_cancel(&self) -> bool {
        self.streams.open_count() < self.sharing.cancels_left() as usize
    }

    /// True if another stream's body could neither stall the bodies of the open streams nor be stalled by them.
    ///
    /// Many servers reopen the connection's window only as the app reads, and give one stream all of it. Go's net/http
    /// and hyper do. A body that the app does not read would then stop every other.
    pub(in crate::protocol::http2) fn covers_another_body(&self) -> bool {
        let needed = match self.sharing.senders {
            0 if self.streams.open_count() == 0 => return true,
            // Bodies that were sent completely may be unread too.
            0 => self.peer.window.min(PAYLOAD_BYTES_MAX as i64),
            senders => i64::from(senders + 1) * self.peer.window,
        };
        self.flow.send_window >= needed
    }

    /// Closes the connection if it has no streams. True if it did.
    pub(in crate::protocol::http2) fn close_if_idle(&mut self) -> bool {
        let idle = self.is_usable() && self.streams.open_count() == 0;
        if idle {
            self.go_away.received = Some((self.streams.next_ours, Reason::NO_ERROR));
            frame::write_goaway(self.outbox.small(), 0, Reason::NO_ERROR);
        }
        idle
    }

    /// Records that one of our streams has closed.
    #[inline]
    pub(super) fn note_closed(&mut self, was_sending: bool) {
        self.sharing.senders -= u32::from(was_sending);
        self.sharing.closed = self.sharing.closed.saturating_add(1);
        // The GOAWAY waits for the last stream, because some servers fail their open streams at one.
        if self.sharing.cancels > 0 && self.sharing.cancels_left() == 0 {
            self.close_if_idle();
        }
    }

    fn is_usable(&self) -> bool {
        self.peer.received && self.end.is_none() && self.go_away.received.is_none()
    }
}
