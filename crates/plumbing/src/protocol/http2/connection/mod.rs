//! The HTTP/2 state machine for either side, without I/O. Input goes to [`Connection::receive`],
//! and output collects in the outbox.
//!
//! Everything is bounded: streams by their limit, unread data by our flow-control windows, outgoing
//! data by [`OUTBOX_BYTES_MAX`], and control replies by pausing reads ([`Connection::may_read`]).

mod control;
mod flow;
mod heads;
mod receive;
mod send;
mod stream;
#[cfg(test)]
mod tests;

use super::frame::{self, PAYLOAD_BYTES_MAX, setting};
use super::hpack::{Decoder, Encoder};
use super::message::RequestHead;
use super::outbox::Outbox;
use super::reason::{Error, Reason};
use super::{RESPONSE_WINDOW_BYTES, RESPONSE_WINDOW_BYTES_MIN, STREAM_ERRORS_MAX, UNREAD_WINDOW_BYTES, WINDOW_BYTES};
use crate::admission::memory::{StreamSlots, Unread};
pub(super) use receive::Piece;
use std::collections::{HashMap, VecDeque};
use std::task::{Context, Waker};
use stream::Stream;

/// Bodies go into the outbox while less than this is in it.
pub(super) const OUTBOX_BYTES_MAX: usize = 128 * 1024;
/// Heads can grow the outbox further. At this size, reading and opening streams pause.
const OUTBOX_STOP_BYTES: usize = 4 * OUTBOX_BYTES_MAX;
/// The most unread data per connection.
const CONNECTION_WINDOW_BYTES_MAX: u32 = 32 << 20;
/// Reading pauses while this many bytes of control replies are unwritten.
const REPLIES_BYTES_MAX: usize = 64 * 1024;
/// Frames without progress allowed per read; more are a flood.
const IDLE_FRAMES_MAX: usize = 1000;
/// Streams per read that may be reset before they are accepted (rapid reset).
const RAPID_RESETS_MAX: usize = 100;
/// Streams that we remember resetting, so that their frames in flight are not errors.
const GIVEN_UP_KEPT: usize = 1024;
/// The protocol's largest window.
const WINDOW_BYTES_MAX: i64 = (1 << 31) - 1;
/// The window before any SETTINGS.
const DEFAULT_WINDOW_BYTES: i64 = 65_535;
/// The largest frame that we write, if the peer allows it.
const FRAME_BYTES_MAX: usize = 64 * 1024;
/// The size of the cache of recent streams.
const RECENT: usize = 16;
/// Stream slots that an idle connection keeps.
const SLOTS_KEPT: usize = 32;
/// The capacity that an empty accept queue keeps.
const ACCEPT_QUEUE_KEPT: usize = 16;
/// The payload of our PING during graceful shutdown.
const LAST_PING: &[u8; 8] = b"draining";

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

impl Limits {
    /// The connection window, large enough that unread streams cannot starve one that is being
    /// read.
    fn window(&self, side: Side) -> u32 {
        let unread = if side == Side::Server { UNREAD_WINDOW_BYTES } else { RESPONSE_WINDOW_BYTES };
        self.streams_max.saturating_add(1).saturating_mul(unread).clamp(WINDOW_BYTES, CONNECTION_WINDOW_BYTES_MAX)
    }
}

/// A stream's slot, valid while a handle exists.
pub(super) type Key = u32;

