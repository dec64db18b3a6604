//! What is learned of a service: how long a request takes at a pod, and how long a pod takes to start.

use crate::duration;
use std::fmt;
use std::time::Duration;

/// Requests that take this many times the estimate contradict it.
pub const TOLERANCE: f64 = 2.0;
/// Longer times are not believed.
const TIME_MAX: Duration = Duration::from_secs(86_400);

/// What outlives a revision and an autoscaler. Its text is `request=100ms,start=2s`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Profile {
    pub request: Option<Duration>,
    pub start: Option<Duration>,
    /// What requests took on average at their slowest, if that is much longer than `request`.
    pub longest: Option<Duration>,
}

impl Profile {
    /// Ignores what it cannot read, since a profile is only a first guess.
    pub fn parse(text: &str) -> Profile {
        let time = |name: &str| {
            let (_, time) =
                text.split(',').filter_map(|part| part.split_once('=')).find(|part| part.0.trim() == name)?;
            duration::parse(time.trim()).ok().filter(|time| !time.is_zero() && *time <= TIME_MAX)
        };
        Profile { request: time("request"), start: time("start"), longest: time("longest") }
    }

    /// Whether it is worth a write in place of `stored`: it knows more, or a time is off by over a half.
    pub fn supersedes(self, stored: Profile) -> bool {
        // Without one, the longest is at the bound from which it is stored, so crossing that causes no write.
        let longest =
            |profile: Profile| profile.request.map(|request| profile.longest.unwrap_or(request.mul_f64(TOLERANCE)));
        let pairs = [(self.request, stored.request), (self.start, stored.start), (longest(self), longest(stored))];
        pairs.into_iter().any(|times| match times {
            (Some(new), Some(old)) => new.max(old) > new.min(old).mul_f64(1.5),
            (new, _) => new.is_some(),
        })
    }

    /// Fills in what is unknown from `other`.
    pub fn or(self, other: Profile) -> Profile {
        // A longest duration that has faded away is not unknown.
        let durations = if self.request.is_some() { self } else { other };
        Profile { start: self.start.or(other.start), ..durations }
    }
}

impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let known = [("request", self.request), ("start", self.start), ("longest", self.longest)].into_iter();
        let parts = known.filter_map(|(name, time)| Some(format!("{name}={}", duration::text(time?))));
        f.write_str(&Vec::from_iter(parts).join(","))
    }
}

/// A time in seconds, rounded to three digits.
pub fn rounded(seconds: f64) -> Option<Duration> {
    let nanos = Duration::try_from_secs_f64(seconds).ok()?.clamp(Duration::from_micros(1), TIME_MAX).as_nanos() as u64;
    let unit = 10_u64.pow(nanos.ilog10() - 2);
    Some(Duration::from_nanos((nanos + unit / 2) / unit * unit))
}
