//! Learns how many responses a pod gives per second, for a service without a concurrency limit.
//!
//! Concurrency cannot exceed the arrival rate times the clients' timeout. An app with few workers can therefore lose
//! every request without ever reaching the default target.
//!
//! The pods are *behind* when their responses have slowed and most clients give up. The best rate of responses that a
//! pod has reached then counts as its capacity. Long polls and a slow database can look the same, so by default the
//! capacity only leads to advice: a [`Finding`]. With `learn-capacity`, it also sets a minimum scale until the overload
//! ends.
//!
//! More pods do not help if a shared database is the bottleneck. That minimum is therefore capped at a multiple of the
//! pods that set the *record*: the highest rate of all pods together. `docs/internals/scaling.md` lists the rules.

mod responses;
#[cfg(test)]
mod tests;
mod window;

pub use responses::Responses;
pub use window::{Second, WINDOW_MAX};

use crate::load::window::DelayWindow;
use model::compat::Compat;
use model::moment::Moment;
use model::revision::Metric;
use model::service::ServiceSpec;
use std::collections::VecDeque;
use std::time::Duration;
use window::Window;

/// The best rate halves in this many seconds, so that it follows requests that have become heavier.
const BEST_HALF_LIFE: f64 = 120.0;
/// A learned capacity doubles, and [`Capacity::record`] halves, in this many seconds.
const FORGET_AFTER: f64 = 1800.0;
/// The share of its capacity that a pod should use.
const UTILIZATION: f64 = 0.7;
/// The total rate must beat the record by this factor to set a new record.
const GAIN_MIN: f64 = 1.25;
/// The cap on the pods, as a multiple of the pods that set the record.
const GROWTH_MAX: u32 = 4;
/// A pod whose responses have slowed counts as saturated from this many requests in flight.
const SATURATION: f64 = 4.0;
/// A response time is typical for the app only if it would keep at least this share of one worker busy. Quicker
/// responses belong to another kind of request, such as health checks among slow pages.
const WORKERS_MIN: f64 = 0.25;

/// What one revision has learned about its pods' capacity. Rates are per second.
#[derive(Clone, Debug, PartialEq)]
pub struct Capacity {
    /// The recent reports, oldest first.
    pub seconds: VecDeque<Second>,
    /// The Unix second of the last evaluation.
    pub evaluated: i64,
    /// The Unix second of the last arrival.
    pub last_arrival: i64,
    /// The highest rate of responses per pod. It fades with time.
    pub best_rate_per_pod: f64,
    /// The highest rate of all pods together, and the number of pods that reached it. The rate fades with time.
    pub record: RecordRate,
    /// Whether responses had slowed in the last window that had any response.
    pub has_slowed: bool,
    /// The capacity, from when the pods fall behind until `pods_needed` is empty again.
    pub learned: Option<Learned>,
    /// The pods that each recent evaluation needed during an overload.
    pub pods_needed: DelayWindow,
    /// The response times that have occurred, as a set of logarithmic buckets. Bit `n` is set if the quickest response
    /// of some report took about 2^(n/2) µs.
    pub response_times: u64,
}

/// A capacity that was learned in an overload.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Learned {
    /// The responses per second that one pod can give.
    pub rate: f64,
    /// The most pods that this rule may order.
    pub max_pods: u32,
    /// The number of pods that first fell behind. The overload is over once so few pods could serve the arrivals.
    pub pods_at_onset: u32,
}

/// Evidence that the service's owner should set a concurrency limit or a target.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Finding {
    /// The responses per second of one pod.
    pub rate: f64,
    /// Whether the service is being scaled on that rate.
    pub scales: bool,
    /// The limit to suggest: the requests that a pod seems to serve at a time.
    pub suggested: u32,
}

/// Whether a service's capacity is unknown, because it has neither a limit nor a target.
pub fn is_unknown(spec: &ServiceSpec) -> bool {
    spec.container_concurrency == 0 && !spec.has_target && spec.scale.metric == Metric::Concurrency
}

/// Returns an error message if `learn-capacity` is set but would have no effect.
pub fn conflict(spec: &ServiceSpec, is_worker: bool, compat: Compat) -> Option<&'static str> {
    if !spec.learns_capacity {
        return None;
    }
    if is_worker {
        return Some("a worker gets no requests to learn from");
    }
    (compat == Compat::Strict).then_some("strict mode learns no capacity")
}