pub(super) struct Connection {
    side: Side,
    limits: Limits,
    /// Responds 400 to connection-specific headers, as Go does, instead of
    /// resetting the stream.
    pub(super) strict: bool,
    reading: receive::Reading,
    /// The peer's SETTINGS have arrived.
    greeted: bool,
    decoder: Decoder,
    block: Option<heads::Block>,
    encoder: Encoder,
    pub(super) outbox: Outbox,
    /// Bytes of control replies queued since the outbox was last empty.
    replies_bytes: usize,
    streams: Vec<Stream>,
    free: Vec<Key>,
    slots_charge: StreamSlots,
    ids: HashMap<u32, Key, foldhash::fast::RandomState>,
    /// A direct-mapped cache of recent streams, which get most frames.
    recent: [Key; RECENT],
    /// Requests not yet accepted.
    new: VecDeque<(Key, RequestHead)>,
    /// The last stream that the peer has opened.
    last_theirs: u32,
    /// The ID of the next stream that we open.
    next_ours: u32,
    peer: Peer,
    send_window: i64,
    window: i64,
    /// Bytes consumed since the last WINDOW_UPDATE.
    unannounced: u32,
    /// `window` when nothing is unread or unannounced.
    whole_window: u32,
    unread: Unread,
    /// Counters by which timers see progress.
    heads_received: u64,
    data_sent: u64,
    pub(super) bytes_written: u64,
    /// The socket does not take the outbox.
    pub(super) write_blocked: bool,
    /// Streams waiting for the connection window or the outbox.
    blocked: VecDeque<Key>,
    /// Tasks waiting to open a stream.
    openers: VecDeque<Waker>,
    given_up: VecDeque<u32>,
    stream_errors: usize,
    cancels: usize,
    idle_frames: usize,
    rapid_resets: usize,
    leaving: GoAwayState,
    /// The last stream and the reason in the peer's GOAWAY.
    gone_away: Option<(u32, Reason)>,
    end: Option<Error>,
    /// Tasks to wake after unlocking.
    pub(super) wakes: Vec<Waker>,
    /// The driver, while it sleeps.
    driver: Option<Waker>,
    asleep: bool,
}

struct Peer {
    window: i64,
    frame_bytes_max: usize,
    streams_max: usize,
    head_bytes_max: usize,
}

/// The progress of graceful shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum GoAwayState {
    No,
    /// The first GOAWAY is sent; new streams may still be in flight.
    Announced,
    /// No stream beyond this one is served.
    Final(u32),
}

impl Connection {
    pub(super) fn new(side: Side, limits: Limits) -> Connection {
        let mut connection = Connection {
            side,
            limits,
            reading: receive::Reading::first(side),
            greeted: false,
            strict: false,
            decoder: Decoder::new(),
            block: None,
            encoder: Encoder::new(),
            outbox: Outbox::default(),
            replies_bytes: 0,
            streams: Vec::new(),
            free: Vec::new(),
            slots_charge: StreamSlots::new(),
            ids: HashMap::default(),
            recent: [0; RECENT],
            new: VecDeque::new(),
            last_theirs: 0,
            next_ours: 1,
            peer: Peer {
                window: DEFAULT_WINDOW_BYTES,
                frame_bytes_max: PAYLOAD_BYTES_MAX,
                streams_max: limits.streams_max as usize,
                head_bytes_max: usize::MAX,
            },
            send_window: DEFAULT_WINDOW_BYTES,
            window: i64::from(limits.window(side)),
            unannounced: 0,
            whole_window: limits.window(side),
            unread: Unread::new(),
            heads_received: 0,
            data_sent: 0,
            bytes_written: 0,
            write_blocked: false,
            blocked: VecDeque::new(),
            openers: VecDeque::new(),
            given_up: VecDeque::new(),
            stream_errors: 0,
            cancels: 0,
            idle_frames: 0,
            rapid_resets: 0,
            leaving: GoAwayState::No,
            gone_away: None,
            end: None,
            wakes: Vec::new(),
            driver: None,
            asleep: false,
        };
        connection.greet();
        connection
    }

    fn greet(&mut self) {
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
        frame::write_window_update(out, 0, self.limits.window(self.side) - DEFAULT_WINDOW_BYTES as u32);
    }

    /// Marks the driver as running. After [`Connection::sleep`], new work wakes `waker`.
    pub(super) fn awake(&mut self, waker: &Waker) {
        self.asleep = false;
        if !self.driver.as_ref().is_some_and(|known| known.will_wake(waker)) {
            self.driver = Some(waker.clone());
        }
    }

