//! Load that an activator reported ahead of its next regular report.
//!
//! The windows count such load at once, and the regular report of the next second leaves it out. Twenty requests that
//! keep waiting are therefore stored as `20 0 20` over three seconds. `why` moves the early load to the second that it
//! belongs to, and shows `0 20 20`, which has the same sum.

use model::moment::Moment;
use model::revision::Metric;
use model::stat::Stat;

/// How long early reports are kept: the span of the sparkline in `why`.
const SECONDS_MAX: usize = 60;

/// The recent early reports, summed by second.
#[derive(Clone, Debug, Default)]
pub(crate) struct EarlyReports {
    reports: Vec<EarlyReport>,
}

#[derive(Clone, Copy, Debug)]
struct EarlyReport {
    /// The Unix second in which the load was reported.
    second: i64,
    load: f64,
}

impl EarlyReports {
    pub(crate) fn add(&mut self, at: Moment, stat: &Stat, metric: Metric) {
        let second = at.unix_seconds();
        let load = match metric {
            Metric::Concurrency => stat.average_concurrency,
            Metric::Rps => stat.request_count,
        };
        if let Some(report) = self.reports.iter_mut().find(|report| report.second == second) {
            report.load += load;
        } else if self.reports.len() <= SECONDS_MAX {
            self.reports.push(EarlyReport { second, load });
        }
    }

    pub(crate) fn expire(&mut self, now: Moment) {
        self.reports.retain(|report| report.second.abs_diff(now.unix_seconds()) <= SECONDS_MAX as u64);
        self.reports.shrink_to_fit();
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        self.reports.capacity() * size_of::<EarlyReport>()
    }

    /// Moves each early load to the following second, if that second has a sample yet. `samples` has one entry per
    /// second, and ends with the second of `now`.
    pub(crate) fn correct(&self, mut samples: Vec<Option<f64>>, now: Moment) -> Vec<Option<f64>> {
        for report in &self.reports {
            let age = now.unix_seconds() - report.second;
            let Ok(following) = usize::try_from(samples.len() as i64 - age) else { continue };
            let Some(Some(following_sample)) = samples.get_mut(following) else { continue };
            *following_sample += report.load;
            if let Some(Some(early_sample)) = samples[..following].last_mut() {
                *early_sample -= report.load;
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
