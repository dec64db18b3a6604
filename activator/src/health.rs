//! The response to the kubelet's probes. Knative uses one probe for readiness and liveness, so a lasting
//! failure restarts the process and loses its queue.

use crate::stats::websocket::Reach;
use model::compat::Compat;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

pub(crate) struct Health {
    compat: Compat,
    terminating: AtomicBool,
    /// The state of the connection to the autoscaler, if the health depends on it.
    reach: OnceLock<watch::Receiver<Reach>>,
}

impl Health {
    pub(crate) fn new(compat: Compat) -> Health {
        Health { compat, terminating: AtomicBool::new(false), reach: OnceLock::new() }
    }

    /// Fails all further probes.
    pub(crate) fn terminate(&self) {
        self.terminating.store(true, Ordering::Relaxed);
    }

    /// Makes the health depend on the connection to the autoscaler.
    pub(crate) fn follow(&self, reach: watch::Receiver<Reach>) {
        let _ = self.reach.set(reach);
    }

    /// Returns whether the autoscaler is connected, or `None` if the health does not follow that connection.
    pub(crate) fn is_connected_to_autoscaler(&self) -> Option<bool> {
        self.reach.get().map(|reach| *reach.borrow() == Reach::Up)
    }

    /// Returns why the activator should get no requests, or `None` if it is healthy.
    pub(crate) fn problem(&self) -> Option<&'static str> {
        if self.terminating.load(Ordering::Relaxed) {
            return Some("received SIGTERM from kubelet");
        }
        let reach = *self.reach.get()?.borrow();
        let is_healthy = match reach {
            Reach::NeverYet => false,
            // Only strict mode fails here. The default mode stays healthy, so that a two-minute outage of the
            // autoscaler does not restart every activator.
            Reach::Lost => self.compat != Compat::Strict,
            Reach::Up => true,
        };
        if is_healthy { None } else { Some("connection has not yet been established") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(compat: Compat, reach: Reach) -> bool {
        let health = Health::new(compat);
        health.follow(watch::channel(reach).1);
        health.problem().is_none()
    }

    #[test]
    fn a_lost_autoscaler_does_not_fail_liveness() {
        assert!(!seen(Compat::Better, Reach::NeverYet) && !seen(Compat::Strict, Reach::NeverYet));
        assert!(seen(Compat::Better, Reach::Lost) && !seen(Compat::Strict, Reach::Lost));
        assert!(seen(Compat::Better, Reach::Up) && seen(Compat::Strict, Reach::Up));
    }

    #[test]
    fn sigterm_makes_the_activator_unhealthy() {
        let health = Health::new(Compat::Better);
        assert_eq!(health.problem(), None);
        health.terminate();
        assert_eq!(health.problem(), Some("received SIGTERM from kubelet"));
    }
}
