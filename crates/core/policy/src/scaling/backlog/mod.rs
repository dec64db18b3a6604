//! Sizes a service for its work while requests wait.
//!
//! A *backlog* exists while more requests are in flight than the ready pods have slots. *Knative's count* is all those
//! requests divided by the target, so it grows for as long as a pod takes to start. This module instead orders the
//! [`Sum`]: the pods that serve the new arrivals and also drain the queue.
//!
//! The sum depends on an estimate of the request duration. Where that estimate cannot be trusted, a part of Knative's
//! count applies as a *fallback*. [`Case`] names these situations.
//!
//! On each evaluation, `track` follows the backlog through the seconds that have passed, `queue` picks the case, and
//! `sum` and `fallback` compute the two counts. `docs/internals/scaling.md` has a worked example.

mod estimate;
mod fallback;
mod queue;
mod seconds;
mod sum;
#[cfg(test)]
mod tests;
mod track;

pub use estimate::{Check, Estimate, UnderBacklog, Work};
pub use model::profile::{self, Profile};

use crate::load::collect::Collection;
use crate::load::window::DelayWindow;
use crate::scaling::evaluate::ScaleInputs;
use model::moment::Moment;
use model::revision::{Metric, WindowSpec};
use model::service::{Pod, ServiceSpec};
use model::stat::Stat;
use queue::{BURST_RATIO, Queue};
use seconds::{Seconds, slots_per_pod};
use std::time::Duration;

/// The situation that decides the pod count during and after a backlog. *The estimate* is that of the request duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Case {
    /// The ready pods confirm the estimate, so the sum applies alone.
    Work,
    /// No pod is ready to confirm the estimate. The fallback is a few pods, in case the estimate is wrong.
    Waking,
    /// There is no estimate. The fallback is a bounded guess.
    Unmeasured,
    /// The first pod takes much longer to start than the profile says, so the whole profile is in doubt. The fallback
    /// is the guess without an estimate, but capped, because pods that start together slow each other.
    SlowStart,
    /// No pod is ready and arrivals have stopped. Knative's count cannot grow any more, so much of it applies.
    Batch,
    /// The pods complete too few requests for the estimate. The fallback rises to Knative's count in steps.
    Contradicted,
    /// The queue stays level, so its clients may be waiting for each response. The fallback is one step towards
    /// Knative's count.
    Level,
    /// A burst follows a backlog within a stable window. Knative's count applies, up to a multiple of the
    /// earlier backlogs' peak.
    Recurring,
    /// Requests would time out if a second round of pods had to start. Knative's count applies.
    WaitLimit,
    /// The backlog is gone, but the windows still hold it. The current load sets the count.
    Drained,
    /// The windows hold a single request, which a second pod cannot serve.
    OneRequest,
}

/// The pods that serve the arrivals and drain the queue, with the terms of that calculation.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Sum {
    /// The arrivals per second.
    pub rate: f64,
    /// The seconds that a request takes.
    pub duration: f64,
    /// The requests that wait now.
    pub queue: f64,
    /// The requests that will be waiting when the next pod is ready.
    pub waiting: f64,
    /// The seconds in which to drain the `waiting` requests.
    pub drain: f64,
    /// The slots that drain the `waiting` requests in `drain` seconds.
    pub draining: f64,
    /// The resulting pod count, before rounding.
    pub pods: f64,
}

/// How an evaluation arrived at its bounds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Sizing {
    pub case: Case,
    /// The sum, if there is both a backlog and an estimate.
    pub sum: Option<Sum>,
    /// The pods that the case needs.
    pub pods: i32,
    /// The cap on the decision: `pods`, or more if existing pods should stay.
    pub max_pods: i32,
}

/// The bounds on the pod count while the windows hold a backlog.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct PodBounds {
    /// The pods to order at once, because the windows' averages lag behind a backlog.
    pub(super) min: i32,
    /// Whether `min` also applies outside panic mode.
    pub(super) is_urgent: bool,
    /// [`Sizing::max_pods`].
    pub(super) max: i32,
}

/// A backlog that has not drained yet.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Current {
    /// The Unix second in which the backlog began.
    pub first: i64,
    /// The most arrivals in one second of the backlog.
    pub peak: f64,
    /// Whether arrivals had stopped at the last evaluation without a ready pod.
    pub has_paused: bool,
}

