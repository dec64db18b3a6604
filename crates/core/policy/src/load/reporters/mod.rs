//! Tracks the pods and activators that report a revision's load, and fills in missing reports.
//!
//! For each report, the caller finds the sender with [`Reporters::hear`] and then calls
//! [`Reporters::record`]. That adds the load to the revision's windows, and keeps it as the sender's
//! last report. [`Reporters::fill`] uses the last reports to estimate the load of late reporters.
//!
//! A pod that sends its reports unasked is said to *push*. The other pods are scraped.

mod fill;
mod index;
mod reporter;
mod saved;
mod surplus;
#[cfg(test)]
mod tests;

pub(crate) use reporter::PUSHES;
pub use saved::{SavedReporter, SavedReporters};

use crate::load::collect::{Collection, Dropped};
use model::moment::Moment;
use model::service::{Pod, PodName};
use model::stat::Stat;
use reporter::{Adjustments, LastPush, Reporter};
use std::collections::{HashMap, HashSet};
use std::time::Duration;

/// The most reporters tracked per revision. Beyond this number, a new sender is tracked only if it is in the revision's
/// pod list. The report of an untracked sender still counts as load.
const REPORTERS_MAX: usize = 20_000;
/// The most removed pods that are remembered.
const REMOVED_MAX: usize = 64;
/// How long a removed pod is remembered, which is how long its final report may take to arrive.
const REMOVED_KEPT_FOR: Duration = Duration::from_secs(60);

/// The reporters of one revision.
// `list` comes first because every report reads it.
#[derive(Clone, Debug, Default, PartialEq)]
#[repr(C)]
pub struct Reporters {
    list: Vec<Reporter>,
    /// Recently removed pods, oldest first.
    removed: Vec<RemovedPod>,
    /// Each reporter's index in `list`; `None` while there are few reporters.
    by_name: Option<HashMap<PodName, usize>>,
}

/// A pod that has left the revision. It is remembered so that its final report does not add it as a new reporter.
#[derive(Clone, Debug, PartialEq)]
struct RemovedPod {
    name: PodName,
    last_push: LastPush,
    removed_at: Moment,
}

/// The sender of a report, as found by [`Reporters::hear`].
#[derive(Clone, Copy, Debug)]
pub struct Heard {
    /// The sender's index in the list; `None` if it is not tracked.
    index: Option<usize>,
    /// Whether the sender is a pod that has recently left the revision.
    is_removed: bool,
    /// Whether the sender is a pod that begins to push with this report. Such a pod may also have been scraped.
    pub begins: bool,
}

impl Heard {
    /// Returns the sender's index, which the next [`Reporters::hear`] takes as its hint.
    pub fn place(&self) -> Option<u32> {
        u32::try_from(self.index?).ok()
    }
}

impl Reporters {
    /// Finds the sender of a report that arrived at `now`, and records the push if the sender is a pod.
    ///
    /// `hint` is the sender's previous index, if known. For a new sender, `find_pod` returns the
    /// name from the revision's pod list, and a listed pod is tracked from now on. An unlisted sender
    /// is left for [`Reporters::record`] to track, and counts as an activator until a pod list names it.
    pub fn hear(
        &mut self,
        name: &PodName,
        hint: Option<u32>,
        now: Moment,
        find_pod: impl FnOnce() -> Option<PodName>,
    ) -> Heard {
        if let Some(index) = self.index_with_hint(name, hint) {
            let begins = self.list[index].last_push.record(now);
            return Heard { index: Some(index), is_removed: false, begins };
        }
        if let Some(pod) = self.removed.iter_mut().find(|pod| pod.name == *name) {
            let begins = pod.last_push.record(now);
            return Heard { index: None, is_removed: true, begins };
        }
        let Some(pod_name) = find_pod() else {
            return Heard { index: None, is_removed: false, begins: false };
        };
        let index = self.insert(Reporter { last_push: LastPush { at: now }, ..Reporter::new(&pod_name) });
        Heard { index: Some(index), is_removed: false, begins: true }
    }

    /// Records a report for the second that ended `at`. An `urgent` report is sent ahead of the next
    /// regular report, and announces requests that the regular report then omits.
    ///
    /// # Errors
    /// [`Dropped`] if the report is invalid; nothing is recorded then.
    pub fn record(
        &mut self,
        sender: Heard,
        at: Moment,
        stat: &Stat,
        urgent: bool,
        load: &mut Collection,
    ) -> Result<(), Dropped> {
        load.record(at, stat)?;
        let index = match sender.index {
            Some(index) => index,
            None => {
                if sender.is_removed || self.list.len() >= REPORTERS_MAX {
                    // The load counts, but the sender is not tracked.
                    return Ok(());
                }
                self.insert(Reporter::new(&stat.pod_name))
            }
        };
        let reporter = &mut self.list[index];
        if urgent {
            reporter.record_announcement(at, stat);
        } else {
            reporter.retract_estimate(at, load);
            reporter.record_report(at, stat);
        }
        Ok(())
    }

