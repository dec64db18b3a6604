//! Sizes a service for its work while requests wait.
//!
//! Waiting requests count as concurrency, so Knative orders more pods the longer a pod takes to
//! start. While there is a backlog, the count is instead the pods that serve the arrivals and drain
//! it, and until it has left the windows it orders nothing more.
//!
//! A burst report moves load from the next second into the current one. Requests in flight are
//! therefore read as the larger of two seconds, and the arrival rate as the median of three.

mod profile;
#[cfg(test)]
mod tests;

pub use profile::{Estimate, Profile, Work};

use crate::collect::Collection;
use crate::model::service::{Pod, ServiceSpec};
use crate::moment::Moment;
use crate::revision::{Metric, WindowSpec};
use crate::scaling::evaluate::ScaleInputs;
use crate::stat::Stat;
use crate::window::DelayWindow;
use std::time::Duration;

/// A backlog is drained in this share of the time that it takes to build up, which adds as much to the waiting.
const DRAIN: f64 = 0.3;
/// The least seconds for that. Pods that start together slow each other, which costs a quick start more than they save.
const DRAIN_MIN: f64 = 1.5;
/// Arrivals that cause a backlog may still be rising.
const HEADROOM: f64 = 1.1;
/// The pods for a backlog whose need cannot be computed.
const MODEST: f64 = 10.0;
/// The request duration to assume without history, and the most pods to order on that assumption.
/// Beyond them a wrong guess costs more than measuring with [`MODEST`] pods first.
const GUESS: (f64, f64) = (1.0, 16.0);
/// The start time to assume without history, in seconds.
const START_GUESS: f64 = 2.0;
/// A stalled backlog may multiply the ready pods by this much.
const GROWTH: f64 = 4.0;
/// Amounts within this share of each other count as equal.
const NOISE: f64 = 0.2;
/// Fewer arrivals than this say little about their rate.
const SAMPLE: f64 = 60.0;
/// The most seconds to look back, and to catch up after a gap between evaluations.
const BACK_MAX: i64 = 60;

