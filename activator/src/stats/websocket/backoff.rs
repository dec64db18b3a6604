//! Reconnect backoff.

use model::compat::Compat;
use std::time::Duration;

/// Knative's backoff: the first delay, growth factor, jitter, and the steps until it restarts.
const FIRST: Duration = Duration::from_millis(100);
const FACTOR: f64 = 1.3;
const JITTER: f64 = 0.5;
const STEPS: u32 = 20;
/// The longest delay while there are new stats, because a request may be waiting for a pod.
/// Knative's delay grows to 17 s.
const LONGEST: Duration = Duration::from_secs(1);
/// The longest delay otherwise.
const LONGEST_QUIET: Duration = Duration::from_secs(10);
/// A shorter connection counts as a failed attempt.
pub(super) const HELD_WELL: Duration = Duration::from_secs(1);

/// How long to wait before the next attempt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pause {
    /// The delay once there are new stats to send.
    pub(super) with_news: Duration,
    /// The delay otherwise.
    pub(super) quiet: Duration,
}

pub(super) struct Backoff {
    compat: Compat,
    failures: u32,
}

impl Backoff {
    pub(super) fn new(compat: Compat) -> Backoff {
        Backoff { compat, failures: 0 }
    }

    /// The delay after a connection that lasted `held`: none, unless the server closed it at once.
    pub(super) fn lost_after(&mut self, held: Duration) -> Pause {
        if self.compat == Compat::Better && held < HELD_WELL {
            return self.failed();
        }
        self.failures = 0;
        Pause::default()
    }

    /// The delay after a failed attempt.
    pub(super) fn failed(&mut self) -> Pause {
        let step = match self.compat {
            Compat::Strict => self.failures % STEPS,
            Compat::Better => self.failures.min(STEPS),
        };
        self.failures = self.failures.wrapping_add(1);
        let pause = FIRST.mul_f64(FACTOR.powi(i32::try_from(step).unwrap_or_default()));
        let jitter = 1.0 + JITTER * fastrand::f64();
        let at_most = |longest| if self.compat == Compat::Better { pause.min(longest) } else { pause };
        Pause { with_news: at_most(LONGEST).mul_f64(jitter), quiet: at_most(LONGEST_QUIET).mul_f64(jitter) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strict_mode_has_knatives_delays() {
        let mut backoff = Backoff::new(Compat::Strict);
        for round in 0..2 {
            let mut shortest = 0.1;
            for step in 0..STEPS {
                let Pause { with_news, quiet } = backoff.failed();
                assert_eq!(with_news, quiet);
                let pause = quiet.as_secs_f64();
                assert!((shortest..=shortest * 1.5).contains(&pause), "round {round}, step {step}: {pause}");
                shortest *= FACTOR;
            }
        }
        assert_eq!(backoff.lost_after(Duration::ZERO), Pause::default());
    }

    #[test]
    fn delays_are_capped_and_a_short_connection_counts_as_a_failure() {
        let mut backoff = Backoff::new(Compat::Better);
        let pauses: Vec<_> = (0..60).map(|_| backoff.failed()).collect();
        assert!(pauses.iter().all(|pause| pause.with_news <= LONGEST.mul_f64(1.5) && pause.with_news <= pause.quiet));
        assert!(pauses.iter().all(|pause| pause.quiet <= LONGEST_QUIET.mul_f64(1.5)));
        assert!(
            pauses[STEPS as usize..].iter().all(|pause| pause.quiet >= LONGEST_QUIET),
            "the series does not begin anew"
        );
        assert_eq!(backoff.lost_after(HELD_WELL), Pause::default());
        assert!(backoff.lost_after(Duration::ZERO).with_news >= FIRST);
    }
}
