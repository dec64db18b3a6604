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

    /// Makes the link to the autoscaler part of the health.
    pub(crate) fn follow(&self, reach: watch::Receiver<Reach>) {
        let _ = self.reach.set(reach);
    }

    /// Whether the autoscaler is reached now; `None` where that is not known.
    pub(crate) fn reaches(&self) -> Option<bool> {
        self.reach.get().map(|reach| *reach.borrow() == Reach::Up)
    }

    /// Why it should get no requests, if it should not.
    pub(crate) fn problem(&self) -> Option<&'static str> {
        if self.terminating.load(Ordering::Relaxed) {
            return Some("received SIGTERM from kubelet");
        }
        let reach = *self.reach.get()?.borrow();
        let bad = match (reach, self.compat) {
            (Reach::NeverYet, _) => true,
            // Otherwise a two-minute autoscaler outage would restart every activator.
            (Reach::Lost, compat) => compat == Compat::Strict,
            (Reach::Up, _) => false,
        };
        bad.then_some("connection has not yet been established")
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
