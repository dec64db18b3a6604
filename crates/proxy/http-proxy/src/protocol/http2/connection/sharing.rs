//! Whether an upstream connection may take another stream. Its streams belong to different clients, so none may use up
//! what the server allows the connection as a whole.

use super::super::frame::{self, PAYLOAD_BYTES_MAX, kind};
use super::super::reason::Reason;
use super::Connection;

/// The resets of streams that a server bears on one connection, in its whole life.
#[derive(Clone, Copy)]
pub(crate) struct Cancels {
    /// On a new connection. Every two streams that complete earn one more, as they do at Tomcat.
    pub(crate) first: u32,
    pub(crate) most: u32,
    /// In one round trip. More than this many in all need a server that allows five times as many streams.
    pub(crate) at_once: u32,
}

impl Cancels {
    pub(crate) const fn up_to(most: u32) -> Cancels {
        Cancels { first: most, most, at_once: most }
    }
}

pub(super) struct Sharing {
    /// The open streams whose request bodies have not been sent completely.
    pub(super) senders: u32,
    limit: Cancels,
    /// The server's limit of concurrent streams.
    pub(super) announced_streams: u32,
    cancels: u32,
    /// Those since the server last acknowledged SETTINGS.
    unacknowledged: u32,
    /// Resets that wait for such an acknowledgement.
    withheld: Vec<(u32, Reason)>,
    /// The streams that have closed, also by a cancel.
    closed: u32,
}

impl Sharing {
    pub(super) fn new() -> Sharing {
        Sharing {
            senders: 0,
            limit: Cancels::up_to(u32::MAX),
            announced_streams: u32::MAX,
            cancels: 0,
            unacknowledged: 0,
            withheld: Vec::new(),
            closed: 0,
        }
    }

    #[inline]
    fn cancels_left(&self) -> u32 {
        let earned = self.closed.saturating_sub(self.cancels) / 2;
        let most = (self.announced_streams / 5).max(self.limit.at_once).min(self.limit.most);
        self.limit.first.saturating_add(earned).min(most).saturating_sub(self.cancels)
    }
}

impl Connection {
    /// Once these are used up, the connection takes no new stream, and closes after its last one.
    pub(in crate::protocol::http2) fn limit_cancels(&mut self, limit: Cancels) {
        self.sharing.limit = limit;
    }

    /// Resets a stream, now or a round trip later.
    pub(super) fn cancel(&mut self, id: u32, reason: Reason) {
        self.sharing.cancels = self.sharing.cancels.saturating_add(1);
        self.pace_reset(id, reason);
    }

    fn pace_reset(&mut self, id: u32, reason: Reason) {
        let sharing = &mut self.sharing;
        if sharing.unacknowledged < sharing.limit.at_once {
            sharing.unacknowledged += 1;
            return self.reply(|out| frame::write_reset(out, id, reason));
        }
        // Empty SETTINGS stand in for a PING, because gRPC servers end a connection after a few of those.
        if sharing.withheld.is_empty() {
            frame::write(self.outbox.small(), kind::SETTINGS, 0, 0, &[]);
        }
        sharing.withheld.push((id, reason));
    }

    /// The peer has acknowledged SETTINGS, and so has seen the resets before them.
    pub(super) fn send_withheld_resets(&mut self) {
        self.sharing.unacknowledged = 0;
        for (id, reason) in std::mem::take(&mut self.sharing.withheld) {
            self.pace_reset(id, reason);
        }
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
