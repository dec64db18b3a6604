//! Carries a revision's state over from an earlier autoscaler.

use super::{Decider, keeps_at_least, ready, starting};
use model::compat::Compat;
use model::moment::Moment;
use policy::scaling::reconciler::Takeover;
use policy::scaling::saved::{Saved, SavedLoad, Use};
use policy::scaling::scale::{Memory, SavedMemory};
use policy::scaling::zero::ZeroState;

impl Decider {
    /// Exports the state for a restart.
    pub(crate) fn save(&mut self, now: Moment) -> Saved {
        Saved {
            at: now,
            load: SavedLoad::of(&mut self.collection, self.view.spec.windows.stable, now),
            memory: self.memory.save(),
            status: self.status,
            activity: *self.zero.activity(),
            ordered: self.own_order,
            path: self.path,
        }
    }

    /// Restores the parts of the saved state that are still fresh.
    pub(crate) fn restore(&mut self, saved: &Saved, now: Moment) {
        let spec = &self.view.spec;
        let usable = saved.use_of(spec.windows.stable, now);
        if usable == Use::Nothing {
            return;
        }
        self.zero = ZeroState::restore(saved.activity, saved.path, self.compat);
        self.path = saved.path;
        if usable == Use::Activity {
            // The load and the last decision are too old.
            return;
        }
        saved.load.put_into(&mut self.collection, saved.at, now);
        self.memory = Memory::restore(spec.scale.scale_down_delay, &saved.memory, self.compat);
        self.status = saved.status;
        self.own_order = saved.ordered;
        // The starting pods may have been ordered after the state was saved. The saved pod count stays in force until
        // stats arrive, so it is raised to include them.
        if self.compat == Compat::Better && starting(&self.view) > 0 {
            self.hold_pods(now);
            let pods = ready(&self.view) + starting(&self.view);
            self.own_order = self.own_order.max(Some(pods));
            self.status.desired = self.status.desired.max(self.memory.max_panic_pods());
        }
    }

    /// Continues where another autoscaler stopped, without that autoscaler's windows.
    pub(crate) fn take_over(&mut self, takeover: &Takeover, now: Moment) {
        self.zero = ZeroState::restore(takeover.activity, takeover.path, self.compat);
        self.path = takeover.path;
        self.own_order = Some(takeover.replicas);
        // The existing pods are kept by entering panic mode, which never scales down. Knative does the same for two or
        // more ready pods.
        let held_pods = takeover.held();
        let is_kept_anyway = self.compat == Compat::Better && keeps_at_least(&self.view, held_pods.unsigned_abs());
        let panic_since = if held_pods > 0 && !is_kept_anyway { Some(now) } else { None };
        let memory = SavedMemory { panic_since, max_panic_pods: held_pods, ..Default::default() };
        self.memory = Memory::restore(self.view.spec.scale.scale_down_delay, &memory, self.compat);
        if self.compat == Compat::Better {
            self.status = takeover.decision(ready(&self.view));
        }
    }

    /// Keeps the ready and the starting pods for a stable window, by entering panic mode. Reporters reconnect one
    /// by one, so the first decisions after a restart could otherwise mistake a busy revision for an idle one.
    pub(super) fn hold_pods(&mut self, now: Moment) {
        let pods = i32::try_from(ready(&self.view) + starting(&self.view)).unwrap_or(i32::MAX);
        if self.compat == Compat::Better && !keeps_at_least(&self.view, pods.unsigned_abs()) {
            let saved = self.memory.save();
            let held = SavedMemory { panic_since: Some(now), max_panic_pods: saved.max_panic_pods.max(pods), ..saved };
            self.memory = Memory::restore(self.memory.delay(), &held, self.compat);
        }
    }
}
