//! Computes the delays between attempts to connect to the autoscaler.
//!
//! Strict mode has Knative's delays, which grow to 17 s and then start over. The default mode, `Compat::Better`, caps
//! them instead.

use backon::ExponentialBuilder;
use model::compat::Compat;
use std::time::Duration;

/// Knative's delay after the first failure.
const FIRST_DELAY: Duration = Duration::from_millis(100);
/// Knative's factor by which each further failure lengthens the delay.
const FACTOR: f32 = 1.3;
/// Knative's largest random addition, as a fraction of the delay.
const JITTER: f64 = 0.5;
/// The number of failures after which Knative's delays start over.
const STEPS: usize = 20;

/// The longest delay while there are new stats. It is short, because a request may be waiting for a pod.
const DELAY_MAX: Duration = Duration::from_secs(1);
/// The longest delay while there are no new stats.
const IDLE_DELAY_MAX: Duration = Duration::from_secs(10);
/// How long a connection must last. In the default mode, a shorter connection counts as a failed attempt.
const STABLE_AFTER: Duration = Duration::from_secs(1);

/// How long to wait before the next attempt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Delay {
    /// The delay once there are new stats to send.
    pub(super) with_stats: Duration,
    /// The delay while there are none.
    pub(super) idle: Duration,
}

pub(super) struct Backoff {
    compat: Compat,
    delays: runtime::backoff::Backoff,
}

impl Backoff {
    pub(super) fn new(compat: Compat) -> Backoff {
        let series = ExponentialBuilder::new().with_min_delay(FIRST_DELAY).with_factor(FACTOR);
        let series = match compat {
            Compat::Strict => series.with_max_times(STEPS),
            Compat::Better => series.with_max_delay(IDLE_DELAY_MAX).without_max_times(),
        };
        Backoff { compat, delays: runtime::backoff::Backoff::new(series) }
    }

    /// Returns the delay after losing a connection that `lasted` this long. It is zero unless the connection counts as
    /// a failed attempt.
    pub(super) fn after_lost_connection(&mut self, lasted: Duration) -> Delay {
        if self.compat == Compat::Better && lasted < STABLE_AFTER {
            return self.after_failure();
        }
        self.delays.reset();
        Delay::default()
    }

    /// Counts a failed attempt, and returns the delay before the next one.
    pub(super) fn after_failure(&mut self) -> Delay {
        let idle = self.delays.after_failure();
        let with_stats = if self.compat == Compat::Strict { idle } else { idle.min(DELAY_MAX) };
        let jitter = 1.0 + JITTER * fastrand::f64();
        Delay { with_stats: with_stats.mul_f64(jitter), idle: idle.mul_f64(jitter) }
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
                let Delay { with_stats, idle } = backoff.after_failure();
                assert_eq!(with_stats, idle);
                let pause = idle.as_secs_f64();
                // The library multiplies in single precision.
                assert!(
                    (shortest * 0.9999..=shortest * 1.5001).contains(&pause),
                    "round {round}, step {step}: {pause}"
                );
                shortest *= 1.3;
            }
        }
        assert_eq!(backoff.after_lost_connection(Duration::ZERO), Delay::default());
    }

    #[test]
    fn delays_are_capped_and_a_short_connection_counts_as_a_failure() {
        let mut backoff = Backoff::new(Compat::Better);
        let pauses: Vec<_> = (0..60).map(|_| backoff.after_failure()).collect();
        assert!(
            pauses.iter().all(|pause| pause.with_stats <= DELAY_MAX.mul_f64(1.5) && pause.with_stats <= pause.idle)
        );
        assert!(pauses.iter().all(|pause| pause.idle <= IDLE_DELAY_MAX.mul_f64(1.5)));
        assert!(pauses[STEPS..].iter().all(|pause| pause.idle >= IDLE_DELAY_MAX), "the series does not begin anew");
        assert_eq!(backoff.after_lost_connection(STABLE_AFTER), Delay::default());
        assert!(backoff.after_lost_connection(Duration::ZERO).with_stats >= FIRST_DELAY);
    }
}
