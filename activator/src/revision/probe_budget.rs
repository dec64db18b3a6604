//! Bounds the probes in flight across all revisions, and counts the pods being probed.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The number of probes in flight that all revisions share.
const PROBES_MAX: usize = 192;
/// The number of further probes that are kept in reserve, so that one revision's unresponsive pods cannot starve the
/// other revisions.
const RESERVED_PROBES: usize = 64;
/// A revision may use the reserve while it has fewer probes than this in flight.
const RESERVED_PER_REVISION: usize = 8;

#[derive(Debug)]
pub(crate) struct ProbeBudget {
    /// The number of pods that all revisions are probing.
    pods: AtomicUsize,
    permits: Arc<Semaphore>,
    reserved: Arc<Semaphore>,
}

impl ProbeBudget {
    pub(crate) fn new() -> Arc<ProbeBudget> {
        Arc::new(ProbeBudget {
            pods: AtomicUsize::new(0),
            permits: Arc::new(Semaphore::new(PROBES_MAX)),
            reserved: Arc::new(Semaphore::new(RESERVED_PROBES)),
        })
    }

    /// Returns a handle through which one revision uses the budget.
    pub(crate) fn member(self: &Arc<ProbeBudget>) -> Member {
        Member { budget: self.clone(), pods: AtomicUsize::new(0), in_flight: Arc::default() }
    }
}

/// Permission to send one probe. Dropping it returns it to the budget.
#[derive(Debug)]
pub(crate) struct ProbePermit {
    _permit: OwnedSemaphorePermit,
    in_flight: Arc<AtomicUsize>,
}

impl Drop for ProbePermit {
    fn drop(&mut self) {
        self.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

/// One revision's use of the budget.
#[derive(Debug)]
pub(crate) struct Member {
    budget: Arc<ProbeBudget>,
    /// The number of pods that this revision is probing.
    pods: AtomicUsize,
    /// The number of this revision's probes in flight.
    in_flight: Arc<AtomicUsize>,
}

impl Member {
    /// Sets how many pods this revision is probing, and returns the total of all revisions.
    pub(crate) fn set_pods(&self, pods: usize) -> usize {
        let before = self.pods.swap(pods, Ordering::Relaxed);
        // Wrapping arithmetic lets one atomic addition apply a decrease as well as an increase.
        let change = pods.wrapping_sub(before);
        self.budget.pods.fetch_add(change, Ordering::Relaxed).wrapping_add(change)
    }

    /// Returns a permit, or `None` while the budget is used up.
    pub(crate) fn try_acquire(&self) -> Option<ProbePermit> {
        if self.may_use_reserve()
            && let Ok(permit) = self.budget.reserved.clone().try_acquire_owned()
        {
            return Some(self.track(permit));
        }
        let permit = self.budget.permits.clone().try_acquire_owned().ok()?;
        Some(self.track(permit))
    }

    /// Waits for a permit, first come first served. The semaphores are never closed, so the result is always `Some`.
    pub(crate) async fn acquire(&self) -> Option<ProbePermit> {
        let permit = if self.may_use_reserve() {
            tokio::select! {
                permit = self.budget.reserved.clone().acquire_owned() => permit,
                permit = self.budget.permits.clone().acquire_owned() => permit,
            }
        } else {
            self.budget.permits.clone().acquire_owned().await
        };
        permit.ok().map(|permit| self.track(permit))
    }

    fn may_use_reserve(&self) -> bool {
        self.in_flight.load(Ordering::Relaxed) < RESERVED_PER_REVISION
    }

    fn track(&self, permit: OwnedSemaphorePermit) -> ProbePermit {
        self.in_flight.fetch_add(1, Ordering::Relaxed);
        ProbePermit { _permit: permit, in_flight: self.in_flight.clone() }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.set_pods(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;
    use std::task::Poll;

    #[test]
    fn the_pods_of_all_revisions_are_counted_together() {
        let budget = ProbeBudget::new();
        let one = budget.member();
        let two = budget.member();
        assert_eq!((one.set_pods(3), two.set_pods(4), one.set_pods(1)), (3, 7, 5));
        drop(two);
        assert_eq!(one.set_pods(1), 1);
    }

    #[tokio::test]
    async fn probes_are_bounded_and_each_member_has_a_reserve() {
        let budget = ProbeBudget::new();
        let many = budget.member();
        let few = budget.member();
        let late = budget.member();
        let mut permits: Vec<ProbePermit> = std::iter::from_fn(|| many.try_acquire()).collect();
        assert_eq!(permits.len(), PROBES_MAX + RESERVED_PER_REVISION);
        let of_few: Vec<ProbePermit> = std::iter::from_fn(|| few.try_acquire()).collect();
        assert_eq!(of_few.len(), RESERVED_PER_REVISION);
        let mut first = pin!(many.acquire());
        let pending = std::future::poll_fn(|cx| Poll::Ready(first.as_mut().poll(cx).is_pending())).await;
        assert!(pending && late.try_acquire().is_some());
        permits.pop();
        assert!(few.try_acquire().is_none(), "the waiter gets the permit");
        let permit = first.await.unwrap();
        drop(permit);
        assert!(few.acquire().await.is_some());
    }
}
