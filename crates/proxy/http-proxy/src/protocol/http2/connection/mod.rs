//! The HTTP/2 state machine for either side, without I/O. Input goes to [`Connection::receive`],
//! and output collects in the outbox.
//!
//! Everything is bounded: streams by their limit, unread data by the streams' windows, outgoing
//! data by [`OUTBOX_BYTES_MAX`], and control replies by pausing reads ([`Connection::may_read`]).

mod control;
mod driver_waker;
mod floods;
mod flow;
mod go_away;
mod heads;
mod receive;
mod send;
mod settings;
mod sharing;
mod stream;
mod streams;
#[cfg(test)]
mod tests;

use super::hpack::Encoder;
use super::message::Opened;
use super::reason::{Error, Reason};
use super::{RESPONSE_WINDOW_BYTES_MIN, UNREAD_WINDOW_BYTES, frame};
use crate::net::outbox::Outbox;
use driver_waker::DriverWaker;
use floods::FloodLimits;
use flow::FlowControl;
use go_away::GoAway;
use receive::Input;
pub(super) use receive::Piece;
use settings::PeerSettings;
pub(crate) use sharing::Cancels;
use sharing::Sharing;
use std::task::{Context, Waker};
use stream::Stream;
use streams::Streams;

/// Bodies go into the outbox while less than this is in it.
pub(super) const OUTBOX_BYTES_MAX: usize = 128 * 1024;
/// Heads can grow the outbox further. At this size, reading and opening streams pause.
const OUTBOX_STOP_BYTES: usize = 4 * OUTBOX_BYTES_MAX;
/// The protocol's largest window.
const WINDOW_BYTES_MAX: i64 = (1 << 31) - 1;
/// The window before any SETTINGS.
const DEFAULT_WINDOW_BYTES: i64 = 65_535;

/// Our role on the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Server,
    Client,
}

