//! Flow control: the connection's windows, the streams' receive windows, and the memory of what is unread.

use super::super::reason::{Error, Reason};
use super::super::{RESPONSE_WINDOW_BYTES, RESPONSE_WINDOW_BYTES_MIN, UNREAD_WINDOW_BYTES, WINDOW_BYTES, frame};
use super::{Connection, DEFAULT_WINDOW_BYTES, Key, Side, WINDOW_BYTES_MAX};
use crate::admission::memory::{self, Unread};
use std::task::Context;

/// Our window for a connection. It covers the windows of all streams, however far they grow, so stalled streams cannot
/// use it up. Those windows and the memory limit bound what is unread.
pub(super) const CONNECTION_WINDOW_BYTES: i64 = WINDOW_BYTES_MAX;
/// Consumed bytes that trigger a WINDOW_UPDATE for the connection.
const UNANNOUNCED_BYTES_MAX: u32 = WINDOW_BYTES / 4;
/// How many streams must be able to stall with full windows, all at once, before one is reset for lack of memory.
const UPLOADS_AT_ONCE: usize = 256;
const RESPONSES_AT_ONCE: usize = 1024;

/// The windows of the connection as a whole.
pub(super) struct FlowControl {
    pub(super) send_window: i64,
    /// A counter by which timers see progress.
    pub(super) data_sent: u64,
    /// The receive window.
    pub(super) window: i64,
    /// Bytes consumed since the last WINDOW_UPDATE.
    pub(super) unannounced: u32,
    unread: Unread,
}

impl FlowControl {
    pub(super) fn new() -> FlowControl {
        FlowControl {
            send_window: DEFAULT_WINDOW_BYTES,
            data_sent: 0,
            window: CONNECTION_WINDOW_BYTES,
            unannounced: 0,
            unread: Unread::new(),
        }
    }

    #[inline]
    fn is_update_due(&self) -> bool {
        self.unannounced > UNANNOUNCED_BYTES_MAX || (self.unannounced > 0 && i64::from(self.unannounced) >= self.window)
    }

    /// Reopens the receive window by the consumed bytes, and returns their number.
    fn announce(&mut self) -> u32 {
        let more = std::mem::take(&mut self.unannounced);
        self.window += i64::from(more);
        more
    }

    /// False if the process has no memory for the unread data beyond `paid`.
    #[inline]
    fn charge_unread(&mut self, paid: usize) -> bool {
        let unread = CONNECTION_WINDOW_BYTES - self.window - i64::from(self.unannounced) - paid as i64;
        self.unread.resize(unread.max(0) as usize)
    }
}

impl Connection {
    /// Sends a connection WINDOW_UPDATE once enough has been consumed.
    pub(super) fn update_window(&mut self) {
        self.charge_unread();
        if self.flow.is_update_due() && self.end.is_none() {
            let more = self.flow.announce();
            self.reply(|out| frame::write_window_update(out, 0, more));
        }
    }

    /// Credits consumed bytes to a stream's window.
    pub(super) fn credit_stream(&mut self, key: Key, count: u32) {
        let stream = self.stream(key);
        stream.unannounced += count;
        if stream.unannounced > stream.whole_window / 2 && stream.open && !stream.got_end {
            self.open_window(key);
        }
    }

    /// Announces a stream's consumed bytes, as far as they fit the window that memory allows now.
    pub(super) fn open_window(&mut self, key: Key) {
        let side = self.side;
        let stream = self.stream(key);
        let wanted = match side {
            Side::Server => memory::window(WINDOW_BYTES, UNREAD_WINDOW_BYTES, UPLOADS_AT_ONCE),
            Side::Client => {
                let growth = if std::mem::take(&mut stream.has_kept_up) { 2 } else { 1 };
                let usual = (growth * stream.whole_window).clamp(RESPONSE_WINDOW_BYTES, WINDOW_BYTES);
                memory::window(usual, RESPONSE_WINDOW_BYTES_MIN, RESPONSES_AT_ONCE)
            }
        };
        let id = stream.id;
        let promised = stream.whole_window - std::mem::take(&mut stream.unannounced);
        let more = wanted.saturating_sub(promised);
        stream.whole_window = promised + more;
        stream.window += i64::from(more);
        if more > 0 {
            self.reply(|out| frame::write_window_update(out, id, more));
        }
    }

    /// False if the process has no memory for the unread data. A request's own charge covers its response's least window.
    #[inline]
    pub(super) fn charge_unread(&mut self) -> bool {
        let responses = if self.side == Side::Client { self.streams.slots.len() } else { 0 };
        self.flow.charge_unread(responses * RESPONSE_WINDOW_BYTES_MIN as usize)
    }

    /// Resets the stream with the most unread data, and drops that. False if no stream has any.
    #[cold]
    pub(super) fn reset_fullest(&mut self) -> bool {
        let with_data = self.streams.slots.iter_mut().zip(0..).filter(|(stream, _)| stream.unread_bytes() > 0);
        let Some((stream, key)) = with_data.max_by_key(|(stream, _)| stream.unread_bytes()) else { return false };
        tracing::debug!(stream = stream.id, "no memory left for unread data");
        self.wakes.extend(stream.reader.take());
        self.flow.unannounced += stream.discard();
        stream.got_end = false;
        // A stream that has closed can hold data too, and its reader must learn of the loss.
        stream.give_up(Error::GivenUp(Reason::ENHANCE_YOUR_CALM));
        self.reset(key, Reason::ENHANCE_YOUR_CALM);
        true
    }

    /// The memory of a stream's unread data. More input wakes the task.
    pub(in crate::protocol::http2) fn poll_unread(&mut self, id: u32, cx: &Context<'_>) -> usize {
        let Some(key) = self.streams.key(id) else { return 0 };
        let stream = self.stream(key);
        if !stream.got_end {
            Connection::wait(&mut stream.reader, cx);
        }
        stream.unread_bytes() as usize + stream.trailers.as_deref().map_or(0, memory::of_fields)
    }

    /// A number that changes when a request's data arrives; `None` while we keep the client from sending.
    pub(in crate::protocol::http2) fn receive_progress(&self, key: Key) -> Option<u64> {
        (self.flow.window > 0 && self.may_read()).then(|| self.streams.slots[key as usize].unread_bytes().into())
    }
}
