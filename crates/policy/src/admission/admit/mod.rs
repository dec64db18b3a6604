//! Admission control: a FIFO queue in front of pods with concurrency limits.
//!
//! The sidecar uses it with a single pod (its app), the activator with all pods of a revision. A freed slot goes
//! straight to the oldest waiter, so new requests cannot overtake and there are no spurious wake-ups. The caller keeps
//! one waker per ticket.
//!
//! Invariants (see [`Admission::check`]):
//! - a pod has at most its capacity in flight, except just after the capacity is lowered;
//! - no request waits while an available pod has a free slot;
//! - each slot is returned exactly once: by [`Admission::release`], or by [`Admission::abandon`] if unclaimed.

#[cfg(test)]
mod tests;

use crate::eject::{FailureKind, may_eject};
use crate::list::{Arena, Key, List};
use crate::moment::Moment;
use crate::pick::{Candidate, Rule, pick};
use std::collections::BTreeMap;

/// Limits on the number of admitted requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Most queued requests.
    pub waiting_max: usize,
    /// Most running and queued requests together. The sidecar allows 11 times its concurrency limit.
    pub places_max: usize,
}

/// Names a pod of an [`Admission`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PodKey(Key);

/// A permit for one request at a pod. It must be released exactly once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slot {
    pub pod: PodKey,
    /// Arrival order and time, which restore the queue position after a handback.
    seq: u64,
    since: Moment,
}

/// A queued request's handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(Key);

impl Ticket {
    /// A small index, unique among live tickets and reused afterwards.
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

#[derive(Debug)]
struct Pod {
    /// Concurrency limit; `None` is unlimited.
    capacity: Option<u32>,
    in_flight: u32,
    /// This process's share of a pod that other activators have filled; `None` is the whole capacity.
    share: Option<u32>,
    /// The pod is ejected and gets no new requests.
    suspended: bool,
    /// The pod was removed, and is kept until its last request ends.
    removed: bool,
}

impl Pod {
    fn candidate(&self) -> Candidate {
        let has_slot = self.capacity.is_none_or(|capacity| self.in_flight < capacity) && !self.is_full_by_others();
        Candidate { in_flight: self.in_flight, free: has_slot && !self.suspended && !self.removed }
    }
}

impl Pod {
    fn is_full_by_others(&self) -> bool {
        self.share.is_some_and(|share| self.in_flight >= share)
    }
}

#[derive(Debug)]
struct Waiter {
    seq: u64,
    since: Moment,
    /// A pod returned the request unserved, so it may exceed the queue's bounds.
    handed_back: bool,
    outcome: Outcome,
}

#[derive(Debug)]
enum Outcome {
    Waiting,
    Granted(PodKey),
    Refused(Refused),
}

/// The state of one limiter.
///
/// Fields that an unqueued request touches come first, to share a cache line: there can be 10,000 revisions.
#[derive(Debug)]
#[repr(C)]
pub struct Admission {
    queue: List,
    running: usize,
    next_seq: u64,
    bounds: Bounds,
    /// Pods that were not removed, in the order in which they were added.
    order: Vec<PodKey>,
    pods: Arena<Pod>,
    rule: Rule,
    cursor: usize,
    candidates: Vec<Candidate>,
    waiters: Arena<Waiter>,
}

impl Admission {
    /// Creates a limiter without pods, so every request queues.
    pub fn new(bounds: Bounds, rule: Rule) -> Admission {
        Admission {
            bounds,
            rule,
            pods: Arena::default(),
            order: Vec::new(),
            waiters: Arena::default(),
            queue: List::default(),
            running: 0,
            next_seq: 0,
            cursor: 0,
            candidates: Vec::new(),
        }
    }

    /// Adds a pod with a concurrency limit (`None` is unlimited). Appends granted tickets to `woken`, oldest first.
    pub fn add_pod(&mut self, capacity: Option<u32>, woken: &mut Vec<Ticket>) -> PodKey {
        let key =
            PodKey(self.pods.insert(Pod { capacity, in_flight: 0, share: None, suspended: false, removed: false }));
        self.order.push(key);
        self.hand_out(woken);
        key
    }

    /// Stops routing to a pod; its requests continue. Returns true if it has none and is dropped immediately.
    pub fn remove_pod(&mut self, pod: PodKey) -> bool {
        self.order.retain(|&other| other != pod);
        match self.pods.get_mut(pod.0) {
            Some(state) if state.in_flight > 0 => {
                state.removed = true;
                false
            }
            Some(_) => self.pods.remove(pod.0).is_some(),
            None => true,
        }
    }

