//! What the autoscaler has learned about a service: how long its requests take, and how long its pods take to start.

use crate::duration;
use std::fmt;
use std::time::Duration;

/// The factor by which requests may outlast their estimated duration before the estimate counts as wrong.
pub const TOLERANCE: f64 = 2.0;
/// A stored profile is rewritten once one of its times is off by more than this factor.
const REWRITE_FACTOR: f64 = 1.5;
/// The longest plausible time in a profile.
const TIME_MAX: Duration = Duration::from_secs(86_400);

/// The learned times of a service, each `None` while it is unknown.
///
/// A profile outlives a revision and an autoscaler, because it is stored as text such as `request=100ms,start=2s`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Profile {
    /// The mean time that a request takes at a pod.
    pub request: Option<Duration>,
    /// The time that a pod takes to start.
    pub start: Option<Duration>,
    /// The highest recent value of `request`. It is set only while it exceeds [`TOLERANCE`] times `request`.
    pub longest: Option<Duration>,
}

impl Profile {
    /// Parses a stored profile. Invalid parts are ignored, since a profile is only a first guess.
    pub fn parse(text: &str) -> Profile {
        Profile {
            request: parse_time(text, "request"),
            start: parse_time(text, "start"),
            longest: parse_time(text, "longest"),
        }
    }

    /// Returns whether this profile should replace `stored`, because it adds a time or changes one by enough.
    pub fn supersedes(self, stored: Profile) -> bool {
        is_worth_storing(self.request, stored.request)
            || is_worth_storing(self.start, stored.start)
            || is_worth_storing(self.longest_or_threshold(), stored.longest_or_threshold())
    }

    /// Fills in the unknown times from `other`.
    pub fn or(self, other: Profile) -> Profile {
        // `longest` comes from the same profile as `request`. A profile that has only `request` has let an old
        // `longest` decay, and `other` must not bring that value back.
        let Profile { request, longest, .. } = if self.request.is_some() { self } else { other };
        Profile { request, start: self.start.or(other.start), longest }
    }

    /// Returns `longest` or, if it is unset, the threshold above which it would be set. A value that merely crosses the
    /// threshold then does not look like a change, and causes no write.
    fn longest_or_threshold(self) -> Option<Duration> {
        let threshold = self.request?.mul_f64(TOLERANCE);
        Some(self.longest.unwrap_or(threshold))
    }
}

impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        for (name, time) in [("request", self.request), ("start", self.start), ("longest", self.longest)] {
            if let Some(time) = time {
                parts.push(format!("{name}={}", duration::text(time)));
            }
        }
        f.write_str(&parts.join(","))
    }
}

/// Converts seconds to a time for a profile: between 1 µs and a day, and rounded to three significant digits.
///
/// Returns `None` if `seconds` is not a valid duration.
pub fn rounded(seconds: f64) -> Option<Duration> {
    let time = Duration::try_from_secs_f64(seconds).ok()?;
    let nanos = time.clamp(Duration::from_micros(1), TIME_MAX).as_nanos() as u64;
    let third_digit_unit = 10_u64.pow(nanos.ilog10() - 2);
    let three_digits = (nanos + third_digit_unit / 2) / third_digit_unit;
    Some(Duration::from_nanos(three_digits * third_digit_unit))
}

/// Returns the time that a profile's `text` gives for `name`, if it is valid and plausible.
fn parse_time(text: &str, name: &str) -> Option<Duration> {
    let mut pairs = text.split(',').filter_map(|part| part.split_once('='));
    let (_, value) = pairs.find(|(key, _)| key.trim() == name)?;
    let time = duration::parse(value.trim()).ok()?;
    let is_plausible = !time.is_zero() && time <= TIME_MAX;
    is_plausible.then_some(time)
}

fn is_worth_storing(new: Option<Duration>, stored: Option<Duration>) -> bool {
    let Some(new) = new else { return false };
    let Some(stored) = stored else { return true };
    new.max(stored) > new.min(stored).mul_f64(REWRITE_FACTOR)
}
