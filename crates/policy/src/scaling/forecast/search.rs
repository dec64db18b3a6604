//! Searches for the load at which a decision changes.

use super::ahead::Ahead;
use super::steps::{load, max_load, step_of, steps};
use super::{Beat, Change, Course, Edge, Forecast, When};
use crate::limit::LimitKind;
use model::moment::Moment;
use model::revision::{Aggregation, Metric};
use std::time::Duration;

/// No forecast looks further ahead.
const HORIZON_MAX: Duration = Duration::from_secs(4 * 3600);
/// The work budget of one forecast, roughly in nanoseconds of a release build.
const WORK_MAX: u64 = 1_000_000_000;
/// The cost of one evaluation, and of each second in a weighted window.
const EVALUATION_COST: u64 = 300;
const SECOND_COST: u64 = 2;
/// The shortest time that a load is held, in seconds.
const SHORTEST: u32 = 2;
/// How many thresholds are tried where decisions are not monotonic.
const EDGES_MAX: u32 = 4;

/// Which changes are looked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    More,
    Fewer,
    Either,
}

/// The state of one forecast.
pub(super) struct Search<'a, F> {
    pub(super) course: &'a Course<'a>,
    pub(super) beat: Beat,
    pub(super) floor: F,
    pub(super) now: Moment,
    /// The mean request latency in seconds.
    latency: f64,
    /// The remaining work budget.
    work: u64,
}

/// The result of simulating one load.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Outcome {
    /// The first change in the searched direction, as seconds and pods.
    changed: Option<(u32, u32)>,
    /// The limit that acted last.
    held: Option<LimitKind>,
}

impl Outcome {
    pub(super) fn change(self, when: When) -> Option<Change> {
        self.changed.map(|(seconds, pods)| Change { when, seconds, pods })
    }
}

