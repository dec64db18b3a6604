//! Begins and ends a revision's wake-ups.
//!
//! The first request that finds no ready pod begins a wake-up, and later requests join it. The wake-up ends when a pod
//! becomes active, or when the platform gives up after a failed start.
//!
//! A pod is *ready* when the platform says so. It is *active* once this activator sends it requests, which in a cluster
//! may take a probe by the activator first.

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

/// The wake-up that a request waits for.
pub(super) struct JoinedWake {
    pub(super) wake: Arc<Wake>,
    /// Whether this request has begun the wake-up.
    pub(super) is_new: bool,
}

impl Revision {
    /// Returns whether no pod is ready or active.
    pub(crate) fn has_no_ready_pod(&self) -> bool {
        self.pods.is_empty() && !self.state.read().has_ready_pod
    }

    /// Returns whether the next request would begin a wake-up.
    pub(crate) fn is_asleep(&self) -> bool {
        self.has_no_ready_pod() && self.wakes.lock().current.is_none()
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

    /// Joins the current wake-up or begins one. Returns `None` if a pod is ready.
    pub(super) fn join_wake(&self) -> Option<JoinedWake> {
        let mut wakes = self.wakes.lock();
        // A pod may have become ready since the caller checked, and then nothing would end a new wake-up.
        if !self.has_no_ready_pod() {
            return None;
        }
        let is_new = wakes.current.is_none();
        let wake = wakes.current.get_or_insert_with(|| Arc::new(Wake::begin()));
        Some(JoinedWake { wake: wake.clone(), is_new })
    }

    /// Updates the current wake-up after the pods have changed. Returns the wake-up if an active pod has ended it.
    pub(super) fn advance_wake(&self, view: &ServiceView) -> Option<Arc<Wake>> {
        let mut wakes = self.wakes.lock();
        let wake = wakes.current.as_ref()?;
        let has_active_pod = !self.pods.is_empty();
        if !has_active_pod {
            if view.pods.iter().any(|pod| pod.is_starting()) {
                wake.mark_ordered();
            }
            if view.start_failure.is_some() {
                wakes.has_failed = true;
            } else if wakes.has_failed && has_given_up(view) {
                // The next request begins another wake-up.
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

/// Returns whether a platform that no longer reports a failed start has given up. If it were trying again, it would
/// list a pod that is starting or ready.
fn has_given_up(view: &ServiceView) -> bool {
    view.pods.iter().all(|pod| pod.is_leaving())
}
