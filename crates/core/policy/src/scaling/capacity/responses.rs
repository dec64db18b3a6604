//! The counts of responses and abandoned requests that a pod reports.

use std::time::Duration;

/// What became of a pod's requests since its last report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Responses {
    /// The requests that arrived.
    pub arrived: u32,
    /// The response heads from the app, other than server errors.
    pub responded: u32,
    /// The requests whose client left, or that timed out, before the response head.
    pub abandoned: u32,
    /// The shortest time to a response head in microseconds, or 0 if there was none. Late responses to abandoned
    /// requests count too.
    pub quickest_micros: u32,
}

impl Responses {
    pub fn is_idle(&self) -> bool {
        *self == Responses::default()
    }

    /// Counts a response head that took `micros`.
    pub fn note_response(&mut self, micros: u32) {
        self.add(Responses { responded: 1, quickest_micros: micros.max(1), ..Responses::default() });
    }

    /// Records the time of a response whose client had already left. For a pod that is far behind, such responses are
    /// the only measure of its response time.
    pub fn note_late_response(&mut self, took: Duration) {
        let micros = u32::try_from(took.as_micros()).unwrap_or(u32::MAX);
        self.add(Responses { quickest_micros: micros.max(1), ..Responses::default() });
    }

    pub(super) fn add(&mut self, other: Responses) {
        self.arrived = self.arrived.saturating_add(other.arrived);
        self.responded = self.responded.saturating_add(other.responded);
        self.abandoned = self.abandoned.saturating_add(other.abandoned);
        let measured = [self.quickest_micros, other.quickest_micros].into_iter().filter(|micros| *micros > 0);
        self.quickest_micros = measured.min().unwrap_or(0);
    }
}
