//! Keeps the durations of a trace's requests, or a random sample of a large trace's.

use crate::load::Sample;
use crate::random::Random;

const SAMPLES_MAX: usize = 1_000_000;

pub(super) struct Durations {
    /// Each request's Unix time in milliseconds, and its duration in seconds.
    samples: Vec<(i64, f32)>,
    /// The share of the requests that is kept.
    kept: f64,
    random: Random,
    sum: f64,
    count: u64,
}

impl Default for Durations {
    fn default() -> Durations {
        Durations { samples: Vec::new(), kept: 1.0, random: Random::new(0), sum: 0.0, count: 0 }
    }
}

impl Durations {
    pub(super) fn add(&mut self, at: i64, duration: f64) {
        self.sum += duration;
        self.count += 1;
        if self.samples.len() == SAMPLES_MAX {
            self.samples.retain(|_| self.random.uniform() < 0.5);
            self.kept /= 2.0;
        }
        if self.random.uniform() < self.kept {
            self.samples.push((at, duration as f32));
        }
    }

    /// In seconds.
    pub(super) fn mean(&self) -> Option<f64> {
        (self.count > 0).then(|| self.sum / self.count as f64)
    }

    pub(super) fn is_sampled(&self) -> bool {
        self.kept < 1.0
    }

    /// The samples in order of arrival. `first` is the Unix second at which the trace begins.
    pub(super) fn finish(mut self, first: i64) -> Vec<Sample> {
        self.samples.sort_by_key(|(at, _)| *at);
        let sample = |(at, duration): (i64, f32)| Sample { second: (at.div_euclid(1000) - first) as u32, duration };
        self.samples.into_iter().map(sample).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_trace_is_sampled_evenly_and_keeps_its_mix() {
        let mut durations = Durations::default();
        for index in 0..3_000_000 {
            durations.add(index, if index % 2 == 0 { 1.0 } else { 9.0 });
        }
        let samples = durations.finish(0);
        assert!(samples.len() <= SAMPLES_MAX);
        let early = samples.iter().filter(|sample| sample.second < 1500).count();
        let long = samples.iter().filter(|sample| sample.duration > 1.0).count();
        for half in [early, long] {
            assert!((half as f64 / samples.len() as f64 - 0.5).abs() < 0.01, "{half} of {}", samples.len());
        }
    }
}
