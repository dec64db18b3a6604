//! Stabilisation: recent proposals hold the count against flapping.

use model::moment::Moment;
use std::time::Duration;

/// Recent proposals with their times. Expired slots are reused, so the list is not in order, and
/// the longest window bounds its length.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recommendations(pub Vec<(Moment, i32)>);

impl Recommendations {
    /// Stores the current count as the first recommendation, so that a restarted controller does
    /// not scale down for one window.
    pub fn begin(&mut self, current: i32, now: Moment) {
        if self.0.is_empty() {
            self.0.push((now, current));
        }
    }

    /// Without a `behavior`: the highest proposal of the window, whose far end is included.
    pub fn highest(&mut self, proposal: i32, window: Duration, now: Moment) -> i32 {
        let recent = self.0.iter().filter(|(at, _)| *at >= now - window);
        let highest = recent.fold(proposal, |highest, &(_, replicas)| highest.max(replicas));
        self.store(proposal, window, now);
        highest
    }

    /// With a `behavior`: `current`, moved only as far as all proposals of the direction's window
    /// agree. The far end of a window is excluded.
    pub fn stabilize(&mut self, current: i32, proposal: i32, up: Duration, down: Duration, now: Moment) -> i32 {
        let within = |window| self.0.iter().filter(move |(at, _)| *at > now - window).map(|&(_, replicas)| replicas);
        let lowest = within(up).fold(proposal, i32::min);
        let highest = within(down).fold(proposal, i32::max);
        self.store(proposal, up.max(down), now);
        current.clamp(lowest, highest)
    }

    fn store(&mut self, proposal: i32, window: Duration, now: Moment) {
        match self.0.iter_mut().rfind(|(at, _)| *at < now - window) {
            Some(expired) => *expired = (now, proposal),
            None => self.0.push((now, proposal)),
        }
    }
}
