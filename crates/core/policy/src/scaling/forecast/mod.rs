//! Finds the constant load, and its duration, that would change a revision's pod count.
//!
//! The real evaluation ([`crate::scaling::evaluate`]) runs ahead on a copy of the scaler's state while a
//! search varies the load. The result is exact provided that:
//!
//! - stats arrive at the start of each second, as activators and sidecars send them;
//! - request latency stays at its recent value;
//! - starting pods do not become ready, and during scale-to-zero surplus pods are gone by the next
//!   decision.

mod search;
mod simulation;
mod steps;
#[cfg(test)]
mod tests;

use crate::load::collect::Collection;
use crate::scaling::backlog::Backlog;
use crate::scaling::decider::Status;
use crate::scaling::limit::LimitKind;
use crate::scaling::scale::Memory;
use crate::scaling::zero::ZeroState;
use model::compat::Compat;
use model::moment::Moment;
use model::revision::Metric;
use model::service::ServiceSpec;
use search::{Direction, Search};
use std::time::Duration;

/// A copy of a revision's scaler state, from which a forecast starts.
#[derive(Clone, Debug)]
pub struct Course<'a> {
    /// The revision's settings.
    pub spec: &'a ServiceSpec,
    /// The compatibility mode.
    pub compat: Compat,
    /// The load windows.
    pub collection: Collection,
    /// The backlog of waiting requests, and the service's learned profile.
    pub backlog: Backlog,
    /// Panic, scale-down delay and hysteresis state.
    pub memory: Memory,
    /// The last decision.
    pub status: Status,
    /// The scale-to-zero state machine.
    pub zero: ZeroState,
    /// The pod count of the last order.
    pub own_order: u32,
    /// Pods that take new requests.
    pub ready: u32,
    /// Pods that are starting.
    pub starting: u32,
    /// Whether any pod exists, including terminating ones.
    pub pods: bool,
    /// When the activator entered the request path, if it is in it.
    pub in_path_since: Option<Moment>,
}

/// The evaluation schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Beat {
    /// The time of the next evaluation.
    pub next: Moment,
    /// The interval between evaluations.
    pub every: Duration,
}

/// A load threshold, bracketed to four significant digits.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Edge {
    /// A load that causes the change.
    pub does: f64,
    /// The neighbouring load, which does not cause the change within the same time.
    pub does_not: f64,
}

/// The load that causes a change.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum When {
    /// The change happens at any load.
    Any,
    /// The first request at zero pods, which triggers an immediate evaluation.
    FirstRequest,
    /// Load above this threshold.
    Above(Edge),
    /// Load below this threshold.
    Below(Edge),
    /// No request at all.
    Nothing,
}

/// A predicted change of the pod count.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Change {
    /// The load that causes the change.
    pub when: When,
    /// How many seconds that load must last.
    pub seconds: u32,
    /// The resulting pod count.
    pub pods: u32,
}

/// The loads that would change a revision's pod count.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Forecast {
    /// Scale-ups, the quickest first.
    pub more: Vec<Change>,
    /// The limit that prevents scaling up, if no load would add pods.
    pub more_held: Option<LimitKind>,
    /// Scale-downs, ending with the change to zero pods.
    pub fewer: Vec<Change>,
    /// The limit that prevents scaling down, if no idle period would remove pods.
    pub fewer_held: Option<LimitKind>,
    /// The current load, averaged over the panic window, and the change that follows if that load persists.
    pub as_now: Option<(f64, Option<Change>)>,
    /// Whether the search ran out of its work budget.
    pub cut_short: bool,
}

/// Computes the forecast from `now` on. `floor` returns the scheduled minimum scale at a given time.
pub fn forecast<F>(course: &Course<'_>, beat: Beat, floor: F, now: Moment) -> Forecast
where
    F: FnMut(Moment) -> Option<i32> + Clone,
{
    let mut search = Search::new(course, beat, floor, latency(course, now), now);
    let mut forecast = Forecast::default();
    if course.own_order == 0 {
        forecast.more.extend(search.first_request());
    } else {
        search.find_scale_ups(&mut forecast);
        search.find_scale_downs(&mut forecast);
    }

    let (_, panic_window) = course.collection.windows_of(course.spec.scale.metric);
    let current_load = panic_window.average(now).max(0.0);
    let max_seconds = search.settling_seconds(Duration::ZERO);
    let outcome = search.simulate(current_load, max_seconds, Direction::Either);
    forecast.as_now = Some((current_load, outcome.change(When::Any)));
    forecast.cut_short = search.is_exhausted();
    forecast
}

/// Returns the mean request latency in seconds, by Little's law over the stable window. Without load it returns 1.
fn latency(course: &Course<'_>, now: Moment) -> f64 {
    let request_seconds = stable_total(course, Metric::Concurrency, now);
    let requests = stable_total(course, Metric::Rps, now);
    let mean = request_seconds / requests;
    if mean.is_finite() && mean > 0.0 { mean } else { 1.0 }
}

/// Returns the sum of a metric's samples in the stable window.
fn stable_total(course: &Course<'_>, metric: Metric, now: Moment) -> f64 {
    let (stable_window, _) = course.collection.windows_of(metric);
    stable_window.seconds(now).into_iter().flatten().sum()
}
