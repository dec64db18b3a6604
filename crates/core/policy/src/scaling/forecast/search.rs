//! Searches for the load at which the pod count changes.
//!
//! A threshold is found by binary search over *steps*, the numbered loads in [`super::steps`], with one simulation for
//! each load that is tried. All simulations of a forecast share one work budget.

use super::simulation::Simulation;
use super::steps::{STEP_MAX, load_at, max_load, step_of};
use super::{Beat, Change, Course, Edge, Forecast, When};
use crate::scaling::limit::LimitKind;
use model::moment::Moment;
use model::revision::{Aggregation, Metric};
use std::time::Duration;

/// The longest time that a forecast looks ahead.
const HORIZON_MAX: Duration = Duration::from_secs(4 * 3600);
/// The work budget of one forecast, roughly in nanoseconds of a release build.
const BUDGET: u64 = 1_000_000_000;
/// The cost of one evaluation.
const EVALUATION_COST: u64 = 300;
/// The further cost of an evaluation for each second in a weighted window.
const WEIGHTED_SECOND_COST: u64 = 2;
/// The shortest time for which a load is simulated, in seconds.
const SECONDS_MIN: u32 = 2;
/// The most binary searches for one threshold. Several are needed where decisions are not monotonic in the load.
const SEARCHES_MAX: u32 = 4;

/// The kind of change in the pod count that a search looks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    Up,
    Down,
    Either,
}

/// The state of one forecast.
pub(super) struct Search<'a, F> {
    pub(super) course: &'a Course<'a>,
    pub(super) beat: Beat,
    /// Returns the scheduled minimum scale at a given time.
    pub(super) floor: F,
    pub(super) now: Moment,
    /// The mean request latency in seconds.
    latency: f64,
    /// The remaining work budget.
    budget: u64,
}

/// The result of simulating one load.
#[derive(Clone, Copy, Debug)]
pub(super) struct Outcome {
    /// The first new order, if it went in the searched direction.
    order: Option<NewOrder>,
    /// The last limit that applied. If there is no new order, this limit is what prevented one.
    limit: Option<LimitKind>,
}

/// An order for `pods` that came after `seconds` of simulated load.
#[derive(Clone, Copy, Debug)]
struct NewOrder {
    seconds: u32,
    pods: u32,
}

impl Outcome {
    /// Returns the change in the pod count, if there was one, with `when` as its cause.
    pub(super) fn change(self, when: When) -> Option<Change> {
        self.order.map(|NewOrder { seconds, pods }| Change { when, seconds, pods })
    }
}

