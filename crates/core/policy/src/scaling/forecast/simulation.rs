//! Simulates a revision's future under constant load.

use super::Course;
use super::search::Search;
use crate::scaling::evaluate::{Evaluation, ScaleInputs, ScalerState, evaluate};
use crate::scaling::limit::{Floor, LimitKind, Steps};
use model::moment::Moment;
use model::service::Path;
use std::time::Duration;

/// A copy of a revision's state that advances in simulated time.
pub(super) struct Simulation<'a, F> {
    pub(super) course: Course<'a>,
    /// Returns the scheduled minimum scale at a given time.
    floor: F,
    next_evaluation: Moment,
    /// The time between two evaluations.
    interval: Duration,
    /// The last Unix second for which load was reported.
    second: i64,
    /// The seconds of load that have been simulated so far.
    pub(super) elapsed: u32,
}

impl<'a, F: FnMut(Moment) -> Option<i32> + Clone> Simulation<'a, F> {
    pub(super) fn new(search: &Search<'a, F>) -> Simulation<'a, F> {
        Simulation {
            course: search.course.clone(),
            floor: search.floor.clone(),
            next_evaluation: search.beat.next,
            interval: search.beat.every.max(Duration::from_millis(1)),
            second: search.now.unix_seconds(),
            elapsed: 0,
        }
    }

    /// Reports the load for each second up to the next evaluation, and runs that evaluation. Stops early if a report
    /// wakes the revision. Returns the last limit that applied.
    pub(super) fn advance(&mut self, concurrency: f64, rps: f64) -> Option<LimitKind> {
        let at = self.next_evaluation;
        while self.second < at.unix_seconds() {
            self.second += 1;
            self.elapsed += 1;
            let reported_at = Moment::from_unix_millis(self.second.saturating_mul(1000));
            self.course.collection.add(reported_at, concurrency, rps);
            let triggers_evaluation = self.course.status.poke(concurrency, self.course.compat);
            if triggers_evaluation {
                let own_order_before = self.course.own_order;
                let limit = self.evaluate(reported_at);
                if self.course.own_order != own_order_before {
                    return limit;
                }
            }
        }
        self.next_evaluation = at + self.interval;
        self.evaluate(at)
    }

    /// Runs one evaluation and carries out its order. Returns the last limit that applied.
    pub(super) fn evaluate(&mut self, at: Moment) -> Option<LimitKind> {
        let course = &mut self.course;
        let inputs = ScaleInputs {
            ready: course.ready,
            starting: course.starting,
            pods: course.pods,
            floor: Floor::higher((self.floor)(at), None),
            in_path_for: course.in_path_since.map(|since| at.since(since)),
        };
        let state = ScalerState {
            collection: &mut course.collection,
            backlog: &mut course.backlog,
            memory: &mut course.memory,
            status: &mut course.status,
            zero: &mut course.zero,
        };
        let Evaluation { decision, verdict } = evaluate(course.spec, &inputs, state, course.compat, at);
        if let Some(pods) = verdict.order {
            course.own_order = pods;
            course.remove_surplus(pods);
        }
        course.in_path_since = match verdict.path {
            Path::Activator => Some(course.in_path_since.unwrap_or(at)),
            Path::Direct => None,
        };
        // The verdict's limits apply after the decision's.
        last_limit(&verdict.steps).or_else(|| last_limit(&decision.ok()?.why.steps))
    }
}

fn last_limit(steps: &Steps) -> Option<LimitKind> {
    steps.as_slice().last().map(|step| step.limit)
}

impl Course<'_> {
    /// Removes surplus pods, starting ones first.
    fn remove_surplus(&mut self, own_order: u32) {
        let surplus = self.ready.saturating_add(self.starting).saturating_sub(own_order);
        let cancelled = surplus.min(self.starting);
        self.starting -= cancelled;
        self.ready -= surplus - cancelled;
        if self.ready == 0 && self.starting == 0 && own_order == 0 {
            self.pods = false;
        }
    }
}
