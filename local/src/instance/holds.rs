//! Keeps services awake until a time, whatever their load.

use super::actions::Actions;
use model::revision::RevisionId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// How often the holds are applied again, so that they end, and follow a service to its next revision.
const APPLY_EVERY: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Holder {
    /// `zeroscale wake`.
    Command,
    /// A container that runs without a pod.
    #[cfg_attr(not(feature = "compose"), expect(dead_code, reason = "only the engine's client finds one"))]
    Container,
}

/// The end of each hold, by service.
#[derive(Clone, Default)]
pub(crate) struct Holds(watch::Sender<BTreeMap<(Arc<str>, Holder), Instant>>);

impl Holds {
    /// Replaces the holder's earlier hold, and returns whether there was none. Zero ends it.
    pub(crate) fn set(&self, service: &Arc<str>, holder: Holder, time: Duration) -> bool {
        let mut is_new = false;
        self.0.send_modify(|all| is_new = all.insert((service.clone(), holder), Instant::now() + time).is_none());
        is_new
    }

    /// How long a command still holds the service.
    pub(crate) fn left(&self, service: &str) -> Option<Duration> {
        self.0.borrow().get(&(service.into(), Holder::Command))?.checked_duration_since(Instant::now())
    }

    /// Forgets the holds that have ended, and returns the services of the others.
    fn services(&self) -> BTreeSet<Arc<str>> {
        self.0.send_if_modified(|all| {
            all.retain(|_, until| *until > Instant::now());
            false
        });
        self.0.borrow().keys().map(|(service, _)| service.clone()).collect()
    }
}

/// Sleeps while there is no hold.
pub(crate) async fn run(actions: Actions) {
    let mut changes = actions.holds.0.subscribe();
    let mut kept: BTreeSet<RevisionId> = BTreeSet::new();
    loop {
        let services = actions.holds.services();
        let held = BTreeSet::from_iter(services.iter().flat_map(|service| actions.serving(service)));
        for id in held.union(&kept) {
            // This fails only during the shutdown.
            let _ = actions.pods.keep(id, held.contains(id)).await;
        }
        kept = held;
        let _ = timeout(if services.is_empty() { Duration::MAX } else { APPLY_EVERY }, changes.changed()).await;
    }
}
