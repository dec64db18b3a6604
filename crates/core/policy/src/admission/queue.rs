//! The waiting requests, and which of them gets the next free slot.
//!
//! Requests that any pod can serve wait in the *shared* [`Line`], and those that are pinned to a pod wait in that pod's
//! line. A pod's slot goes to a request of either, by the same rules as if they were one line.
//!
//! The order is first in, first out, with two exceptions.
//!
//! - While most slots are wasted on clients that give up, `waste.rs` provides a *band* of waiting times. A request
//!   whose wait is in the band would probably waste its slot too, so it goes last.
//! - A line has two *lanes*. A client's first few waiting requests are in the light lane, and its further requests
//!   are in the heavy lane. Light requests may overtake heavy ones, for up to half of the slots.
//!
//! A round robin among clients cannot replace the lanes. Most clients have only one request, so a round robin would
//! serve them in arrival order, even if their waits are in the band.

use super::admit::{PodKey, Refused};
use super::line::{self, LANES, Lane, Line};
use super::waste::Waste;
use crate::admission::list::{Arena, Key};
use model::moment::Moment;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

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

/// A queued request.
#[derive(Debug)]
pub(super) struct Waiter {
    /// The request's number in the order of arrival.
    pub(super) seq: u64,
    pub(super) arrived: Moment,
    /// Whether the request has been admitted to a queue before: to this one, if a pod has returned it unserved, or to
    /// an activator's. One that a pod has returned may exceed the queue's bounds.
    pub(super) has_queued_before: bool,
    pub(super) outcome: Outcome,
    pub(super) lane: Lane,
    /// The pod that the request is pinned to.
    pub(super) pod: Option<PodKey>,
    client: Option<Client>,
}

impl Waiter {
    pub(super) fn new(seq: u64, arrived: Moment, pod: Option<PodKey>) -> Waiter {
        Waiter {
            seq,
            arrived,
            has_queued_before: false,
            outcome: Outcome::Waiting,
            lane: Lane::Light,
            pod,
            client: None,
        }
    }

    /// Marks the request as one that [has queued before](Waiter::has_queued_before).
    pub(super) fn again(self) -> Waiter {
        Waiter { has_queued_before: true, ..self }
    }
}

#[derive(Debug)]
pub(super) enum Outcome {
    Waiting,
    /// `by_pods_line` says which line counts the turn. See [`Contest::pod`].
    Granted {
        pod: PodKey,
        by_pods_line: bool,
    },
    Refused(Refused),
}

/// The lines whose requests compete for a slot.
#[derive(Clone, Copy)]
pub(super) struct Contest {
    /// The pod whose line takes part. That line then counts the lanes' turns, because the slots of other pods must not
    /// decide who gets this pod's.
    pub(super) pod: Option<PodKey>,
    pub(super) has_shared_line: bool,
}

impl Contest {
    /// For a slot at a pod that no request is pinned to.
    pub(super) const SHARED: Contest = Contest { pod: None, has_shared_line: true };
}

/// The queue of one limiter.
#[derive(Debug, Default)]
#[repr(C)]
pub(super) struct Queue {
    /// The number of requests in the shared line.
    unpinned: usize,
    /// The number of requests in the pods' lines.
    pinned: usize,
    lines: Lines,
    /// The pod whose line a heavy request has entered last.
    last_heavy_pod: Option<PodKey>,
    waiting_by_client: BTreeMap<Client, u32>,
    /// The waiting requests, and those that have left their line but have not yet claimed their outcome.
    entries: Arena<Waiter>,
}

#[derive(Debug, Default)]
#[repr(C)]
struct Lines {
    shared: Line,
    /// By the index of the pod's key. A pod has a line from its first pinned waiter on, and keeps its history there.
    of_pods: Vec<Option<Box<Line>>>,
}

impl Lines {
    /// Returns the line of `pod`, or without a pod the shared one.
    fn get(&self, pod: Option<PodKey>) -> Option<&Line> {
        match pod {
            Some(pod) => self.of_pods.get(pod.index())?.as_deref(),
            None => Some(&self.shared),
        }
    }

    fn get_or_add(&mut self, pod: Option<PodKey>) -> &mut Line {
        let Some(pod) = pod else { return &mut self.shared };
        if pod.index() >= self.of_pods.len() {
            self.of_pods.resize_with(pod.index() + 1, || None);
        }
        self.of_pods[pod.index()].get_or_insert_default()
    }

    /// The shared line comes first.
    fn of(&self, contest: Contest) -> [Option<&Line>; 2] {
        [contest.has_shared_line.then_some(&self.shared), contest.pod.and_then(|pod| self.get(Some(pod)))]
    }

    fn of_mut(&mut self, contest: Contest) -> [Option<&mut Line>; 2] {
        let of_pod = contest.pod.and_then(|pod| self.of_pods.get_mut(pod.index())?.as_deref_mut());
        [contest.has_shared_line.then_some(&mut self.shared), of_pod]
    }
}

