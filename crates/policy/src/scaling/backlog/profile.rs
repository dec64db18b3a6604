//! What is learned of a service: how long a request takes at a pod, and how long a pod takes to start.

use crate::duration;
use std::fmt;
use std::time::Duration;

/// The least half-life of the request duration's estimate, in seconds with traffic.
const HALF_LIFE_MIN: f64 = 5.0;
/// After a pause, the past counts as at most this many requests, since the app may have changed.
const WEIGHT_AFTER_PAUSE: f64 = 20.0;
/// Longer times are not believed.
const TIME_MAX: Duration = Duration::from_secs(86_400);

/// What outlives a revision and an autoscaler. Its text is `request=100ms,start=2s`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Profile {
    pub request: Option<Duration>,
    pub start: Option<Duration>,
}

impl Profile {
    /// Ignores what it cannot read, since a profile is only a first guess.
    pub fn parse(text: &str) -> Profile {
        let time = |name: &str| {
            let (_, time) =
                text.split(',').filter_map(|part| part.split_once('=')).find(|part| part.0.trim() == name)?;
            duration::parse(time.trim()).ok().filter(|time| !time.is_zero() && *time <= TIME_MAX)
        };
        Profile { request: time("request"), start: time("start") }
    }

    /// Whether it is worth a write in place of `stored`: it knows more, or a time is off by over a half.
    pub fn supersedes(self, stored: Profile) -> bool {
        [(self.request, stored.request), (self.start, stored.start)].into_iter().any(|times| match times {
            (Some(new), Some(old)) => new.max(old) > new.min(old).mul_f64(1.5),
            (new, _) => new.is_some(),
        })
    }

    /// Fills in what is unknown from `other`.
    pub fn or(self, other: Profile) -> Profile {
        Profile { request: self.request.or(other.request), start: self.start.or(other.start) }
    }
}

impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let known = [("request", self.request), ("start", self.start)].into_iter();
        let parts = known.filter_map(|(name, time)| Some(format!("{name}={}", duration::text(time?))));
        f.write_str(&Vec::from_iter(parts).join(","))
    }
}

/// A time in seconds, rounded to three digits.
pub(super) fn rounded(seconds: f64) -> Option<Duration> {
    let nanos = Duration::try_from_secs_f64(seconds).ok()?.clamp(Duration::from_micros(1), TIME_MAX).as_nanos() as u64;
    let unit = 10_u64.pow(nanos.ilog10() - 2);
    Some(Duration::from_nanos((nanos + unit / 2) / unit * unit))
}

/// Request-seconds at pods, and the requests that began there.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Work {
    pub seconds: f64,
    pub requests: f64,
}

impl Work {
    /// The mean duration by Little's law. Unfinished requests count with their age.
    fn duration(self) -> Option<f64> {
        Some(self.seconds / self.requests).filter(|duration| *duration > 0.0 && duration.is_finite())
    }

    fn plus(self, other: Work) -> Work {
        Work { seconds: self.seconds + other.seconds, requests: self.requests + other.requests }
    }
}

/// Estimates the mean request duration.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Estimate {
    /// Fades with time, but only while there is traffic.
    pub past: Work,
    /// Reported since the last update.
    pub new: Work,
    /// The mean requests at pods before the last update.
    pub in_flight: f64,
    /// During a backlog: its work, and the duration to use, or 0. New pods fill with young requests,
    /// which look short, so that duration only grows.
    pub backlog: Option<(Work, f64)>,
}

impl Estimate {
    pub(super) fn duration(&self) -> Option<f64> {
        self.backlog.map(|(_, duration)| duration).filter(|duration| *duration > 0.0).or(self.past.duration())
    }

    pub(super) fn note(&mut self, in_flight: f64, began: f64) {
        self.new = self.new.plus(Work { seconds: in_flight.max(0.0), requests: began.max(0.0) });
    }

    pub(super) fn set_backlog(&mut self, has_backlog: bool) {
        let begin = || (Work { seconds: 0.0, requests: self.in_flight }, self.past.duration().unwrap_or(0.0));
        self.backlog = has_backlog.then(|| self.backlog.unwrap_or_else(begin));
    }

    /// Takes in what was reported in the last `elapsed` seconds.
    pub(super) fn update(&mut self, elapsed: f64) {
        let new = std::mem::take(&mut self.new);
        let was_idle = std::mem::replace(&mut self.in_flight, new.seconds / elapsed) == 0.0;
        if new == Work::default() {
            return;
        }
        if let Some(duration) = self.past.duration() {
            let faded = self.past.requests * 0.5_f64.powf(elapsed / HALF_LIFE_MIN.max(4.0 * duration));
            let requests = if was_idle { faded.min(WEIGHT_AFTER_PAUSE) } else { faded };
            self.past = Work { seconds: requests * duration, requests };
        }
        self.past = self.past.plus(new);
        if let Some((work, duration)) = &mut self.backlog {
            *work = work.plus(new);
            if let Some(least) = work.duration().filter(|least| least > duration) {
                // While no request has ended, they are likely to take as long again.
                *duration = if work.requests <= self.in_flight + 0.5 { 2.0 * least } else { least };
            }
        }
    }
}
