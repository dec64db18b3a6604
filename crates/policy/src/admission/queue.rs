//! The waiting requests, and which of them gets the next free slot.
//!
//! The order is first in, first out, with two exceptions.
//!
//! - While most slots are wasted on clients that give up, [`Waste`] provides a *band* of waiting times. A request
//!   whose wait is in the band would probably waste its slot too, so it goes last.
//! - The queue has two *lanes*. A client's first few waiting requests are in the light lane, and its further requests
//!   are in the heavy lane. Light requests may overtake heavy ones, for up to half of the slots.
//!
//! A round robin among clients cannot replace the lanes. Most clients have only one request, so a round robin would
//! serve them in arrival order, even if their waits are in the band.

use super::admit::{PodKey, Refused};
use super::waste::Waste;
use crate::admission::list::{Arena, Key, List};
use model::moment::Moment;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The most waiting requests that one client may have in the light lane.
const LIGHT_MAX: u32 = 4;
/// The number of slots that the heavy lane gets between two light requests that overtake it, once no more heavy
/// requests arrive. Such a finite burst may finish only just within its clients' timeout, so it must hardly be delayed.
const BURST_TURNS: u32 = 16;

/// 2^64 divided by the golden ratio. Multiplying by it spreads similar numbers over all 64 bits.
pub(super) const HASH_MULTIPLIER: u64 = 0x9E37_79B9_7F4A_7C15;

/// A client's IP address, hashed to 64 bits to save space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Client(u64);