/// Returns how long pods stay after an evaluation has needed them.
fn retention(spec: &ServiceSpec) -> Duration {
    spec.windows.stable.saturating_add(spec.scale.scale_down_delay)
}

/// The highest rate of responses that all pods have reached together.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RecordRate {
    /// In responses per second.
    pub rate: f64,
    /// The pods that reached the rate.
    pub pods: u32,
}

impl Capacity {
    pub fn new(spec: &ServiceSpec, now: Moment) -> Capacity {
        Capacity {
            seconds: VecDeque::new(),
            evaluated: now.unix_seconds(),
            last_arrival: now.unix_seconds(),
            best_rate_per_pod: 0.0,
            record: RecordRate { rate: 0.0, pods: 1 },
            has_slowed: false,
            learned: None,
            pods_needed: DelayWindow::new(retention(spec), Duration::from_secs(1)),
            response_times: 0,
        }
    }

    pub fn resize(&mut self, spec: &ServiceSpec) {
        self.pods_needed.resize(retention(spec));
    }

    pub fn heap_bytes(&self) -> usize {
        self.seconds.capacity() * size_of::<Second>() + self.pods_needed.heap_bytes()
    }

    /// Whether a report would change nothing, because the service is idle.
    pub fn ignores(&self, report: &Responses) -> bool {
        report.is_idle() && self.seconds.is_empty()
    }

    /// Records one pod's report. `ready` is the number of ready pods.
    pub fn report(&mut self, report: Responses, ready: u32, now: Moment) {
        let at = now.unix_seconds();
        if report.arrived > 0 {
            self.last_arrival = at;
        }
        if let Some(bucket) = bucket_of(report.quickest_micros) {
            self.response_times |= 1 << bucket;
        }
        match self.seconds.back_mut() {
            Some(newest) if newest.at >= at => {
                newest.reports = newest.reports.saturating_add(1);
                newest.sum.add(report);
            }
            _ => self.seconds.push_back(Second { at, ready, reports: 1, sum: report }),
        }
        while self.seconds.front().is_some_and(|oldest| at - oldest.at > WINDOW_MAX) {
            self.seconds.pop_front();
        }
    }

    /// Evaluates the reports up to `now`, and forgets an overload that is over.
    pub fn advance(&mut self, spec: &ServiceSpec, ready: u32, now: Moment) {
        let idle_for = now.unix_seconds().abs_diff(self.last_arrival);
        if now.unix_seconds() > self.evaluated {
            self.evaluate(ready, now);
        }
        // The minimum must not delay scaling to zero.
        if ready == 0 || idle_for >= spec.windows.stable.as_secs() {
            self.pods_needed = DelayWindow::new(retention(spec), Duration::from_secs(1));
        }
        let is_overload_over = self.pods_needed.largest().is_none();
        if is_overload_over {
            self.learned = None;
        }
        // No window reaches back to the last arrival, so an idle service gives the reports' memory back.
        if idle_for > WINDOW_MAX.unsigned_abs() {
            self.seconds = VecDeque::new();
        }
    }

    /// Returns the minimum scale, if `learn-capacity` is on and an overload needs more than one pod.
    pub fn min_scale(&self, spec: &ServiceSpec, ready: u32) -> Option<i32> {
        let max_by_scale_up_rate = (f64::from(ready) * spec.scale.max_scale_up_rate).ceil() as i32;
        let pods = self.pods_needed.largest()?.min(max_by_scale_up_rate);
        let applies = pods > 1 && spec.scale.reachable && spec.learns_capacity;
        applies.then_some(pods)
    }

    /// Learns from the latest window, drops older reports, and records the pods that an overload needs.
    fn evaluate(&mut self, ready: u32, now: Moment) {
        let elapsed = now.unix_seconds().abs_diff(self.evaluated) as f64;
        self.evaluated = now.unix_seconds();
        self.fade(elapsed);
        self.pods_needed.release(now);

        let Some(window) = Window::before(now, &self.seconds) else { return };
        let mut is_behind = false;
        if window.has_enough_arrivals() {
            is_behind = self.learn(&window, ready);
            // No later window will need the older seconds. One extra is kept, because the newest second may be
            // incomplete and so not yet part of the window.
            self.seconds.drain(..self.seconds.len().saturating_sub(window.len + 1));
        }

        let Some(learned) = self.learned else { return };
        let arrival_rate = window.arrival_rate();
        let capacity_before_overload = learned.rate * f64::from(learned.pods_at_onset);
        if is_behind || arrival_rate > capacity_before_overload {
            // `as` saturates, and maps NaN to 0.
            let pods = (arrival_rate / (UTILIZATION * learned.rate)).ceil() as u32;
            self.pods_needed.record(now, i32::try_from(pods.min(learned.max_pods)).unwrap_or(i32::MAX));
        }
    }