    /// Applies a new pod list. Stops tracking the pods that are only in `before`, and marks the
    /// reporters in `current` as pods.
    pub fn set_pods(&mut self, before: &[Pod], current: &[Pod], now: Moment) {
        if self.list.is_empty() && self.removed.is_empty() && before.is_empty() {
            return;
        }
        let current_names: HashSet<&str> = current.iter().map(|pod| &*pod.name).collect();
        // A pod that is listed again no longer counts as removed.
        self.removed.retain(|pod| !current_names.contains(&*pod.name));
        for pod in before.iter().filter(|pod| !current_names.contains(&*pod.name)) {
            self.remove_pod(&pod.name, now);
        }
        for pod in current {
            let Some(index) = self.index_of(&pod.name) else { continue };
            let reporter = &mut self.list[index];
            // Sharing the pod list's string lets lookups compare pointers.
            reporter.name = pod.name.clone();
            reporter.last_push.mark_as_pod();
        }
    }

    /// Returns whether `pod` has pushed its stats recently, and so needs no scrape.
    pub fn push(&self, pod: &str, now: Moment) -> bool {
        self.index_of(pod).is_some_and(|index| self.list[index].last_push.is_recent(now))
    }

    /// Returns when `pod` has last pushed its stats, while it is tracked.
    pub fn last_push(&self, pod: &str) -> Option<Moment> {
        let LastPush { at } = self.list[self.index_of(pod)?].last_push;
        (at > LastPush::NEVER.at).then_some(at)
    }

    /// Returns whether the sender is a tracked pod, rather than an activator.
    pub fn is_pod(&self, sender: &Heard) -> bool {
        self.get(sender).is_some_and(|reporter| reporter.last_push.is_pod())
    }

    /// Returns the sender's interned name, which later lookups match by pointer.
    pub fn name(&self, sender: &Heard) -> Option<&PodName> {
        self.get(sender).map(|reporter| &reporter.name)
    }

    /// Returns the requests in flight, including held requests, according to each reporter's last report. The sum is
    /// over `concurrency`, because a pod's `in_flight` repeats requests that an activator also reports.
    pub fn in_flight(&self) -> f64 {
        self.list.iter().map(|reporter| reporter.concurrency).sum::<f64>().max(0.0)
    }

    /// Returns the number of tracked reporters.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.list.len()
    }

    /// Returns the approximate heap usage, without the shared names.
    pub fn heap_bytes(&self) -> usize {
        let list_bytes = self.list.capacity() * size_of::<Reporter>();
        let adjustments = self.list.iter().filter(|reporter| reporter.adjustments.is_some()).count();
        let removed_bytes = self.removed.capacity() * size_of::<RemovedPod>();
        // A hash table has one control byte per bucket and is at most 7/8 full.
        let entries = self.by_name.as_ref().map_or(0, HashMap::capacity);
        let map_bytes = entries * (size_of::<(PodName, usize)>() + 1) * 8 / 7;
        list_bytes + adjustments * size_of::<Adjustments>() + map_bytes + removed_bytes
    }

    fn get(&self, sender: &Heard) -> Option<&Reporter> {
        self.list.get(sender.index?)
    }

    /// Stops tracking a pod, and remembers it as removed.
    fn remove_pod(&mut self, name: &PodName, now: Moment) {
        let mut last_push = match self.index_of(name) {
            Some(index) => self.remove(index).last_push,
            None => LastPush::NEVER,
        };
        last_push.mark_as_pod();
        if self.removed.len() == REMOVED_MAX {
            self.removed.remove(0);
        }
        self.removed.push(RemovedPod { name: name.clone(), last_push, removed_at: now });
    }

    /// Forgets the pods that were removed long ago, and frees their list once it is empty.
    fn expire_removed(&mut self, now: Moment) {
        if self.removed.capacity() > 0 {
            self.removed.retain(|pod| now.since(pod.removed_at) < REMOVED_KEPT_FOR);
            if self.removed.is_empty() {
                self.removed = Vec::new();
            }
        }
    }
}
