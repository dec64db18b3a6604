//! Admission control: a queue in front of pods with concurrency limits.
//!
//! The sidecar uses it with a single pod (its app), the activator with all pods of a revision. A freed slot goes
//! straight to a waiter, so there are no spurious wake-ups. The order is first in, first out, unless the caller
//! identifies clients or reports that they leave.
//!
//! A queued request has a [`Ticket`], for which the caller keeps a waker. A method that can end a request's wait
//! appends the ticket to its parameter `woken`. The caller then wakes the request, which calls [`Admission::claim`].
//!
//! Two features depend on the time. Under overload, the queue may be *reordered* so that requests whose clients are
//! about to give up go last (`waste.rs`). A pod with a *streak* of server errors may be ejected for a while
//! (`server_errors.rs`).
//!
//! Invariants (see [`Admission::check`]):
//! - a pod has at most its capacity in flight, except just after the capacity is lowered;
//! - no request waits while an available pod has a free slot;
//! - each slot is returned exactly once: by [`Admission::release`], or by [`Admission::abandon`] if unclaimed.

mod balance;
#[cfg(test)]
mod caller_tests;
mod offers;
#[cfg(test)]
mod overload_tests;
mod pinned;
mod pods;
#[cfg(test)]
mod tests;

use super::line::Lane;
use super::queue::{Contest, HASH_MULTIPLIER, Outcome, Queue, Waiter};
use crate::admission::list::{Arena, Key};
use crate::admission::pick::Rule;
use model::moment::Moment;
use pods::{Group, Groups, Pod};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// Limits on the number of admitted requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The most requests that may be queued.
    pub waiting_max: usize,
    /// The most requests that may be running or queued. The sidecar allows 11 times its concurrency limit:
    /// the running requests, and a queue of ten times as many.
    pub places_max: usize,
}

/// The handle of a pod in an [`Admission`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PodKey(Key);

impl PodKey {
    /// Returns a small index, which is unique among the limiter's pods and reused afterwards.
    pub(super) fn index(self) -> usize {
        self.0.index()
    }
}

/// A permit for one request at a pod. It must be released exactly once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slot {
    pub pod: PodKey,
    /// The request's number in the order of arrival, which restores its queue position after a handback.
    seq: u64,
    arrived: Moment,
    /// The lane that was granted the slot, if the request had to wait.
    lane: Option<Lane>,
    /// Whether the pod's line has counted that lane's turn, and not the shared one.
    by_pods_line: bool,
    is_pinned: bool,
}

impl Slot {
    /// Returns whether the request has asked for this very pod.
    pub fn is_pinned(&self) -> bool {
        self.is_pinned
    }
}

/// A queued request's handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(Key);

impl Ticket {
    /// Returns a small index, which is unique among live tickets and reused afterwards.
    pub fn number(self) -> usize {
        self.0.index()
    }
}

/// Why a request was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    QueueFull,
    /// Pods of the revision cannot be started.
    StartFailed,
    /// Pods of the revision do not become ready in time.
    StartTimeout,
    RevisionRemoved,
    /// The process is shutting down and no longer queues requests.
    Draining,
}

/// The result of [`Admission::ask`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Send the request to the slot's pod.
    Go(Slot),
    /// Wait until the ticket is woken, then [`Admission::claim`].
    Wait(Ticket),
    Refuse(Refused),
}

/// The state of a ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    Pending,
    /// A slot was granted; the ticket is consumed.
    Go(Slot),
    /// The request was rejected; the ticket is consumed.
    Refused(Refused),
}

impl Claim {
    fn of(waiter: &Waiter) -> Claim {
        let Waiter { seq, arrived, .. } = *waiter;
        let is_pinned = waiter.pod.is_some();
        let lane = Some(waiter.lane);
        match waiter.outcome {
            Outcome::Waiting => Claim::Pending,
            Outcome::Granted { pod, by_pods_line } => {
                Claim::Go(Slot { pod, seq, arrived, lane, by_pods_line, is_pinned })
            }
            Outcome::Refused(why) => Claim::Refused(why),
        }
    }
}

