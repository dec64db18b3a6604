//! Pod ejection: which failing pods leave the load balancer, and for how long.
//!
//! An ejected pod returns only after it passes a probe. Every unreachable pod may be ejected, since
//! it cannot serve anyway. A reset or a timeout may be the request's fault, so these failures eject
//! at most half of the pods. Beyond that limit, a reset only pauses the pod briefly.

use std::time::Duration;

/// How an attempt at a pod failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The connection failed, or the pod handed the request back unserved.
    Unreachable,
    /// The connection closed before the response.
    Reset,
    /// The response timed out.
    Late,
}

/// The backoff after the second connection failure in a row.
const BACKOFF_REPEATED: Duration = Duration::from_millis(100);
/// The backoff after the first timeout.
const BACKOFF_TIMEOUT: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// The longest pause of a pod that may not be ejected.
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// The limit on the exponent, which keeps the backoff from overflowing.
const DOUBLINGS_MAX: u32 = 10;

/// Returns whether one more of `pods` pods may be ejected, when `ejected` of them already are.
pub(crate) fn may_eject(kind: FailureKind, pods: usize, ejected: usize) -> bool {
    match kind {
        FailureKind::Unreachable => true,
        FailureKind::Reset | FailureKind::Late => (ejected + 1) * 2 <= pods,
    }
}

/// Returns the delay before an ejected pod is probed, after `failures` consecutive failures.
///
/// After its first connection failure a pod is probed at once, because the app may have restarted.
/// After a timeout, or a repeated connection failure, the delay doubles with each failure, so that
/// a pod that passes probes but fails fast does not attract all requests.
pub fn backoff(kind: FailureKind, failures: u32) -> Duration {
    if kind == FailureKind::Late {
        return doubled(BACKOFF_TIMEOUT, failures.saturating_sub(1));
    }
    if failures <= 1 {
        return Duration::ZERO;
    }
    doubled(BACKOFF_REPEATED, failures - 2)
}

/// Returns how long at most to pause a pod that may not be ejected, or `None` if it keeps getting
/// requests. The pause ends sooner if the pod passes a probe.
///
/// A dying pod resets its connections just before its listener closes, and requests sent in that
/// gap would be lost too. Only the first reset pauses the pod, so an app that resets often keeps
/// serving.
pub fn pause(kind: FailureKind, failures: u32) -> Option<Duration> {
    let is_first_reset = kind == FailureKind::Reset && failures <= 1;
    is_first_reset.then_some(PAUSE_MAX)
}

/// Doubles a backoff `times` times, up to [`BACKOFF_MAX`].
fn doubled(initial: Duration, times: u32) -> Duration {
    (initial * 2u32.pow(times.min(DOUBLINGS_MAX))).min(BACKOFF_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_reset_pauses_a_pod() {
        assert_eq!(pause(FailureKind::Reset, 1), Some(PAUSE_MAX));
        assert_eq!(pause(FailureKind::Reset, 2), None);
        assert!([FailureKind::Late, FailureKind::Unreachable].iter().all(|&kind| pause(kind, 1).is_none()));
    }

    #[test]
    fn resets_eject_at_most_half_of_the_pods_and_never_the_last() {
        for (pods, most) in [(1, 0), (2, 1), (3, 1), (4, 2), (10, 5)] {
            let out = (0..pods).find(|&out| !may_eject(FailureKind::Reset, pods, out));
            assert_eq!(out, Some(most), "{pods} pods");
            assert!((0..pods).all(|out| may_eject(FailureKind::Unreachable, pods, out)));
        }
    }

    #[test]
    fn a_first_failure_is_probed_at_once_and_later_ones_back_off() {
        let backoffs = |kind| [1, 2, 3, 4, 99].map(|n| backoff(kind, n).as_millis());
        assert_eq!(backoffs(FailureKind::Reset), [0, 100, 200, 400, 10_000]);
        assert_eq!(backoffs(FailureKind::Unreachable), backoffs(FailureKind::Reset));
        assert_eq!(backoffs(FailureKind::Late), [1000, 2000, 4000, 8000, 10_000]);
    }
}