impl<'a, F: FnMut(Moment) -> Option<i32> + Clone> Search<'a, F> {
    pub(super) fn new(course: &'a Course<'a>, beat: Beat, floor: F, latency: f64, now: Moment) -> Search<'a, F> {
        Search { course, beat, floor, now, latency, work: WORK_MAX }
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.work == 0
    }

    pub(super) fn first_request(&self) -> Option<Change> {
        if !self.course.status.poke(1.0, self.course.compat) {
            return None;
        }
        let mut ahead = Ahead::new(self);
        ahead.course.collection.add(self.now, 1.0, 1.0);
        ahead.evaluate(self.now);
        (ahead.course.ordered > 0).then_some(Change {
            when: When::FirstRequest,
            seconds: 0,
            pods: ahead.course.ordered,
        })
    }

    pub(super) fn more(&mut self, found: &mut Forecast) {
        let windows = &self.course.spec.windows;
        let whole = |span: Duration| u32::try_from(span.as_secs()).unwrap_or(u32::MAX);
        for seconds in [SHORTEST, whole(windows.panic), whole(windows.stable)] {
            let seconds = seconds.max(SHORTEST);
            let Some(change) = self.edge(seconds, Direction::More) else { continue };
            let is_known = |other: &Change| match (other.when, change.when) {
                (When::Above(known), When::Above(new)) => {
                    other.seconds == change.seconds || known.does <= new.does * 1.01
                }
                (known, new) => known == new,
            };
            if !found.more.iter().any(is_known) {
                found.more.push(change);
            }
        }
        if found.more.is_empty() {
            let settled = whole(windows.stable);
            found.more_held = self.run(max_load(), settled, Direction::More).held;
        }
    }

    pub(super) fn fewer(&mut self, found: &mut Forecast) {
        let idle = self.run(0.0, seconds(HORIZON_MAX), Direction::Fewer);
        let Some(first) = idle.change(When::Nothing) else {
            found.fewer_held = idle.held;
            return;
        };
        let within = self.settled(Duration::from_secs(u64::from(first.seconds)));
        match self.edge(within, Direction::Fewer) {
            Some(change @ Change { when: When::Any, .. }) => found.fewer.push(change),
            edge => {
                found.fewer.extend(edge.filter(|edge| edge.when != When::Nothing));
                found.fewer.push(first);
            }
        }
        if first.pods > 0 {
            found.fewer.extend(self.zero());
        }
    }

    /// The change to zero pods if no request arrives.
    fn zero(&mut self) -> Option<Change> {
        let mut ahead = Ahead::new(self);
        while ahead.course.ordered > 0 && ahead.fed < seconds(HORIZON_MAX) && self.spend() {
            ahead.next(0.0, 0.0);
        }
        let change = Change { when: When::Nothing, seconds: ahead.fed, pods: 0 };
        (ahead.course.ordered == 0).then_some(change)
    }

    /// Seconds until past load no longer affects decisions.
    pub(super) fn settled(&self, at_least: Duration) -> u32 {
        let spec = &self.course.spec.scale;
        seconds((at_least + spec.stable_window * 2 + spec.scale_down_delay).min(HORIZON_MAX))
    }

    /// The load threshold for a change within `within` seconds.
    fn edge(&mut self, within: u32, direction: Direction) -> Option<Change> {
        let up = direction == Direction::More;
        let (always, never) = if up { (steps(), None) } else { (0, Some(steps())) };
        self.changes(always, within, direction)?;
        if let Some(change) = self.changes(never.unwrap_or(0), within, direction) {
            return Some(Change { when: When::Any, seconds: change.0, pods: change.1 });
        }
        let mut does = always;
        let mut does_not = never.unwrap_or(0);
        for _ in 0..EDGES_MAX {
            while does.abs_diff(does_not) > 1 {
                let middle = does.midpoint(does_not);
                match self.changes(middle, within, direction) {
                    Some(_) => does = middle,
                    None => does_not = middle,
                }
            }
            // Decisions are not always monotonic, so another threshold may lie beyond this one.
            let off = if up { step_of(load(does) * 0.99) } else { step_of(load(does) * 1.01) };
            if self.changes(off, within, direction).is_some() && does > 0 {
                does = off;
                does_not = if up { 0 } else { steps() };
                continue;
            }
            let (seconds, pods) = self.changes(does, within, direction)?;
            let edge = Edge { does: load(does), does_not: load(does_not) };
            let when = match (up, does) {
                (true, _) => When::Above(edge),
                (false, 0) => When::Nothing,
                (false, _) => When::Below(edge),
            };
            return (!self.is_exhausted()).then_some(Change { when, seconds, pods });
        }
        None
    }

    fn changes(&mut self, step: u32, within: u32, direction: Direction) -> Option<(u32, u32)> {
        self.run(load(step), within, direction).changed
    }

    /// Holds a load until the pod count changes in either direction, or for `within` seconds.
    pub(super) fn run(&mut self, load: f64, within: u32, direction: Direction) -> Outcome {
        let (concurrency, rps) = match self.course.spec.scale.metric {
            Metric::Concurrency => (load, load / self.latency),
            Metric::Rps => (load * self.latency, load),
        };
        let mut ahead = Ahead::new(self);
        let before = ahead.course.ordered;
        let mut held = None;
        while self.spend() {
            held = ahead.next(concurrency, rps);
            let now = ahead.course.ordered;
            if now != before {
                let matches = match direction {
                    Direction::More => now > before,
                    Direction::Fewer => now < before,
                    Direction::Either => true,
                };
                if !matches {
                    return Outcome { changed: None, held: None };
                }
                return Outcome { changed: Some((ahead.fed, now)), held };
            }
            if ahead.fed >= within {
                break;
            }
        }
        Outcome { changed: None, held }
    }

    /// Charges one evaluation to the budget. Returns false when the budget is exhausted.
    fn spend(&mut self) -> bool {
        let windows = &self.course.spec.windows;
        let cost = match windows.aggregation {
            Aggregation::Linear => EVALUATION_COST,
            Aggregation::WeightedExponential => {
                EVALUATION_COST + SECOND_COST * (windows.stable + windows.panic).as_secs()
            }
        };
        self.work = self.work.saturating_sub(cost);
        self.work > 0
    }
}

fn seconds(span: Duration) -> u32 {
    u32::try_from(span.as_secs()).unwrap_or(u32::MAX)
}
