//! The SETTINGS of both sides.

use super::super::frame::{self, Head, PAYLOAD_BYTES_MAX, flag, kind, setting};
use super::super::reason::Reason;
use super::flow::CONNECTION_WINDOW_BYTES;
use super::{Connection, DEFAULT_WINDOW_BYTES, Key, Limits, Side, WINDOW_BYTES_MAX};

/// The largest frame that we write, if the peer allows it.
const FRAME_BYTES_MAX: usize = 64 * 1024;

/// What the peer allows. Until its SETTINGS arrive, these are the protocol's defaults and our own stream limit.
pub(super) struct PeerSettings {
    /// The peer's first SETTINGS have arrived.
    pub(super) received: bool,
    /// A new stream's send window.
    pub(super) window: i64,
    pub(super) frame_bytes_max: usize,
    pub(super) streams_max: usize,
    pub(super) head_bytes_max: usize,
}

impl PeerSettings {
    pub(super) fn new(limits: Limits) -> PeerSettings {
        PeerSettings {
            received: false,
            window: DEFAULT_WINDOW_BYTES,
            frame_bytes_max: PAYLOAD_BYTES_MAX,
            streams_max: limits.streams_max as usize,
            head_bytes_max: usize::MAX,
        }
    }
}

impl Connection {
    /// Queues our SETTINGS and opens the connection window.
    pub(super) fn greet(&mut self) {
        let own = match self.side {
            Side::Server => (setting::MAX_CONCURRENT_STREAMS, self.limits.streams_max),
            Side::Client => (setting::ENABLE_PUSH, 0),
        };
        let head_bytes_max = u32::try_from(self.limits.head_bytes_max).unwrap_or(u32::MAX);
        let out = self.outbox.small();
        if self.side == Side::Client {
            out.extend_from_slice(frame::PREFACE);
        }
        let window = self.side.first_window();
        let settings = [own, (setting::INITIAL_WINDOW_SIZE, window), (setting::MAX_HEADER_LIST_SIZE, head_bytes_max)];
        frame::write_settings(out, &settings);
        frame::write_window_update(out, 0, (CONNECTION_WINDOW_BYTES - DEFAULT_WINDOW_BYTES) as u32);
    }

    pub(super) fn settings(&mut self, head: Head, payload: &[u8]) -> Result<(), Reason> {
        if head.stream != 0 || (!self.peer.received && head.has(flag::ACK)) {
            return Err(Reason::PROTOCOL_ERROR);
        }
        if head.has(flag::ACK) {
            self.send_withheld_resets();
            return if payload.is_empty() { self.floods.count_idle_frame() } else { Err(Reason::FRAME_SIZE_ERROR) };
        }
        if !payload.len().is_multiple_of(6) {
            return Err(Reason::FRAME_SIZE_ERROR);
        }
        for &[a, b, c, d, e, f] in payload.as_chunks().0 {
            self.setting(u16::from_be_bytes([a, b]), u32::from_be_bytes([c, d, e, f]))?;
        }
        self.peer.received = true;
        self.wakes.extend(self.streams.openers.drain(..));
        self.reply(|out| frame::write(out, kind::SETTINGS, flag::ACK, 0, &[]));
        self.floods.count_idle_frame()
    }

    fn setting(&mut self, name: u16, value: u32) -> Result<(), Reason> {
        match name {
            setting::HEADER_TABLE_SIZE => self.encoder.resize(value as usize),
            setting::ENABLE_PUSH if value > 1 || (value == 1 && self.side == Side::Client) => {
                return Err(Reason::PROTOCOL_ERROR);
            }
            setting::MAX_CONCURRENT_STREAMS => {
                self.peer.streams_max = value as usize;
                self.sharing.announced_streams = value;
            }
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
        for key in 0..self.streams.slots.len() as Key {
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
}
