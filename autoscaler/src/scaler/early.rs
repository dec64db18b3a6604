//! Load that an activator reported ahead of its next regular report.
//!
//! The windows count such load at once, and the regular report of the next second leaves it out. For display, `why`
//! moves the early load to that next second, which keeps the sum. If twenty requests arrive in second 1 and keep
//! waiting, the samples are:
//!
//! | Second | 1 | 2 | 3 |
//! | --- | --- | --- | --- |
//! | In the windows | 20 | 0 | 20 |
//! | Shown by `why` | 0 | 20 | 20 |

use model::moment::Moment;
use model::revision::Metric;
use model::stat::Stat;

/// How long early reports are kept: the span of the sparkline in `why`.
const AGE_MAX_SECONDS: u64 = 60;
/// The most reports that are kept: one for each age from 0 to [`AGE_MAX_SECONDS`].
const REPORTS_MAX: usize = AGE_MAX_SECONDS as usize + 1;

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
        } else if self.reports.len() < REPORTS_MAX {
            self.reports.push(EarlyReport { second, load });
        }
    }

    pub(crate) fn expire(&mut self, now: Moment) {
        self.reports.retain(|report| report.second.abs_diff(now.unix_seconds()) <= AGE_MAX_SECONDS);
        self.reports.shrink_to_fit();
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        self.reports.capacity() * size_of::<EarlyReport>()
    }

    /// Moves each early load to the following second, if that second has a sample yet. `samples` has one entry per
    /// second, and ends with the second of `now`.
    pub(crate) fn shift_to_next_second(&self, mut samples: Vec<Option<f64>>, now: Moment) -> Vec<Option<f64>> {
        let index_of_now = samples.len() as i64 - 1;
        for report in &self.reports {
            let age = now.unix_seconds() - report.second;
            let index_of_report = index_of_now - age;
            let Ok(next_index) = usize::try_from(index_of_report + 1) else { continue };
            let Some(Some(next_sample)) = samples.get_mut(next_index) else { continue };
            *next_sample += report.load;
            // The report's own second may lie just before the first sample.
            if let Some(Some(report_sample)) = samples[..next_index].last_mut() {
                *report_sample -= report.load;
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
            assert_eq!(early.shift_to_next_second(stored[first..].to_vec(), at(14)), shown[first..]);
        }
        early.expire(at(75));
        assert_eq!(early.heap_bytes(), 0);
    }
}
