//! Simulates a revision's future under constant load.

use super::Course;
use super::search::Search;
use crate::limit::{LimitKind, Steps};
use crate::scaling::evaluate::{Evaluation, ScaleInputs, ScalerState, evaluate};
use model::moment::Moment;
use model::world::Path;
use std::time::Duration;

/// A copy of a revision's state that advances in simulated time.
pub(super) struct Ahead<'a, F> {
    pub(super) course: Course<'a>,
    floor: F,
    next: Moment,
    every: Duration,
    /// The last second that was reported.
    second: i64,
    /// Seconds reported so far.
    pub(super) fed: u32,
}

impl<'a, F: FnMut(Moment) -> Option<i32> + Clone> Ahead<'a, F> {
    pub(super) fn new(search: &Search<'a, F>) -> Ahead<'a, F> {
        Ahead {
            course: search.course.clone(),
            floor: search.floor.clone(),
            next: search.beat.next,
            every: search.beat.every.max(Duration::from_millis(1)),
            second: search.now.unix_seconds(),
            fed: 0,
        }
    }

    /// Feeds reports up to the next evaluation and runs it. Returns the last limit that applied.
    pub(super) fn next(&mut self, concurrency: f64, rps: f64) -> Option<LimitKind> {
        let at = self.next;
        while self.second < at.unix_seconds() {
            self.second += 1;
            self.fed += 1;
            let begins = Moment::from_unix_millis(self.second.saturating_mul(1000));
            self.course.collection.add(begins, concurrency, rps);
            if self.course.status.poke(concurrency, self.course.compat) {
                let ordered = self.course.ordered;
                let held = self.evaluate(begins);
                if self.course.ordered != ordered {
                    return held;
                }
            }
        }
        self.next = at + self.every;
        self.evaluate(at)
    }

    pub(super) fn evaluate(&mut self, at: Moment) -> Option<LimitKind> {
        let course = &mut self.course;
        let inputs = ScaleInputs {
            ready: course.ready,
            starting: course.starting,
            pods: course.pods,
            floor: (self.floor)(at),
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
            course.ordered = pods;
            course.remove_surplus(pods);
        }
        course.in_path_since = match verdict.path {
            Path::Activator => Some(course.in_path_since.unwrap_or(at)),
            Path::Direct => None,
        };
        let last = |steps: Steps| steps.iter().last().map(|step| step.limit);
        last(verdict.steps).or_else(|| decision.ok().and_then(|made| last(made.why.steps)))
    }
}

impl Course<'_> {
    /// Removes surplus pods, starting ones first.
    fn remove_surplus(&mut self, wanted: u32) {
        let excess = self.ready.saturating_add(self.starting).saturating_sub(wanted);
        let of_starting = excess.min(self.starting);
        self.starting -= of_starting;
        self.ready -= excess - of_starting;
        self.pods = self.pods && (self.ready > 0 || self.starting > 0 || wanted > 0);
    }
}
