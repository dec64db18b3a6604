//! Measures the duration of a round of evaluations.

use metrics::{Gauge, gauge};
use std::time::{Duration, Instant};

/// The time that one round of decisions for all revisions took.
const TICK: &str = "zeroscale_autoscaler_tick_seconds";

/// The last round of decisions over all revisions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tick {
    pub number: u64,
    /// Revisions evaluated.
    pub revisions: usize,
    /// Elapsed time, including recording stats and waiting for the platform to accept orders.
    pub took: Duration,
    /// Time spent on evaluations alone.
    pub deciding: Duration,
    /// The longest uninterrupted slice of evaluations, during which stats had to wait.
    pub longest: Duration,
}

#[derive(Default)]
pub(crate) struct Pace {
    last: Tick,
    now: Option<(Instant, Tick)>,
    gauge: Option<Gauge>,
}

impl Pace {
    pub(crate) fn last(&self) -> Tick {
        self.last
    }

    pub(crate) fn begin(&mut self) {
        let number = self.last.number + 1;
        self.now = Some((Instant::now(), Tick { number, ..Tick::default() }));
    }

    /// Adds a slice of evaluations to the running round.
    pub(crate) fn slice(&mut self, revisions: usize, took: Duration) {
        if let Some((_, tick)) = &mut self.now {
            tick.revisions += revisions;
            tick.deciding += took;
            tick.longest = tick.longest.max(took);
        }
    }

    pub(crate) fn end(&mut self) {
        if let Some((since, mut tick)) = self.now.take() {
            tick.took = since.elapsed();
            self.last = tick;
            self.gauge.get_or_insert_with(|| gauge!(TICK)).set(tick.took.as_secs_f64());
        }
    }
}
