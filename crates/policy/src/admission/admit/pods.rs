//! The pods of an [`Admission`]: how they are added, removed and suspended, and how many slots they have.

use super::{Admission, PodKey, Ticket};
use crate::admission::eject::{FailureKind, may_eject};
use crate::admission::server_errors::Streak;
use std::collections::BTreeMap;

#[derive(Debug)]
pub(super) struct Pod {
    /// The concurrency limit; `None` is unlimited.
    capacity: Option<u32>,
    pub(super) in_flight: u32,
    /// This process's share of the slots, while other activators fill the rest; `None` is the whole capacity.
    share: Option<u32>,
    /// Whether the pod gets no new requests until the caller resumes it.
    pub(super) suspended: bool,
    /// Whether the pod was removed. It is then kept only until its last request ends.
    pub(super) removed: bool,
    /// The pod's server errors since its last good response.
    pub(super) streak: Option<Box<Streak>>,
}

impl Pod {
    fn new(capacity: Option<u32>, in_flight: u32) -> Pod {
        Pod { capacity, in_flight, share: None, suspended: false, removed: false, streak: None }
    }

    /// Returns whether the pod can take another request. This ignores an ejection for server errors.
    pub(super) fn is_free(&self) -> bool {
        let has_slot = self.capacity.is_none_or(|capacity| self.in_flight < capacity) && !self.is_filled_by_others();
        has_slot && !self.suspended && !self.removed
    }

    /// Returns whether other activators use all the slots that this process does not.
    fn is_filled_by_others(&self) -> bool {
        self.share.is_some_and(|share| self.in_flight >= share)
    }

    /// Returns whether the pod is ejected for server errors.
    pub(super) fn is_ejected(&self) -> bool {
        self.streak.as_ref().is_some_and(|streak| streak.is_ejected())
    }
}

impl Admission {
    /// Adds a pod with a concurrency limit (`None` is unlimited).
    pub fn add_pod(&mut self, capacity: Option<u32>, woken: &mut Vec<Ticket>) -> PodKey {
        let key = PodKey(self.pods.insert(Pod::new(capacity, 0)));
        self.order.push(key);
        self.hand_out(woken);
        key
    }

    /// Stops routing to a pod, whose running requests continue. Returns true if it has none, and is dropped at once.
    pub fn remove_pod(&mut self, pod: PodKey) -> bool {
        self.order.retain(|&other| other != pod);
        let Some(state) = self.pods.get_mut(pod.0) else { return true };
        if state.in_flight > 0 {
            state.removed = true;
            return false;
        }
        self.pods.remove(pod.0);
        true
    }

    /// Undoes a removal, keeping the pod's requests and clearing its ejection. Returns false if the pod
    /// was already dropped, or was never removed.
    pub fn restore_pod(&mut self, pod: PodKey, capacity: Option<u32>, woken: &mut Vec<Ticket>) -> bool {
        let Some(state) = self.pods.get_mut(pod.0).filter(|state| state.removed) else { return false };
        *state = Pod::new(capacity, state.in_flight);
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

    /// Gives a pod no new requests until [`Admission::resume_pod`].
    pub fn suspend_pod(&mut self, pod: PodKey) {
        if let Some(state) = self.pods.get_mut(pod.0) {
            state.suspended = true;
        }
    }

    /// Suspends a pod if [`may_eject`] allows it. Returns false otherwise, or if the pod is already suspended.
    pub fn eject_pod(&mut self, pod: PodKey, kind: FailureKind) -> bool {
        let suspended = self.current_pods().filter(|pod| pod.suspended).count();
        let is_allowed = may_eject(kind, self.order.len(), suspended);
        let Some(state) = self.pods.get_mut(pod.0) else { return false };
        if !is_allowed || state.suspended {
            return false;
        }
        state.suspended = true;
        true
    }

    /// Returns whether a pod is suspended, and so gets no new requests.
    pub fn is_suspended(&self, pod: PodKey) -> bool {
        self.pods.get(pod.0).is_some_and(|pod| pod.suspended)
    }

    /// Returns whether a pod is ejected for its server errors.
    #[doc(hidden)]
    pub fn is_ejected(&self, pod: PodKey) -> bool {
        self.pods.get(pod.0).is_some_and(Pod::is_ejected)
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
    /// This process's share of the pod shrinks to the other requests that it has there. From then on, the pod gets a
    /// new request only when one of those ends.
    pub fn note_full(&mut self, pod: PodKey) {
        if let Some(state) = self.pods.get_mut(pod.0) {
            state.share = Some(state.in_flight.saturating_sub(1));
        }
    }

    /// Records that a full pod now has `free` slots.
    pub fn note_free(&mut self, pod: PodKey, free: u32, woken: &mut Vec<Ticket>) {
        if let Some(state) = self.pods.get_mut(pod.0) {
            let share = state.in_flight.saturating_add(free);
            let is_partial = state.capacity.is_some_and(|capacity| share < capacity);
            state.share = is_partial.then_some(share);
        }
        self.hand_out(woken);
    }

    /// Returns whether to poll a pod for free slots, because requests are queued and other activators have filled it.
    pub fn is_worth_asking(&self, pod: PodKey) -> bool {
        if self.queue.is_empty() {
            return false;
        }
        self.pods.get(pod.0).is_some_and(|pod| !pod.removed && !pod.suspended && pod.is_filled_by_others())
    }

    /// Returns whether the pod is still tracked. A removed pod is dropped when its last request ends.
    pub fn holds(&self, pod: PodKey) -> bool {
        self.pods.get(pod.0).is_some()
    }

    /// Returns the number of requests at a pod.
    pub fn in_flight(&self, pod: PodKey) -> u32 {
        self.pods.get(pod.0).map_or(0, |pod| pod.in_flight)
    }

    /// Returns the total slots of all pods that were not removed; `None` is unlimited.
    pub fn capacity(&self) -> Option<u64> {
        let mut sum = 0u64;
        for pod in self.current_pods() {
            sum += u64::from(pod.capacity?);
        }
        Some(sum)
    }

    /// Returns the number of pods that were not removed, including suspended pods.
    pub fn pod_count(&self) -> usize {
        self.order.len()
    }

    /// Returns the pods that were not removed.
    pub(super) fn current_pods(&self) -> impl Iterator<Item = &Pod> {
        self.order.iter().filter_map(|key| self.pods.get(key.0))
    }
}