/// One revision's backlog and learned profile. Fields of type `i64` are Unix seconds.
#[derive(Clone, Debug, PartialEq)]
pub struct Backlog {
    /// The estimate of the request duration.
    pub estimate: Estimate,
    /// Whether pods report their load. Otherwise the duration is learned from the activators' totals.
    pub pods_report: bool,
    /// The seconds that a pod takes to start.
    pub start: Option<f64>,
    /// When the oldest of the starting pods was created.
    pub starting_since: Option<Moment>,
    pub ready: ReadyPods,
    /// The second of the last evaluation.
    pub evaluated: Option<i64>,
    /// The current backlog, if there is one.
    pub current: Option<Current>,
    /// The last second in which an activator reported a burst.
    pub burst_reported: Option<i64>,
    /// The last second with a backlog.
    pub last: Option<i64>,
    /// Whether the last backlog began without a ready pod.
    pub began_at_zero: bool,
    /// The highest [`Current::peak`] of the earlier backlogs. It is forgotten after a stable window without a backlog.
    pub earlier_peak: Option<f64>,
    /// The pods that each second of the stable window needed, not counting pods that only drained a backlog.
    pub needed: DelayWindow,
    /// The pods that each second of the panic window needed. A second with a backlog counts as 0.
    pub recent: DelayWindow,
    /// The result of the last evaluation, for `why`. Decisions do not read it.
    pub sizing: Option<Sizing>,
}

/// The ready pods at the last evaluation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadyPods {
    pub pods: u32,
    /// The second in which their number last changed.
    pub changed_at: i64,
}

impl Backlog {
    pub fn new(windows: &WindowSpec) -> Backlog {
        Backlog {
            estimate: Estimate::default(),
            pods_report: false,
            start: None,
            starting_since: None,
            ready: ReadyPods::default(),
            evaluated: None,
            current: None,
            burst_reported: None,
            last: None,
            began_at_zero: false,
            earlier_peak: None,
            needed: DelayWindow::new(windows.stable, Duration::from_secs(1)),
            recent: DelayWindow::new(windows.panic, Duration::from_secs(1)),
            sizing: None,
        }
    }

    pub fn resize(&mut self, windows: &WindowSpec) {
        self.needed.resize(windows.stable);
        self.recent.resize(windows.panic);
    }

    pub fn heap_bytes(&self) -> usize {
        self.needed.heap_bytes() + self.recent.heap_bytes()
    }

    /// Returns the learned times, rounded for storage.
    pub fn profile(&self) -> Profile {
        Profile {
            request: self.estimate.duration().and_then(profile::rounded),
            start: self.start.and_then(profile::rounded),
            longest: self.estimate.long_duration().and_then(profile::rounded),
        }
    }

    /// Takes a stored profile as the first guess. Its request duration weighs as much as one measured request.
    pub fn assume(&mut self, profile: Profile) {
        if let Some(request) = profile.request {
            self.estimate.past = Work { seconds: request.as_secs_f64(), requests: 1.0 };
        }
        if let Some(longest) = profile.longest.or(profile.request) {
            self.estimate.longest = Some(longest.as_secs_f64());
        }
        if let Some(start) = profile.start {
            self.start = Some(start.as_secs_f64());
        }
    }

    /// Learns the start time from a change in the list of pods.
    pub fn set_pods(&mut self, before: &[Pod], after: &[Pod]) {
        // Only the oldest starting pod is measured. One sample per change is enough, and keeps the cost linear.
        if let Some(starting) = oldest_starting(before)
            && let Some(ready) = after.iter().find(|pod| pod.name == starting.name && pod.takes_requests())
        {
            let took = ready.since.since(starting.since).as_secs_f64();
            // A slower start counts only by half, because it may include a one-time download. A quicker start replaces
            // the known time.
            self.start = Some(self.start.map_or(took, |known| known.midpoint(took).min(took)));
        }
        self.starting_since = oldest_starting(after).map(|pod| pod.since);
    }

    /// Learns the request duration from a stat. `pods` is the number of pods whose load the stat covers.
    pub fn pod_reported(&mut self, stat: &Stat, spec: &ServiceSpec, pods: u32) {
        self.pods_report = true;
        // Requests beyond the pods' slots wait inside the pods, and that wait is not part of their duration.
        let in_flight = match self.estimate.duration() {
            Some(_) => stat.average_concurrency.min(f64::from(pods) * slots_per_pod(spec)),
            None => stat.average_concurrency,
        };
        self.estimate.record(in_flight, stat.request_count);
    }

    /// Advances the state to `now`, and returns the bounds on the pod count. Returns `None` if the load windows alone
    /// should decide. `desired` is the pod count of the last decision.
    pub(super) fn evaluate(
        &mut self,
        spec: &ServiceSpec,
        inputs: &ScaleInputs,
        desired: i32,
        load: &mut Collection,
        now: Moment,
    ) -> Option<PodBounds> {
        load.settle();
        let seconds = Seconds { load, spec };
        let created = i32::try_from(inputs.ready.saturating_add(inputs.starting)).unwrap_or(i32::MAX);
        // Ordered pods count as existing, because a platform takes a moment to create them.
        let existing = created.max(desired);
        if self.evaluated.is_none() {
            // A restarted autoscaler cannot know why the existing pods were ordered, so it counts them all as needed.
            self.needed.record(now, existing);
        }
        self.catch_up(&seconds, inputs.ready, now);

        self.sizing = self.size(&seconds, inputs, existing, now);
        let Sizing { case, max_pods: max, .. } = self.sizing?;
        // The windows' averages lag behind a queue, so the current second sets a minimum. A queue raises only the
        // concurrency, and not the arrival rate.
        let queue_raises_metric = spec.scale.metric == Metric::Concurrency;
        let cannot_wait = case == Case::WaitLimit || self.is_surge(&seconds, now);
        let has_minimum = queue_raises_metric && cannot_wait && case != Case::Recurring;
        let min = if has_minimum { round_up(seconds.knative_count(now.unix_seconds())).min(max) } else { 0 };
        Some(PodBounds { min, is_urgent: case == Case::WaitLimit, max })
    }

