//! Begins and ends a revision's wake-ups.
//!
//! The first request that finds no pod begins a wake-up, and later requests join it. The wake-up ends when a pod takes
//! requests, or when the platform gives up after a failed start.

use crate::revision::Revision;
use crate::revision::wake::Wake;
use model::service::ServiceView;
use policy::admission::wake::{WakeHistory, retry_while_busy};
use runtime::clock;
use std::sync::Arc;
use std::time::Duration;

#[derive(Default)]
pub(super) struct Wakes {
    /// The wake-up that is under way.
    current: Option<Arc<Wake>>,
    /// Whether a start has failed during the current wake-up.
    has_failed: bool,
    history: WakeHistory,
}

impl Revision {
    /// Returns whether the revision has no active pod, and no ready pod that merely waits for the activator's probe.
    pub(crate) fn is_without_pods(&self) -> bool {
        self.pods.is_empty() && !self.state.read().has_ready_pod
    }

    /// Returns whether the next request would begin a wake-up.
    pub(crate) fn is_asleep(&self) -> bool {
        self.is_without_pods() && self.wakes.lock().current.is_none()
    }

    /// Returns how long the current wake-up has lasted.
    pub(crate) fn waking_for(&self) -> Option<Duration> {
        self.wakes.lock().current.as_ref().map(|wake| wake.elapsed())
    }

    /// Returns how long a client that is refused now should wait before it retries.
    pub(crate) fn retry_after(&self) -> Duration {
        let wakes = self.wakes.lock();
        if let Some(wake) = &wakes.current {
            return wakes.history.retry_while_waking(wake.elapsed());
        }
        let oldest_arrival = self.limiter.read(|admission| admission.oldest_since());
        let longest_wait = oldest_arrival.map_or(Duration::ZERO, |arrival| clock::now().since(arrival));
        retry_while_busy(longest_wait)
    }

    /// Joins the current wake-up or begins one. Returns whether this call began it, and the wake-up.
    pub(super) fn join_wake(&self) -> (bool, Option<Arc<Wake>>) {
        let mut wakes = self.wakes.lock();
        // A pod may have become ready since the caller checked, and then nothing would end a new wake-up.
        if !self.is_without_pods() {
            return (false, None);
        }
        let is_new = wakes.current.is_none();
        let wake = wakes.current.get_or_insert_with(|| Arc::new(Wake::begin()));
        (is_new, Some(wake.clone()))
    }

    /// Updates the current wake-up after the pods have changed. Returns the wake-up if a pod has completed it.
    pub(super) fn advance_wake(&self, view: &ServiceView) -> Option<Arc<Wake>> {
        let mut wakes = self.wakes.lock();
        let wake = wakes.current.as_ref()?;
        if self.pods.is_empty() {
            if view.pods.iter().any(|pod| pod.is_starting()) {
                wake.mark_ordered();
            }
            if view.trouble.is_some() {
                wakes.has_failed = true;
            } else if wakes.has_failed && view.pods.iter().all(|pod| pod.is_leaving()) {
                // The platform has given up, so the next request begins another wake-up.
                wakes.has_failed = false;
                wakes.current = None;
            }
            return None;
        }
        let app_start = view.ready_pods().next().and_then(|pod| pod.start_took);
        wake.mark_ready(app_start);
        let wake = wakes.current.take()?;
        wakes.has_failed = false;
        wakes.history.note(wake.took());
        Some(wake)
    }
}