    /// Undoes a removal, keeping the pod's requests and clearing its ejection. Returns false if it was dropped.
    pub fn restore_pod(&mut self, pod: PodKey, capacity: Option<u32>, woken: &mut Vec<Ticket>) -> bool {
        let Some(state) = self.pods.get_mut(pod.0).filter(|state| state.removed) else { return false };
        *state = Pod { capacity, in_flight: state.in_flight, share: None, suspended: false, removed: false };
        self.order.push(pod);
        self.hand_out(woken);
        true
    }

    /// Sets the order in which pods are picked. Pods missing from `first` come last.
    pub fn arrange(&mut self, first: &[PodKey]) {
        let places: BTreeMap<PodKey, usize> = first.iter().copied().zip(0..).collect();
        self.order.sort_by_key(|pod| places.get(pod).copied().unwrap_or(usize::MAX));
    }

    /// Changes a pod's capacity. Requests above a lowered limit continue.
    pub fn resize_pod(&mut self, pod: PodKey, capacity: Option<u32>, woken: &mut Vec<Ticket>) {
        if let Some(state) = self.pods.get_mut(pod.0) {
            state.capacity = capacity;
            state.share = None;
        }
        self.hand_out(woken);
    }

    /// Gives a pod no new work until [`Admission::resume_pod`].
    pub fn suspend_pod(&mut self, pod: PodKey) {
        if let Some(state) = self.pods.get_mut(pod.0) {
            state.suspended = true;
        }
    }

    /// Suspends a pod if [`may_eject`] allows it. Returns false otherwise, or if the pod is already suspended.
    pub fn eject_pod(&mut self, pod: PodKey, kind: FailureKind) -> bool {
        let out = self.order.iter().filter_map(|key| self.pods.get(key.0)).filter(|pod| pod.suspended).count();
        let may = may_eject(kind, self.order.len(), out);
        match self.pods.get_mut(pod.0) {
            Some(state) if may && !state.suspended => {
                state.suspended = true;
                true
            }
            _ => false,
        }
    }

    /// True while a pod gets no new work.
    pub fn is_suspended(&self, pod: PodKey) -> bool {
        self.pods.get(pod.0).is_some_and(|pod| pod.suspended)
    }

    /// Ends [`Admission::suspend_pod`].
    pub fn resume_pod(&mut self, pod: PodKey, woken: &mut Vec<Ticket>) {
        if let Some(state) = self.pods.get_mut(pod.0) {
            state.suspended = false;
        }
        self.hand_out(woken);
    }

    /// Records that other activators have filled the pod. Call it before handing back the rejected request.
    ///
    /// The pod's share becomes our remaining requests there, so each one that ends admits the next.
    pub fn note_full(&mut self, pod: PodKey) {
        if let Some(state) = self.pods.get_mut(pod.0) {
            state.share = Some(state.in_flight.saturating_sub(1));
        }
    }

    /// Records that a full pod now has `free` slots.
    pub fn note_free(&mut self, pod: PodKey, free: u32, woken: &mut Vec<Ticket>) {
        if let Some(state) = self.pods.get_mut(pod.0) {
            let share = state.in_flight.saturating_add(free);
            state.share = Some(share).filter(|share| state.capacity.is_some_and(|capacity| *share < capacity));
        }
        self.hand_out(woken);
    }

    /// Whether to poll a pod for free slots: requests are queued, and other activators have filled it.
    pub fn is_worth_asking(&self, pod: PodKey) -> bool {
        let full = |pod: &Pod| !pod.removed && !pod.suspended && pod.is_full_by_others();
        !self.queue.is_empty() && self.pods.get(pod.0).is_some_and(full)
    }

    /// Slots available to a new request; `None` is unlimited.
    pub fn free(&self) -> Option<u64> {
        if !self.queue.is_empty() {
            return Some(0);
        }
        Some(self.capacity()?.saturating_sub(self.running as u64))
    }

    /// Admits, queues or rejects a new request. `draw` is 64 random bits for the choice of pod.
    pub fn ask(&mut self, now: Moment, draw: u64) -> Verdict {
        if self.running + self.queue.len() >= self.bounds.places_max {
            return Verdict::Refuse(Refused::QueueFull);
        }
        let seq = self.next_seq;
        if let Some(pod) = self.free_pod(draw) {
            self.next_seq += 1;
            return Verdict::Go(self.take(pod, seq, now));
        }
        if self.queue.len() >= self.bounds.waiting_max {
            return Verdict::Refuse(Refused::QueueFull);
        }
        self.next_seq += 1;
        let key = self.waiters.insert(Waiter { seq, since: now, handed_back: false, outcome: Outcome::Waiting });
        self.queue.push_back(&mut self.waiters, key);
        Verdict::Wait(Ticket(key))
    }

