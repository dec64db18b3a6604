//! Sums the pods' latest reports over a window that is long enough to give reliable rates.

use super::Responses;
use model::moment::Moment;
use std::collections::VecDeque;

/// The shortest window, in seconds. A window grows beyond this until it holds [`ARRIVALS_MIN`] arrivals.
const WINDOW_MIN: i64 = 6;
/// The longest window, in seconds.
pub const WINDOW_MAX: i64 = 60;
/// The arrivals that a window needs to give reliable rates.
const ARRIVALS_MIN: f64 = 20.0;
/// The abandoned requests that a window needs to show an overload.
const ABANDONED_MIN: f64 = ARRIVALS_MIN / 2.0;
/// An overload has more than this many abandoned requests for each response. The ratio is above 1, because
/// browsers cancel up to about half of their requests anyway.
const ABANDONED_PER_RESPONSE: f64 = 2.0;
/// Responses have slowed if the quickest takes this many times as long as it does without a queue.
const SLOWDOWN_MIN: f64 = 4.0;

/// The reports that came in one second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Second {
    /// The Unix second.
    pub at: i64,
    /// The ready pods at the first report.
    pub ready: u32,
    /// The number of reports.
    pub reports: u32,
    /// The total of the reports.
    pub sum: Responses,
}

/// The total of all pods' reports over the last few seconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    /// The number of [`Second`]s in the window. A second without reports has no entry.
    pub(super) len: usize,
    /// The mean number of ready pods.
    pub(super) pods: f64,
    sum: Responses,
    /// The factor that turns a count in `sum` into a rate per second for all pods together. It makes up for pods that
    /// did not report or were not scraped.
    rate_factor: f64,
}

impl Window {
    /// Sums the complete seconds before `now`. The window does not reach back beyond a second without ready pods.
    /// Returns `None` if it has fewer than two seconds.
    pub(super) fn before(now: Moment, seconds: &VecDeque<Second>) -> Option<Window> {
        let end = now.unix_seconds();
        let mut sum = Responses::default();
        let mut len = 0;
        let mut span = 0;
        let mut pod_seconds = 0.0;
        let mut reports = 0.0;
        for second in seconds.iter().rev().skip_while(|second| second.at >= end) {
            let age = end - second.at;
            if second.ready == 0 || age > WINDOW_MAX {
                break;
            }
            sum.add(second.sum);
            len += 1;
            span = age;
            pod_seconds += f64::from(second.ready);
            reports += f64::from(second.reports);
            if span >= WINDOW_MIN && f64::from(sum.arrived) >= ARRIVALS_MIN {
                break;
            }
        }
        if len < 2 {
            return None;
        }
        let pods = pod_seconds / len as f64;
        // A report covers one second of one pod, so the mean per report times the pods is the total rate. That rate is
        // at least the plain count divided by the window's span.
        let rate_factor = (pods / reports).max(1.0 / span as f64);
        Some(Window { len, pods, sum, rate_factor })
    }

    /// Returns the arrivals per second at all pods together.
    pub(super) fn arrival_rate(&self) -> f64 {
        f64::from(self.sum.arrived) * self.rate_factor
    }

    /// Returns the responses per second of all pods together.
    pub(super) fn response_rate(&self) -> f64 {
        f64::from(self.sum.responded) * self.rate_factor
    }

    pub(super) fn has_enough_arrivals(&self) -> bool {
        f64::from(self.sum.arrived) >= ARRIVALS_MIN
    }

    pub(super) fn has_response_time(&self) -> bool {
        self.sum.quickest_micros > 0
    }

    /// Whether responses have slowed, for an app whose requests take `unloaded_time` seconds without a queue.
    pub(super) fn has_slowed(&self, unloaded_time: f64) -> bool {
        f64::from(self.sum.quickest_micros) / 1e6 >= SLOWDOWN_MIN * unloaded_time
    }

    /// Whether most of the requests that have ended were abandoned. Requests that are still running do not count,
    /// because a slow request that no client has given up on is no sign of overload.
    pub(super) fn is_mostly_abandoned(&self) -> bool {
        let abandoned = f64::from(self.sum.abandoned);
        abandoned >= ABANDONED_MIN && abandoned > ABANDONED_PER_RESPONSE * f64::from(self.sum.responded)
    }
}
