//! A point in time that the caller supplies, so that decisions need no clock.

use std::ops::{Add, Sub};
use std::time::Duration;

/// A point in time: nanoseconds since the Unix epoch. The number is signed, because recorded test vectors contain
/// times before their epoch.
///
/// It is wall time because the averaging windows align their buckets to wall-clock seconds.
/// Programs anchor one wall reading to the monotonic clock at start, so a `Moment` never decreases
/// within a process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Moment(i64);

const NANOS_PER_SECOND: i64 = 1_000_000_000;

impl Moment {
    pub const MIN: Moment = Moment(i64::MIN);

    /// From nanoseconds since the Unix epoch.
    pub const fn from_unix_nanos(nanos: i64) -> Moment {
        Moment(nanos)
    }

    /// From milliseconds since the Unix epoch; saturates.
    pub const fn from_unix_millis(millis: i64) -> Moment {
        Moment(millis.saturating_mul(1_000_000))
    }

    /// Nanoseconds since the Unix epoch.
    pub const fn unix_nanos(self) -> i64 {
        self.0
    }

    /// Milliseconds since the Unix epoch, rounded down.
    pub const fn unix_millis(self) -> i64 {
        self.0.div_euclid(1_000_000)
    }

    /// Whole seconds since the Unix epoch, rounded down.
    pub const fn unix_seconds(self) -> i64 {
        self.0.div_euclid(NANOS_PER_SECOND)
    }

    /// The whole second that this moment lies in.
    pub const fn truncated_to_second(self) -> Moment {
        Moment(self.unix_seconds().saturating_mul(NANOS_PER_SECOND))
    }

    /// Returns the time from `earlier` to this moment, or zero if `earlier` is later.
    pub fn since(self, earlier: Moment) -> Duration {
        Duration::from_nanos(u64::try_from(self.0.saturating_sub(earlier.0)).unwrap_or(0))
    }
}

fn nanos(span: Duration) -> i64 {
    i64::try_from(span.as_nanos()).unwrap_or(i64::MAX)
}

impl Add<Duration> for Moment {
    type Output = Moment;

    fn add(self, span: Duration) -> Moment {
        Moment(self.0.saturating_add(nanos(span)))
    }
}

impl Sub<Duration> for Moment {
    type Output = Moment;

    fn sub(self, span: Duration) -> Moment {
        Moment(self.0.saturating_sub(nanos(span)))
    }
}