/// The state of one limiter.
///
/// Fields that an unqueued request touches come first, to share a cache line: there can be 10,000 revisions.
#[derive(Debug)]
#[repr(C)]
pub struct Admission {
    /// The number of slots in use.
    running: usize,
    /// The number that the next request gets in the order of arrival.
    next_seq: u64,
    bounds: Bounds,
    /// The pods that were not removed, in the order in which they were added or arranged.
    pod_order: Vec<PodKey>,
    pods: Arena<Pod>,
    rule: Rule,
    /// Whether a pod may be ejected or the queue may be reordered. Every request tests both, so they share a flag.
    depends_on_time: bool,
    /// The latest time that a caller has given.
    now: Moment,
    queue: Queue,
    /// The round-robin position in `pod_order`.
    cursor: usize,
    /// The good responses of all pods minus their server errors, counted while some pod has a streak.
    response_balance: i64,
    /// The positions in `pod_order` of the pods in each [`Group`], so that no request has to look at every pod.
    groups: Groups,
    /// No ejection ends before this time.
    next_readmission: Moment,
    /// No pod's line is reordered after this time.
    pods_reordered_until: Moment,
    /// The pods that may need a poll for the sake of their pinned requests.
    to_poll: BTreeSet<PodKey>,
}

impl Admission {
    /// Creates a limiter without pods, so every request queues.
    pub fn new(bounds: Bounds, rule: Rule) -> Admission {
        Admission {
            bounds,
            rule,
            pods: Arena::default(),
            pod_order: Vec::new(),
            depends_on_time: false,
            now: Moment::MIN,
            queue: Queue::default(),
            running: 0,
            next_seq: 0,
            cursor: 0,
            response_balance: 0,
            groups: Groups::default(),
            next_readmission: Moment::MIN,
            pods_reordered_until: Moment::MIN,
            to_poll: BTreeSet::new(),
        }
    }

    /// Returns the number of slots that are available to a new request; `None` is unlimited.
    pub fn free(&self) -> Option<u64> {
        if self.queue.unpinned() > 0 {
            return Some(0);
        }
        Some(self.capacity()?.saturating_sub(self.running as u64))
    }

    /// Admits, queues or rejects a new request. `draw` is 64 random bits for the choice of pod.
    pub fn ask(&mut self, now: Moment, draw: u64) -> Verdict {
        if let Some(slot) = self.try_take(now, draw) {
            return Verdict::Go(slot);
        }
        self.enqueue(None, now)
    }

    /// Queues a new request for `pod`, or for any pod, if the queue has room.
    fn enqueue(&mut self, pod: Option<PodKey>, now: Moment) -> Verdict {
        if !self.has_room_for(1) {
            return Verdict::Refuse(Refused::QueueFull);
        }
        let seq = self.take_seq();
        Verdict::Wait(Ticket(self.queue.push(Waiter::new(seq, now, pod))))
    }

    /// Like [`Admission::ask`], for a known client. If the queue is full, a request from a client with few waiting
    /// requests displaces one from a client with many.
    pub fn ask_for(&mut self, client: IpAddr, now: Moment, draw: u64, woken: &mut Vec<Ticket>) -> Verdict {
        self.make_room_for(client, woken);
        let verdict = self.ask(now, draw);
        if let Verdict::Wait(ticket) = verdict {
            self.identify(ticket, client);
        }
        verdict
    }

    fn make_room_for(&mut self, client: IpAddr, woken: &mut Vec<Ticket>) {
        // Displacing one request makes no room if handbacks have put the queue over its bounds.
        let is_exactly_full = !self.has_room_for(1) && self.has_room_for(0);
        if is_exactly_full && let Some(key) = self.queue.displaced_by(client.into()) {
            self.queue.settle(key, Outcome::Refused(Refused::QueueFull));
            woken.push(Ticket(key));
        }
    }

