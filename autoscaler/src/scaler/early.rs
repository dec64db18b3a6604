//! Load that an activator reported ahead of its next regular report.
//!
//! The windows count it at once, and the next report leaves it out, so 20 waiting
//! requests are stored as `20 0 20`. `why` shows the load in the second that it
//! belongs to (`0 20 20`), which has the same sum.

use model::moment::Moment;
use model::revision::Metric;
use model::stat::Stat;

/// How long early reports are kept: the span of the sparkline in `why`.
const SECONDS_MAX: usize = 60;

/// The second and the load of recent early reports.
#[derive(Clone, Debug, Default)]
pub(crate) struct EarlyReports(Vec<(i64, f64)>);

impl EarlyReports {
    pub(crate) fn add(&mut self, at: Moment, stat: &Stat, metric: Metric) {
        let load = match metric {
            Metric::Concurrency => stat.average_concurrency,
            Metric::Rps => stat.request_count,
        };
        if let Some((_, sum)) = self.0.iter_mut().find(|(second, _)| *second == at.unix_seconds()) {
            *sum += load;
        } else if self.0.len() <= SECONDS_MAX {
            self.0.push((at.unix_seconds(), load));
        }
    }

    pub(crate) fn expire(&mut self, now: Moment) {
        self.0.retain(|(second, _)| second.abs_diff(now.unix_seconds()) <= SECONDS_MAX as u64);
        self.0.shrink_to_fit();
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        self.0.capacity() * size_of::<(i64, f64)>()
    }

    /// Moves each early load to the following second, once that has a report.
    /// The last of `samples` is the second of `now`.
    pub(crate) fn correct(&self, mut samples: Vec<Option<f64>>, now: Moment) -> Vec<Option<f64>> {
        for (second, load) in &self.0 {
            let Ok(next) = usize::try_from(samples.len() as i64 + second - now.unix_seconds()) else { continue };
            let Some(Some(sample)) = samples.get_mut(next) else { continue };
            *sample += load;
            if let Some(Some(sample)) = samples[..next].last_mut() {
                *sample -= load;
            }
        }
        samples
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_leaves_no_hole_in_the_following_second() {
        let at = |second: i64| Moment::from_unix_millis(second * 1000 + 300);
        let mut early = EarlyReports::default();
        for (second, average_concurrency) in [(10, 1.0), (10, 19.0), (12, 25.0), (14, 30.0)] {
            let stat = Stat {
                pod_name: "activator".into(),
                average_concurrency,
                average_proxied_concurrency: 0.0,
                request_count: 0.0,
                proxied_request_count: 0.0,
            };
            early.add(at(second), &stat, Metric::Concurrency);
        }
        let stored = [20.0, 0.0, 45.0, 0.0, 55.0].map(Some);
        let shown = [0.0, 20.0, 20.0, 25.0, 55.0].map(Some);
        for first in 0..stored.len() {
            assert_eq!(early.correct(stored[first..].to_vec(), at(14)), shown[first..]);
        }
        early.expire(at(75));
        assert_eq!(early.heap_bytes(), 0);
    }
}
