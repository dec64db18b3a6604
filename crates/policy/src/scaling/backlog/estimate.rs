//! Estimates how long a request takes at a pod, and checks that estimate while requests wait.

use model::profile::TOLERANCE;

/// The least half-life of the mean duration, in seconds with traffic.
const HALF_LIFE_MIN: f64 = 5.0;
/// The half-life of the mean duration, in requests' durations.
const HALF_LIFE_DURATIONS: f64 = 4.0;
/// The half-life of the longest mean, in seconds with or without traffic.
const LONGEST_HALF_LIFE: f64 = 3.0 * 86_400.0;
/// After a pause, the past counts as at most this many requests, since the app may have changed.
const WEIGHT_AFTER_PAUSE: f64 = 20.0;
/// The request duration to assume without history, in seconds.
pub(super) const DURATION_GUESS: f64 = 1.0;
/// The shortest check of the estimate, in seconds.
const CHECK_MIN: f64 = 1.0;

/// Request-seconds at pods, and the requests that began there.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Work {
    pub seconds: f64,
    pub requests: f64,
}

/// Estimates the mean request duration. Times are seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Estimate {
    /// Fades with time, but only while there is traffic.
    pub past: Work,
    /// Reported since the last update.
    pub new: Work,
    /// The mean requests at pods before the last update.
    pub in_flight: f64,
    /// The highest mean duration so far. It fades over days, so that health checks do not erase the memory of jobs.
    pub longest: Option<f64>,
    pub backlog: Option<UnderBacklog>,
}

/// What the pods have done since the current backlog began.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct UnderBacklog {
    pub work: Work,
    /// The duration to use. New pods fill with young requests, which look short, so it only grows.
    pub duration: Option<f64>,
    pub check: Check,
    /// The seconds since the checks began to fail; `None` if the last one passed.
    pub contradicted_for: Option<f64>,
}

/// Compares the estimate with the last seconds alone. A full pod begins a request when it completes one, and
/// the quick requests that drained before would hide in a longer mean that long ones now hold all slots.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Check {
    /// The estimate when the check began.
    pub expected: f64,
    pub work: Work,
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

impl Check {
    /// A guess gets twice the tolerance of an estimate.
    pub fn new(duration: Option<f64>) -> Check {
        Check { expected: duration.unwrap_or(TOLERANCE * DURATION_GUESS), work: Work::default() }
    }
}

impl Estimate {
    pub(super) fn duration(&self) -> Option<f64> {
        self.backlog.and_then(|backlog| backlog.duration).or(self.past.duration())
    }

    /// The longest mean duration, if it would contradict the present one.
    pub(super) fn long_duration(&self) -> Option<f64> {
        let duration = self.duration()?;
        self.longest.filter(|longest| *longest > TOLERANCE * duration)
    }

    pub(super) fn contradicted_for(&self) -> Option<f64> {
        self.backlog?.contradicted_for
    }

    pub(super) fn note(&mut self, in_flight: f64, began: f64) {
        self.new = self.new.plus(Work { seconds: in_flight.max(0.0), requests: began.max(0.0) });
    }

    pub(super) fn set_backlog(&mut self, has_backlog: bool) {
        let begin = || UnderBacklog {
            work: Work { seconds: 0.0, requests: self.in_flight },
            duration: self.past.duration(),
            check: Check::new(self.past.duration()),
            contradicted_for: None,
        };
        self.backlog = has_backlog.then(|| self.backlog.unwrap_or_else(begin));
    }

    /// Takes in what pods with that many `slots` reported in the last `elapsed` seconds.
    pub(super) fn update(&mut self, elapsed: f64, slots: f64) {
        let new = std::mem::take(&mut self.new);
        let was_idle = std::mem::replace(&mut self.in_flight, new.seconds / elapsed) == 0.0;
        self.longest = self.longest.map(|longest| longest * fading(elapsed, LONGEST_HALF_LIFE));
        if new == Work::default() {
            return;
        }
        if let Some(duration) = self.past.duration() {
            let faded = self.past.requests * fading(elapsed, HALF_LIFE_MIN.max(HALF_LIFE_DURATIONS * duration));
            let requests = if was_idle { faded.min(WEIGHT_AFTER_PAUSE) } else { faded };
            self.past = Work { seconds: requests * duration, requests };
        }
        self.past = self.past.plus(new);
        self.longest = longer(self.longest, self.past.duration());
        if let Some(backlog) = &mut self.backlog {
            backlog.lengthen(new);
            backlog.check(new, elapsed, slots);
        }
    }
}

impl UnderBacklog {
    fn lengthen(&mut self, new: Work) {
        self.work = self.work.plus(new);
        self.duration = longer(self.duration, self.work.duration());
    }

    fn check(&mut self, new: Work, elapsed: f64, slots: f64) {
        self.contradicted_for = self.contradicted_for.map(|seconds| seconds + elapsed);
        self.check.work = self.check.work.plus(new);
        let Check { expected, work } = self.check;
        let tolerated = TOLERANCE * expected;
        // Requests that began together end together, so each slot gets the tolerated time.
        if work.seconds >= slots * tolerated.max(CHECK_MIN) {
            if work.seconds >= tolerated * work.requests {
                self.contradicted_for.get_or_insert(0.0);
                self.check = Check::new(self.duration);
            } else {
                // The expectation stays, or a slow drift would never contradict it.
                self.contradicted_for = None;
                self.check.work = Work::default();
            }
        }
    }
}

fn longer(one: Option<f64>, other: Option<f64>) -> Option<f64> {
    one.into_iter().chain(other).reduce(f64::max)
}

/// The share that is left after `elapsed`.
fn fading(elapsed: f64, half_life: f64) -> f64 {
    0.5_f64.powf(elapsed / half_life)
}