    /// Takes a slot if one is free and the queue is empty. Never queues.
    pub fn try_take(&mut self, now: Moment, draw: u64) -> Option<Slot> {
        if self.running + self.queue.len() >= self.bounds.places_max {
            return None;
        }
        let pod = self.free_pod(draw)?;
        let seq = self.next_seq;
        self.next_seq += 1;
        Some(self.take(pod, seq, now))
    }

    /// Takes a slot regardless of capacity, for the direct path, where pods enforce their own limits. The request is
    /// still counted, so that its pod is not stopped under it. `None` if no pod is available.
    pub fn take_beyond_limit(&mut self, now: Moment, draw: u64) -> Option<Slot> {
        self.note_candidates(|pod| Candidate { in_flight: pod.in_flight, free: !pod.suspended });
        let at = pick(Rule::LeastOfTwo, &self.candidates, &mut self.cursor, draw)?;
        let seq = self.next_seq;
        self.next_seq += 1;
        Some(self.take(self.order[at], seq, now))
    }

    /// A second slot, at `pod`, for the request that has `slot`; `None` unless that pod has a free one.
    pub fn take_at(&mut self, pod: PodKey, slot: Slot) -> Option<Slot> {
        self.pods.get(pod.0)?.candidate().free.then(|| self.take(pod, slot.seq, slot.since))
    }

    /// Polls a ticket. Any result but `Pending` consumes it.
    pub fn claim(&mut self, ticket: Ticket) -> Claim {
        let claim = match self.waiters.get(ticket.0) {
            None => return Claim::Refused(Refused::RevisionRemoved),
            Some(Waiter { outcome: Outcome::Waiting, .. }) => return Claim::Pending,
            Some(&Waiter { seq, since, outcome: Outcome::Granted(pod), .. }) => Claim::Go(Slot { pod, seq, since }),
            Some(&Waiter { outcome: Outcome::Refused(why), .. }) => Claim::Refused(why),
        };
        self.waiters.remove(ticket.0);
        claim
    }

    /// Cancels a ticket and passes on any slot it was granted. Returns the pod if this drops a removed one.
    pub fn abandon(&mut self, ticket: Ticket, woken: &mut Vec<Ticket>) -> Option<PodKey> {
        if let Some(Waiter { outcome: Outcome::Waiting, .. }) = self.waiters.get(ticket.0) {
            self.queue.unlink(&mut self.waiters, ticket.0);
        }
        match self.waiters.remove(ticket.0) {
            Some(Waiter { seq, since, outcome: Outcome::Granted(pod), .. }) => {
                self.release(Slot { pod, seq, since }, woken).then_some(pod)
            }
            _ => None,
        }
    }

    /// Frees a slot. Returns true if this was the last request of a removed pod, which is then dropped.
    pub fn release(&mut self, slot: Slot, woken: &mut Vec<Ticket>) -> bool {
        let Some(pod) = self.pods.get_mut(slot.pod.0) else {
            debug_assert!(false, "a slot is given back once");
            return false;
        };
        debug_assert!(pod.in_flight > 0, "a slot is given back once");
        pod.in_flight = pod.in_flight.saturating_sub(1);
        let dropped = pod.removed && pod.in_flight == 0;
        self.running = self.running.saturating_sub(1);
        if dropped {
            self.pods.remove(slot.pod.0);
        }
        self.hand_out(woken);
        dropped
    }

    /// Frees the slot of a request that the pod returned unserved, and requeues the request at its old position.
    ///
    /// Suspend a failed pod first, or the request may get the same slot again. This can drop a removed pod; see
    /// [`Admission::holds`].
    pub fn hand_back(&mut self, slot: Slot, woken: &mut Vec<Ticket>) -> Ticket {
        let waiter = Waiter { seq: slot.seq, since: slot.since, handed_back: true, outcome: Outcome::Waiting };
        let key = self.waiters.insert(waiter);
        let mut before = self.queue.front(&self.waiters);
        while let Some(at) = before {
            if self.waiters.get(at).is_some_and(|waiter| waiter.seq > slot.seq) {
                break;
            }
            before = self.queue.after(&self.waiters, at);
        }
        self.queue.insert_before(&mut self.waiters, key, before);
        self.release(slot, woken);
        Ticket(key)
    }

