//! One connection, of either side, without its socket: what is read goes in
//! ([`Connection::receive`]), what is to be written comes out of its
//! `outbox`, and in between stand its streams.
//!
//! | job | module |
//! | --- | --- |
//! | a stream | `stream` |
//! | what comes | `receive`, with heads in `heads` and small frames in `control` |
//! | what goes | `send` |
//!
//! Everything in it is bounded: streams by their limit, what waits to be read
//! by the windows that we give, what waits to be written by
//! [`OUTBOX_BYTES_MAX`] and, where it is an answer to a frame, by not reading
//! on ([`Connection::may_read`]).

mod control;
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
use super::{ANSWER_WINDOW_BYTES, FAULTY_STREAMS_MAX, UNREAD_WINDOW_BYTES, WINDOW_BYTES};
pub(super) use receive::Piece;
use std::collections::{HashMap, VecDeque};
use std::task::{Context, Waker};
use stream::Stream;

/// Bodies go into the outbox while less than this is in it.
pub(super) const OUTBOX_BYTES_MAX: usize = 128 * 1024;
/// Where only heads make it longer: nothing that could bring more is read, and
/// no stream is opened.
const OUTBOX_STOP_BYTES: usize = 4 * OUTBOX_BYTES_MAX;
/// A connection has no more than this unread.
const CONNECTION_WINDOW_BYTES_MAX: u32 = 32 << 20;
/// Nothing is read while more than this waits that nobody has asked for but
/// the other side: it sends faster than it reads.
const REPLIES_BYTES_MAX: usize = 64 * 1024;
/// Frames of one read that bring nothing forward: more is an attack.
const IDLE_FRAMES_MAX: usize = 1000;
/// Streams of one read that were reset before anybody saw them.
const STILLBORN_MAX: usize = 100;
/// Streams that we have reset, and still know: what was on its way is no fault.
const GIVEN_UP_KEPT: usize = 1024;
/// Windows may not be larger.
const WINDOW_BYTES_MAX: i64 = (1 << 31) - 1;
/// What is read and not yet told: half of what may come.
const UNTOLD_BYTES_MAX: u32 = WINDOW_BYTES / 2;
/// The windows of a connection that has not said anything.
const DEFAULT_WINDOW_BYTES: i64 = 65_535;
/// Frames that we write may be so large, if the other side agrees.
const FRAME_BYTES_MAX: usize = 64 * 1024;
/// Streams that are found without a look into the table.
const LATELY: usize = 16;
/// Places of streams that are kept when no stream is left.
const PLACES_KEPT: usize = 32;
/// Room for requests that nobody has taken up yet, kept when there is none.
const NEWCOMERS_KEPT: usize = 16;
/// What our own PING says: an end is to come.
const LAST_PING: &[u8; 8] = b"draining";

/// Which side we are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Server,
    Client,
}

impl Side {
    /// The window of its streams at first.
    fn first_window(self) -> u32 {
        match self {
            Side::Server => UNREAD_WINDOW_BYTES,
            Side::Client => ANSWER_WINDOW_BYTES,
        }
    }

    /// The same once they are read.
    fn window(self) -> u32 {
        match self {
            Side::Server => WINDOW_BYTES,
            Side::Client => ANSWER_WINDOW_BYTES,
        }
    }
}

/// Limits that we set for the other side.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// Streams that it may have open at a time. A client's are its own to count.
    pub(super) streams_max: u32,
    /// Largest head, as lists are measured.
    pub(super) head_bytes_max: usize,
}

impl Limits {
    /// The window of the connection: all streams that nobody reads leave some
    /// room for one that is read.
    fn window(&self, side: Side) -> u32 {
        (self.streams_max.saturating_add(1))
            .saturating_mul(side.first_window())
            .clamp(WINDOW_BYTES, CONNECTION_WINDOW_BYTES_MAX)
    }
}

/// Where a stream stands in the table, for as long as somebody holds it.
pub(super) type Key = u32;

pub(super) struct Connection {
    side: Side,
    limits: Limits,
    /// Responds 400 to connection-specific headers, as Go does, instead of
    /// resetting the stream.
    pub(super) strict: bool,
    reading: receive::Reading,
    /// The other side has said its settings.
    greeted: bool,
    decoder: Decoder,
    block: Option<heads::Block>,
    encoder: Encoder,
    pub(super) outbox: Outbox,
    /// Of the outbox: answers to frames, since it was last empty.
    replies_bytes: usize,
    streams: Vec<Stream>,
    free: Vec<Key>,
    ids: HashMap<u32, Key, foldhash::fast::RandomState>,
    /// Streams that were opened lately, each at a place of its own: most frames
    /// are for one of them.
    lately: [Key; LATELY],
    /// Requests that nobody has taken up yet.
    new: VecDeque<(Key, RequestHead)>,
    /// The last stream that the other side has opened.
    last_theirs: u32,
    /// The next that we open.
    next_ours: u32,
    /// What the other side allows.
    peer: Peer,
    /// What may still be sent, on all streams together.
    room: i64,
    /// What may still come, on all streams together.
    window: i64,
    /// What has been read since the other side was told of it.
    untold: u32,
    /// Streams with something to send, for which there is no room.
    blocked: VecDeque<Key>,
    /// Who waits for a stream of ours.
    openers: VecDeque<Waker>,
    given_up: VecDeque<u32>,
    faults: usize,
    idle_frames: usize,
    stillborn: usize,
    leaving: Leaving,
    /// The other side takes no streams beyond this one.
    gone_away: Option<(u32, Reason)>,
    end: Option<Error>,
    /// To be woken as soon as the connection is let go of.
    pub(super) wakes: Vec<Waker>,
    /// Whoever writes and reads for us, if it sleeps.
    driver: Option<Waker>,
    asleep: bool,
}

