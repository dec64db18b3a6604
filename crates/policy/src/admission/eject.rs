//! Pod ejection: which failing pods leave the load balancer, and for how long.
//!
//! An ejected pod returns only after it passes a probe. Every unreachable pod may be ejected, since
//! it cannot serve anyway. A reset or timeout may be the request's fault, so these eject at most
//! half of the pods; beyond that, a reset only pauses the pod briefly.

use std::time::Duration;

/// The name in release 0.1.
#[doc(hidden)]
pub use FailureKind as Sign;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The connection failed, or the pod handed the request back unserved.
    Unreachable,
    /// The connection closed before the response.
    Reset,
    /// The response timed out.
    Late,
}

/// Initial backoff after a repeated failure, and after a timeout. It doubles with each consecutive
/// failure.
const BACKOFF_REPEATED: Duration = Duration::from_millis(100);
const BACKOFF_TIMEOUT: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// Longest pause of a pod that cannot be ejected.
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// Caps the exponent, so that the backoff cannot overflow.
const DOUBLINGS_MAX: u32 = 10;

/// Whether another of `pods` may be ejected when `out` already are.
pub fn may_eject(kind: FailureKind, pods: usize, out: usize) -> bool {
    match kind {
        FailureKind::Unreachable => true,
        FailureKind::Reset | FailureKind::Late => (out + 1) * 2 <= pods,
    }
}

/// The backoff before an ejected pod is probed, after `failures` consecutive failures.
///
/// A first connection failure is probed at once, because the app may have restarted. Later ones
/// back off, so that a pod that passes probes but fails fast does not attract all requests.
pub fn rest(kind: FailureKind, failures: u32) -> Duration {
    let (first, doublings) = match (kind, failures) {
        (FailureKind::Late, n) => (BACKOFF_TIMEOUT, n.saturating_sub(1)),
        (_, 0 | 1) => return Duration::ZERO,
        (_, n) => (BACKOFF_REPEATED, n - 2),
    };
    (first * 2u32.pow(doublings.min(DOUBLINGS_MAX))).min(BACKOFF_MAX)
}

/// The longest pause, pending a probe, for a pod that cannot be ejected.
///
/// A dying pod resets its connections just before its listener closes, and requests sent in that
/// gap would be lost too. Only the first reset pauses the pod, so an app that resets often keeps
/// serving.
pub fn look(kind: FailureKind, failures: u32) -> Option<Duration> {
    (kind == FailureKind::Reset && failures <= 1).then_some(PAUSE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_reset_pauses_a_pod() {
        assert_eq!(look(FailureKind::Reset, 1), Some(PAUSE_MAX));
        assert_eq!(look(FailureKind::Reset, 2), None);
        assert!([FailureKind::Late, FailureKind::Unreachable].iter().all(|&kind| look(kind, 1).is_none()));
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
        let rests = |kind| [1, 2, 3, 4, 99].map(|n| rest(kind, n).as_millis());
        assert_eq!(rests(FailureKind::Reset), [0, 100, 200, 400, 10_000]);
        assert_eq!(rests(FailureKind::Unreachable), rests(FailureKind::Reset));
        assert_eq!(rests(FailureKind::Late), [1000, 2000, 4000, 8000, 10_000]);
    }
}
