//! Sizes a service for its work while requests wait.
//!
//! Waiting requests count as concurrency, so Knative orders more pods the longer a pod takes to
//! start. While there is a backlog, the count is instead the pods that serve the arrivals and drain
//! it: the [`Sum`]. Where that sum cannot be trusted, Knative's count applies in part or in full.
//! [`Case`] names these situations, and `queue` tells them apart.

mod estimate;
mod queue;
mod seconds;
#[cfg(test)]
mod tests;

pub use estimate::{Check, Estimate, UnderBacklog, Work};
pub use model::profile::{self, Profile};

use crate::collect::Collection;
use crate::scaling::evaluate::ScaleInputs;
use crate::window::DelayWindow;
use model::moment::Moment;
use model::revision::{Metric, WindowSpec};
use model::service::{Pod, ServiceSpec};
use model::stat::Stat;
use queue::{HEADROOM, Queue};
use seconds::{BACK_MAX, BURST_SECONDS, Seconds, slots_per_pod};
use std::time::Duration;

/// A batch may grow by this factor after its first seconds.
const STRAGGLERS: f64 = 1.1;

/// What decides the pod count during and after a backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Case {
    /// The pods confirm the estimate: the sum.
    Work,
    /// No pod is ready to confirm it: the sum, and a few pods in case it is wrong.
    Waking,
    /// There is no estimate: a bounded guess.
    Unmeasured,
    /// The first pod takes much longer to start than the profile says, which puts all of it in doubt: that guess too.
    SlowStart,
    /// No pod is ready and arrivals have stopped, so Knative's count cannot grow: much of it.
    Batch,
    /// The pods complete too few requests for the estimate: Knative's count, in steps.
    Contradicted,
    /// The queue stays level, so its clients may wait for each response: one step towards Knative's count.
    Level,
    /// Arrivals follow the responses, and so understate the load: Knative's count.
    ClosedLoop,
    /// A burst follows a backlog within a stable window: Knative's count, for a burst like the earlier ones.
    Recurring,
    /// Requests would time out during a second start: Knative's count.
    WaitLimit,
    /// The backlog is gone, but still in the windows: the present load.
    Drained,
    /// The windows hold a single request, which a second pod cannot serve.
    OneRequest,
}

/// The pods that serve the arrivals and drain the queue. Times are seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Sum {
    /// Arrivals per second.
    pub rate: f64,
    /// The time that a request takes.
    pub duration: f64,
    /// The requests that wait now.
    pub queue: f64,
    /// The requests that will wait when the next pod is ready.
    pub waiting: f64,
    /// The time in which to drain them, and the slots that this takes.
    pub drain: f64,
    pub draining: f64,
    pub pods: f64,
}

/// How an evaluation arrived at its bounds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Sizing {
    pub case: Case,
    /// `None` without a backlog, or without an estimate.
    pub sum: Option<Sum>,
    /// The pods that the case needs.
    pub pods: i32,
    /// Those, or the pods that are kept if they are more.
    pub most: i32,
}

/// The bounds of the pod count while the windows hold a backlog.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Size {
    /// What is ordered at once, since the windows lag behind a backlog.
    pub(crate) least: i32,
    /// Whether `least` also applies without a panic.
    pub(crate) is_urgent: bool,
    pub(crate) most: i32,
}

/// A backlog that has not drained yet.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Current {
    /// Its first second.
    pub first: i64,
    /// The most arrivals in one of its seconds.
    pub peak: f64,
    /// Whether arrivals had stopped when there last was no ready pod.
    pub has_paused: bool,
}

/// One revision's state. Times are Unix seconds.
#[derive(Clone, Debug, PartialEq)]
pub struct Backlog {
    pub estimate: Estimate,
    /// Whether pods report their load. Otherwise the duration is learned from the activators' totals.
    pub pods_report: bool,
    /// The seconds that a pod takes to start.
    pub start: Option<f64>,
    /// When the oldest of the starting pods was created.
    pub starting_since: Option<Moment>,
    /// The ready pods at the last evaluation, and when that number changed.
    pub ready: (u32, i64),
    /// The second of the last evaluation.
    pub evaluated: Option<i64>,
    pub current: Option<Current>,
    /// The last second in which an activator reported a burst.
    pub burst_reported: Option<i64>,
    /// The last second with a backlog.
    pub last: Option<i64>,
    /// The highest [`Current::peak`] of the backlogs that have ended, until a stable window passes without any.
    pub earlier_peak: Option<f64>,
    /// The pods that each second of the stable window needed, apart from those that only drained a backlog.
    pub needed: DelayWindow,
    /// The same for the panic window's seconds without a backlog.
    pub recent: DelayWindow,
    /// The last evaluation's, for `why`. Decisions do not read it.
    pub sizing: Option<Sizing>,
}

