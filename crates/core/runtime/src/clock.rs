//! The one place that reads a clock.

use model::moment::Moment;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::{Instant, Interval, MissedTickBehavior};

/// The clocks, read together once.
struct Anchor {
    runtime: Instant,
    /// Unlike the runtime's clock, this one runs on when a test pauses time.
    monotonic: std::time::Instant,
    wall: Moment,
}

/// Smaller differences between the clocks are noise from reading them in turn.
const STEP_MIN: Duration = Duration::from_millis(100);

#[inline]
fn anchor() -> &'static Anchor {
    static ANCHOR: OnceLock<Anchor> = OnceLock::new();
    ANCHOR.get_or_init(read_clocks)
}

/// Keeps the quickest of three readings. Preemption within one would shift this process's seconds
/// against those of the others for as long as it runs.
#[cold]
fn read_clocks() -> Anchor {
    let mut readings = [(); 3].map(|()| {
        let monotonic = std::time::Instant::now();
        let anchor = Anchor { monotonic, wall: system_time(), runtime: Instant::now() };
        (monotonic.elapsed(), anchor)
    });
    readings.sort_unstable_by_key(|(took, _)| *took);
    let [(_, quickest), ..] = readings;
    quickest
}

fn system_time() -> Moment {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Moment::from_unix_nanos(i64::try_from(since_epoch.as_nanos()).unwrap_or(i64::MAX))
}

/// Now. Follows the runtime's clock from one wall reading on, so it never goes
/// back, and stands still when a test pauses time. It misses suspend and clock
/// steps: use [`to_wall`] for a time that is shown, exported or scheduled.
pub fn now() -> Moment {
    at(Instant::now())
}

/// The moment of an instant.
#[inline]
pub fn at(instant: Instant) -> Moment {
    let &Anchor { runtime: anchor, wall, .. } = anchor();
    match instant.checked_duration_since(anchor) {
        Some(since) => wall + since,
        None => wall - (anchor - instant),
    }
}

/// Converts a moment of [`now`] to the system clock as it is set at present.
pub fn to_wall(moment: Moment) -> Moment {
    Moment::from_unix_nanos(moment.unix_nanos().saturating_add(wall_offset_nanos()))
}

/// The inverse of [`to_wall`].
pub fn from_wall(wall: Moment) -> Moment {
    Moment::from_unix_nanos(wall.unix_nanos().saturating_sub(wall_offset_nanos()))
}

/// How far the system clock is ahead of [`now`]. The value changes only when the
/// clock steps, so converting two moments preserves the time between them.
pub(crate) fn wall_offset_nanos() -> i64 {
    static OFFSET: AtomicI64 = AtomicI64::new(0);
    let anchor = anchor();
    let steady = || anchor.wall + anchor.monotonic.elapsed();
    let known = OFFSET.load(Ordering::Relaxed);
    let Some(offset) = offset_after_step(known, steady(), system_time(), steady()) else { return known };
    OFFSET.store(offset, Ordering::Relaxed);
    offset
}

/// The new offset, if `known` no longer explains `wall`. Steady readings from
/// `before` and `after` it keep preemption from looking like a step.
fn offset_after_step(known: i64, before: Moment, wall: Moment, after: Moment) -> Option<i64> {
    let implied = Moment::from_unix_nanos(wall.unix_nanos().saturating_sub(known));
    let stepped = !(before - STEP_MIN..=after + STEP_MIN).contains(&implied);
    stepped.then(|| wall.unix_nanos().saturating_sub(after.unix_nanos()))
}

/// Ticks each `period`, always `after` the beginning of a second of [`now`].
///
/// Windows have one bucket per second, so reporters tick at its start and the scaler later in it. Otherwise a bucket
/// would be read before all reports are in, and a short window would be empty.
pub fn ticks(period: Duration, after: Duration) -> Interval {
    let second = Duration::from_secs(1);
    let past = now().since(now().truncated_to_second());
    let wait = (second + after).saturating_sub(past);
    let first = if wait > second { wait - second } else { wait };
    let mut ticks = tokio::time::interval_at(Instant::now() + first, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

/// Rounds a pause so that it ends at the nearest start of a second, as the [`ticks`] of the reporters do. One of less
/// than a second stays as it is.
pub fn to_start_of_second(pause: Duration) -> Duration {
    if pause.as_secs() == 0 {
        return pause;
    }
    let now = now();
    let past = now.since(now.truncated_to_second());
    Duration::from_secs(pause.saturating_add(past + Duration::from_millis(500)).as_secs()) - past
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_rounded_pause_ends_with_a_second_and_is_about_as_long() {
        for step in [0, 1, 498, 2, 499, 730].map(Duration::from_millis) {
            tokio::time::advance(step).await;
            for pause in [1000, 2000, 2700].map(Duration::from_millis) {
                let rounded = to_start_of_second(pause);
                assert_eq!((now() + rounded).truncated_to_second(), now() + rounded);
                assert!(rounded.abs_diff(pause) <= Duration::from_millis(500), "{pause:?} became {rounded:?}");
            }
        }
        assert_eq!(to_start_of_second(Duration::from_millis(20)), Duration::from_millis(20));
        assert!(to_start_of_second(Duration::MAX) > Duration::MAX / 2);
    }

    #[test]
    fn the_offset_follows_steps_both_ways_and_ignores_preemption() {
        const HOUR: i64 = 3_600_000_000_000;
        let at = |hours| Moment::from_unix_nanos(hours * HOUR);
        assert_eq!(offset_after_step(0, at(5), at(6), at(5)), Some(HOUR));
        assert_eq!(offset_after_step(HOUR, at(6), at(7), at(6)), None);
        assert_eq!(offset_after_step(HOUR, at(7), at(5), at(7)), Some(-2 * HOUR));
        assert_eq!(offset_after_step(0, at(5), at(6), at(7)), None);
    }
}