/// The pods that the work needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Size {
    /// What a panic orders at once, since its window lags behind a backlog.
    pub(crate) least: i32,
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
    /// The mean seconds that a pod takes to start.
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
    /// The pods that each second of the stable window needed, apart from its backlog.
    pub needed: DelayWindow,
    /// The same for the panic window's seconds without a backlog.
    pub recent: DelayWindow,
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
            needed: of(windows.stable),
            recent: of(windows.panic),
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
        }
    }

    /// Takes `profile` as the first guess. It weighs as much as one request.
    pub fn assume(&mut self, profile: Profile) {
        self.estimate.past =
            profile.request.map_or(self.estimate.past, |time| Work { seconds: time.as_secs_f64(), requests: 1.0 });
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
            self.start = Some(self.start.map_or(took, |start| (start + took) / 2.0));
        }
        self.starting_since = starting(after).map(|pod| pod.since);
    }

    /// Learns the request duration from the report of a pod, or of all of them.
    pub fn pod_reported(&mut self, stat: &Stat, spec: &ServiceSpec, pods: u32) {
        self.pods_report = true;
        // Beyond their capacity, requests wait inside the pods, which is not part of their duration.
        let capacity = self.estimate.duration().map_or(f64::INFINITY, |_| f64::from(pods) * slots_per_pod(spec));
        self.estimate.note(stat.average_concurrency.min(capacity), stat.request_count);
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
        let (index, seconds) = (now.unix_seconds(), Seconds { load, spec });
        let from = self.evaluated.unwrap_or(index).clamp(index - BACK_MAX, index);
        // Pods that became ready since the last evaluation did not serve the seconds before.
        // Those that a restarted autoscaler finds did.
        let slots = seconds.slots(self.evaluated.map_or(inputs.ready, |_| self.ready.0.min(inputs.ready)));
        (from..index).for_each(|second| self.end_second(&seconds, second, slots));
        if index > from {
            self.estimate.update((index - from) as f64);
        }
        self.ready = (inputs.ready, if inputs.ready == self.ready.0 { self.ready.1 } else { index });
        self.evaluated = Some(index);
        [&mut self.needed, &mut self.recent].into_iter().for_each(|window| window.release(now));

        let has_backlog = self.follow(&seconds, index, slots);
        self.estimate.set_backlog(has_backlog);
        let all = seconds.pods(seconds.in_flight(index), seconds.arrived(index));
        let pods = if has_backlog {
            self.with_backlog(&seconds, inputs, desired, now)?
        } else {
            self.last.filter(|last| index.abs_diff(*last) <= spec.windows.stable.as_secs())?;
            all
        };
        // Ready pods stay for the work of the stable window, as in a panic. Starting ones are cancelled,
        // but for one: otherwise noise would order and cancel a small service's next pod again and again.
        let kept =
            self.needed.largest().unwrap_or(0).min(whole(f64::from(inputs.ready) + f64::from(inputs.starting.min(1))));
        let most = whole(pods).max(kept).max(self.recent.largest().unwrap_or(0)).max(1);
        let is_urgent = has_backlog && spec.scale.metric == Metric::Concurrency;
        Some(Size { least: if is_urgent { whole(all).min(most) } else { 0 }, most })
    }

    /// Whether the second has a backlog, or the end of one.
    fn follow(&mut self, seconds: &Seconds<'_>, second: i64, slots: f64) -> bool {
        let continues = self.current.is_some() && seconds.in_flight(second - 1) > slots;
        self.current = (continues || seconds.in_flight(second) > slots).then(|| {
            let current = self.current.unwrap_or(Current { first: second, peak: 0.0, has_paused: false });
            Current { peak: current.peak.max(seconds.arrived(second)), ..current }
        });
        self.last = self.current.map(|_| second).or(self.last);
        self.current.is_some()
    }

    fn end_second(&mut self, seconds: &Seconds<'_>, second: i64, slots: f64) {
        let (at, in_flight) = (Moment::from_unix_millis(second.saturating_mul(1000)), seconds.in_flight(second));
        if self.follow(seconds, second, slots) {
            let (rate, _) = self.rate(seconds, second);
            let served = self.estimate.duration().map_or(0.0, |duration| in_flight.min(rate * duration));
            self.needed.record(at, whole(seconds.pods(served, rate) * HEADROOM));
            self.recent.record(at, 0);
        } else if in_flight > 0.0 || self.last.is_some() {
            let pods = whole(seconds.pods(seconds.reported(second), seconds.arrived(second)));
            [&mut self.needed, &mut self.recent].into_iter().for_each(|window| _ = window.record(at, pods));
            if !self.pods_report {
                self.estimate.note(seconds.reported(second), seconds.arrived(second));
            }
        }
    }

    /// The arrival rate without a burst that began the backlog, and its standard error.
    fn rate(&self, seconds: &Seconds<'_>, second: i64) -> (f64, f64) {
        let mut three = [0, 1, 2].map(|back| seconds.arrived(second - back));
        three.sort_by(f64::total_cmp);
        let (median, first) =
            (three[1], self.current.map_or(second, |current| current.first + 2).max(second - BACK_MAX));
        let (mut arrived, mut span) = (0.0, 0.0);
        for second in (first..second).rev().take_while(|second| seconds.has(*second)) {
            (arrived, span) = (arrived + seconds.arrived(second), span + 1.0);
            if arrived >= SAMPLE && span >= 4.0 {
                break;
            }
        }
        if span < 2.0 {
            (median, median.sqrt())
        } else if span <= 4.0 && arrived >= SAMPLE {
            // The median follows a rise sooner, but burst reports in every other second double it.
            (median.min(arrived / span * (1.0 + NOISE)), median.sqrt())
        } else {
            (arrived / span, arrived.sqrt() / span)
        }
    }

    /// The pods for a second with a backlog; `None` leaves the count to the windows.
    fn with_backlog(&mut self, seconds: &Seconds<'_>, inputs: &ScaleInputs, desired: i32, now: Moment) -> Option<f64> {
        let (index, ready) = (now.unix_seconds(), f64::from(inputs.ready));
        // A platform takes a moment to create the pods of the last decision.
        let existing = (ready + f64::from(inputs.starting)).max(desired.into());
        let (rate, error) = self.rate(seconds, index);
        let (in_flight, slots) = (seconds.in_flight(index), seconds.slots(inputs.ready));
        let (age, peak) = self.current.map(|current| ((index - current.first) as f64, current.peak))?;
        if let Some(most) = self.stalled(seconds, inputs, index) {
            self.recent.record(now, whole(most.min(in_flight / slots_per_pod(seconds.spec))));
        }
        if self.pods_report && inputs.ready > 0 && peak == 0.0 && self.estimate.past.requests == 0.0 {
            // Streams that are older than the autoscaler have no arrivals to size for.
            return None;
        }
        let Some(duration) = self.estimate.duration() else {
            let guess = |rate: f64| seconds.pods(rate * GUESS.0, rate).ceil();
            let is_affordable = age >= 2.0 && inputs.ready == 0 && guess(rate) <= GUESS.1;
            let pods = guess(peak).min(MODEST).max(if is_affordable { guess(rate) } else { 0.0 });
            return (seconds.spec.scale.metric == Metric::Concurrency).then(|| pods.max(existing));
        };
        let start = self.start.unwrap_or(START_GUESS);
        // If the ready pods can clear it before another could start, a burst must last to count as a rate.
        // That costs little time only while burst reports cause evaluations.
        let lasting = [0, 1, 2].map(|back| seconds.arrived(index - back)).into_iter().fold(rate, f64::min);
        let is_brief = inputs.starting == 0 && in_flight - slots <= (slots / duration - lasting) * start;
        let rate =
            if is_brief && self.burst_reported.is_some_and(|second| index - second <= 1) { lasting } else { rate };
        // The backlog as it will be when the next pod is ready. An error in the rate is multiplied, so it errs low.
        let ahead = (start - self.starting_since.map_or(0.0, |since| now.since(since).as_secs_f64())).max(0.0);
        let waiting = (in_flight - slots + (rate - error - slots / duration) * ahead).max(0.0);
        // A request that outlasts the time to drain needs a slot of its own, and so does each that runs.
        let share = (duration / (DRAIN * start.max(age + ahead)).max(DRAIN_MIN)).min(1.0);
        let draining = if waiting > 0.0 { (waiting + slots) * share } else { 0.0 };
        let pods = (seconds.pods(rate * duration, rate) * HEADROOM)
            .max((rate * duration + draining) / slots_per_pod(seconds.spec));
        // A starting pod that will find work is not cancelled for noise in these estimates.
        let is_close = pods >= existing * if waiting > 0.0 { 0.5 } else { 1.0 - NOISE };
        Some(pods.max(if is_close { existing } else { ready }))
    }

    /// The most pods for a backlog that has stopped shrinking, if it has. Its requests may be from clients
    /// that each wait for a response before the next request, or take longer than is known. Arrivals understate both.
    fn stalled(&mut self, seconds: &Seconds<'_>, inputs: &ScaleInputs, second: i64) -> Option<f64> {
        let current = self.current.as_mut()?;
        let (slots, arrived) = (seconds.slots(inputs.ready), seconds.arrived(second).max(seconds.arrived(second - 1)));
        if inputs.ready == 0 {
            // A trickle pauses too, but does not arrive all at once.
            let came_at_once =
                seconds.in_flight(second) <= seconds.in_flight(second.min(current.first + 2)) * (1.0 + NOISE / 2.0);
            current.has_paused = arrived < 0.5 && (came_at_once || current.has_paused);
            return current.has_paused.then_some(MODEST);
        }
        let duration = self.estimate.duration();
        let span = duration.map_or(2, |duration| (duration.ceil() as i64).clamp(1, BACK_MAX));
        let (served, in_flight) = (slots / duration.unwrap_or(GUESS.0), seconds.reported(second));
        let shrinks =
            seconds.in_flight(second - span) - in_flight > NOISE / 2.0 * (served * span as f64).min(in_flight);
        let is_settled = second - span >= current.first && second - span - 1 > self.ready.1;
        if shrinks || in_flight <= slots {
            return None;
        }
        if seconds.spec.container_concurrency == 0
            && is_settled
            && (inputs.starting == 0 || self.ready.1 < current.first)
        {
            // Nothing waits for these pods, so what does not drain is their load.
            return Some(f64::INFINITY);
        }
        if duration.map_or(inputs.starting > 0, |_| arrived > served * (1.0 + NOISE)) {
            return None;
        }
        if current.has_paused && arrived >= served / 2.0 {
            // Arrivals stopped without pods and resumed with the responses, which only such clients do.
            return Some(f64::INFINITY);
        }
        // Random arrivals leave no backlog this constant. Without the pods' reports it may also grow unnoticed.
        // While pods still become ready, any backlog levels off at its peak, so it must be flatter.
        let margin = in_flight * if is_settled { NOISE / 4.0 } else { NOISE / 20.0 };
        let is_flat = [1, 2].iter().all(|back| (seconds.reported(second - back) - in_flight).abs() <= margin);
        (is_flat || is_settled && !self.pods_report).then(|| MODEST.max(GROWTH * f64::from(inputs.ready)))
    }
}