impl Side {
    /// A new stream's receive window.
    fn first_window(self) -> u32 {
        match self {
            Side::Server => UNREAD_WINDOW_BYTES,
            Side::Client => RESPONSE_WINDOW_BYTES_MIN,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// Concurrent streams. As a client we count our own.
    pub(super) streams_max: u32,
    /// The largest header list.
    pub(super) head_bytes_max: usize,
}

/// A stream's slot, valid while a handle exists.
pub(super) type Key = u32;

pub(super) struct Connection {
    side: Side,
    limits: Limits,
    /// Responds 400 to connection-specific headers, as Go does, instead of
    /// resetting the stream.
    pub(super) strict: bool,
    input: Input,
    encoder: Encoder,
    pub(super) outbox: Outbox,
    /// The socket does not take the outbox.
    pub(super) write_blocked: bool,
    streams: Streams,
    peer: PeerSettings,
    flow: FlowControl,
    floods: FloodLimits,
    go_away: GoAway,
    sharing: Sharing,
    end: Option<Error>,
    /// Tasks to wake after unlocking.
    pub(super) wakes: Vec<Waker>,
    driver: DriverWaker,
}

impl Connection {
    pub(super) fn new(side: Side, limits: Limits) -> Connection {
        let mut connection = Connection {
            side,
            limits,
            strict: false,
            input: Input::new(side),
            encoder: Encoder::new(),
            outbox: Outbox::default(),
            write_blocked: false,
            streams: Streams::new(),
            peer: PeerSettings::new(limits),
            flow: FlowControl::new(),
            floods: FloodLimits::default(),
            go_away: GoAway::default(),
            sharing: Sharing::new(),
            end: None,
            wakes: Vec::new(),
            driver: DriverWaker::default(),
        };
        connection.greet();
        connection
    }

    /// Marks the driver as running. After [`Connection::sleep`], new work wakes `waker`.
    pub(super) fn awake(&mut self, waker: &Waker) {
        self.driver.awake(waker);
    }

    pub(super) fn sleep(&mut self) {
        self.driver.sleep();
    }

    /// The driver's waker, if it sleeps and has work.
    pub(super) fn driver_to_wake(&mut self) -> Option<Waker> {
        if !self.driver.is_asleep() || (self.outbox.is_empty() && !self.is_over()) {
            return None;
        }
        self.driver.rouse()
    }

    /// False while unwritten output applies backpressure.
    pub(super) fn may_read(&self) -> bool {
        let heads_fit = self.side == Side::Client || self.outbox.len() <= OUTBOX_STOP_BYTES;
        self.end.is_none() && self.floods.replies_fit() && heads_fit
    }

    /// Removes written bytes from the outbox.
    pub(super) fn written(&mut self, count: usize) {
        self.outbox.written(count);
        self.floods.outbox_shrank_to(self.outbox.len());
        if !self.streams.openers.is_empty() && self.outbox.len() <= OUTBOX_STOP_BYTES {
            self.wakes.extend(self.streams.openers.drain(..));
        }
    }

    /// Nothing more is to be read, and nothing is left to be written.
    pub(super) fn is_over(&self) -> bool {
        let done = || self.go_away.is_final() && self.streams.open_count() == 0 && self.streams.unaccepted.is_empty();
        self.outbox.is_empty() && (self.end.is_some() || done())
    }

    /// Why it has ended, if it has.
    pub(super) fn end(&self) -> Option<Error> {
        self.end
    }

    /// Takes the next request. Its stream has a sending handle, and a receiving one if there is a
    /// body.
    pub(super) fn accept(&mut self) -> Option<(Key, Opened, bool)> {
        let (key, head) = self.streams.accept()?;
        let stream = &mut self.streams.slots[key as usize];
        let has_body = !stream.got_end || stream.has_unread();
        stream.handles = 1 + u8::from(has_body);
        Some((key, head, has_body))
    }

    /// Starts graceful shutdown. The connection closes after its last stream.
    pub(super) fn leave(&mut self) {
        if self.end.is_none() {
            self.go_away.announce(&mut self.outbox);
        }
    }

    /// Sends the final GOAWAY after [`Connection::leave`], without waiting for the peer.
    pub(super) fn refuse_new_streams(&mut self) {
        if self.end.is_none() {
            self.go_away.finalize(self.streams.last_theirs, &mut self.outbox);
        }
    }

    pub(super) fn closed(&mut self) {
        if self.end.is_none() {
            self.finish(match self.go_away.received {
                Some((_, reason)) if reason != Reason::NO_ERROR => Error::GoneAway(reason),
                _ => Error::Closed,
            });
        }
        self.outbox.clear();
    }

    fn connection_error(&mut self, reason: Reason) {
        self.finish(Error::Broken(reason));
        frame::write_goaway(self.outbox.small(), self.streams.last_theirs, reason);
    }

    fn finish(&mut self, error: Error) {
        self.end = Some(error);
        self.streams.close_all();
        self.input.block = None;
        self.wakes.extend(self.streams.openers.drain(..));
        let mut key = 0;
        // Freeing the last stream may shrink the table.
        while let Some(stream) = self.streams.slots.get_mut(key) {
            if std::mem::replace(&mut stream.open, false) {
                stream.give_up(error);
                self.wakes.extend(stream.reader.take());
                self.wakes.extend(stream.writer.take());
                if stream.handles == 0 {
                    self.free(key as Key);
                }
            }
            key += 1;
        }
    }

    fn stream(&mut self, key: Key) -> &mut Stream {
        &mut self.streams.slots[key as usize]
    }

    /// Frees a stream that has no handles left.
    fn free(&mut self, key: Key) {
        self.flow.unannounced += self.streams.free(key);
    }

    /// Closes a stream that has ended in both directions.
    fn close(&mut self, key: Key) {
        let stream = self.stream(key);
        if !std::mem::replace(&mut stream.open, false) {
            return;
        }
        let id = stream.id;
        let handles = stream.handles;
        let was_sending = !stream.sent_end;
        self.streams.close(id);
        if self.side == Side::Client {
            self.note_closed(was_sending);
        }
        // The first waiter may have been cancelled.
        self.wakes.extend(self.streams.openers.drain(..));
        if handles == 0 {
            self.free(key);
        }
    }

    fn close_if_done(&mut self, key: Key) {
        let stream = self.stream(key);
        if stream.sent_end && stream.got_end {
            self.floods.count_completed_stream();
            self.close(key);
        }
    }

    /// Resets a stream and notifies its handles.
    pub(super) fn reset(&mut self, key: Key, reason: Reason) {
        if self.stream(key).open {
            let id = self.stream(key).id;
            self.say_reset(id, reason);
            self.lose(key, Error::GivenUp(reason));
        }
    }

    /// Fails a stream.
    fn lose(&mut self, key: Key, error: Error) {
        let stream = self.stream(key);
        stream.give_up(error);
        let reader = stream.reader.take();
        let writer = stream.writer.take();
        if std::mem::take(&mut stream.queued) {
            self.streams.blocked.retain(|queued| *queued != key);
        }
        self.wakes.extend(reader);
        self.wakes.extend(writer);
        if self.stream(key).handles == 0 {
            self.streams.unaccepted.retain(|(new, _)| *new != key);
        }
        self.close(key);
    }

    /// Raises a stream error caused by the peer.
    fn stream_error(&mut self, key: Key, reason: Reason) -> Result<(), Reason> {
        self.reset(key, reason);
        self.floods.count_stream_error()
    }

    fn say_reset(&mut self, id: u32, reason: Reason) {
        self.streams.note_given_up(id);
        self.cancel(id, reason);
    }

    /// Queues a control reply, counting it against the flood limit.
    fn reply(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        let out = self.outbox.small();
        let before = out.len();
        write(out);
        self.floods.count_reply(out.len() - before);
    }

    /// Drops one of a stream's handles.
    pub(super) fn drop_handle(&mut self, key: Key, reads: bool) {
        let side = self.side;
        let stream = self.stream(key);
        stream.handles -= 1;
        let open = stream.open;
        let left = stream.handles > 0;
        // Dropping a response also cancels its request body.
        let unwanted = reads && side == Side::Client && !stream.got_end;
        let responded = side == Side::Server && stream.sent_end;
        if reads {
            let unread = stream.discard();
            self.flow.unannounced += unread;
        }
        if open && (unwanted || !left) {
            // This frees the stream if no handle is left.
            self.reset(key, if responded { Reason::NO_ERROR } else { Reason::CANCEL });
        } else if !left {
            self.free(key);
        }
        self.update_window();
    }

    fn wait(place: &mut Option<Waker>, cx: &Context<'_>) {
        match place {
            Some(known) if known.will_wake(cx.waker()) => {}
            _ => *place = Some(cx.waker().clone()),
        }
    }
}
