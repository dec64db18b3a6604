//! Both sides of an *offer*: a request that an activator sends to a sidecar, which hands it back if the pod is full.
//!
//! The activator then *polls* the pod until it has a slot. A pod that direct callers keep full never has one. So each
//! offer and each poll says how long its request has waited, and the sidecar queues an offer whose turn has come.

use super::pods::Group;
use super::{Admission, PodKey, Refused, Ticket, Verdict};
use crate::admission::queue::{Contest, Waiter};
use model::moment::Moment;
use std::time::Duration;

/// The activator's side.
impl Admission {
    /// Records that others have filled the pod. Call it before handing back the rejected request.
    ///
    /// This process's share shrinks to its requests at the pod, minus the rejected one. From then on, the pod gets a
    /// new request only when one of those requests ends.
    pub fn note_full(&mut self, key: PodKey) {
        self.change_pod(key, |pod| pod.share = Some(pod.in_flight.saturating_sub(1)));
    }

    /// Records that a pod which others had filled now has `free` slots. They count toward this process's share,
    /// together with its requests at the pod.
    pub fn note_free(&mut self, key: PodKey, free: u32, woken: &mut Vec<Ticket>) {
        self.change_pod(key, |pod| {
            let share = pod.in_flight.saturating_add(free);
            let is_below_capacity = pod.capacity.is_some_and(|capacity| share < capacity);
            pod.share = is_below_capacity.then_some(share);
        });
        self.grant_slots_of(key, woken);
    }

    /// Returns whether to poll a pod for free slots, because requests are queued and others have filled it.
    pub(crate) fn is_worth_asking(&self, key: PodKey) -> bool {
        let Some(pod) = self.pods.get(key.0).filter(|pod| pod.is_filled_by_others()) else { return false };
        let serves_queue = self.queue.unpinned() > 0 && !pod.removed && !pod.suspended;
        serves_queue || self.queue.has_pinned(key)
    }

    /// Returns the pods that are worth asking and not polled yet. The caller must poll each of them for as long as
    /// [`Admission::continue_polling`] says.
    #[inline]
    pub fn begin_polling(&mut self) -> Vec<PodKey> {
        let has_pods_for_queue = self.queue.unpinned() > 0 && self.count(Group::Unpolled) > 0;
        if has_pods_for_queue || !self.to_poll.is_empty() { self.take_pods_to_poll() } else { Vec::new() }
    }

    fn take_pods_to_poll(&mut self) -> Vec<PodKey> {
        let mut keys = Vec::from_iter(std::mem::take(&mut self.to_poll));
        if self.queue.unpinned() > 0 {
            keys.extend(self.members(Group::Unpolled));
        }
        keys.retain(|key| {
            let begins = self.is_worth_asking(*key) && self.pods.get(key.0).is_some_and(|pod| !pod.is_polled);
            self.change_pod(*key, |pod| pod.is_polled |= begins);
            begins
        });
        keys
    }

    /// Returns how long the request has waited that would get the pod's next slot. `None` ends the polling.
    pub fn continue_polling(&mut self, key: PodKey, now: Moment) -> Option<Duration> {
        if !self.is_worth_asking(key) {
            self.change_pod(key, |pod| pod.is_polled = false);
            return None;
        }
        let pod = self.queue.has_pinned(key).then_some(key);
        let has_shared_line = pod.is_none() || self.pods.get(key.0)?.takes_unpinned();
        let next = self.queue.next(Contest { pod, has_shared_line }, now)?;
        Some(now.since(self.queue.get(next)?.arrived))
    }

    /// Returns whether a request with this slot could get one at another pod instead.
    pub fn has_free_pod_besides(&self, key: PodKey) -> bool {
        let is_free = self.pods.get(key.0).is_some_and(|pod| pod.has_slot() && pod.takes_unpinned());
        self.count(Group::Free) > usize::from(is_free)
    }
}

/// The sidecar's side.
impl Admission {
    /// Returns whether an offer that has `waited` at its activator goes before the direct requests that wait here.
    ///
    /// It is false while none waits. Activators that only compete with each other take whichever slot frees first.
    pub fn is_turn_of(&self, waited: Duration, now: Moment) -> bool {
        self.queue.is_turn_of(waited, now)
    }

    /// Like [`Admission::ask`], for an offer whose turn it is. It goes before all waiting requests but earlier offers.
    pub fn ask_first(&mut self, now: Moment) -> Verdict {
        if let Some(slot) = self.try_take(now, 0) {
            return Verdict::Go(slot);
        }
        if !self.has_room_for(1) {
            return Verdict::Refuse(Refused::QueueFull);
        }
        let lowest_seq = 0;
        Verdict::Wait(Ticket(self.queue.push(Waiter::new(lowest_seq, now, None).again())))
    }
}
