//! Estimates how long a request takes at a pod, and checks that estimate while requests wait.
//!
//! By Little's law, the mean duration is the time that all requests have spent at the pods, divided by their number.
//! [`Work`] holds those two totals. Old work fades, so the estimate follows the app.
//!
//! During a backlog the estimate may only grow, and a [`Check`] tests it against the last few seconds. If the pods
//! begin far fewer requests than the estimate predicts, the estimate is *contradicted*.

use model::profile::TOLERANCE;

/// The shortest half-life of past work, in seconds. Only seconds with traffic count.
const HALF_LIFE_MIN: f64 = 5.0;
/// The half-life of past work, as a multiple of the mean duration.
const HALF_LIFE_DURATIONS: f64 = 4.0;
/// The half-life of [`Estimate::longest`], in seconds with or without traffic.
const LONGEST_HALF_LIFE: f64 = 3.0 * 86_400.0;
/// After a pause in traffic, past work counts as at most this many requests, since the app may have changed.
const WEIGHT_AFTER_PAUSE: f64 = 20.0;
/// The request duration to assume without history, in seconds.
pub(super) const DURATION_GUESS: f64 = 1.0;
/// The shortest length of a [`Check`], in seconds.
const CHECK_MIN: f64 = 1.0;

/// The work that pods have done over some period.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Work {
    /// The total time that requests have spent at the pods.
    pub seconds: f64,
    /// The number of requests that the pods have begun.
    pub requests: f64,
}

/// An estimate of the mean request duration. Times are in seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Estimate {
    /// The work up to the last update. It fades with time, but only while there is traffic.
    pub past: Work,
    /// The work that has been reported since the last update.
    pub new: Work,
    /// The mean number of requests at the pods, between the last two updates.
    pub in_flight: f64,
    /// The highest mean duration so far. It fades over days, so that quick health checks do not erase the memory of
    /// slow jobs.
    pub longest: Option<f64>,
    /// The state that exists only during a backlog.
    pub backlog: Option<UnderBacklog>,
}

/// What the pods have done since the current backlog began.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct UnderBacklog {
    pub work: Work,
    /// The duration to use during the backlog. It only grows, because new pods fill with requests that have just
    /// begun and so look short.
    pub duration: Option<f64>,
    /// The check that is in progress.
    pub check: Check,
    /// The seconds since the checks began to fail, or `None` if the last check passed.
    pub contradicted_for: Option<f64>,
}

/// A comparison of the estimate with the work of the last few seconds.
///
/// A full pod begins a request only when it completes one, so few begun requests mean that long requests hold the
/// slots. A mean over the whole backlog would hide that behind the quick requests that drained earlier.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Check {
    /// The estimated duration when the check began.
    pub expected: f64,
    /// The work since the check began.
    pub work: Work,
}

impl Work {
    /// Returns the mean duration by Little's law. An unfinished request counts with its age.
    fn duration(self) -> Option<f64> {
        let duration = self.seconds / self.requests;
        if duration > 0.0 && duration.is_finite() { Some(duration) } else { None }
    }

    fn plus(self, other: Work) -> Work {
        Work { seconds: self.seconds + other.seconds, requests: self.requests + other.requests }
    }
}

impl Check {
    /// Starts a check of `duration`. Without a duration it checks the guess, with [`TOLERANCE`] applied one extra time.
    pub fn new(duration: Option<f64>) -> Check {
        Check { expected: duration.unwrap_or(TOLERANCE * DURATION_GUESS), work: Work::default() }
    }
}

impl Estimate {
    /// Returns the estimated duration, or `None` if no request has been measured.
    pub(super) fn duration(&self) -> Option<f64> {
        let during_backlog = self.backlog.and_then(|backlog| backlog.duration);
        during_backlog.or(self.past.duration())
    }

    /// Returns the longest mean duration, if it exceeds the current estimate by more than the tolerance.
    pub(super) fn long_duration(&self) -> Option<f64> {
        let duration = self.duration()?;
        self.longest.filter(|longest| *longest > TOLERANCE * duration)
    }

