//! Handles incoming control frames other than SETTINGS.

use super::super::CANCELS_MAX;
use super::super::frame::{self, Head, flag, kind};
use super::super::reason::{Error, Reason};
use super::{Connection, Key, Side, WINDOW_BYTES_MAX};

impl Connection {
    pub(super) fn priority(&mut self, head: Head) -> Result<(), Reason> {
        match (head.stream, head.length) {
            (0, _) => Err(Reason::PROTOCOL_ERROR),
            (_, 5) => self.floods.count_idle_frame(),
            _ => Err(Reason::FRAME_SIZE_ERROR),
        }
    }

    pub(super) fn rst_stream(&mut self, head: Head, payload: &[u8]) -> Result<(), Reason> {
        let code = u32::from_be_bytes(payload.try_into().map_err(|_| Reason::FRAME_SIZE_ERROR)?);
        let Some(key) = self.streams.key(head.stream) else {
            return if self.is_idle(head.stream) {
                Err(Reason::PROTOCOL_ERROR)
            } else if self.go_away.excludes(head.stream) {
                self.floods.count_excluded_frame()
            } else {
                self.floods.count_idle_frame()
            };
        };
        if self.side == Side::Server && self.stream(key).handles == 0 {
            self.floods.count_rapid_reset();
        }
        if self.side == Side::Server && !self.stream(key).sent_end {
            self.count_cancel();
        }
        self.lose(key, Error::Reset(Reason::new(code)));
        Ok(())
    }

    /// The connection is retired gracefully, because a load balancer's clients cancel in good faith.
    fn count_cancel(&mut self) {
        let cancels = self.floods.count_cancel();
        if cancels == CANCELS_MAX {
            self.leave();
        } else if cancels == CANCELS_MAX + self.limits.streams_max as usize {
            // The client has ignored the first GOAWAY.
            self.refuse_new_streams();
        }
    }

    /// Ends a read that had a burst of rapid resets. Calls that expired while we were paused look the same as an attack,
    /// so the connection fails only if its client has never asked for anything else.
    #[cold]
    pub(super) fn end_reset_burst(&mut self) -> Result<(), Reason> {
        if !self.streams.has_accepted && self.streams.open_count() == 0 {
            return Err(Reason::ENHANCE_YOUR_CALM);
        }
        self.leave();
        Ok(())
    }

    pub(super) fn ping(&mut self, head: Head, payload: &[u8]) -> Result<(), Reason> {
        if payload.len() != 8 {
            return Err(Reason::FRAME_SIZE_ERROR);
        }
        if head.stream != 0 {
            return Err(Reason::PROTOCOL_ERROR);
        }
        if !head.has(flag::ACK) {
            self.reply(|out| frame::write(out, kind::PING, flag::ACK, 0, payload));
        } else {
            self.go_away.acknowledged(payload, self.streams.last_theirs, &mut self.outbox);
        }
        self.floods.count_idle_frame()
    }

    pub(super) fn goaway(&mut self, head: Head, payload: &[u8]) -> Result<(), Reason> {
        if head.stream != 0 {
            return Err(Reason::PROTOCOL_ERROR);
        }
        let &[a, b, c, d, e, f, g, h, ..] = payload else { return Err(Reason::FRAME_SIZE_ERROR) };
        let last = u32::from_be_bytes([a, b, c, d]) & (u32::MAX >> 1);
        let reason = Reason::new(u32::from_be_bytes([e, f, g, h]));
        if self.side == Side::Client {
            self.go_away.received = Some((last, reason));
            self.wakes.extend(self.streams.openers.drain(..));
            let mut key = 0;
            // Freeing the last stream may shrink the table.
            while let Some(stream) = self.streams.slots.get(key) {
                if stream.open && stream.id > last {
                    self.lose(key as Key, Error::GoneAway(reason));
                }
                key += 1;
            }
        }
        self.floods.count_idle_frame()
    }

    pub(super) fn window_update(&mut self, head: Head, payload: &[u8]) -> Result<(), Reason> {
        let more = u32::from_be_bytes(payload.try_into().map_err(|_| Reason::FRAME_SIZE_ERROR)?);
        let more = i64::from(more & (u32::MAX >> 1));
        if head.stream == 0 {
            self.flow.send_window += more;
            return match (more, self.flow.send_window > WINDOW_BYTES_MAX) {
                (0, _) => Err(Reason::PROTOCOL_ERROR),
                (_, true) => Err(Reason::FLOW_CONTROL_ERROR),
                _ => Ok(()),
            };
        }
        let Some(key) = self.streams.key(head.stream) else {
            return if self.is_idle(head.stream) { Err(Reason::PROTOCOL_ERROR) } else { Ok(()) };
        };
        let stream = self.stream(key);
        stream.send_window += more;
        match (more, stream.send_window > WINDOW_BYTES_MAX) {
            (0, _) => self.stream_error(key, Reason::PROTOCOL_ERROR),
            (_, true) => self.stream_error(key, Reason::FLOW_CONTROL_ERROR),
            _ => {
                self.queue_if_it_can_go_on(key);
                Ok(())
            }
        }
    }
}