    pub(super) fn sleep(&mut self) {
        self.asleep = true;
    }

    /// The driver's waker, if it sleeps and has work.
    pub(super) fn driver_to_wake(&mut self) -> Option<Waker> {
        if !self.asleep || (self.outbox.is_empty() && !self.is_over()) {
            return None;
        }
        self.asleep = false;
        self.driver.clone()
    }

    /// False while unwritten output applies backpressure.
    pub(super) fn may_read(&self) -> bool {
        let heads_fit = self.side == Side::Client || self.outbox.len() <= OUTBOX_STOP_BYTES;
        self.end.is_none() && self.replies_bytes <= REPLIES_BYTES_MAX && heads_fit
    }

    /// Removes written bytes from the outbox.
    pub(super) fn written(&mut self, count: usize) {
        self.outbox.written(count);
        self.bytes_written += count as u64;
        self.replies_bytes = self.replies_bytes.min(self.outbox.len());
        if !self.openers.is_empty() && self.outbox.len() <= OUTBOX_STOP_BYTES {
            self.wakes.extend(self.openers.drain(..));
        }
    }

    /// Nothing more is to be read, and nothing is left to be written.
    pub(super) fn is_over(&self) -> bool {
        let done = || {
            let no_more = matches!(self.leaving, GoAwayState::Final(_)) || self.gone_away.is_some();
            no_more && self.ids.is_empty() && self.new.is_empty()
        };
        self.outbox.is_empty() && (self.end.is_some() || done())
    }

    /// Why it has ended, if it has.
    pub(super) fn end(&self) -> Option<Error> {
        self.end
    }

    /// Takes the next request. Its stream has a sending handle, and a receiving one if there is a
    /// body.
    pub(super) fn accept(&mut self) -> Option<(Key, RequestHead, bool)> {
        let (key, head) = self.new.pop_front()?;
        // Free the memory of a burst.
        if self.new.is_empty() && self.new.capacity() > ACCEPT_QUEUE_KEPT {
            self.new = VecDeque::new();
        }
        let stream = &mut self.streams[key as usize];
        let has_body = !stream.got_end || stream.has_unread();
        stream.handles = 1 + u8::from(has_body);
        Some((key, head, has_body))
    }

    /// Starts graceful shutdown. The connection closes after its last stream.
    pub(super) fn leave(&mut self) {
        if self.leaving == GoAwayState::No && self.end.is_none() {
            self.leaving = GoAwayState::Announced;
            let out = self.outbox.small();
            frame::write_goaway(out, WINDOW_BYTES_MAX as u32, Reason::NO_ERROR);
            frame::write(out, frame::kind::PING, 0, 0, LAST_PING);
        }
    }

    /// Closes a client connection that has no streams. True if it did.
    pub(super) fn close_if_idle(&mut self) -> bool {
        let idle = self.has_capacity() && self.ids.is_empty();
        if idle {
            self.gone_away = Some((self.next_ours, Reason::NO_ERROR));
            frame::write_goaway(self.outbox.small(), 0, Reason::NO_ERROR);
        }
        idle
    }

    /// Sends the final GOAWAY, once all streams in flight have arrived.
    fn leave_now(&mut self) {
        if self.leaving == GoAwayState::Announced {
            self.leaving = GoAwayState::Final(self.last_theirs);
            frame::write_goaway(self.outbox.small(), self.last_theirs, Reason::NO_ERROR);
        }
    }

    pub(super) fn closed(&mut self) {
        if self.end.is_none() {
            self.finish(match self.gone_away {
                Some((_, reason)) if reason != Reason::NO_ERROR => Error::GoneAway(reason),
                _ => Error::Closed,
            });
        }
        self.outbox = Outbox::default();
    }

    fn connection_error(&mut self, reason: Reason) {
        self.finish(Error::Broken(reason));
        frame::write_goaway(self.outbox.small(), self.last_theirs, reason);
    }