    /// Picks the case, computes its pods, and records in `needed` those that stay after the backlog. `existing` counts
    /// the pods that are ready, starting or ordered.
    fn size(&mut self, seconds: &Seconds<'_>, inputs: &ScaleInputs, existing: i32, now: Moment) -> Option<Sizing> {
        let scale = &seconds.spec.scale;
        let scales_on_concurrency = scale.metric == Metric::Concurrency;
        // With a target below 1, a single request would ask for several pods.
        let has_fractional_target = scales_on_concurrency && scale.target < 1.0;
        if has_fractional_target && existing <= 1 && seconds.has_one_request(now) {
            return Some(Sizing { case: Case::OneRequest, sum: None, pods: 1, max_pods: 1 });
        }
        let recently_needed = self.recent.largest().unwrap_or(0).max(1);
        let Some(current) = self.current else {
            return self.size_after_backlog(seconds, existing, recently_needed, now);
        };

        // Streams that began before the autoscaler started have no arrivals to size for.
        let has_no_arrivals = current.peak == 0.0 && self.estimate.past.requests == 0.0;
        if has_no_arrivals && self.pods_report && inputs.ready > 0 {
            return None;
        }
        // A queue does not inflate the arrival rate, so a revision that scales on that rate needs no guess.
        if !scales_on_concurrency && self.estimate.duration().is_none() {
            return None;
        }

        let queue = Queue { backlog: self, current, seconds, inputs, now };
        let case = queue.case();
        let sum = self.estimate.duration().map(|duration| queue.sum(duration));
        let fallback_pods = queue.fallback(case);
        if self.is_surge(seconds, now) {
            self.needed.record(now, round_up(fallback::kept_after_backlog(case, fallback_pods)));
        }
        let pods = round_up(sum.map_or(fallback_pods, |sum| sum.pods.max(fallback_pods)));
        // The cap includes the existing pods, so that no pod is cancelled while requests wait.
        Some(Sizing { case, sum, pods, max_pods: pods.max(existing).max(recently_needed) })
    }

    /// Whether there is a backlog from a wake-up or a burst. Any other is usually a slow request that blocks a slot.
    fn is_surge(&self, seconds: &Seconds<'_>, now: Moment) -> bool {
        let (arrivals, _) = seconds.load.windows_of(Metric::Rps);
        self.current.is_some_and(|current| self.began_at_zero || current.peak > BURST_RATIO * arrivals.average(now))
    }

    /// Sizes for the current load, if the stable window still holds a backlog that has drained.
    fn size_after_backlog(
        &self,
        seconds: &Seconds<'_>,
        existing: i32,
        recently_needed: i32,
        now: Moment,
    ) -> Option<Sizing> {
        let second = now.unix_seconds();
        if !self.had_backlog(seconds.spec, second) {
            return None;
        }
        let pods = round_up(seconds.knative_count(second));
        let mut kept = self.needed.largest().unwrap_or(0).min(existing);
        if self.began_at_zero {
            // An app's first requests are often slow, so a wake-up overstates what the same load needs later.
            kept = kept.min(round_up(fallback::MODEST_PODS));
        }
        Some(Sizing { case: Case::Drained, sum: None, pods, max_pods: pods.max(kept).max(recently_needed) })
    }

    /// Whether there was a backlog in the stable window that ends with `second`.
    fn had_backlog(&self, spec: &ServiceSpec, second: i64) -> bool {
        self.last.is_some_and(|last| second.abs_diff(last) <= spec.windows.stable.as_secs())
    }
}

/// Whether the requests in flight exceed the slots of the `ready` pods. `load` must be [settled](Collection::settle).
pub fn has_queue(spec: &ServiceSpec, ready: u32, load: &Collection, now: Moment) -> bool {
    let seconds = Seconds { load, spec };
    seconds.in_flight(now.unix_seconds()) > seconds.slots(ready)
}

fn oldest_starting(pods: &[Pod]) -> Option<&Pod> {
    pods.iter().filter(|pod| pod.is_starting()).min_by_key(|pod| pod.since)
}

/// Rounds up to whole pods.
fn round_up(pods: f64) -> i32 {
    // `as` saturates, and maps NaN to 0. The margin keeps rounding errors from adding a pod.
    (pods - 1e-9).ceil() as i32
}
