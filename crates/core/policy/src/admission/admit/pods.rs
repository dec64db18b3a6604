//! The pods of an [`Admission`]: how they are added, removed and suspended, and how many slots they have.
//!
//! A failing pod is kept from requests in one of two independent ways:
//! - It is *suspended* until the caller resumes it. [`Admission::eject_pod`], despite its name, suspends a pod.
//! - It is *ejected* for a while after a streak of server errors (`balance.rs`). Only this counts for
//!   [`Admission::is_ejected`].

use super::{Admission, PodKey, Ticket};
use crate::admission::eject::{FailureKind, may_eject};
use crate::admission::server_errors::Streak;
use crate::admission::subsets::{Subset, Subsets};
use std::collections::BTreeMap;

/// What the pods that were not removed are searched or counted by.
#[derive(Clone, Copy)]
pub(super) enum Group {
    /// Neither suspended nor ejected.
    Available,
    /// Available, and with a free slot.
    Free,
    /// Free but for an ejection.
    Spare,
    Suspended,
    Ejected,
    /// The pod's latest response was an error of any kind.
    Failing,
    /// Filled by others, and neither suspended nor polled.
    Unpolled,
}

const GROUPS: usize = Group::Unpolled as usize + 1;

pub(super) type Groups = Subsets<GROUPS>;

/// Change a pod through [`Admission::change_pod`], which keeps its groups current.
#[derive(Debug)]
pub(super) struct Pod {
    /// The concurrency limit; `None` is unlimited.
    pub(super) capacity: Option<u32>,
    pub(super) in_flight: u32,
    /// This process's share of the slots, while others fill the rest; `None` is the whole capacity.
    pub(super) share: Option<u32>,
    /// Whether the caller polls the pod for free slots.
    pub(super) is_polled: bool,
    /// Whether the pod gets no new requests until the caller resumes it.
    pub(super) suspended: bool,
    /// Whether the pod was removed. It is then kept only until its last request ends.
    pub(super) removed: bool,
    /// The pod's server errors since its last good response.
    pub(super) streak: Option<Box<Streak>>,
    /// How many of the pod's latest responses in a row were errors of any kind, such as 429 or 503.
    pub(super) refusals: u8,
    /// Its index in `pod_order`, unless it was removed.
    position: u32,
    /// The groups that list it, one bit for each.
    listed_in: u8,
}

impl Pod {
    pub(super) fn new(capacity: Option<u32>) -> Pod {
        Pod {
            capacity,
            in_flight: 0,
            share: None,
            is_polled: false,
            suspended: false,
            removed: false,
            streak: None,
            refusals: 0,
            position: 0,
            listed_in: 0,
        }
    }

    /// Returns the groups that it belongs to, one bit for each.
    #[inline]
    fn groups(&self) -> u8 {
        if self.removed {
            return 0;
        }
        let bit = |group: Group, is_member: bool| u8::from(is_member) << group as u8;
        let failing = bit(Group::Failing, self.refusals > 0);
        if self.suspended {
            return failing | bit(Group::Suspended, true) | bit(Group::Ejected, self.is_ejected());
        }
        let (state, with_slot) =
            if self.is_ejected() { (Group::Ejected, Group::Spare) } else { (Group::Available, Group::Free) };
        failing | bit(state, true) | bit(with_slot, self.has_slot()) | bit(Group::Unpolled, self.awaits_poll())
    }

    fn awaits_poll(&self) -> bool {
        self.is_filled_by_others() && !self.is_polled
    }

    /// Returns whether requests that are not pinned to the pod get its free slots.
    pub(super) fn takes_unpinned(&self) -> bool {
        !self.suspended && !self.removed && !self.is_ejected()
    }

    /// Returns whether the pod can take another request. This ignores an ejection for server errors.
    pub(super) fn is_free(&self) -> bool {
        self.has_slot() && !self.suspended && !self.removed
    }

    pub(super) fn has_slot(&self) -> bool {
        self.capacity.is_none_or(|capacity| self.in_flight < capacity) && !self.is_filled_by_others()
    }

    /// Returns whether this process uses its whole share, so that the pod's other slots belong to other callers.
    pub(super) fn is_filled_by_others(&self) -> bool {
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
        let key = PodKey(self.pods.insert(Pod::new(capacity)));
        self.append(key);
        self.grant_free_slots(woken);
        key
    }

    /// Gives a pod the last position.
    fn append(&mut self, key: PodKey) {
        let position = self.pod_order.len() as u32;
        self.pod_order.push(key);
        self.change_pod(key, |pod| {
            pod.position = position;
            pod.listed_in = 0;
        });
    }

