//! The pods of an [`Admission`]: how they are added, removed and suspended, and how many slots they have.
//!
//! A failing pod is kept from requests in one of two independent ways:
//! - It is *suspended* until the caller resumes it. [`Admission::eject_pod`], despite its name, suspends a pod.
//! - It is *ejected* for a while after a streak of server errors (`balance.rs`). Only this counts for
//!   [`Admission::is_ejected`].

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
    /// How many of the pod's latest responses in a row were errors of any kind, such as 429 or 503.
    pub(super) refusals: u8,
}

impl Pod {
    pub(super) fn new(capacity: Option<u32>, in_flight: u32) -> Pod {
        Pod { capacity, in_flight, share: None, suspended: false, removed: false, streak: None, refusals: 0 }
    }

    /// Returns whether the pod can take another request. This ignores an ejection for server errors.
    pub(super) fn is_free(&self) -> bool {
        self.has_slot() && !self.suspended && !self.removed
    }

    pub(super) fn has_slot(&self) -> bool {
        self.capacity.is_none_or(|capacity| self.in_flight < capacity) && !self.is_filled_by_others()
    }

    /// Returns whether this process uses its whole share, so that the pod's other slots belong to other activators.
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
        self.pod_order.push(key);
        self.grant_free_slots(woken);
        key
    }

    /// Stops routing to a pod, whose running requests continue. Returns whether the pod was idle, and so is gone.
    pub fn remove_pod(&mut self, key: PodKey) -> bool {
        self.pod_order.retain(|&other| other != key);
        let Some(pod) = self.pods.get_mut(key.0) else { return true };
        pod.removed = true;
        self.drop_if_drained(key)
    }

    /// Drops a removed pod that no request uses or waits for, and returns whether it did.
    #[cold]
    pub(super) fn drop_if_drained(&mut self, key: PodKey) -> bool {
        let is_idle = self.pods.get(key.0).is_some_and(|pod| pod.removed && pod.in_flight == 0);
        if !is_idle || self.queue.has_pinned(key) {
            return false;
        }
        self.pods.remove(key.0);
        true
    }

    /// Undoes a removal. The pod keeps its requests, and is neither suspended nor ejected. Returns false if the pod
    /// was already dropped, or was never removed.
    pub fn restore_pod(&mut self, key: PodKey, capacity: Option<u32>, woken: &mut Vec<Ticket>) -> bool {
        let Some(pod) = self.pods.get_mut(key.0).filter(|pod| pod.removed) else { return false };
        *pod = Pod::new(capacity, pod.in_flight);
        self.pod_order.push(key);
        self.grant_free_slots(woken);
        true
    }

    /// Sets the order in which pods are picked. Pods missing from `first` come last.
    pub fn arrange(&mut self, first: &[PodKey]) {
        let places: BTreeMap<PodKey, usize> = first.iter().copied().zip(0..).collect();
        self.pod_order.sort_by_key(|key| places.get(key).copied().unwrap_or(usize::MAX));
    }

    /// Changes a pod's capacity. Requests above a lowered limit continue.
    pub fn resize_pod(&mut self, key: PodKey, capacity: Option<u32>, woken: &mut Vec<Ticket>) {
        if let Some(pod) = self.pods.get_mut(key.0) {
            pod.capacity = capacity;
            pod.share = None;
        }
        self.grant_free_slots(woken);
    }

    /// Gives a pod no new requests until [`Admission::resume_pod`].
    pub fn suspend_pod(&mut self, key: PodKey) {
        if let Some(pod) = self.pods.get_mut(key.0) {
            pod.suspended = true;
        }
    }

    /// Suspends a pod if [`may_eject`] allows it. Returns false otherwise, or if the pod is already suspended.
    pub fn eject_pod(&mut self, key: PodKey, kind: FailureKind) -> bool {
        let suspended = self.current_pods().filter(|pod| pod.suspended).count();
        let is_allowed = may_eject(kind, self.pod_order.len(), suspended);
        let Some(pod) = self.pods.get_mut(key.0) else { return false };
        if !is_allowed || pod.suspended {
            return false;
        }
        pod.suspended = true;
        true
    }

    /// Returns whether a pod is suspended, and so gets no new requests.
    pub fn is_suspended(&self, key: PodKey) -> bool {
        self.pods.get(key.0).is_some_and(|pod| pod.suspended)
    }

    /// Returns whether a pod is ejected for its server errors.
    #[doc(hidden)]
    pub fn is_ejected(&self, key: PodKey) -> bool {
        self.pods.get(key.0).is_some_and(Pod::is_ejected)
    }

    /// Ends [`Admission::suspend_pod`].
    pub fn resume_pod(&mut self, key: PodKey, woken: &mut Vec<Ticket>) {
        if let Some(pod) = self.pods.get_mut(key.0) {
            pod.suspended = false;
        }
        self.grant_free_slots(woken);
    }

    /// Records that other activators have filled the pod. Call it before handing back the rejected request.
    ///
    /// This process's share shrinks to its requests at the pod, minus the rejected one. From then on, the pod gets a
    /// new request only when one of those requests ends.
    pub fn note_full(&mut self, key: PodKey) {
        if let Some(pod) = self.pods.get_mut(key.0) {
            pod.share = Some(pod.in_flight.saturating_sub(1));
        }
    }

    /// Records that a pod which other activators had filled now has `free` slots. They count toward this
    /// process's share, together with its requests at the pod.
    pub fn note_free(&mut self, key: PodKey, free: u32, woken: &mut Vec<Ticket>) {
        if let Some(pod) = self.pods.get_mut(key.0) {
            let share = pod.in_flight.saturating_add(free);
            let is_below_capacity = pod.capacity.is_some_and(|capacity| share < capacity);
            pod.share = is_below_capacity.then_some(share);
        }
        self.grant_free_slots(woken);
    }

    /// Returns whether to poll a pod for free slots, because requests are queued and other activators have filled it.
    pub fn is_worth_asking(&self, key: PodKey) -> bool {
        let Some(pod) = self.pods.get(key.0).filter(|pod| pod.is_filled_by_others()) else { return false };
        let serves_queue = !self.queue.is_empty() && !pod.removed && !pod.suspended;
        serves_queue || self.queue.has_pinned(key)
    }

    /// Returns whether the pod is still tracked. A removed pod is dropped when its last request ends.
    pub fn holds(&self, key: PodKey) -> bool {
        self.pods.get(key.0).is_some()
    }

    /// Returns the number of requests at a pod.
    pub fn in_flight(&self, key: PodKey) -> u32 {
        self.pods.get(key.0).map_or(0, |pod| pod.in_flight)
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
        self.pod_order.len()
    }

    /// Returns the pods that were not removed.
    pub(super) fn current_pods(&self) -> impl Iterator<Item = &Pod> {
        self.pod_order.iter().filter_map(|key| self.pods.get(key.0))
    }
}