    /// Records the client of a queued request, so that a client with many requests does not starve the others.
    pub fn identify(&mut self, ticket: Ticket, client: IpAddr) {
        self.queue.identify(ticket.0, client.into());
    }

    /// Records that a request which had to wait for its `slot` has got its whole response.
    pub fn note_served(&mut self, slot: Slot) {
        self.queue.waste(self.line_of(slot)).note_served();
    }

    /// Records that a client left before the end of its response, after its request had to wait for its `slot`.
    ///
    /// Do not call this for a request that met one of the proxy's timeouts, or whose client left while it was queued.
    pub fn note_departure(&mut self, slot: Slot, arrived: Moment, granted: Moment, now: Moment) {
        let line = self.line_of(slot);
        let has_waiters = line.map_or(self.queue.unpinned() > 0, |pod| self.queue.has_pinned(pod));
        let waste = self.queue.waste(line);
        waste.expire(now);
        waste.note_departure(granted.since(arrived), now.since(granted), now);
        // The departure may have begun a reordering, which must not outlast the queue.
        if !has_waiters {
            waste.note_empty_queue();
        }
        let Some(band) = waste.band() else { return };
        self.depends_on_time = true;
        if line.is_some() {
            self.pods_reordered_until = self.pods_reordered_until.max(band.expires);
        }
    }

    /// Returns the pod in whose line the slot's request has waited, or `None` for the shared line. One pod can waste
    /// all its slots while the others waste none, so each line has its own history.
    fn line_of(&self, slot: Slot) -> Option<PodKey> {
        (slot.is_pinned && self.holds(slot.pod)).then_some(slot.pod)
    }

    /// Returns true while the queue is reordered or a pod is ejected for server errors. The caller must then call
    /// [`Admission::advance`] before and after each change.
    #[inline]
    pub fn depends_on_time(&self) -> bool {
        self.depends_on_time
    }

    /// Sets the time, and ends the ejections and the reordering of the queue if their time is up.
    pub fn advance(&mut self, now: Moment, woken: &mut Vec<Ticket>) {
        self.now = self.now.max(now);
        self.queue.waste(None).expire(self.now);
        if self.count(Group::Ejected) > 0 {
            self.end_due_ejections();
            self.grant_free_slots(woken);
        }
        let is_reordered = self.queue.waste(None).band().is_some()
            || (self.queue.pinned() > 0 && self.now < self.pods_reordered_until);
        self.depends_on_time = is_reordered || self.count(Group::Ejected) > 0;
    }

    /// Takes a slot if one is free and the queue is empty. Never queues.
    pub fn try_take(&mut self, now: Moment, draw: u64) -> Option<Slot> {
        self.now = self.now.max(now);
        if self.queue.unpinned() > 0 || self.running >= self.bounds.places_max {
            return None;
        }
        let pod = self.choose_free_pod(draw)?;
        let seq = self.take_seq();
        Some(self.occupy_slot(pod, seq, now))
    }

    /// Takes a slot regardless of capacity, for the direct path, where pods enforce their own limits. The request is
    /// still counted, so that its pod is not stopped while it runs. Returns `None` if no pod is available.
    pub fn take_beyond_limit(&mut self, now: Moment, draw: u64) -> Option<Slot> {
        self.now = self.now.max(now);
        let pod = self.choose_among(Group::Available, Rule::LeastOfTwo, draw)?;
        let seq = self.take_seq();
        Some(self.occupy_slot(pod, seq, now))
    }

    /// Takes a second slot, at `pod`, for the request that holds `slot`. Returns `None` if that pod has no free slot.
    ///
    /// This serves session affinity. It ignores an ejection for server errors, because otherwise one client's failing
    /// requests could move the sessions of other clients.
    pub fn take_at(&mut self, pod: PodKey, slot: Slot) -> Option<Slot> {
        if !self.pods.get(pod.0)?.is_free() {
            return None;
        }
        Some(self.occupy_slot(pod, slot.seq, slot.arrived))
    }