    pub(super) fn contradicted_for(&self) -> Option<f64> {
        self.backlog?.contradicted_for
    }

    /// Records a second in which the pods had `in_flight` requests on average, and began `begun` requests.
    pub(super) fn record(&mut self, in_flight: f64, begun: f64) {
        self.new = self.new.plus(Work { seconds: in_flight.max(0.0), requests: begun.max(0.0) });
    }

    /// Starts the state for a backlog that has just begun, or drops it if there is no backlog.
    pub(super) fn set_backlog(&mut self, has_backlog: bool) {
        if !has_backlog {
            self.backlog = None;
        } else if self.backlog.is_none() {
            let duration = self.past.duration();
            self.backlog = Some(UnderBacklog {
                // The requests that are already at the pods will add their time, so they count as begun.
                work: Work { seconds: 0.0, requests: self.in_flight },
                duration,
                check: Check::new(duration),
                contradicted_for: None,
            });
        }
    }

    /// Moves the work of the last `elapsed` seconds into the estimate. `slots` counts the slots of all ready pods.
    pub(super) fn update(&mut self, elapsed: f64, slots: f64) {
        let new = std::mem::take(&mut self.new);
        let was_idle = self.in_flight == 0.0;
        self.in_flight = new.seconds / elapsed;
        self.longest = self.longest.map(|longest| longest * decay(elapsed, LONGEST_HALF_LIFE));
        if new == Work::default() {
            return;
        }
        self.fade_past(elapsed, was_idle);
        self.past = self.past.plus(new);
        self.longest = longer(self.longest, self.past.duration());
        if let Some(backlog) = &mut self.backlog {
            backlog.add_work(new);
            backlog.advance_check(new, elapsed, slots);
        }
    }

    /// Lowers the weight of the past work, without changing its mean duration.
    fn fade_past(&mut self, elapsed: f64, was_idle: bool) {
        let Some(duration) = self.past.duration() else { return };
        let half_life = HALF_LIFE_MIN.max(HALF_LIFE_DURATIONS * duration);
        let faded = self.past.requests * decay(elapsed, half_life);
        let requests = if was_idle { faded.min(WEIGHT_AFTER_PAUSE) } else { faded };
        self.past = Work { seconds: requests * duration, requests };
    }
}

impl UnderBacklog {
    fn add_work(&mut self, new: Work) {
        self.work = self.work.plus(new);
        self.duration = longer(self.duration, self.work.duration());
    }

    /// Adds `new` work to the check, and passes or fails the check once it has enough work.
    fn advance_check(&mut self, new: Work, elapsed: f64, slots: f64) {
        self.contradicted_for = self.contradicted_for.map(|seconds| seconds + elapsed);
        self.check.work = self.check.work.plus(new);
        let Check { expected, work } = self.check;
        let tolerated = TOLERANCE * expected;

        // Requests that began together also end together, so the check lasts until each slot has been busy for the
        // tolerated duration.
        let is_complete = work.seconds >= slots * tolerated.max(CHECK_MIN);
        if !is_complete {
            return;
        }
        // The check fails if the mean duration reaches the tolerated one. Multiplying allows for zero requests.
        let has_failed = work.seconds >= tolerated * work.requests;
        if has_failed {
            self.contradicted_for.get_or_insert(0.0);
            self.check = Check::new(self.duration);
        } else {
            // The next check keeps the expected duration. Otherwise a slow drift would pass every check.
            self.contradicted_for = None;
            self.check.work = Work::default();
        }
    }
}

/// Returns the longer of two durations, either of which may be unknown.
fn longer(a: Option<f64>, b: Option<f64>) -> Option<f64> {
    match (a, b) {
        (Some(a), Some(b)) => Some(a.max(b)),
        _ => a.or(b),
    }
}

/// Returns the share of a fading value that is left after `elapsed` seconds.
fn decay(elapsed: f64, half_life: f64) -> f64 {
    0.5_f64.powf(elapsed / half_life)
}
