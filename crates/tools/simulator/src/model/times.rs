//! Gives each request its duration, and each pod its start time.
//!
//! Both have random numbers of their own, so that every policy meets the same requests and pods.

use super::{STEPS, steps};
use crate::load::{SECONDS_MAX, Sample};
use crate::random::Random;
use crate::scenario::{Distribution, Durations, Scenario};

/// A step's requests get at most this many different durations, which bounds its cost at any rate.
const GROUPS_MAX: f64 = 32.0;
/// The shortest duration of a request, in seconds.
const DURATION_MIN: f64 = 0.001;
/// The longest, which outlasts every run.
const DURATION_MAX: f64 = SECONDS_MAX as f64;
const DURATION_STREAM: usize = 0;
const START_STREAM: usize = 1;

#[derive(Debug)]
pub(super) struct RequestTimes {
    durations: Durations,
    /// The mean duration in seconds.
    mean: f64,
    random: Random,
    /// The second of the last request, and how many that second has had.
    given: (u64, f64),
}

impl RequestTimes {
    pub(super) fn new(scenario: &Scenario) -> RequestTimes {
        RequestTimes {
            durations: scenario.variation.durations.clone(),
            mean: scenario.requests.duration,
            random: Random::stream(scenario.variation.seed, DURATION_STREAM),
            given: (0, 0.0),
        }
    }

    /// How many of a step's `requests` share a duration; `None` if all requests do.
    pub(super) fn group(&self, requests: f64) -> Option<f64> {
        (self.durations != Durations::Same).then(|| (requests / GROUPS_MAX).ceil().max(1.0))
    }

    /// The duration of the next `requests`, in steps.
    pub(super) fn next(&mut self, step: u64, requests: f64) -> f64 {
        let seconds = match &self.durations {
            Durations::Same => self.mean,
            Durations::Drawn(distribution) => distribution.draw(&mut self.random).unwrap_or(DURATION_MAX),
            Durations::Traced(samples) => {
                let second = step / STEPS;
                let before = if self.given.0 == second { self.given.1 } else { 0.0 };
                self.given = (second, before + requests);
                // The samples repeat if there are more requests.
                let samples = Sample::standing_for(samples, second);
                samples[before as usize % samples.len()].duration.into()
            }
        };
        seconds.clamp(DURATION_MIN, DURATION_MAX) * STEPS as f64
    }
}

#[derive(Debug)]
pub(super) struct StartTimes {
    /// The steps that a pod needs if it is bound now, unless they are drawn.
    pub(super) usual: u64,
    distribution: Option<Distribution>,
    random: Random,
    /// The steps that the first pod needs, until it is bound.
    first: Option<u64>,
    /// The step at which the first pod is ready. Others wait for the same download.
    not_before: u64,
}

impl StartTimes {
    pub(super) fn new(scenario: &Scenario) -> StartTimes {
        StartTimes {
            distribution: scenario.variation.starts.clone(),
            random: Random::stream(scenario.variation.seed, START_STREAM),
            first: scenario.variation.first_start.map(|time| steps(time.as_secs_f64())),
            ..StartTimes::default()
        }
    }

    /// The step at which a pod that is bound at `step` is ready.
    pub(super) fn ready_at(&mut self, step: u64) -> u64 {
        if let Some(first) = self.first.take() {
            self.not_before = step + first;
            return self.not_before;
        }
        let drawn = self.distribution.as_ref().and_then(|distribution| distribution.draw(&mut self.random));
        (step + drawn.map_or(self.usual, steps)).max(self.not_before)
    }
}

impl Default for StartTimes {
    /// Pods are ready at once.
    fn default() -> StartTimes {
        StartTimes { usual: 0, distribution: None, random: Random::new(0), first: None, not_before: 0 }
    }
}