    /// Polls a ticket. Any result but `Pending` consumes the ticket. An unknown ticket is refused as `RevisionRemoved`.
    pub fn claim(&mut self, ticket: Ticket) -> Claim {
        let claim = self.queue.get(ticket.0).map_or(Claim::Refused(Refused::RevisionRemoved), Claim::of);
        if claim != Claim::Pending {
            self.queue.remove(ticket.0);
        }
        claim
    }

    /// Cancels a ticket, and releases any slot that it was granted. If that was the last slot in use at a removed pod,
    /// the pod is dropped and its key is returned.
    pub fn abandon(&mut self, ticket: Ticket, woken: &mut Vec<Ticket>) -> Option<PodKey> {
        let waiter = self.queue.remove(ticket.0)?;
        let Claim::Go(slot) = Claim::of(&waiter) else {
            return waiter.pod.filter(|pod| self.drop_if_drained(*pod));
        };
        let is_pod_dropped = self.release(slot, woken);
        is_pod_dropped.then_some(slot.pod)
    }

    /// Frees a slot. Returns true if this was the last request of a removed pod, which is then dropped.
    pub fn release(&mut self, slot: Slot, woken: &mut Vec<Ticket>) -> bool {
        if let Some(lane) = slot.lane {
            self.queue.release(slot.by_pods_line.then_some(slot.pod), lane);
        }
        let is_removed = self.change_pod(slot.pod, |pod| {
            debug_assert!(pod.in_flight > 0, "a slot is given back once");
            pod.in_flight = pod.in_flight.saturating_sub(1);
            pod.removed
        });
        let Some(is_removed) = is_removed else {
            debug_assert!(false, "a slot is given back once");
            return false;
        };
        let is_pod_dropped = is_removed && self.drop_if_drained(slot.pod);
        self.running = self.running.saturating_sub(1);
        self.grant_slots_of(slot.pod, woken);
        is_pod_dropped
    }

    /// Frees the slot of a request that the pod returned unserved, and requeues the request at its old position.
    ///
    /// Suspend a failed pod first, or the request may get the same slot again. This can drop a removed pod; see
    /// [`Admission::holds`].
    pub fn hand_back(&mut self, slot: Slot, woken: &mut Vec<Ticket>) -> Ticket {
        self.requeue(slot, None, woken)
    }

    /// Requeues the slot's request for `pod`, or for any pod.
    fn requeue(&mut self, slot: Slot, pod: Option<PodKey>, woken: &mut Vec<Ticket>) -> Ticket {
        // The request is queued first, so that it competes for the slot that it frees.
        let key = self.queue.push(Waiter::new(slot.seq, slot.arrived, pod).again());
        self.release(slot, woken);
        Ticket(key)
    }

    /// Rejects every queued request and appends its ticket to `woken`. A pinned request's pod still serves, so that
    /// request is rejected only if the process drains.
    pub fn refuse_all(&mut self, why: Refused, woken: &mut Vec<Ticket>) {
        let mut refuse = |queue: &mut Queue, key| {
            queue.settle(key, Outcome::Refused(why));
            woken.push(Ticket(key));
        };
        while let Some(key) = self.queue.oldest_unpinned() {
            refuse(&mut self.queue, key);
        }
        if why == Refused::Draining {
            for key in Vec::from_iter(self.queue.all_lanes().flatten()) {
                refuse(&mut self.queue, key);
            }
        }
    }

    /// The number of queued requests.
    pub fn waiting(&self) -> usize {
        self.queue.unpinned() + self.queue.pinned()
    }

    /// The arrival time of the oldest queued request.
    pub fn oldest_since(&self) -> Option<Moment> {
        let fronts = self.queue.all_lanes().filter_map(|mut lane| self.queue.get(lane.next()?));
        fronts.map(|waiter| waiter.arrived).min()
    }