    /// Ages the rates by `elapsed` seconds. A learned capacity fades by growing, because it then asks for fewer pods.
    fn fade(&mut self, elapsed: f64) {
        let factor = (elapsed / FORGET_AFTER).exp2();
        self.record.rate /= factor;
        self.best_rate_per_pod /= (elapsed / BEST_HALF_LIFE).exp2();
        if let Some(learned) = &mut self.learned {
            learned.rate *= factor;
            if !learned.rate.is_finite() {
                self.learned = None;
            }
        }
    }

    /// Updates the rates and the learned capacity from `window`. Returns whether the pods are behind.
    fn learn(&mut self, window: &Window, ready: u32) -> bool {
        let total_rate = window.response_rate();
        if total_rate > GAIN_MIN * self.record.rate {
            self.record = RecordRate { rate: total_rate, pods: ready.max(1) };
        }
        let max_pods = self.record.pods.saturating_mul(GROWTH_MAX);
        self.best_rate_per_pod = self.best_rate_per_pod.max(total_rate / window.pods);

        if window.has_response_time() {
            // Pods that have always been behind complete few responses in time, so their best rate understates their
            // capacity. The arrival rate is used in its place.
            let unloaded_time = self.unloaded_time(window.arrival_rate() / window.pods);
            self.has_slowed = unloaded_time.is_some_and(|time| window.has_slowed(time));
        }
        let is_behind = window.is_mostly_abandoned() && self.has_slowed;
        if is_behind {
            let pods_at_onset = self.learned.map_or(ready, |learned| learned.pods_at_onset);
            self.learned = Some(Learned { rate: self.best_rate_per_pod, max_pods, pods_at_onset });
        } else if let Some(learned) = &mut self.learned {
            learned.rate = learned.rate.max(self.best_rate_per_pod);
        }
        is_behind
    }

    /// Returns advice for the owner if the pods are overloaded or saturated. `concurrency` is the total of all pods.
    pub fn finding(&self, spec: &ServiceSpec, concurrency: f64, now: Moment) -> Option<Finding> {
        let needs_more_pods = self.pods_needed.largest().is_some_and(|pods| pods > 1);
        if needs_more_pods && let Some(Learned { rate, .. }) = self.learned {
            let suggested = self.unloaded_time(rate).map_or(1, |time| suggested_limit(rate, time));
            return Some(Finding { rate, scales: spec.learns_capacity, suggested });
        }
        // Clients that wait for each response, such as a load tool's, never give up. Only the response times show that
        // their requests wait inside the app.
        let window = Window::before(now, &self.seconds)?;
        let rate = window.response_rate() / window.pods;
        let time = self.unloaded_time(rate)?;
        let is_saturated = concurrency / window.pods >= SATURATION && window.has_slowed(time);
        is_saturated.then_some(Finding { rate, scales: false, suggested: suggested_limit(rate, time) })
    }

    /// Returns the seconds that a request takes when it does not wait. That is the quickest recorded response time that
    /// is typical for a pod with `rate` responses per second.
    fn unloaded_time(&self, rate: f64) -> Option<f64> {
        let recorded = (0..u64::BITS).filter(|bucket| self.response_times & (1 << bucket) != 0);
        recorded.map(bucket_seconds).find(|&time| busy_workers(rate, time) >= WORKERS_MIN)
    }
}

/// Returns the bit of [`Capacity::response_times`] for a response time, or `None` for 0.
fn bucket_of(micros: u32) -> Option<u32> {
    // The logarithm of the square is twice that of the time, which gives two buckets for each doubling.
    u64::from(micros).pow(2).checked_ilog2()
}

/// Returns the response time in the middle of a bucket, in seconds.
fn bucket_seconds(bucket: u32) -> f64 {
    ((f64::from(bucket) + 0.5) / 2.0).exp2() / 1e6
}

/// Applies Little's law to a pod that completes `rate` requests per second, of `time` seconds each.
fn busy_workers(rate: f64, time: f64) -> f64 {
    rate * time
}

/// Returns the concurrency limit that suits such a pod.
fn suggested_limit(rate: f64, time: f64) -> u32 {
    busy_workers(rate, time).round().max(1.0) as u32
}