impl From<IpAddr> for Client {
    fn from(address: IpAddr) -> Client {
        Client(match address.to_canonical() {
            IpAddr::V4(v4) => v4.to_bits().into(),
            IpAddr::V6(v6) => {
                let network = (v6.to_bits() >> 64) as u64;
                let host = v6.to_bits() as u64;
                network.wrapping_mul(HASH_MULTIPLIER) ^ host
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

const LANES: [Lane; 2] = [Lane::Light, Lane::Heavy];

/// A queued request.
#[derive(Debug)]
pub(super) struct Waiter {
    /// The request's number in the order of arrival.
    pub(super) seq: u64,
    pub(super) arrived: Moment,
    /// Whether a pod returned the request unserved. Such a request may exceed the queue's bounds.
    pub(super) handed_back: bool,
    pub(super) outcome: Outcome,
    pub(super) lane: Lane,
    /// The pod that the request is pinned to. Such a request is in no lane.
    pub(super) pod: Option<PodKey>,
    client: Option<Client>,
}

impl Waiter {
    fn new(seq: u64, arrived: Moment) -> Waiter {
        let outcome = Outcome::Waiting;
        Waiter { seq, arrived, handed_back: false, outcome, lane: Lane::Light, pod: None, client: None }
    }
}

#[derive(Debug)]
pub(super) enum Outcome {
    Waiting,
    Granted(PodKey),
    Refused(Refused),
}

/// The queue of one limiter. The arrays have one element for each [`Lane`].
#[derive(Debug, Default)]
#[repr(C)]
pub(super) struct Queue {
    /// The number of requests in the lanes.
    len: usize,
    /// The waiting requests that are pinned, by pod and order of arrival.
    pinned: BTreeMap<(PodKey, u64), Key>,
    pub(super) waste: Waste,
    /// The waiting requests, in the order of arrival.
    lanes: [List; 2],
    /// Where each lane's last [`Queue::seek_first_after`] ended. The next search ends nearby, however long the lane is.
    bookmarks: [Option<Key>; 2],
    /// The number of slots that each lane was granted and has not released.
    slots_in_use: [u32; 2],
    /// The number of slots granted to the heavy lane since the light lane last got a slot.
    heavy_turns: u32,
    waiting_by_client: BTreeMap<Client, u32>,
    /// The waiting requests, and those that have left their lane but have not yet claimed their outcome.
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

    /// Returns the waiting requests, lane by lane.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Waiter> {
        let keys = self.lanes.iter().flat_map(|list| self.oldest_first(list));
        keys.filter_map(|key| self.get(key))
    }

    /// Queues a request at its place in the order of arrival.
    pub(super) fn push(&mut self, seq: u64, arrived: Moment, handed_back: bool) -> Key {
        let key = self.entries.insert(Waiter { handed_back, ..Waiter::new(seq, arrived) });
        self.enter_lane(key, seq, Lane::Light);
        self.len += 1;
        key
    }

    /// Queues a request for one pod.
    pub(super) fn push_pinned(&mut self, pod: PodKey, seq: u64, arrived: Moment) -> Key {
        let key = self.entries.insert(Waiter { pod: Some(pod), ..Waiter::new(seq, arrived) });
        self.pinned.insert((pod, seq), key);
        key
    }

    /// Returns the number of waiting requests that are pinned. [`Queue::len`] leaves them out.
    pub(super) fn pinned(&self) -> usize {
        self.pinned.len()
    }

    #[cold]
    pub(super) fn has_pinned(&self, pod: PodKey) -> bool {
        self.pinned.range((pod, 0)..=(pod, u64::MAX)).next().is_some()
    }

    /// Returns the oldest pinned request of each pod that has any.
    pub(super) fn oldest_of_each_pod(&self) -> impl Iterator<Item = (PodKey, Key)> {
        let first = self.pinned.first_key_value();
        let fronts = std::iter::successors(first, |((pod, _), _)| self.pinned.range((*pod, u64::MAX)..).next());
        fronts.map(|((pod, _), key)| (*pod, *key))
    }

    /// Records the client of a waiting request. If that client has many waiting, the request moves to the heavy lane.
    pub(super) fn identify(&mut self, key: Key, client: Client) {
        let Some(waiter) = self.entries.get_mut(key) else { return };
        if !matches!(waiter.outcome, Outcome::Waiting) || waiter.client.is_some() || waiter.pod.is_some() {
            return;
        }
        waiter.client = Some(client);
        let waiting = self.waiting_by_client.entry(client).or_default();
        *waiting += 1;
        if *waiting > LIGHT_MAX {
            waiter.lane = Lane::Heavy;
            let seq = waiter.seq;
            self.leave_lane(key, Lane::Light);
            self.enter_lane(key, seq, Lane::Heavy);
        }
    }

    /// Ends a request's wait with `outcome`. Its entry stays until [`Queue::remove`].
    pub(super) fn settle(&mut self, key: Key, outcome: Outcome) {
        self.stop_waiting(key);
        let Some(waiter) = self.entries.get_mut(key) else { return };
        if matches!(outcome, Outcome::Granted(_)) && waiter.pod.is_none() {
            self.slots_in_use[waiter.lane as usize] += 1;
            self.heavy_turns = if waiter.lane == Lane::Heavy { self.heavy_turns.saturating_add(1) } else { 0 };
        }
        waiter.outcome = outcome;
    }

    /// Removes an entry, whether it still waits or not.
    pub(super) fn remove(&mut self, key: Key) -> Option<Waiter> {
        self.stop_waiting(key);
        self.entries.remove(key)
    }

    /// Records that a slot which was granted to `lane` is free again.
    pub(super) fn release(&mut self, lane: Lane) {
        self.slots_in_use[lane as usize] = self.slots_in_use[lane as usize].saturating_sub(1);
    }

    /// Returns the request that gets the next free slot.
    ///
    /// The oldest request goes first, unless its wait is in the band. In that case the slot goes to the oldest request
    /// whose wait is still below the band or, if there is none, to the newest request.
    pub(super) fn next(&mut self, now: Moment) -> Option<Key> {
        let eligible_lanes: &[Lane] = if self.may_light_lane_overtake() { &[Lane::Light] } else { &LANES };
        let oldest = self.oldest_of(eligible_lanes)?;
        let Some(band) = self.waste.band() else { return Some(oldest) };
        let waited = now.since(self.get(oldest)?.arrived);
        if !band.contains(waited) {
            return Some(oldest);
        }
        // Both lanes are searched, even if only one is eligible, so that both bookmarks follow the band.
        let below_band = LANES.map(|lane| self.seek_first_after(lane, now - band.start));
        let candidates = eligible_lanes.iter().filter_map(|lane| below_band[*lane as usize]);
        candidates.min_by_key(|key| self.seq(*key)).or_else(|| self.newest_of(eligible_lanes))
    }

    pub(super) fn oldest(&self) -> Option<Key> {
        self.oldest_of(&LANES)
    }

    /// Returns the request that must give up its place in a full queue to `client`.
    ///
    /// That is the newest heavy request, provided that its client has many waiting requests and `client` has few.
    pub(super) fn displaced_by(&self, client: Client) -> Option<Key> {
        let newest = self.lanes[Lane::Heavy as usize].back(&self.entries)?;
        if self.waiting_from(client) >= LIGHT_MAX {
            return None;
        }
        let heavy_client = self.get(newest)?.client?;
        if self.waiting_from(heavy_client) > LIGHT_MAX { Some(newest) } else { None }
    }

    fn waiting_from(&self, client: Client) -> u32 {
        self.waiting_by_client.get(&client).copied().unwrap_or(0)
    }

    /// Returns whether the next slot goes to the light lane, even if a heavy request is older.
    fn may_light_lane_overtake(&self) -> bool {
        // The lane that holds fewer slots has the turn, and on a tie the lanes alternate.
        let [light_slots, heavy_slots] = self.slots_in_use;
        let is_light_lanes_turn = light_slots < heavy_slots || (light_slots == heavy_slots && self.heavy_turns > 0);
        // A client that waits alone would only overtake its own requests.
        if !is_light_lanes_turn || self.waiting_by_client.len() <= 1 {
            return false;
        }
        let Some(oldest_light) = self.oldest_of(&[Lane::Light]) else { return false };
        let newest_heavy = self.newest_of(&[Lane::Heavy]);
        // A client that keeps sending would starve the light lane. A burst that has ended delays it only for a while.
        let is_burst_growing = newest_heavy.is_some_and(|key| self.seq(key) > self.seq(oldest_light));
        is_burst_growing || self.heavy_turns >= BURST_TURNS
    }

    fn oldest_of(&self, lanes: &[Lane]) -> Option<Key> {
        let fronts = lanes.iter().filter_map(|lane| self.lanes[*lane as usize].front(&self.entries));
        fronts.min_by_key(|key| self.seq(*key))
    }

    fn newest_of(&self, lanes: &[Lane]) -> Option<Key> {
        let backs = lanes.iter().filter_map(|lane| self.lanes[*lane as usize].back(&self.entries));
        backs.max_by_key(|key| self.seq(*key))
    }

    /// Returns the oldest request in `lane` that arrived after `time`. Moves the lane's bookmark there.
    fn seek_first_after(&mut self, lane: Lane, time: Moment) -> Option<Key> {
        let list = &self.lanes[lane as usize];
        let mut key = self.bookmarks[lane as usize].or_else(|| list.back(&self.entries))?;
        while let Some(earlier) = list.before(&self.entries, key)
            && self.arrived_after(earlier, time)
        {
            key = earlier;
        }
        while !self.arrived_after(key, time)
            && let Some(later) = list.after(&self.entries, key)
        {
            key = later;
        }
        self.bookmarks[lane as usize] = Some(key);
        if self.arrived_after(key, time) { Some(key) } else { None }
    }

    fn arrived_after(&self, key: Key, time: Moment) -> bool {
        self.get(key).is_some_and(|waiter| waiter.arrived > time)
    }

    pub(super) fn seq(&self, key: Key) -> u64 {
        self.get(key).map_or(0, |waiter| waiter.seq)
    }

    /// Inserts a request into `lane`, at its place in the order of arrival.
    fn enter_lane(&mut self, key: Key, seq: u64, lane: Lane) {
        let successor = self.successor(&self.lanes[lane as usize], seq);
        self.lanes[lane as usize].insert_before(&mut self.entries, key, successor);
    }

    /// Returns the first request in `list` whose number is above `seq`.
    ///
    /// The search starts at the end whose number is nearer to `seq`. A new request belongs at the back, and a request
    /// that is handed back belongs near the end that it was taken from.
    fn successor(&self, list: &List, seq: u64) -> Option<Key> {
        let front = list.front(&self.entries)?;
        let back = list.back(&self.entries)?;
        let is_front_nearer = seq.saturating_sub(self.seq(front)) < self.seq(back).saturating_sub(seq);
        if is_front_nearer {
            return self.oldest_first(list).find(|key| self.seq(*key) > seq);
        }
        let newest_first = std::iter::successors(Some(back), |&key| list.before(&self.entries, key));
        newest_first.take_while(|key| self.seq(*key) > seq).last()
    }

    fn oldest_first(&self, list: &List) -> impl Iterator<Item = Key> {
        std::iter::successors(list.front(&self.entries), |&key| list.after(&self.entries, key))
    }

    /// Takes a request out of `lane`. A bookmark at the request moves to a neighbour.
    fn leave_lane(&mut self, key: Key, lane: Lane) {
        let list = &mut self.lanes[lane as usize];
        let bookmark = &mut self.bookmarks[lane as usize];
        if *bookmark == Some(key) {
            *bookmark = list.after(&self.entries, key).or_else(|| list.before(&self.entries, key));
        }
        list.unlink(&mut self.entries, key);
    }

    /// Takes a request out of its lane and out of the counts, if it is still waiting.
    fn stop_waiting(&mut self, key: Key) {
        let Some(&Waiter { outcome: Outcome::Waiting, lane, client, pod, seq, .. }) = self.get(key) else { return };
        if let Some(pod) = pod {
            self.pinned.remove(&(pod, seq));
            return;
        }
        self.leave_lane(key, lane);
        self.len -= 1;
        if self.len == 0 {
            self.waste.note_empty_queue();
        }
        let Some(client) = client else { return };
        let Some(waiting) = self.waiting_by_client.get_mut(&client) else { return };
        if *waiting > 1 {
            *waiting -= 1;
        } else {
            self.waiting_by_client.remove(&client);
        }
    }
}