impl Queue {
    /// Returns the number of waiting requests that any pod can serve.
    pub(super) fn unpinned(&self) -> usize {
        self.unpinned
    }

    /// Returns the number of waiting requests that are pinned.
    pub(super) fn pinned(&self) -> usize {
        self.pinned
    }

    #[inline]
    pub(super) fn has_pinned(&self, pod: PodKey) -> bool {
        self.pinned > 0 && self.lines.get(Some(pod)).is_some_and(|line| !line.is_empty())
    }

    pub(super) fn get(&self, key: Key) -> Option<&Waiter> {
        self.entries.get(key)
    }

    /// Returns the history of wasted slots in the line of `pod`, or without a pod in the shared one.
    pub(super) fn waste(&mut self, pod: Option<PodKey>) -> &mut Waste {
        &mut self.lines.get_or_add(pod).waste
    }

    /// Drops the line of a pod that is gone.
    pub(super) fn forget(&mut self, pod: PodKey) {
        if let Some(line) = self.lines.of_pods.get_mut(pod.index()) {
            *line = None;
        }
    }

    /// Returns each lane of each line, as its waiting requests from the oldest on.
    pub(super) fn all_lanes(&self) -> impl Iterator<Item = impl Iterator<Item = Key>> {
        let lines = self.lines.of_pods.iter().flatten().map(Box::as_ref).chain([&self.lines.shared]);
        lines.flat_map(|line| LANES.map(|lane| line::oldest_first(&self.entries, line.lane(lane))))
    }

    /// Queues a request at its place in the order of arrival.
    pub(super) fn push(&mut self, waiter: Waiter) -> Key {
        let pod = waiter.pod;
        let key = self.entries.insert(waiter);
        self.lines.get_or_add(pod).enter(&mut self.entries, key, Lane::Light);
        *self.count_of(pod) += 1;
        key
    }

    fn count_of(&mut self, pod: Option<PodKey>) -> &mut usize {
        if pod.is_some() { &mut self.pinned } else { &mut self.unpinned }
    }

    /// Records the client of a waiting request. If that client has many waiting, the request moves to the heavy lane.
    pub(super) fn identify(&mut self, key: Key, client: Client) {
        let Some(waiter) = self.entries.get_mut(key) else { return };
        if !matches!(waiter.outcome, Outcome::Waiting) || waiter.client.is_some() {
            return;
        }
        waiter.client = Some(client);
        let waiting = self.waiting_by_client.entry(client).or_default();
        *waiting += 1;
        if *waiting > LIGHT_MAX {
            waiter.lane = Lane::Heavy;
            self.last_heavy_pod = waiter.pod.or(self.last_heavy_pod);
            let line = self.lines.get_or_add(waiter.pod);
            line.leave(&mut self.entries, key, Lane::Light);
            line.enter(&mut self.entries, key, Lane::Heavy);
        }
    }

    /// Ends a request's wait with `outcome`. Its entry stays until [`Queue::remove`].
    pub(super) fn settle(&mut self, key: Key, outcome: Outcome) {
        self.stop_waiting(key);
        let Some(waiter) = self.entries.get_mut(key) else { return };
        if let Outcome::Granted { pod, by_pods_line } = outcome {
            self.lines.get_or_add(by_pods_line.then_some(pod)).turns.grant(waiter.lane);
        }
        waiter.outcome = outcome;
    }

    /// Removes an entry, whether it still waits or not.
    pub(super) fn remove(&mut self, key: Key) -> Option<Waiter> {
        self.stop_waiting(key);
        self.entries.remove(key)
    }

    /// Records that a slot is free again which the line of `pod`, or the shared one, has counted for `lane`.
    pub(super) fn release(&mut self, pod: Option<PodKey>, lane: Lane) {
        self.lines.get_or_add(pod).turns.release(lane);
    }

    /// Returns the request that wins the contest for a slot.
    ///
    /// The oldest request goes first, unless its wait is in the band. In that case the slot goes to the oldest request
    /// whose wait is still below the band or, if there is none, to the newest request.
    #[inline]
    pub(super) fn next(&mut self, contest: Contest, now: Moment) -> Option<Key> {
        let eligible_lanes: &[Lane] = if self.may_light_lane_overtake(contest) { &[Lane::Light] } else { &LANES };
        let oldest = self.oldest_of(contest, eligible_lanes)?;
        // The shared line's band goes first, so that its bookmarks do not travel between the bands of many pods.
        let lines = self.lines.of(contest).into_iter().flatten();
        let band = lines.filter_map(|line| line.waste.band()).find(|band| now < band.expires);
        match band {
            Some(band) if band.contains(now.since(self.get(oldest)?.arrived)) => {
                self.first_after(contest, eligible_lanes, now - band.start)
            }
            _ => Some(oldest),
        }
    }

