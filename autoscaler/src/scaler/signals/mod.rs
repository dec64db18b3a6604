//! How the sources of CPU, memory and trigger readings reach the deciders.

#[cfg(test)]
mod tests;

use super::Autoscaler;
use super::decider::Input;
use model::compat::Compat;
use model::moment::Moment;
use model::revision::RevisionId;
use policy::signal::{Reading, SignalSpec, Signals};
use std::sync::Arc;

impl Autoscaler {
    /// Sets or clears a revision's signals. They stay until they are cleared, even while no
    /// snapshot lists the revision. Strict mode ignores them.
    ///
    /// Call this before publishing the revision, or its first decision will see only requests.
    pub fn set_signals(&self, revision: &RevisionId, spec: Option<Arc<SignalSpec>>, now: Moment) {
        if self.config.compat == Compat::Strict {
            return;
        }
        let mut deciders = self.deciders.lock();
        if let Some(decider) = deciders.get_mut(revision) {
            if decider.signals.as_ref().map(|signals| &signals.spec) != spec.as_ref() {
                self.tap.pass(decider, &Input::Signals(spec.as_ref()), now);
            }
            return;
        }
        match (deciders.unclaimed.get_mut(revision), spec) {
            (Some(signals), Some(spec)) => signals.configure(spec, now),
            (None, Some(spec)) => _ = deciders.unclaimed.insert(revision.clone(), Signals::new(spec, now).into()),
            (_, None) => _ = deciders.unclaimed.remove(revision),
        }
    }

    /// Stores a reading for the next decision. One that wakes the revision makes it due at once:
    /// [`run`](super::run) then decides, and a simulation calls [`Autoscaler::decide`].
    pub fn observe(&self, revision: &RevisionId, reading: &Reading, now: Moment) {
        let mut deciders = self.deciders.lock();
        if let Some(signals) = deciders.unclaimed.get_mut(revision) {
            return signals.observe(reading, 0, now);
        }
        let Some(decider) = deciders.get_mut(revision).filter(|decider| decider.signals.is_some()) else { return };
        let was_woken = decider.is_woken_by_trigger(now);
        self.tap.pass(decider, &Input::Reading(reading), now);
        if !was_woken && decider.is_woken_by_trigger(now) {
            deciders.again(revision);
            self.work_due.notify_one();
        }
    }
}
