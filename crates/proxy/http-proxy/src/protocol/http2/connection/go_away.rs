//! Graceful shutdown: the GOAWAY frames in both directions, and the PINGs that separate our two.
//!
//! The first GOAWAY accepts all streams, because some may be on their way. The final one follows when the client has
//! replied to two PINGs, or after a timeout. Some clients fail their open requests at a GOAWAY, so none is sent before
//! the port closes: an earlier one would cost them again on each new connection.

use super::super::frame::{self, kind};
use super::super::reason::Reason;
use super::WINDOW_BYTES_MAX;
use crate::net::outbox::Outbox;

/// The payloads of our PINGs before and after the first GOAWAY.
const FIRST_PING: &[u8; 8] = b"stopping";
const LAST_PING: &[u8; 8] = b"draining";

#[derive(Default)]
pub(super) struct GoAway {
    sent: Sent,
    /// The last stream and the reason in the peer's GOAWAY.
    pub(super) received: Option<(u32, Reason)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Sent {
    #[default]
    Nothing,
    /// The first GOAWAY is sent; new streams may still be in flight.
    Announced,
    /// A PING has followed it, whose reply shows that the peer has seen the GOAWAY.
    Confirming,
    /// No stream beyond this one is served.
    Final(u32),
}

impl GoAway {
    /// Sends a PING and the first GOAWAY. Python's h2 fails on a PING that follows a GOAWAY, so only a peer that
    /// replies to this one gets another.
    pub(super) fn announce(&mut self, outbox: &mut Outbox) {
        if self.sent == Sent::Nothing {
            self.sent = Sent::Announced;
            let out = outbox.small();
            frame::write(out, kind::PING, 0, 0, FIRST_PING);
            frame::write_goaway(out, WINDOW_BYTES_MAX as u32, Reason::NO_ERROR);
        }
    }

    /// Handles the reply to a PING.
    pub(super) fn acknowledged(&mut self, payload: &[u8], last_stream: u32, outbox: &mut Outbox) {
        if self.sent == Sent::Announced && payload == FIRST_PING {
            self.sent = Sent::Confirming;
            frame::write(outbox.small(), kind::PING, 0, 0, LAST_PING);
        } else if payload == LAST_PING {
            self.finalize(last_stream, outbox);
        }
    }

    /// Sends the final GOAWAY, once all streams in flight have arrived.
    pub(super) fn finalize(&mut self, last_stream: u32, outbox: &mut Outbox) {
        if matches!(self.sent, Sent::Announced | Sent::Confirming) {
            self.sent = Sent::Final(last_stream);
            frame::write_goaway(outbox.small(), last_stream, Reason::NO_ERROR);
        }
    }

    /// True once no further stream can be opened.
    pub(super) fn is_final(&self) -> bool {
        matches!(self.sent, Sent::Final(_)) || self.received.is_some()
    }

    /// True for a stream beyond our GOAWAY.
    pub(super) fn excludes(&self, id: u32) -> bool {
        matches!(self.sent, Sent::Final(last) if id > last)
    }
}