    /// Returns the oldest request that arrived after `time`, or else the newest request.
    fn first_after(&mut self, contest: Contest, eligible_lanes: &[Lane], time: Moment) -> Option<Key> {
        let entries = &self.entries;
        // Both lanes are searched, even if only one is eligible, so that both bookmarks follow the band.
        let lines = self.lines.of_mut(contest).into_iter().flatten();
        let found = lines.map(|line| LANES.map(|lane| line.seek_first_after(entries, lane, time)));
        let candidates = found.flat_map(|keys| eligible_lanes.iter().filter_map(move |lane| keys[*lane as usize]));
        candidates.min_by_key(|key| line::seq(entries, *key)).or_else(|| self.newest_of(contest, eligible_lanes))
    }

    /// Returns the oldest request that any pod can serve.
    pub(super) fn oldest_unpinned(&self) -> Option<Key> {
        self.oldest_of(Contest::SHARED, &LANES)
    }

    /// Returns whether a request that has `waited` in another queue would be next, had it waited in the shared line as
    /// a light request. It is never so while only such requests wait.
    pub(super) fn is_turn_of(&self, waited: Duration, now: Moment) -> bool {
        let line = &self.lines.shared;
        let longest_wait = |lane| {
            let mut waiters = line::oldest_first(&self.entries, line.lane(lane)).filter_map(|key| self.get(key));
            waiters.find(|waiter| !waiter.has_queued_before).map(|waiter| now.since(waiter.arrived))
        };
        let [light, heavy] = LANES.map(longest_wait);
        let to_beat = match (light, heavy) {
            (None, None) => return false,
            (Some(light), _) if line.turns.is_light_lanes() => light,
            // Only one such request overtakes at a time, because a turn is counted only when its slot is granted.
            (None, _) if line.turns.is_light_lanes() && line.lane(Lane::Light).is_empty() => Duration::ZERO,
            _ => light.max(heavy).unwrap_or_default(),
        };
        // The other queue may have a band too, with about the same start, and then sends nothing that is older.
        waited > line.waste.band().map_or(to_beat, |band| to_beat.min(band.start / 2))
    }

    /// Returns the request that must give up its place in a full queue to `client`.
    ///
    /// That is the newest heavy request, provided that its client has many waiting requests and `client` has few.
    pub(super) fn displaced_by(&self, client: Client) -> Option<Key> {
        let newest = self.newest_of(Contest { pod: self.last_heavy_pod, has_shared_line: true }, &[Lane::Heavy])?;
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
    #[inline]
    fn may_light_lane_overtake(&self, contest: Contest) -> bool {
        let turns = self.lines.get(contest.pod).map(|line| line.turns).unwrap_or_default();
        // A client that waits alone would only overtake its own requests.
        if !turns.is_light_lanes() || self.waiting_by_client.len() <= 1 {
            return false;
        }
        let Some(oldest_light) = self.oldest_of(contest, &[Lane::Light]) else { return false };
        let newest_heavy = self.newest_of(contest, &[Lane::Heavy]);
        // A client that keeps sending would starve the light lane. A burst that has ended delays it only for a while.
        let is_burst_growing = newest_heavy.is_some_and(|key| self.seq(key) > self.seq(oldest_light));
        is_burst_growing || turns.heavy_in_a_row >= BURST_TURNS
    }

    #[inline]
    fn oldest_of(&self, contest: Contest, lanes: &[Lane]) -> Option<Key> {
        let lines = self.lines.of(contest).into_iter().flatten();
        let fronts = lines.flat_map(|line| lanes.iter().filter_map(|lane| line.lane(*lane).front(&self.entries)));
        fronts.min_by_key(|key| self.seq(*key))
    }

    fn newest_of(&self, contest: Contest, lanes: &[Lane]) -> Option<Key> {
        let lines = self.lines.of(contest).into_iter().flatten();
        let backs = lines.flat_map(|line| lanes.iter().filter_map(|lane| line.lane(*lane).back(&self.entries)));
        backs.max_by_key(|key| self.seq(*key))
    }

    fn seq(&self, key: Key) -> u64 {
        line::seq(&self.entries, key)
    }

    /// Takes a request out of its line and out of the counts, if it is still waiting.
    fn stop_waiting(&mut self, key: Key) {
        let Some(&Waiter { outcome: Outcome::Waiting, lane, client, pod, .. }) = self.get(key) else { return };
        let line = self.lines.get_or_add(pod);
        line.leave(&mut self.entries, key, lane);
        if line.is_empty() {
            line.waste.note_empty_queue();
        }
        *self.count_of(pod) -= 1;
        let Some(client) = client else { return };
        let Some(waiting) = self.waiting_by_client.get_mut(&client) else { return };
        if *waiting > 1 {
            *waiting -= 1;
        } else {
            self.waiting_by_client.remove(&client);
        }
    }
}