/// A revision's reported seconds.
struct Seconds<'a> {
    load: &'a Collection,
    spec: &'a ServiceSpec,
}

impl Seconds<'_> {
    fn get(&self, metric: Metric, second: i64) -> Option<f64> {
        self.load.windows_of(metric).0.second(second)
    }

    fn has(&self, second: i64) -> bool {
        self.get(Metric::Rps, second).is_some()
    }

    fn arrived(&self, second: i64) -> f64 {
        self.get(Metric::Rps, second).unwrap_or(0.0).max(0.0)
    }

    fn reported(&self, second: i64) -> f64 {
        self.get(Metric::Concurrency, second).unwrap_or(0.0).max(0.0)
    }

    fn in_flight(&self, second: i64) -> f64 {
        self.reported(second).max(self.reported(second - 1))
    }

    fn slots(&self, pods: u32) -> f64 {
        f64::from(pods) * slots_per_pod(self.spec)
    }

    /// The pods that carry this load at their target.
    fn pods(&self, in_flight: f64, rate: f64) -> f64 {
        (if self.spec.scale.metric == Metric::Rps { rate } else { in_flight }) / self.spec.scale.target
    }
}

/// Without a limit nothing waits for a ready pod, but what exceeds its capacity is a backlog all the same.
fn slots_per_pod(spec: &ServiceSpec) -> f64 {
    match (spec.container_concurrency, spec.scale.metric) {
        (0, Metric::Concurrency) => spec.scale.total,
        (0, Metric::Rps) => Metric::Concurrency.default_total(0),
        (limit, _) => limit.into(),
    }
}

fn whole(pods: f64) -> i32 {
    // `as` saturates, and maps NaN to 0. The margin keeps rounding errors from adding a pod.
    (pods - 1e-9).ceil() as i32
}