    /// Rejects every queued request and appends its ticket to `woken`.
    pub fn refuse_all(&mut self, why: Refused, woken: &mut Vec<Ticket>) {
        while let Some(key) = self.queue.pop_front(&mut self.waiters) {
            if let Some(waiter) = self.waiters.get_mut(key) {
                waiter.outcome = Outcome::Refused(why);
            }
            woken.push(Ticket(key));
        }
    }

    /// The number of queued requests.
    pub fn waiting(&self) -> usize {
        self.queue.len()
    }

    /// The arrival time of the oldest queued request.
    pub fn oldest_since(&self) -> Option<Moment> {
        self.queue.front(&self.waiters).and_then(|key| self.waiters.get(key)).map(|waiter| waiter.since)
    }

    /// The number of slots in use.
    pub fn running(&self) -> usize {
        self.running
    }

    /// False once a removed pod's last request has ended.
    pub fn holds(&self, pod: PodKey) -> bool {
        self.pods.get(pod.0).is_some()
    }

    /// Requests at one pod.
    pub fn in_flight(&self, pod: PodKey) -> u32 {
        self.pods.get(pod.0).map_or(0, |pod| pod.in_flight)
    }

    /// Total slots of all pods that were not removed; `None` is unlimited.
    pub fn capacity(&self) -> Option<u64> {
        let mut sum = 0u64;
        for pod in self.order.iter().filter_map(|key| self.pods.get(key.0)) {
            sum += u64::from(pod.capacity?);
        }
        Some(sum)
    }

    /// Pods that may be chosen, suspended ones included.
    pub fn pod_count(&self) -> usize {
        self.order.len()
    }

    /// Checks the module's invariants, for tests and simulation.
    ///
    /// # Errors
    /// Describes the violated invariant.
    pub fn check(&self) -> Result<(), String> {
        let held = self.order.iter().filter_map(|key| self.pods.get(key.0));
        if !self.queue.is_empty() && held.clone().any(|pod| pod.candidate().free) {
            return Err(format!("{} wait while a slot is free", self.queue.len()));
        }
        let newcomers = self.queued().filter(|waiter| !waiter.handed_back).count();
        if newcomers > self.bounds.waiting_max {
            return Err(format!("{newcomers} newcomers wait, {} may", self.bounds.waiting_max));
        }
        let on_listed: usize = held.map(|pod| pod.in_flight as usize).sum();
        if on_listed > self.running {
            return Err(format!("{on_listed} at listed pods, but {} run in all", self.running));
        }
        Ok(())
    }

    /// The queued requests, oldest first.
    fn queued(&self) -> impl Iterator<Item = &Waiter> {
        let first = self.queue.front(&self.waiters);
        let keys = std::iter::successors(first, |&key| self.queue.after(&self.waiters, key));
        keys.filter_map(|key| self.waiters.get(key))
    }

    fn take(&mut self, pod: PodKey, seq: u64, since: Moment) -> Slot {
        if let Some(state) = self.pods.get_mut(pod.0) {
            state.in_flight += 1;
        }
        self.running += 1;
        Slot { pod, seq, since }
    }

    /// Picks a pod for a new request, unless that would overtake the queue.
    fn free_pod(&mut self, draw: u64) -> Option<PodKey> {
        if !self.queue.is_empty() { None } else { self.choose(draw) }
    }

    fn choose(&mut self, draw: u64) -> Option<PodKey> {
        // The common case: the sidecar, and most local services.
        if let [only] = self.order[..] {
            return self.pods.get(only.0).filter(|pod| pod.candidate().free).map(|_| only);
        }
        self.note_candidates(Pod::candidate);
        let at = pick(self.rule, &self.candidates, &mut self.cursor, draw)?;
        Some(self.order[at])
    }

    fn note_candidates(&mut self, of: impl Fn(&Pod) -> Candidate) {
        self.candidates.clear();
        let none = Candidate { in_flight: 0, free: false };
        self.candidates.extend(self.order.iter().map(|key| self.pods.get(key.0).map_or(none, &of)));
    }

    fn hand_out(&mut self, woken: &mut Vec<Ticket>) {
        while !self.queue.is_empty() {
            // The sequence number stands in for a random draw, which spreads consecutive waiters over the pods.
            let draw = self.next_seq.wrapping_add(woken.len() as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15);
            let Some(pod) = self.choose(draw) else { return };
            let Some(key) = self.queue.pop_front(&mut self.waiters) else { return };
            let Some(waiter) = self.waiters.get_mut(key) else { return };
            waiter.outcome = Outcome::Granted(pod);
            let seq = waiter.seq;
            let since = waiter.since;
            self.take(pod, seq, since);
            woken.push(Ticket(key));
        }
    }
}