    fn finish(&mut self, error: Error) {
        self.end = Some(error);
        self.new.clear();
        self.blocked.clear();
        self.block = None;
        self.ids.clear();
        self.wakes.extend(self.openers.drain(..));
        let mut key = 0;
        // Freeing the last stream may shrink the table.
        while let Some(stream) = self.streams.get_mut(key) {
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
        &mut self.streams[key as usize]
    }

    fn key(&self, id: u32) -> Option<Key> {
        let key = self.recent[place(id)];
        match self.streams.get(key as usize) {
            Some(stream) if stream.id == id && stream.open => Some(key),
            _ => self.ids.get(&id).copied(),
        }
    }

    fn add(&mut self, stream: Stream) -> Key {
        let id = stream.id;
        let key = match self.free.pop() {
            Some(key) => {
                self.streams[key as usize] = stream;
                key
            }
            None => {
                self.streams.push(stream);
                self.streams.len() as Key - 1
            }
        };
        self.ids.insert(id, key);
        self.recent[place(id)] = key;
        key
    }

    /// Frees a stream that has no handles left.
    fn free(&mut self, key: Key) {
        let stream = std::mem::take(self.stream(key));
        debug_assert!(stream.id != 0, "it is free already");
        self.unannounced += stream.unread_bytes();
        self.free.push(key);
        if self.free.len() == self.streams.len() && self.streams.len() > SLOTS_KEPT {
            (self.streams, self.free) = (Vec::new(), Vec::new());
            // These may refer to removed slots.
            self.blocked.clear();
        }
    }

    /// Closes a stream that has ended in both directions.
    fn close(&mut self, key: Key) {
        let stream = self.stream(key);
        if !std::mem::replace(&mut stream.open, false) {
            return;
        }
        let id = stream.id;
        let handles = stream.handles;
        self.ids.remove(&id);
        // The first waiter may have been cancelled.
        self.wakes.extend(self.openers.drain(..));
        if handles == 0 {
            self.free(key);
        }
    }

    fn close_if_done(&mut self, key: Key) {
        let stream = self.stream(key);
        if stream.sent_end && stream.got_end {
            // Offset errors against successes, or a long-lived connection would reach the limit.
            self.stream_errors = self.stream_errors.saturating_sub(1);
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
            self.blocked.retain(|queued| *queued != key);
        }
        self.wakes.extend(reader);
        self.wakes.extend(writer);
        if self.stream(key).handles == 0 {
            self.new.retain(|(new, _)| *new != key);
        }
        self.close(key);
    }

    /// Raises a stream error caused by the peer.
    fn stream_error(&mut self, key: Key, reason: Reason) -> Result<(), Reason> {
        self.reset(key, reason);
        self.count_stream_error()
    }

    fn count_stream_error(&mut self) -> Result<(), Reason> {
        self.stream_errors += 1;
        if self.stream_errors > STREAM_ERRORS_MAX { Err(Reason::ENHANCE_YOUR_CALM) } else { Ok(()) }
    }

    fn say_reset(&mut self, id: u32, reason: Reason) {
        if self.given_up.len() == GIVEN_UP_KEPT {
            self.given_up.pop_front();
        }
        self.given_up.push_back(id);
        self.reply(|out| frame::write_reset(out, id, reason));
    }

    fn was_given_up(&self, id: u32) -> bool {
        self.given_up.contains(&id)
    }

    /// Queues a control reply, counting it against the flood limit.
    fn reply(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        let out = self.outbox.small();
        let before = out.len();
        write(out);
        self.replies_bytes += out.len() - before;
    }

    /// Counts a frame that makes no progress.
    fn idle_frame(&mut self) -> Result<(), Reason> {
        self.idle_frames += 1;
        if self.idle_frames > IDLE_FRAMES_MAX { Err(Reason::ENHANCE_YOUR_CALM) } else { Ok(()) }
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
            self.unannounced += unread;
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

/// One side's stream ids are all odd or all even.
fn place(id: u32) -> usize {
    (id >> 1) as usize % RECENT
}
