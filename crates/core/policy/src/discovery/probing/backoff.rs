//! Probe backoff for a pod that is not ready yet.

use std::time::Duration;

/// The most pods that are probed at the full rate. The interval is multiplied by the number of such groups.
const FULL_RATE_PODS: usize = 8;

/// Returns the probe interval for a pod that has been polled for `polled_for`. A fast start is detected within a
/// millisecond, and a slow start costs few probes.
pub fn step(polled_for: Duration) -> Duration {
    let millis = match polled_for.as_secs() {
        0..2 => 1,
        2..10 => 10,
        _ => 100,
    };
    Duration::from_millis(millis)
}

/// Like [`step`], but stretches the interval to bound the total probe rate over `polled_pods` pods.
///
/// The result is at most `interval_max`, which it reaches after 10 s at the latest.
pub(super) fn shared_step(polled_for: Duration, polled_pods: usize, interval_max: Duration) -> Duration {
    let stretch = u32::try_from(polled_pods.div_ceil(FULL_RATE_PODS)).unwrap_or(u32::MAX).max(1);
    let interval_max = interval_max.max(Duration::from_millis(1));
    // The caller's maximum replaces the last of the three steps, which begins at 10 s.
    let interval = if polled_for.as_secs() < 10 { step(polled_for) } else { interval_max };
    interval.saturating_mul(stretch).min(interval_max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_is_probed_every_millisecond_at_first_and_the_total_rate_is_bounded() {
        let every = Duration::from_millis(200);
        let ms = Duration::from_millis;
        let of = |polled_for, polled| shared_step(ms(polled_for), polled, every);
        assert_eq!([of(0, 1), of(1999, 8), of(2000, 0), of(10_000, 1)], [1, 1, 10, 200].map(ms));
        assert_eq!([of(0, 9), of(0, 800), of(0, 100_000), of(2000, 80)], [2, 100, 200, 100].map(ms));
        assert_eq!(shared_step(ms(0), 100, Duration::ZERO), ms(1));
        assert_eq!([step(ms(0)), step(ms(9999)), step(ms(10_000))], [1, 10, 100].map(ms));
    }
}
