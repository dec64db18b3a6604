//! The duration of a single request, as logs and CSV files write it.

use crate::load::SECONDS_MAX;

/// The names of each unit, and its seconds. The first name is the one that `load.duration-unit` takes.
pub(super) const UNITS: [(&str, f64); 4] =
    [("ms,millis,milliseconds", 1e-3), ("s,sec,secs,seconds", 1.0), ("us,µs,microseconds", 1e-6), ("ns", 1e-9)];
/// The seconds that a request can take. A number beyond them is something else.
pub(super) const SECONDS: std::ops::Range<f64> = 0.0..SECONDS_MAX as f64;

/// The choices of `load.duration-unit`, the longest first.
pub(super) fn short_units() -> [(&'static str, f64); 4] {
    let mut units = UNITS.map(|(names, seconds)| (names.split(',').next().unwrap_or(names), seconds));
    units.sort_by(|(_, a), (_, b)| b.total_cmp(a));
    units
}

/// A duration in seconds as milliseconds, or zero if it is unknown.
pub(super) fn millis(seconds: Option<f64>) -> i64 {
    seconds.map_or(0, |seconds| (seconds * 1e3) as i64)
}