impl Backlog {
    pub fn new(windows: &WindowSpec) -> Backlog {
        let of = |window| DelayWindow::new(window, Duration::from_secs(1));
        Backlog {
            estimate: Estimate::default(),
            pods_report: false,
            start: None,
            starting_since: None,
            ready: (0, 0),
            evaluated: None,
            current: None,
            burst_reported: None,
            last: None,
            earlier_peak: None,
            needed: of(windows.stable),
            recent: of(windows.panic),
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

    pub fn profile(&self) -> Profile {
        Profile {
            request: self.estimate.duration().and_then(profile::rounded),
            start: self.start.and_then(profile::rounded),
            longest: self.estimate.long_duration().and_then(profile::rounded),
        }
    }

    /// Takes `profile` as the first guess. It weighs as much as one request.
    pub fn assume(&mut self, profile: Profile) {
        self.estimate.past =
            profile.request.map_or(self.estimate.past, |time| Work { seconds: time.as_secs_f64(), requests: 1.0 });
        self.estimate.longest =
            profile.longest.or(profile.request).map(|time| time.as_secs_f64()).or(self.estimate.longest);
        self.start = profile.start.map(|time| time.as_secs_f64()).or(self.start);
    }

    /// Learns the start time from pods that have become ready.
    pub fn set_pods(&mut self, before: &[Pod], after: &[Pod]) {
        let starting =
            |pods: &'_ [Pod]| pods.iter().filter(|pod| pod.is_starting()).min_by_key(|pod| pod.since).cloned();
        // One sample for each change is enough, and keeps this linear in the pods.
        if let Some(old) = starting(before)
            && let Some(new) = after.iter().find(|pod| pod.name == old.name && pod.takes_requests())
        {
            let took = new.since.since(old.since).as_secs_f64();
            // A slow start may be a download that does not recur, so a quicker one counts at once.
            self.start = Some(self.start.map_or(took, |start| start.midpoint(took).min(took)));
        }
        self.starting_since = starting(after).map(|pod| pod.since);
    }

    /// Learns the request duration from the report of a pod, or of all of them.
    pub fn pod_reported(&mut self, stat: &Stat, spec: &ServiceSpec, pods: u32) {
        self.pods_report = true;
        // Beyond their capacity, requests wait inside the pods, which is not part of their duration.
        let served = match self.estimate.duration() {
            Some(_) => stat.average_concurrency.min(f64::from(pods) * slots_per_pod(spec)),
            None => stat.average_concurrency,
        };
        self.estimate.note(served, stat.request_count);
    }

    /// Takes in the seconds up to `now`, and returns the pods that the work needs. It is `None` if
    /// the windows hold no backlog. `desired` is the last decision.
    pub(crate) fn size(
        &mut self,
        spec: &ServiceSpec,
        inputs: &ScaleInputs,
        desired: i32,
        load: &mut Collection,
        now: Moment,
    ) -> Option<Size> {
        load.settle();
        let seconds = Seconds { load, spec };
        let second = now.unix_seconds();
        // A platform takes a moment to create the pods of the last decision.
        let existing = i32::try_from(inputs.ready.saturating_add(inputs.starting)).unwrap_or(i32::MAX).max(desired);
        if self.evaluated.is_none() {
            // A restarted autoscaler cannot know what the pods that it finds were ordered for.
            self.needed.record(now, existing);
        }
        self.catch_up(&seconds, inputs.ready, now);

        self.sizing = self.sizing(&seconds, inputs, existing, now);
        let Sizing { case, most, .. } = self.sizing?;
        let windows_lag = self.current.is_some() && spec.scale.metric == Metric::Concurrency && case != Case::Recurring;
        let least = if windows_lag { whole(seconds.full_count(second)).min(most) } else { 0 };
        Some(Size { least, is_urgent: case == Case::WaitLimit, most })
    }

    /// `existing` pods are ready, starting or ordered. `None` leaves the count to the windows.
    fn sizing(&mut self, seconds: &Seconds<'_>, inputs: &ScaleInputs, existing: i32, now: Moment) -> Option<Sizing> {
        let second = now.unix_seconds();
        let counts_queue = seconds.spec.scale.metric == Metric::Concurrency;
        if counts_queue && seconds.spec.scale.target < 1.0 && existing <= 1 && seconds.has_one_request(now) {
            return Some(Sizing { case: Case::OneRequest, sum: None, pods: 1, most: 1 });
        }
        let recent = self.recent.largest().unwrap_or(0).max(1);
        let Some(current) = self.current else {
            let pods = whole(seconds.full_count(second));
            let kept = self.needed.largest().unwrap_or(0).min(existing);
            let sizing = Sizing { case: Case::Drained, sum: None, pods, most: pods.max(kept).max(recent) };
            return self.had_backlog(seconds.spec, second).then_some(sizing);
        };
        // Streams that are older than the autoscaler have no arrivals to size for.
        let has_only_old_streams =
            self.pods_report && inputs.ready > 0 && current.peak == 0.0 && self.estimate.past.requests == 0.0;
        // A queue does not inflate the arrival rate, so that metric needs no guess.
        if has_only_old_streams || !counts_queue && self.estimate.duration().is_none() {
            return None;
        }
        let queue = Queue { state: self, current, seconds, inputs, now };
        let case = queue.case();
        let sum = self.estimate.duration().map(|duration| queue.sum(duration));
        let fallback = queue.fallback(case);
        self.needed.record(now, whole(queue::kept(case, fallback)));
        let pods = whole(sum.map_or(fallback, |sum| sum.pods.max(fallback)));
        // No pod is cancelled while requests wait.
        Some(Sizing { case, sum, pods, most: pods.max(existing).max(recent) })
    }

    /// Takes in the seconds since the last evaluation.
    fn catch_up(&mut self, seconds: &Seconds<'_>, ready: u32, now: Moment) {
        let second = now.unix_seconds();
        let from = self.evaluated.unwrap_or(second).clamp(second - BACK_MAX, second);
        // Pods that became ready since the last evaluation did not serve the seconds before.
        // Those that a restarted autoscaler finds did.
        let slots = seconds.slots(self.evaluated.map_or(ready, |_| self.ready.0.min(ready)));
        (from..second).for_each(|ended| self.end_second(seconds, ended, slots));
        if second > from {
            self.estimate.update((second - from) as f64, seconds.slots(ready));
        }
        if ready != self.ready.0 {
            self.ready = (ready, second);
        }
        self.evaluated = Some(second);
        self.needed.release(now);
        self.recent.release(now);

        self.follow(seconds, second, slots);
        self.estimate.set_backlog(self.current.is_some());
        if let Some(current) = &mut self.current
            && ready == 0
        {
            let has_arrivals = seconds.arrived(second).max(seconds.arrived(second - 1)) >= 0.5;
            // A trickle pauses too, but does not arrive all at once.
            let burst = seconds.in_flight(second.min(current.first + BURST_SECONDS));
            let came_at_once = seconds.in_flight(second) <= burst * STRAGGLERS;
            current.has_paused = !has_arrivals && (came_at_once || current.has_paused);
        }
    }

    /// Begins, continues or ends the current backlog with this second.
    fn follow(&mut self, seconds: &Seconds<'_>, second: i64, slots: f64) {
        let continues = self.current.is_some() && seconds.in_flight(second - 1) > slots;
        if !continues && seconds.in_flight(second) <= slots {
            if let Some(ended) = self.current.take() {
                self.earlier_peak = Some(ended.peak.max(self.earlier_peak.unwrap_or(0.0)));
            }
            return;
        }
        if !self.had_backlog(seconds.spec, second) {
            self.earlier_peak = None;
        }
        let current = self.current.get_or_insert(Current { first: second, peak: 0.0, has_paused: false });
        current.peak = current.peak.max(seconds.arrived(second));
        self.last = Some(second);
    }

    /// Whether the stable window holds a backlog.
    fn had_backlog(&self, spec: &ServiceSpec, second: i64) -> bool {
        self.last.is_some_and(|last| second.abs_diff(last) <= spec.windows.stable.as_secs())
    }

    /// Notes the pods that a second needed.
    fn end_second(&mut self, seconds: &Seconds<'_>, second: i64, slots: f64) {
        let at = Moment::from_unix_millis(second.saturating_mul(1000));
        let in_flight = seconds.in_flight(second);
        self.follow(seconds, second, slots);
        if let Some(current) = self.current {
            let rate = seconds.rate(current.first, second).mean;
            let duration = self.estimate.duration().unwrap_or(0.0);
            let for_rate = seconds.pods(in_flight.min(rate * duration), rate) * HEADROOM;
            // A burst may come back, and should then wait much less than for a start.
            let drain = queue::drain_time(self.start.unwrap_or(0.0));
            let for_burst = queue::slots_to_drain(current.peak, duration, drain) / seconds.slots(1);
            self.needed.record(at, whole(for_rate.max(for_burst)));
            self.recent.record(at, 0);
        } else if in_flight > 0.0 || self.last.is_some() {
            let pods = whole(seconds.pods(seconds.reported(second), seconds.arrived(second)));
            self.needed.record(at, pods);
            self.recent.record(at, pods);
            if !self.pods_report {
                self.estimate.note(seconds.reported(second), seconds.arrived(second));
            }
        }
    }
}

/// Whether the last reports in a settled `load` exceed the slots of the `ready` pods.
pub fn has_queue(spec: &ServiceSpec, ready: u32, load: &Collection, now: Moment) -> bool {
    let seconds = Seconds { load, spec };
    seconds.in_flight(now.unix_seconds()) > seconds.slots(ready)
}

fn whole(pods: f64) -> i32 {
    // `as` saturates, and maps NaN to 0. The margin keeps rounding errors from adding a pod.
    (pods - 1e-9).ceil() as i32
}