    /// The number of slots in use.
    pub fn running(&self) -> usize {
        self.running
    }

    /// Checks the module's invariants, for tests and simulation.
    ///
    /// # Errors
    /// Describes the violated invariant.
    pub fn check(&self) -> Result<(), String> {
        self.check_groups()?;
        if self.queue.unpinned() > 0 && self.count(Group::Free) > 0 {
            return Err(format!("{} wait while a slot is free", self.queue.unpinned()));
        }
        let waiters = || self.queue.all_lanes().flatten().filter_map(|key| self.queue.get(key));
        if waiters().filter_map(|waiter| waiter.pod).any(|pod| self.pods.get(pod.0).is_none_or(Pod::has_slot)) {
            return Err("a request waits for a pod that is gone or has a free slot".to_owned());
        }
        let newcomers = waiters().filter(|waiter| !waiter.has_queued_before).count();
        if newcomers > self.bounds.waiting_max {
            return Err(format!("{newcomers} newcomers wait, {} may", self.bounds.waiting_max));
        }
        let at_pods: usize = self.current_pods().map(|pod| pod.in_flight as usize).sum();
        if at_pods > self.running {
            return Err(format!("{at_pods} at listed pods, but {} run in all", self.running));
        }
        Ok(())
    }

    /// Returns whether the queue would be within its bounds with `more` additional requests.
    fn has_room_for(&self, more: usize) -> bool {
        let waiting = self.waiting() + more;
        waiting <= self.bounds.waiting_max && self.running + waiting <= self.bounds.places_max
    }

    fn take_seq(&mut self) -> u64 {
        let seq = self.next_seq;
        self.next_seq += 1;
        seq
    }

    fn occupy_slot(&mut self, pod: PodKey, seq: u64, arrived: Moment) -> Slot {
        self.change_pod(pod, |pod| pod.in_flight += 1);
        self.running += 1;
        Slot { pod, seq, arrived, lane: None, by_pods_line: false, is_pinned: false }
    }

    /// Grants the slots that `pod` may have gained, and then all other free ones.
    #[inline]
    fn grant_slots_of(&mut self, pod: PodKey, woken: &mut Vec<Ticket>) {
        while self.queue.has_pinned(pod) && self.grant_contested_slot(pod, woken).is_some() {}
        self.grant_free_slots(woken);
    }

    /// Grants free slots to waiting requests, while there are both. No request is pinned to a pod that has a free slot.
    #[inline]
    fn grant_free_slots(&mut self, woken: &mut Vec<Ticket>) {
        while self.queue.unpinned() > 0 && self.grant_one_slot(woken).is_some() {}
    }

    /// Grants a free slot to the next waiting request. Returns `None` if there is no slot for it.
    fn grant_one_slot(&mut self, woken: &mut Vec<Ticket>) -> Option<()> {
        // No caller supplies random bits here, so a hash stands in for them. `woken` grows with each grant, which
        // spreads consecutive waiters over the pods.
        let draw = self.next_seq.wrapping_add(woken.len() as u64).wrapping_mul(HASH_MULTIPLIER);
        let (pod, key) = match self.choose_free_pod(draw) {
            Some(pod) => (pod, self.queue.next(Contest::SHARED, self.now)?),
            None => self.ejected_pod_for_oldest(draw)?,
        };
        self.grant(key, pod, Contest::SHARED, woken)
    }

    #[inline]
    fn grant(&mut self, key: Key, pod: PodKey, contest: Contest, woken: &mut Vec<Ticket>) -> Option<()> {
        let &Waiter { seq, arrived, .. } = self.queue.get(key)?;
        self.queue.settle(key, Outcome::Granted { pod, by_pods_line: contest.pod.is_some() });
        self.occupy_slot(pod, seq, arrived);
        woken.push(Ticket(key));
        Some(())
    }
}
