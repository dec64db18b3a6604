//! Stabilisation, which keeps the pod count from flapping by taking recent proposals into account.

use model::moment::Moment;
use std::time::Duration;

/// Recent proposals, each with its time.
///
/// Kubernetes calls these proposals recommendations. A new proposal overwrites an expired proposal,
/// so the list stays short but is not in order of time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recommendations(pub Vec<(Moment, i32)>);

impl Recommendations {
    /// Stores the current count if there is no proposal yet, so that a restarted controller does
    /// not scale down for one window.
    pub fn begin(&mut self, current: i32, now: Moment) {
        if self.0.is_empty() {
            self.0.push((now, current));
        }
    }

    /// Stores `proposal`, and returns the highest proposal within `window`. This is the rule without a `behavior`.
    ///
    /// A proposal that is exactly one window old still counts. Kubernetes' two rules differ in this.
    pub fn highest(&mut self, proposal: i32, window: Duration, now: Moment) -> i32 {
        let mut highest = proposal;
        for &(at, replicas) in &self.0 {
            if at >= now - window {
                highest = highest.max(replicas);
            }
        }
        self.store(proposal, window, now);
        highest
    }

    /// Stores `proposal`, and returns the stabilised count. This is the rule with a `behavior`.
    ///
    /// The count rises only to the lowest proposal within `up_window`, and falls only to the highest
    /// proposal within `down_window`. A proposal that is exactly one window old no longer counts.
    pub fn stabilize(
        &mut self,
        current: i32,
        proposal: i32,
        up_window: Duration,
        down_window: Duration,
        now: Moment,
    ) -> i32 {
        let mut lowest = proposal;
        let mut highest = proposal;
        for &(at, replicas) in &self.0 {
            if at > now - up_window {
                lowest = lowest.min(replicas);
            }
            if at > now - down_window {
                highest = highest.max(replicas);
            }
        }
        self.store(proposal, up_window.max(down_window), now);
        current.clamp(lowest, highest)
    }

    fn store(&mut self, proposal: i32, window: Duration, now: Moment) {
        match self.0.iter_mut().rfind(|(at, _)| *at < now - window) {
            Some(expired) => *expired = (now, proposal),
            None => self.0.push((now, proposal)),
        }
    }
}
