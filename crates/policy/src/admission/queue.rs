//! The waiting requests, and which of them gets the next free slot.
//!
//! The order is first in, first out, with two exceptions.
//! - Under overload, the oldest request's client is the next to give up. While clients leave, the newest request goes
//!   first: see [`Patience`].
//! - A client's requests beyond its first few join the heavy lane. The light lane may overtake them for up to half of
//!   the slots. A round robin among clients would undo the first exception, because most clients have one request.

use super::admit::{PodKey, Refused};
use crate::list::{Arena, Key, List};
use model::moment::Moment;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// The waiting requests that a client may have in the light lane.
const LIGHT_MAX: u32 = 4;
/// Waits within this factor count as the same timeout.
const TOLERANCE: f64 = 1.25;
/// A departure is remembered for this many times its wait.
const REMEMBERED_FOR: u32 = 2;

/// Stands for a client's address, in half the space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Client(u64);

impl From<IpAddr> for Client {
    fn from(address: IpAddr) -> Client {
        Client(match address.to_canonical() {
            IpAddr::V4(v4) => v4.to_bits().into(),
            IpAddr::V6(v6) => {
                let network = (v6.to_bits() >> 64) as u64;
                network.wrapping_mul(0x9E37_79B9_7F4A_7C15) ^ v6.to_bits() as u64
            }
        })
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Lane {
    #[default]
    Light,
    Heavy,
}

#[derive(Debug)]
pub(super) struct Waiter {
    pub(super) seq: u64,
    pub(super) since: Moment,
    /// A pod returned the request unserved, so it may exceed the queue's bounds.
    pub(super) handed_back: bool,
    pub(super) outcome: Outcome,
    pub(super) lane: Lane,
    client: Option<Client>,
}

#[derive(Debug)]
pub(super) enum Outcome {
    Waiting,
    Granted(PodKey),
    Refused(Refused),
}

/// How long the clients that have lately given up had waited.
#[derive(Clone, Copy, Debug)]
struct Patience {
    wait: Duration,
    until: Moment,
}

/// A waiter keeps its entry after it has left its lane, until its outcome is claimed.
#[derive(Debug, Default)]
#[repr(C)]
pub(super) struct Queue {
    len: usize,
    patience: Option<Patience>,
    /// Each is ordered by arrival.
    lanes: [List; 2],
    /// The slots in use that each lane was granted.
    slots: [u32; 2],
    last_granted: Lane,
    /// The waiting requests of each client.
    clients: BTreeMap<Client, u32>,
    entries: Arena<Waiter>,
}

impl Queue {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(super) fn get(&self, key: Key) -> Option<&Waiter> {
        self.entries.get(key)
    }

    /// The waiting requests, lane by lane.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Waiter> {
        let after = |lane: &'_ List, key| lane.after(&self.entries, key);
        let keys = self
            .lanes
            .iter()
            .flat_map(move |lane| std::iter::successors(lane.front(&self.entries), move |&key| after(lane, key)));
        keys.filter_map(|key| self.get(key))
    }

    /// Queues a request at its place in the order of arrival.
    pub(super) fn push(&mut self, seq: u64, since: Moment, handed_back: bool) -> Key {
        let waiter = Waiter { seq, since, handed_back, outcome: Outcome::Waiting, lane: Lane::Light, client: None };
        let key = self.entries.insert(waiter);
        self.link(key, seq, Lane::Light);
        self.len += 1;
        key
    }

    /// Names the client of a waiting request, which may move it to the heavy lane.
    pub(super) fn identify(&mut self, key: Key, client: Client) {
        let is_unnamed = |waiter: &&mut Waiter| matches!(waiter.outcome, Outcome::Waiting) && waiter.client.is_none();
        let Some(waiter) = self.entries.get_mut(key).filter(is_unnamed) else { return };
        waiter.client = Some(client);
        let waiting = self.clients.entry(client).or_default();
        *waiting += 1;
        if *waiting > LIGHT_MAX {
            waiter.lane = Lane::Heavy;
            let seq = waiter.seq;
            self.lanes[Lane::Light as usize].unlink(&mut self.entries, key);
            self.link(key, seq, Lane::Heavy);
        }
    }

    /// Ends a request's wait with `outcome`.
    pub(super) fn settle(&mut self, key: Key, outcome: Outcome) {
        self.unlink(key);
        let Some(waiter) = self.entries.get_mut(key) else { return };
        if let Outcome::Granted(_) = outcome {
            self.slots[waiter.lane as usize] += 1;
            self.last_granted = waiter.lane;
        }
        waiter.outcome = outcome;
    }

    /// Removes an entry, whether it still waits or not.
    pub(super) fn remove(&mut self, key: Key) -> Option<Waiter> {
        self.unlink(key);
        self.entries.remove(key)
    }

    /// A slot that `lane` was granted is free again.
    pub(super) fn release(&mut self, lane: Lane) {
        self.slots[lane as usize] = self.slots[lane as usize].saturating_sub(1);
    }

    /// The request that gets the next free slot.
    pub(super) fn next(&self, now: Moment) -> Option<Key> {
        let lanes = if self.is_light_lanes_turn() { &self.lanes[..1] } else { &self.lanes[..] };
        let oldest = self.oldest_of(lanes)?;
        let waited = now.since(self.get(oldest)?.since);
        // A request that has outlasted the impatient clients has a patient one, which must not starve.
        let may_leave = self.patience.is_some_and(|it| now < it.until && waited < it.wait.mul_f64(TOLERANCE));
        if !may_leave {
            return Some(oldest);
        }
        lanes.iter().filter_map(|lane| lane.back(&self.entries)).max_by_key(|key| self.seq(*key))
    }

    pub(super) fn oldest(&self) -> Option<Key> {
        self.oldest_of(&self.lanes)
    }

    /// The request that must give up its place in a full queue to `client`: the newest of a client that has many.
    pub(super) fn displaced_by(&self, client: Client) -> Option<Key> {
        let waiting = |client| self.clients.get(&client).copied().unwrap_or(0);
        let newest = self.lanes[Lane::Heavy as usize].back(&self.entries)?;
        (waiting(client) < LIGHT_MAX && waiting(self.get(newest)?.client?) > LIGHT_MAX).then_some(newest)
    }

    /// A client that had to wait has left without its response, after `wait` in all.
    pub(super) fn note_departure(&mut self, wait: Duration, now: Moment) {
        // A much shorter wait is a cancelled request, and says nothing about the others' timeouts.
        if self.patience.is_none_or(|known| now >= known.until || wait.mul_f64(TOLERANCE) > known.wait) {
            self.patience = Some(Patience { wait, until: now + wait.saturating_mul(REMEMBERED_FOR) });
        }
    }

    pub(super) fn remembers_departure(&self) -> bool {
        self.patience.is_some()
    }

    pub(super) fn forget_departure(&mut self, now: Moment) {
        self.patience.take_if(|patience| now >= patience.until);
    }

    /// The lane that holds fewer slots has the turn, and on a tie they alternate. A client that waits alone
    /// overtakes nobody.
    fn is_light_lanes_turn(&self) -> bool {
        let [light, heavy] = self.slots;
        let is_due = light < heavy || light == heavy && self.last_granted == Lane::Heavy;
        is_due && self.clients.len() > 1 && !self.lanes[Lane::Light as usize].is_empty()
    }

    fn oldest_of(&self, lanes: &[List]) -> Option<Key> {
        lanes.iter().filter_map(|lane| lane.front(&self.entries)).min_by_key(|key| self.seq(*key))
    }

    fn seq(&self, key: Key) -> u64 {
        self.get(key).map_or(0, |waiter| waiter.seq)
    }

    fn link(&mut self, key: Key, seq: u64, lane: Lane) {
        let successor = self.successor(&self.lanes[lane as usize], seq);
        self.lanes[lane as usize].insert_before(&mut self.entries, key, successor);
    }

    /// The first request in `lane` that arrived after `seq`. Requests return to the end that they were taken from, so
    /// the search starts at the nearer one.
    fn successor(&self, lane: &List, seq: u64) -> Option<Key> {
        let front = lane.front(&self.entries)?;
        let back = lane.back(&self.entries)?;
        let is_later = |key: &Key| self.seq(*key) > seq;
        if seq.saturating_sub(self.seq(front)) < self.seq(back).saturating_sub(seq) {
            std::iter::successors(Some(front), |&key| lane.after(&self.entries, key)).find(is_later)
        } else {
            std::iter::successors(Some(back), |&key| lane.before(&self.entries, key)).take_while(is_later).last()
        }
    }

    fn unlink(&mut self, key: Key) {
        let Some(&Waiter { outcome: Outcome::Waiting, lane, client, .. }) = self.get(key) else { return };
        self.lanes[lane as usize].unlink(&mut self.entries, key);
        self.len -= 1;
        let Some(client) = client else { return };
        match self.clients.get_mut(&client) {
            Some(waiting) if *waiting > 1 => *waiting -= 1,
            _ => _ = self.clients.remove(&client),
        }
    }
}
