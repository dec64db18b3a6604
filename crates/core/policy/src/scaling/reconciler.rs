//! The interface of a platform that applies bounds and scale-to-zero itself, as Knative's
//! PodAutoscaler reconciler does. It gets the raw decisions in place of [`model::service::Order`]s.

use crate::load::scrape::ScrapeError;
use crate::scaling::active::{Active, Activity};
use crate::scaling::decider::Status;
use model::revision::RevisionId;
use model::service::Path;

/// The autoscaler calls these methods under its own lock, so they must not block.
pub trait Reconciler: Send + Sync {
    /// Called when the autoscaler begins to scale a revision. Returns the state that the previous autoscaler left, or
    /// `None` if the revision has never been scaled.
    fn takeover(&self, revision: &RevisionId) -> Option<Takeover>;
    /// Called after every evaluation, with the last valid decision.
    fn decided(&self, revision: &RevisionId, decision: Status);
    /// Called after every scrape round.
    fn scraped(&self, revision: &RevisionId, error: Option<ScrapeError>);
}

/// The state in which the previous autoscaler left a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Takeover {
    /// Whether the revision is starting, active or idle.
    pub activity: Activity,
    /// The path last ordered.
    pub path: Path,
    /// The pods last ordered.
    pub replicas: u32,
}

impl Takeover {
    /// Returns the pods to keep for the first stable window. The load windows start empty and activators reconnect
    /// one by one, so the first decisions could mistake a busy revision for an idle one.
    pub fn held(&self) -> i32 {
        match self.activity.active() {
            Active::No(_) => 0,
            Active::Yes | Active::Starting(_) => i32::try_from(self.replicas).unwrap_or(i32::MAX),
        }
    }

    /// Returns a decision that keeps the revision as it is until stats arrive.
    ///
    /// The pod count is unknown (-1) if the activity and the last order disagree, because a wake-up may be under way.
    /// It is also unknown for a running revision without ready pods, because no stat might ever arrive to replace the
    /// decision.
    pub fn decision(&self, ready: u32) -> Status {
        let desired = match self.activity.active() {
            Active::No(_) if self.replicas == 0 => 0,
            Active::Yes | Active::Starting(_) if ready > 0 && self.replicas > 0 => self.held(),
            _ => -1,
        };
        // A negative excess keeps the activator in the path.
        let excess_burst_capacity = if self.path == Path::Direct { 0 } else { -1 };
        Status { desired, excess_burst_capacity }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scaling::active::{Idle, Starting};
    use model::moment::Moment;

    #[test]
    fn only_running_revisions_are_held_and_only_ready_ones_have_a_decision() {
        let idle = Active::No(Idle::NoTraffic);
        let starting = Active::Starting(Starting::Queued);
        for (active, replicas, ready, expected) in [
            (Active::Yes, 5, 1, (5, 5)),
            (starting, 5, 1, (5, 5)),
            (starting, 5, 0, (5, -1)),
            (idle, 1, 1, (0, -1)),
            (idle, 0, 0, (0, 0)),
        ] {
            let activity = Activity::restore(active, Moment::from_unix_millis(0), true);
            let takeover = Takeover { activity, path: Path::Activator, replicas };
            assert_eq!((takeover.held(), takeover.decision(ready).desired), expected, "{takeover:?}, {ready} ready");
        }
    }
}