/// What the other side has said of itself.
struct Peer {
    window: i64,
    frame_bytes_max: usize,
    streams_max: usize,
    head_bytes_max: usize,
}

/// How far we are with an end that loses nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Leaving {
    No,
    /// It has been announced; streams may still be on their way.
    Announced,
    /// No stream beyond this one is served.
    Told(u32),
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
            ids: HashMap::default(),
            lately: [0; LATELY],
            new: VecDeque::new(),
            last_theirs: 0,
            next_ours: 1,
            peer: Peer {
                window: DEFAULT_WINDOW_BYTES,
                frame_bytes_max: PAYLOAD_BYTES_MAX,
                streams_max: limits.streams_max as usize,
                head_bytes_max: usize::MAX,
            },
            room: DEFAULT_WINDOW_BYTES,
            window: i64::from(limits.window(side)),
            untold: 0,
            blocked: VecDeque::new(),
            openers: VecDeque::new(),
            given_up: VecDeque::new(),
            faults: 0,
            idle_frames: 0,
            stillborn: 0,
            leaving: Leaving::No,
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
        frame::write_room(out, 0, self.limits.window(self.side) - DEFAULT_WINDOW_BYTES as u32);
    }

    /// Whoever drives it looks at it now, and is woken by `waker` when there
    /// is something to do, once it has gone to [`Connection::sleep`].
    pub(super) fn awake(&mut self, waker: &Waker) {
        self.asleep = false;
        if !self.driver.as_ref().is_some_and(|known| known.will_wake(waker)) {
            self.driver = Some(waker.clone());
        }
    }

    pub(super) fn sleep(&mut self) {
        self.asleep = true;
    }

    /// The driver, if it has something to do and does not know.
    pub(super) fn driver_to_wake(&mut self) -> Option<Waker> {
        if !self.asleep || (self.outbox.is_empty() && !self.is_over()) {
            return None;
        }
        self.asleep = false;
        self.driver.clone()
    }

    /// Another read is welcome.
    pub(super) fn may_read(&self) -> bool {
        let heads_fit = self.side == Side::Client || self.outbox.len() <= OUTBOX_STOP_BYTES;
        self.end.is_none() && self.replies_bytes <= REPLIES_BYTES_MAX && heads_fit
    }

    /// So much of the outbox has been written.
    pub(super) fn written(&mut self, count: usize) {
        self.outbox.written(count);
        self.replies_bytes = self.replies_bytes.min(self.outbox.len());
        if !self.openers.is_empty() && self.outbox.len() <= OUTBOX_STOP_BYTES {
            self.wakes.extend(self.openers.drain(..));
        }
    }

    /// Nothing more is to be read, and nothing is left to be written.
    pub(super) fn is_over(&self) -> bool {
        let done = || {
            let no_more = matches!(self.leaving, Leaving::Told(_)) || self.gone_away.is_some();
            no_more && self.ids.is_empty() && self.new.is_empty()
        };
        self.outbox.is_empty() && (self.end.is_some() || done())
    }

    /// Why it has ended, if it has.
    pub(super) fn end(&self) -> Option<Error> {
        self.end
    }

    /// The next request, for whoever answers it. `Key` is held twice: by who
    /// reads and by who answers; once if there is nothing to read.
    pub(super) fn accept(&mut self) -> Option<(Key, RequestHead, bool)> {
        let (key, head) = self.new.pop_front()?;
        // Many came together once; they may be held for long, and this is not.
        if self.new.is_empty() && self.new.capacity() > NEWCOMERS_KEPT {
            self.new = VecDeque::new();
        }
        let stream = &mut self.streams[key as usize];
        let has_body = !stream.got_end || stream.has_unread();
        stream.handles = 1 + u8::from(has_body);
        Some((key, head, has_body))
    }

    /// Tells the client to open no more streams. It ends with the last.
    pub(super) fn leave(&mut self) {
        if self.leaving == Leaving::No && self.end.is_none() {
            self.leaving = Leaving::Announced;
            let out = self.outbox.small();
            frame::write_goaway(out, WINDOW_BYTES_MAX as u32, Reason::NO_ERROR);
            frame::write(out, frame::kind::PING, 0, 0, LAST_PING);
        }
    }

    /// Closes a client connection that has no streams. True if it did.
    pub(super) fn close_if_idle(&mut self) -> bool {
        let idle = self.has_room() && self.ids.is_empty();
        if idle {
            self.gone_away = Some((self.next_ours, Reason::NO_ERROR));
            frame::write_goaway(self.outbox.small(), 0, Reason::NO_ERROR);
        }
        idle
    }

    /// All that the client had opened before it knew has come.
    fn leave_now(&mut self) {
        if self.leaving == Leaving::Announced {
            self.leaving = Leaving::Told(self.last_theirs);
            frame::write_goaway(self.outbox.small(), self.last_theirs, Reason::NO_ERROR);
        }
    }

    /// The socket gives or takes no more.
    pub(super) fn closed(&mut self) {
        if self.end.is_none() {
            self.finish(match self.gone_away {
                Some((_, reason)) if reason != Reason::NO_ERROR => Error::GoneAway(reason),
                _ => Error::Closed,
            });
        }
        self.outbox = Outbox::default();
    }

    /// The other side has broken a rule of the connection.
    fn break_off(&mut self, reason: Reason) {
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
        // The table may go with its last stream.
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
        let key = self.lately[place(id)];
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
        self.lately[place(id)] = key;
        key
    }

    /// Nobody holds it any more.
    fn free(&mut self, key: Key) {
        let stream = std::mem::take(self.stream(key));
        debug_assert!(stream.id != 0, "it is free already");
        self.untold += stream.unread_bytes();
        self.free.push(key);
        if self.free.len() == self.streams.len() && self.streams.len() > PLACES_KEPT {
            (self.streams, self.free) = (Vec::new(), Vec::new());
            // They may name places that are no more.
            self.blocked.clear();
        }
    }

    /// Neither side has more to say on it.
    fn close(&mut self, key: Key) {
        let stream = self.stream(key);
        if !std::mem::replace(&mut stream.open, false) {
            return;
        }
        let (id, handles) = (stream.id, stream.handles);
        self.ids.remove(&id);
        // Whoever stands first may have left.
        self.wakes.extend(self.openers.drain(..));
        if handles == 0 {
            self.free(key);
        }
    }

    fn close_if_done(&mut self, key: Key) {
        let stream = self.stream(key);
        if stream.sent_end && stream.got_end {
            // A connection that is long in use meets many faults.
            self.faults = self.faults.saturating_sub(1);
            self.close(key);
        }
    }

    /// We have no more to do with it. Those who hold it are told.
    pub(super) fn reset(&mut self, key: Key, reason: Reason) {
        if self.stream(key).open {
            let id = self.stream(key).id;
            self.say_reset(id, reason);
            self.lose(key, Error::GivenUp(reason));
        }
    }

    /// It ended before its time.
    fn lose(&mut self, key: Key, error: Error) {
        let stream = self.stream(key);
        stream.give_up(error);
        let (reader, writer) = (stream.reader.take(), stream.writer.take());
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

    /// The other side broke a rule of a stream.
    fn fault(&mut self, key: Key, reason: Reason) -> Result<(), Reason> {
        self.reset(key, reason);
        self.count_fault()
    }

    fn count_fault(&mut self) -> Result<(), Reason> {
        self.faults += 1;
        if self.faults > FAULTY_STREAMS_MAX { Err(Reason::ENHANCE_YOUR_CALM) } else { Ok(()) }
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

    /// Writes what the other side has made necessary.
    fn reply(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        let out = self.outbox.small();
        let before = out.len();
        write(out);
        self.replies_bytes += out.len() - before;
    }

    /// A frame that brings nothing forward.
    fn idle_frame(&mut self) -> Result<(), Reason> {
        self.idle_frames += 1;
        if self.idle_frames > IDLE_FRAMES_MAX { Err(Reason::ENHANCE_YOUR_CALM) } else { Ok(()) }
    }

    /// Somebody lets go of a stream.
    pub(super) fn let_go(&mut self, key: Key, reads: bool) {
        let side = self.side;
        let stream = self.stream(key);
        stream.handles -= 1;
        let (open, left) = (stream.open, stream.handles > 0);
        // A client that stops reading has no use for what it sends, either.
        let unwanted = reads && side == Side::Client && !stream.got_end;
        let answered = side == Side::Server && stream.sent_end;
        if reads {
            let unread = stream.discard();
            self.untold += unread;
        }
        if open && (unwanted || !left) {
            // It goes with that, if it is nobody's.
            self.reset(key, if answered { Reason::NO_ERROR } else { Reason::CANCEL });
        } else if !left {
            self.free(key);
        }
        self.tell_room();
    }

    /// Tells the other side what may come, when that has become much more.
    fn tell_room(&mut self) {
        let much = self.untold > UNTOLD_BYTES_MAX || (self.untold > 0 && i64::from(self.untold) >= self.window);
        if much && self.end.is_none() {
            let more = std::mem::take(&mut self.untold);
            self.window += i64::from(more);
            self.reply(|out| frame::write_room(out, 0, more));
        }
    }

    fn wait(place: &mut Option<Waker>, cx: &Context<'_>) {
        match place {
            Some(known) if known.will_wake(cx.waker()) => {}
            _ => *place = Some(cx.waker().clone()),
        }
    }
}

/// Those of one side have every other number.
fn place(id: u32) -> usize {
    (id >> 1) as usize % LATELY
}
