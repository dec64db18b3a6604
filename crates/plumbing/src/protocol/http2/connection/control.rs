//! Handles incoming control frames.

use super::super::CANCELS_MAX;
use super::super::frame::{self, Head, flag, kind, setting};
use super::super::reason::{Error, Reason};
use super::{Connection, FRAME_BYTES_MAX, Key, LAST_PING, Side, WINDOW_BYTES_MAX};

impl Connection {
    pub(super) fn priority(&mut self, head: Head) -> Result<(), Reason> {
        match (head.stream, head.length) {
            (0, _) => Err(Reason::PROTOCOL_ERROR),
            (_, 5) => self.idle_frame(),
            _ => Err(Reason::FRAME_SIZE_ERROR),
        }
    }

    pub(super) fn rst_stream(&mut self, head: Head, payload: &[u8]) -> Result<(), Reason> {
        let code = u32::from_be_bytes(payload.try_into().map_err(|_| Reason::FRAME_SIZE_ERROR)?);
        let Some(key) = self.key(head.stream) else {
            return if self.is_idle(head.stream) { Err(Reason::PROTOCOL_ERROR) } else { self.idle_frame() };
        };
        if self.side == Side::Server && self.stream(key).handles == 0 {
            self.rapid_resets += 1;
            if self.rapid_resets > super::RAPID_RESETS_MAX {
                return Err(Reason::ENHANCE_YOUR_CALM);
            }
        }
        if self.side == Side::Server && !self.stream(key).sent_end {
            self.count_cancel();
        }
        self.lose(key, Error::Reset(Reason::new(code)));
        Ok(())
    }

    /// The connection is retired gracefully, because a load balancer's clients cancel in good faith.
    fn count_cancel(&mut self) {
        self.cancels += 1;
        if self.cancels == CANCELS_MAX {
            self.leave();
        } else if self.cancels == CANCELS_MAX + self.limits.streams_max as usize {
            // The client has ignored the first GOAWAY.
            self.leave_now();
        }
    }

    pub(super) fn settings(&mut self, head: Head, payload: &[u8]) -> Result<(), Reason> {
        if head.stream != 0 || (!self.greeted && head.has(flag::ACK)) {
            return Err(Reason::PROTOCOL_ERROR);
        }
        if head.has(flag::ACK) {
            return if payload.is_empty() { self.idle_frame() } else { Err(Reason::FRAME_SIZE_ERROR) };
        }
        if !payload.len().is_multiple_of(6) {
            return Err(Reason::FRAME_SIZE_ERROR);
        }
        for line in payload.chunks_exact(6) {
            let &[a, b, c, d, e, f] = line else { continue };
            self.setting(u16::from_be_bytes([a, b]), u32::from_be_bytes([c, d, e, f]))?;
        }
        self.greeted = true;
        self.wakes.extend(self.openers.drain(..));
        self.reply(|out| frame::write(out, kind::SETTINGS, flag::ACK, 0, &[]));
        self.idle_frame()
    }

    fn setting(&mut self, name: u16, value: u32) -> Result<(), Reason> {
        match name {
            setting::HEADER_TABLE_SIZE => self.encoder.resize(value as usize),
            setting::ENABLE_PUSH if value > 1 || (value == 1 && self.side == Side::Client) => {
                return Err(Reason::PROTOCOL_ERROR);
            }
            setting::MAX_CONCURRENT_STREAMS => self.peer.streams_max = value as usize,
            setting::MAX_HEADER_LIST_SIZE => self.peer.head_bytes_max = value as usize,
            setting::INITIAL_WINDOW_SIZE => return self.initial_window(i64::from(value)),
            setting::MAX_FRAME_SIZE => match value {
                0x4000..=0xff_ffff => self.peer.frame_bytes_max = FRAME_BYTES_MAX.min(value as usize),
                _ => return Err(Reason::PROTOCOL_ERROR),
            },
            _ => {}
        }
        Ok(())
    }

    /// Adjusts every stream's send window to a new initial size.
    fn initial_window(&mut self, bytes: i64) -> Result<(), Reason> {
        if bytes > WINDOW_BYTES_MAX {
            return Err(Reason::FLOW_CONTROL_ERROR);
        }
        let more = bytes - self.peer.window;
        self.peer.window = bytes;
        for key in 0..self.streams.len() as Key {
            let stream = self.stream(key);
            if stream.open {
                stream.send_window += more;
                if stream.send_window > WINDOW_BYTES_MAX {
                    return Err(Reason::FLOW_CONTROL_ERROR);
                }
                self.queue_if_it_can_go_on(key);
            }
        }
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
        } else if payload == LAST_PING {
            self.leave_now();
        }
        self.idle_frame()
    }

    pub(super) fn goaway(&mut self, head: Head, payload: &[u8]) -> Result<(), Reason> {
        if head.stream != 0 {
            return Err(Reason::PROTOCOL_ERROR);
        }
        let &[a, b, c, d, e, f, g, h, ..] = payload else { return Err(Reason::FRAME_SIZE_ERROR) };
        let last = u32::from_be_bytes([a, b, c, d]) & (u32::MAX >> 1);
        let reason = Reason::new(u32::from_be_bytes([e, f, g, h]));
        if self.side == Side::Client {
            self.gone_away = Some((last, reason));
            self.wakes.extend(self.openers.drain(..));
            let mut key = 0;
            // Freeing the last stream may shrink the table.
            while let Some(stream) = self.streams.get(key) {
                if stream.open && stream.id > last {
                    self.lose(key as Key, Error::GoneAway(reason));
                }
                key += 1;
            }
        }
        self.idle_frame()
    }

    pub(super) fn window_update(&mut self, head: Head, payload: &[u8]) -> Result<(), Reason> {
        let more = u32::from_be_bytes(payload.try_into().map_err(|_| Reason::FRAME_SIZE_ERROR)?);
        let more = i64::from(more & (u32::MAX >> 1));
        if head.stream == 0 {
            self.send_window += more;
            return match (more, self.send_window > WINDOW_BYTES_MAX) {
                (0, _) => Err(Reason::PROTOCOL_ERROR),
                (_, true) => Err(Reason::FLOW_CONTROL_ERROR),
                _ => Ok(()),
            };
        }
        let Some(key) = self.key(head.stream) else {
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