    /// Gives the pods new positions.
    fn reorder(&mut self, change: impl FnOnce(&mut Vec<PodKey>)) {
        let mut order = std::mem::take(&mut self.pod_order);
        change(&mut order);
        self.groups = Groups::default();
        self.pod_order.reserve_exact(order.len());
        for key in order {
            self.append(key);
        }
    }

    /// Changes a pod, and moves it to the groups that it then belongs to. Returns `None` if the pod is gone.
    #[inline]
    pub(super) fn change_pod<T>(&mut self, key: PodKey, change: impl FnOnce(&mut Pod) -> T) -> Option<T> {
        let pod = self.pods.get_mut(key.0)?;
        let result = change(pod);
        let groups = pod.groups();
        if groups != pod.listed_in {
            self.groups.update(pod.position as usize, pod.listed_in, groups);
            pod.listed_in = groups;
        }
        if pod.awaits_poll() && self.queue.has_pinned(key) {
            self.to_poll.insert(key);
        }
        Some(result)
    }

    pub(super) fn group(&self, group: Group) -> Subset<'_, GROUPS> {
        self.groups.get(group as usize)
    }

    pub(super) fn count(&self, group: Group) -> usize {
        self.group(group).len()
    }

    pub(super) fn members(&self, group: Group) -> Vec<PodKey> {
        self.group(group).positions().map(|position| self.pod_order[position]).collect()
    }

    /// For [`Admission::check`].
    pub(super) fn check_groups(&self) -> Result<(), String> {
        for index in 0..GROUPS {
            let members = self.current_pods().enumerate().filter(|(_, pod)| pod.groups() & (1 << index) != 0);
            if !members.map(|(position, _)| position).eq(self.groups.get(index).positions()) {
                return Err(format!("group {index} lists other pods than its members"));
            }
        }
        Ok(())
    }

    /// Stops routing to a pod, whose running requests continue. Returns whether the pod was idle, and so is gone.
    pub fn remove_pod(&mut self, key: PodKey) -> bool {
        if self.change_pod(key, |pod| pod.removed = true).is_none() {
            return true;
        }
        self.reorder(|order| order.retain(|other| *other != key));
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
        self.queue.forget(key);
        true
    }

    /// Undoes a removal. The pod keeps its requests, and is neither suspended nor ejected. Returns false if the pod
    /// was already dropped, or was never removed.
    pub fn restore_pod(&mut self, key: PodKey, capacity: Option<u32>, woken: &mut Vec<Ticket>) -> bool {
        let Some(pod) = self.pods.get_mut(key.0).filter(|pod| pod.removed) else { return false };
        *pod = Pod { in_flight: pod.in_flight, is_polled: pod.is_polled, ..Pod::new(capacity) };
        self.append(key);
        self.grant_slots_of(key, woken);
        true
    }

    /// Sets the order in which pods are picked. Pods missing from `first` come last.
    pub fn arrange(&mut self, first: &[PodKey]) {
        let places: BTreeMap<PodKey, usize> = first.iter().copied().zip(0..).collect();
        self.reorder(|order| order.sort_by_cached_key(|key| places.get(key).copied().unwrap_or(usize::MAX)));
    }

    /// Changes a pod's capacity. Requests above a lowered limit continue.
    pub fn resize_pod(&mut self, key: PodKey, capacity: Option<u32>, woken: &mut Vec<Ticket>) {
        self.change_pod(key, |pod| {
            pod.capacity = capacity;
            pod.share = None;
        });
        self.grant_slots_of(key, woken);
    }

    /// Gives a pod no new requests until [`Admission::resume_pod`].
    pub fn suspend_pod(&mut self, key: PodKey) {
        self.change_pod(key, |pod| pod.suspended = true);
    }

    /// Suspends a pod if `may_eject` allows it. Returns false otherwise, or if the pod is already suspended.
    pub fn eject_pod(&mut self, key: PodKey, kind: FailureKind) -> bool {
        let is_allowed = may_eject(kind, self.pod_order.len(), self.count(Group::Suspended));
        if !is_allowed || !self.holds(key) || self.is_suspended(key) {
            return false;
        }
        self.suspend_pod(key);
        true
    }

    /// Returns whether a pod is suspended, and so gets no new requests.
    pub fn is_suspended(&self, key: PodKey) -> bool {
        self.pods.get(key.0).is_some_and(|pod| pod.suspended)
    }

    /// Returns whether a pod is ejected for its server errors.
    pub fn is_ejected(&self, key: PodKey) -> bool {
        self.pods.get(key.0).is_some_and(Pod::is_ejected)
    }

    /// Ends [`Admission::suspend_pod`].
    pub fn resume_pod(&mut self, key: PodKey, woken: &mut Vec<Ticket>) {
        self.change_pod(key, |pod| pod.suspended = false);
        self.grant_free_slots(woken);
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
