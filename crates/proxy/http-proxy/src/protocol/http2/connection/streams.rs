//! The table of a connection's streams, and the queues in which they wait.

use super::super::message::Opened;
use super::Key;
use super::stream::Stream;
use crate::admission::memory::StreamSlots;
use std::collections::{HashMap, VecDeque};
use std::task::Waker;

/// Streams that we remember resetting, so that their frames in flight are not errors.
const GIVEN_UP_KEPT: usize = 1024;
/// The size of the cache of recent streams.
const RECENT: usize = 16;
/// Stream slots that an idle connection keeps.
const SLOTS_KEPT: usize = 32;
/// The capacity that an empty accept queue keeps.
const ACCEPT_QUEUE_KEPT: usize = 16;

pub(super) struct Streams {
    /// By [`Key`].
    pub(super) slots: Vec<Stream>,
    free: Vec<Key>,
    slots_charge: StreamSlots,
    /// The open streams.
    ids: HashMap<u32, Key, foldhash::fast::RandomState>,
    /// A direct-mapped cache of recent streams, which get most frames.
    recent: [Key; RECENT],
    given_up: VecDeque<u32>,
    /// The last stream that the peer has opened.
    pub(super) last_theirs: u32,
    /// The ID of the next stream that we open.
    pub(super) next_ours: u32,
    /// A request has been accepted.
    pub(super) has_accepted: bool,
    /// Requests not yet accepted.
    pub(super) unaccepted: VecDeque<(Key, Opened)>,
    /// Streams waiting for the connection window or the outbox.
    pub(super) blocked: VecDeque<Key>,
    /// Tasks waiting to open a stream.
    pub(super) openers: VecDeque<Waker>,
}

impl Streams {
    pub(super) fn new() -> Streams {
        Streams {
            slots: Vec::new(),
            free: Vec::new(),
            slots_charge: StreamSlots::new(),
            ids: HashMap::default(),
            recent: [0; RECENT],
            given_up: VecDeque::new(),
            last_theirs: 0,
            next_ours: 1,
            has_accepted: false,
            unaccepted: VecDeque::new(),
            blocked: VecDeque::new(),
            openers: VecDeque::new(),
        }
    }

    /// The slot of an open stream.
    #[inline]
    pub(super) fn key(&self, id: u32) -> Option<Key> {
        let key = self.recent[place(id)];
        match self.slots.get(key as usize) {
            Some(stream) if stream.id == id && stream.open => Some(key),
            _ => self.ids.get(&id).copied(),
        }
    }

    #[inline]
    pub(super) fn open_count(&self) -> usize {
        self.ids.len()
    }

    /// False if the process has no memory for another stream.
    #[inline]
    pub(super) fn charge_one_more(&mut self) -> bool {
        self.slots_charge.cover(self.slots.len() - self.free.len() + 1)
    }

    pub(super) fn add(&mut self, stream: Stream) -> Key {
        let id = stream.id;
        let key = match self.free.pop() {
            Some(key) => {
                self.slots[key as usize] = stream;
                key
            }
            None => {
                self.slots.push(stream);
                self.slots.len() as Key - 1
            }
        };
        self.ids.insert(id, key);
        self.recent[place(id)] = key;
        key
    }

    /// Takes the oldest request that has not been accepted.
    #[inline]
    pub(super) fn accept(&mut self) -> Option<(Key, Opened)> {
        let next = self.unaccepted.pop_front()?;
        self.has_accepted = true;
        // Free the memory of a burst.
        if self.unaccepted.is_empty() && self.unaccepted.capacity() > ACCEPT_QUEUE_KEPT {
            self.unaccepted = VecDeque::new();
        }
        Some(next)
    }

    /// Stops counting a stream as open. Its slot stays until [`Streams::free`].
    #[inline]
    pub(super) fn close(&mut self, id: u32) {
        self.ids.remove(&id);
    }

    /// [`Streams::close`] for all streams, which also leave their queues.
    pub(super) fn close_all(&mut self) {
        self.unaccepted.clear();
        self.blocked.clear();
        self.ids.clear();
    }

    /// Frees a stream's slot, and returns the length of the data that it left unread.
    #[inline]
    pub(super) fn free(&mut self, key: Key) -> u32 {
        let stream = std::mem::take(&mut self.slots[key as usize]);
        debug_assert!(stream.id != 0, "it is free already");
        self.free.push(key);
        if self.free.len() == self.slots.len() && self.slots.len() > SLOTS_KEPT {
            self.slots = Vec::new();
            self.free = Vec::new();
            // These may refer to removed slots.
            self.blocked.clear();
        }
        stream.unread_bytes()
    }

    /// Remembers that we have reset a stream.
    pub(super) fn note_given_up(&mut self, id: u32) {
        if self.given_up.len() == GIVEN_UP_KEPT {
            self.given_up.pop_front();
        }
        self.given_up.push_back(id);
    }

    pub(super) fn was_given_up(&self, id: u32) -> bool {
        self.given_up.contains(&id)
    }
}

/// One side's stream ids are all odd or all even.
fn place(id: u32) -> usize {
    (id >> 1) as usize % RECENT
}