impl<'a, F: FnMut(Moment) -> Option<i32> + Clone> Search<'a, F> {
    pub(super) fn new(course: &'a Course<'a>, beat: Beat, floor: F, latency: f64, now: Moment) -> Search<'a, F> {
        Search { course, beat, floor, now, latency, budget: BUDGET }
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.budget == 0
    }

    /// Returns the change that a single request causes in a revision at zero.
    pub(super) fn first_request(&self) -> Option<Change> {
        let concurrency = 1.0;
        let rps = 1.0;
        let triggers_evaluation = self.course.status.poke(concurrency, self.course.compat);
        if !triggers_evaluation {
            return None;
        }
        let mut simulation = Simulation::new(self);
        simulation.course.collection.add(self.now, concurrency, rps);
        simulation.evaluate(self.now);
        let pods = simulation.course.own_order;
        (pods > 0).then_some(Change { when: When::FirstRequest, seconds: 0, pods })
    }

    /// Adds the loads that cause a scale-up at once, within the panic window, and within the stable window.
    pub(super) fn find_scale_ups(&mut self, forecast: &mut Forecast) {
        let windows = &self.course.spec.windows;
        for max_seconds in [SECONDS_MIN, whole_seconds(windows.panic), whole_seconds(windows.stable)] {
            let Some(change) = self.threshold(max_seconds.max(SECONDS_MIN), Direction::Up) else { continue };
            if !forecast.more.iter().any(|quicker| is_redundant(&change, quicker)) {
                forecast.more.push(change);
            }
        }
        if forecast.more.is_empty() {
            forecast.more_held = self.simulate(max_load(), whole_seconds(windows.stable), Direction::Up).limit;
        }
    }

    /// Adds the highest load that causes a scale-down, and the scale-downs that follow if no request arrives.
    pub(super) fn find_scale_downs(&mut self, forecast: &mut Forecast) {
        let without_load = self.simulate(0.0, whole_seconds(HORIZON_MAX), Direction::Down);
        let Some(when_idle) = without_load.change(When::Nothing) else {
            forecast.fewer_held = without_load.limit;
            return;
        };
        let max_seconds = self.settling_seconds(Duration::from_secs(u64::from(when_idle.seconds)));
        // `when_idle` is left out if the count falls at any load, and stands alone if only zero load lowers the count.
        match self.threshold(max_seconds, Direction::Down) {
            Some(change) if change.when == When::Any => forecast.fewer.push(change),
            Some(change) if change.when != When::Nothing => forecast.fewer.extend([change, when_idle]),
            _ => forecast.fewer.push(when_idle),
        }
        if when_idle.pods > 0 {
            forecast.fewer.extend(self.scale_to_zero());
        }
    }

    /// Returns the change to zero pods if no request arrives.
    fn scale_to_zero(&mut self) -> Option<Change> {
        let mut simulation = Simulation::new(self);
        while simulation.course.own_order > 0 && simulation.elapsed < whole_seconds(HORIZON_MAX) {
            if !self.charge_evaluation() {
                break;
            }
            simulation.advance(0.0, 0.0);
        }
        let change = Change { when: When::Nothing, seconds: simulation.elapsed, pods: 0 };
        (simulation.course.own_order == 0).then_some(change)
    }

    /// Returns the seconds until past load no longer affects decisions, plus `extra`.
    pub(super) fn settling_seconds(&self, extra: Duration) -> u32 {
        let spec = &self.course.spec.scale;
        whole_seconds((extra + spec.stable_window * 2 + spec.scale_down_delay).min(HORIZON_MAX))
    }

    /// Finds the load at which the pod count begins to change in `direction` within `max_seconds`.
    fn threshold(&mut self, max_seconds: u32, direction: Direction) -> Option<Change> {
        let is_up = direction == Direction::Up;
        // The highest load is the most likely to cause a scale-up, and zero load the most likely to cause a scale-down.
        let most_likely = if is_up { STEP_MAX } else { 0 };
        let least_likely = if is_up { 0 } else { STEP_MAX };
        // If even the most likely load changes nothing, there is no threshold.
        self.order_at(most_likely, max_seconds, direction)?;
        if let Some(NewOrder { seconds, pods }) = self.order_at(least_likely, max_seconds, direction) {
            return Some(Change { when: When::Any, seconds, pods });
        }

        let mut changing_step = most_likely;
        for _ in 0..SEARCHES_MAX {
            let mut unchanged_step = least_likely;
            while changing_step.abs_diff(unchanged_step) > 1 {
                let middle = changing_step.midpoint(unchanged_step);
                match self.order_at(middle, max_seconds, direction) {
                    Some(_) => changing_step = middle,
                    None => unchanged_step = middle,
                }
            }
            // Decisions are not always monotonic. If the change also happens 1 % away from this threshold, on the side
            // where it should not, the search continues from that load.
            let factor = if is_up { 0.99 } else { 1.01 };
            let beyond = step_of(load_at(changing_step) * factor);
            if self.order_at(beyond, max_seconds, direction).is_some() && changing_step > 0 {
                changing_step = beyond;
                continue;
            }

            let NewOrder { seconds, pods } = self.order_at(changing_step, max_seconds, direction)?;
            if self.is_exhausted() {
                return None;
            }
            let edge = Edge { does: load_at(changing_step), does_not: load_at(unchanged_step) };
            let when = if is_up {
                When::Above(edge)
            } else if changing_step == 0 {
                When::Nothing
            } else {
                When::Below(edge)
            };
            return Some(Change { when, seconds, pods });
        }
        None
    }

    /// Simulates the load of `step`, and returns the new order if the pod count changes in `direction`.
    fn order_at(&mut self, step: u32, max_seconds: u32, direction: Direction) -> Option<NewOrder> {
        self.simulate(load_at(step), max_seconds, direction).order
    }

    /// Simulates a constant load until the pod count changes in either direction, or for `max_seconds`.
    pub(super) fn simulate(&mut self, load: f64, max_seconds: u32, direction: Direction) -> Outcome {
        let (concurrency, rps) = match self.course.spec.scale.metric {
            Metric::Concurrency => (load, load / self.latency),
            Metric::Rps => (load * self.latency, load),
        };
        let mut simulation = Simulation::new(self);
        let pods_before = simulation.course.own_order;
        let mut limit = None;
        while self.charge_evaluation() {
            limit = simulation.advance(concurrency, rps);
            let pods = simulation.course.own_order;
            if pods != pods_before {
                let is_searched_for = match direction {
                    Direction::Up => pods > pods_before,
                    Direction::Down => pods < pods_before,
                    Direction::Either => true,
                };
                if !is_searched_for {
                    return Outcome { order: None, limit: None };
                }
                return Outcome { order: Some(NewOrder { seconds: simulation.elapsed, pods }), limit };
            }
            if simulation.elapsed >= max_seconds {
                break;
            }
        }
        Outcome { order: None, limit }
    }

    /// Charges one evaluation to the budget. Returns false when the budget is exhausted.
    fn charge_evaluation(&mut self) -> bool {
        let windows = &self.course.spec.windows;
        let cost = match windows.aggregation {
            Aggregation::Linear => EVALUATION_COST,
            Aggregation::WeightedExponential => {
                EVALUATION_COST + WEIGHTED_SECOND_COST * (windows.stable + windows.panic).as_secs()
            }
        };
        self.budget = self.budget.saturating_sub(cost);
        self.budget > 0
    }
}

/// Whether a scale-up adds nothing to a `quicker` one, because it takes the same time or needs at most 1 % less load.
fn is_redundant(change: &Change, quicker: &Change) -> bool {
    match (change.when, quicker.when) {
        (When::Above(edge), When::Above(quicker_edge)) => {
            change.seconds == quicker.seconds || quicker_edge.does <= edge.does * 1.01
        }
        _ => change.when == quicker.when,
    }
}

fn whole_seconds(span: Duration) -> u32 {
    u32::try_from(span.as_secs()).unwrap_or(u32::MAX)
}
