//! Measures the duration of a round of evaluations.

use metrics::{Gauge, gauge};
use std::time::{Duration, Instant};

/// How long the last round of decisions took.
const ROUND_SECONDS: &str = "zeroscale_autoscaler_tick_seconds";

/// The timing of one round of decisions over all revisions. Each tick begins a round.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tick {
    /// The number of the round, counted from 1.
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

/// The timing of the running round and of the last one.
#[derive(Default)]
pub(crate) struct Pace {
    last: Tick,
    running: Option<RunningRound>,
    gauge: Option<Gauge>,
}

struct RunningRound {
    began: Instant,
    tick: Tick,
}

impl Pace {
    pub(crate) fn last(&self) -> Tick {
        self.last
    }

    pub(crate) fn begin_round(&mut self) {
        let tick = Tick { number: self.last.number + 1, ..Tick::default() };
        self.running = Some(RunningRound { began: Instant::now(), tick });
    }

    /// Adds a slice of evaluations, which ran without a pause, to the running round.
    pub(crate) fn add_slice(&mut self, revisions: usize, took: Duration) {
        if let Some(RunningRound { tick, .. }) = &mut self.running {
            tick.revisions += revisions;
            tick.deciding += took;
            tick.longest = tick.longest.max(took);
        }
    }

    pub(crate) fn end_round(&mut self) {
        if let Some(RunningRound { began, mut tick }) = self.running.take() {
            tick.took = began.elapsed();
            self.last = tick;
            self.gauge.get_or_insert_with(|| gauge!(ROUND_SECONDS)).set(tick.took.as_secs_f64());
        }
    }
}
