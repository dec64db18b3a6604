//! Estimates a revision's cold-start time from recent starts, for `Retry-After`.

use std::collections::VecDeque;
use std::time::Duration;

/// The number of cold starts that are kept.
const HISTORY_MAX: usize = 16;
/// Bounds of `Retry-After`.
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(60);

/// The recent cold-start times of one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WakeHistory {
    durations: VecDeque<Duration>,
}

impl WakeHistory {
    /// Records a cold start's duration, from the first request to a ready pod.
    pub fn note(&mut self, took: Duration) {
        if self.durations.len() == HISTORY_MAX {
            self.durations.pop_front();
        }
        self.durations.push_back(took);
    }

    /// Returns the expected duration of the next cold start: the 75th percentile.
    pub(crate) fn expected(&self) -> Option<Duration> {
        let mut sorted: Vec<Duration> = self.durations.iter().copied().collect();
        sorted.sort_unstable();
        let rank = (sorted.len() * 3).div_ceil(4);
        sorted.get(rank.checked_sub(1)?).copied()
    }

    /// Returns `Retry-After` for a cold start that has lasted `elapsed`. That is the expected remaining time, or
    /// `elapsed` itself if the start is overdue or there is no history.
    pub fn retry_while_waking(&self, elapsed: Duration) -> Duration {
        let remaining = match self.expected() {
            Some(expected) if expected > elapsed => expected - elapsed,
            _ => elapsed,
        };
        retry_after(remaining)
    }
}

/// Returns `Retry-After` while all pods are busy. The wait of the oldest queued request estimates the queue's delay.
pub fn retry_while_busy(oldest_wait: Duration) -> Duration {
    retry_after(oldest_wait)
}

/// Rounds a delay up to whole seconds, within the bounds of `Retry-After`.
fn retry_after(delay: Duration) -> Duration {
    let seconds = delay.as_secs() + u64::from(delay.subsec_nanos() > 0);
    Duration::from_secs(seconds).clamp(RETRY_MIN, RETRY_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn s(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn history(took: &[u64]) -> WakeHistory {
        took.iter().fold(WakeHistory::default(), |mut history, &seconds| {
            history.note(s(seconds));
            history
        })
    }

    #[test]
    fn one_slow_start_among_many_does_not_count() {
        assert_eq!(history(&[4, 4, 4, 50]).expected(), Some(s(4)));
        assert_eq!(history(&[7]).expected(), Some(s(7)));
        assert_eq!(history(&[]).expected(), None);
        let late: Vec<u64> = (0..40).map(|n| if n < 24 { 1 } else { 9 }).collect();
        assert_eq!(history(&late).expected(), Some(s(9)), "only the last sixteen");
    }

    #[test]
    fn retry_after_is_the_expected_remainder_of_the_start() {
        let history = history(&[10, 10]);
        assert_eq!(history.retry_while_waking(Duration::from_millis(2500)), s(8));
        assert_eq!(history.retry_while_waking(s(15)), s(15), "longer than ever: as long again");
        assert_eq!(history.retry_while_waking(s(500)), s(60));
        assert_eq!(WakeHistory::default().retry_while_waking(s(0)), s(1));
        assert_eq!(retry_while_busy(Duration::from_millis(3100)), s(4));
    }
}
