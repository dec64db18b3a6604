//! A revision's recent decisions, with consecutive equal ones merged. [`budget`] bounds the total memory, and
//! [`file`](mod@file) persists them.

pub(crate) mod budget;
pub(crate) mod file;

use crate::scaler::demand::SignalsReport;
use crate::scaler::kept::KeptReport;
use model::moment::Moment;
use model::world::Path;
use policy::scaling::capacity;
use policy::scaling::limit::{LimitKind, Step};
use policy::scaling::scale::{Decision, Undecided};
use policy::scaling::zero::ZeroVerdict;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// Maximum size of one revision's history.
pub(crate) const BYTES_MAX: usize = 64 << 10;
/// Older records are dropped.
pub(crate) const AGE_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

/// A decision with its inputs and limits. Consecutive decisions with the same outcome and reasons share a record.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Record {
    /// The time of the first merged decision.
    pub(crate) at: Moment,
    /// The time of the last merged decision.
    pub(crate) last: Moment,
    /// The number of merged decisions.
    pub(crate) times: u32,
    /// Pods ordered; `None` before the first order.
    pub(crate) ordered: Option<u32>,
    pub(crate) path: Path,
    /// Pods wanted after bounds; -1 = unknown.
    pub(crate) want: i32,
    /// The numbers of the last merged decision.
    pub(crate) summary: Result<Summary, Undecided>,
    pub(crate) reasons: Reasons,
}

/// The limits that applied (the decision's, then the bounds) and what else set the count. The second variant fits
/// in the first one's space, so records that have only limits pay nothing for it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Reasons {
    Load(Box<[Step]>),
    More(Box<MoreReasons>),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct MoreReasons {
    steps: Box<[Step]>,
    signals: Option<Arc<SignalsReport>>,
    kept: Option<KeptReport>,
}

impl Reasons {
    fn new(steps: Box<[Step]>, signals: Option<Arc<SignalsReport>>, kept: Option<KeptReport>) -> Reasons {
        if signals.is_none() && kept.is_none() {
            return Reasons::Load(steps);
        }
        Reasons::More(Box::new(MoreReasons { steps, signals, kept }))
    }
}

/// The name of a limit. [`LimitKind`] is released and cannot grow, so a learned capacity applies as an override.
pub(crate) fn limit_name(limit: LimitKind, by_capacity: bool) -> &'static str {
    if limit == LimitKind::Override && by_capacity { capacity::RULE } else { limit.as_str() }
}

/// Inputs and outcome of a decision.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Summary {
    pub(crate) desired: i32,
    pub(crate) excess_burst_capacity: i32,
    pub(crate) ready: u32,
    pub(crate) starting: u32,
    pub(crate) target: f64,
    pub(crate) stable: f64,
    pub(crate) panic: f64,
    pub(crate) ratio: f64,
    /// Lowest and highest average among the merged decisions.
    pub(crate) stable_range: (f32, f32),
    pub(crate) panic_range: (f32, f32),
    pub(crate) in_panic: bool,
    pub(crate) by_panic_window: bool,
    /// [`LimitKind::Override`] stands for a learned capacity.
    pub(crate) by_capacity: bool,
}

impl Summary {
    fn of(decision: &Decision, by_capacity: bool) -> Summary {
        let why = &decision.why;
        let stable = why.stable as f32;
        let panic = why.panic as f32;
        Summary {
            desired: decision.desired,
            excess_burst_capacity: decision.excess_burst_capacity,
            ready: why.ready,
            starting: why.starting,
            target: why.target,
            stable: why.stable,
            panic: why.panic,
            ratio: why.ratio,
            stable_range: (stable, stable),
            panic_range: (panic, panic),
            in_panic: decision.panic,
            by_panic_window: why.by_panic_window,
            by_capacity,
        }
    }

    /// The fields that must match for two decisions to merge.
    fn reasons(&self) -> (i32, u32, u32, u64, [bool; 3]) {
        let flags = [self.in_panic, self.by_panic_window, self.by_capacity];
        (self.desired, self.ready, self.starting, self.target.to_bits(), flags)
    }

    fn spread(&mut self, before: &Summary) {
        let wider = |a: (f32, f32), b: (f32, f32)| (a.0.min(b.0), a.1.max(b.1));
        self.stable_range = wider(self.stable_range, before.stable_range);
        self.panic_range = wider(self.panic_range, before.panic_range);
    }

    fn is_finite(&self) -> bool {
        let ranges = [self.stable_range.0, self.stable_range.1, self.panic_range.0, self.panic_range.1];
        let numbers = [self.target, self.stable, self.panic, self.ratio];
        numbers.iter().all(|number| number.is_finite()) && ranges.iter().all(|number| number.is_finite())
    }

    /// Pods that `load` needs, before any limit.
    pub(crate) fn needed_pods(&self, load: f64) -> f64 {
        (load / self.target).ceil()
    }
}

/// An evaluation's result, borrowed until it is known to need a new record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NewDecision<'a> {
    pub(crate) at: Moment,
    pub(crate) decision: &'a Result<Decision, Undecided>,
    pub(crate) verdict: &'a ZeroVerdict,
    pub(crate) ordered: Option<u32>,
    pub(crate) signals: Option<&'a Arc<SignalsReport>>,
    pub(crate) kept: Option<&'a KeptReport>,
    pub(crate) by_capacity: bool,
}

impl NewDecision<'_> {
    fn steps(&self) -> impl Iterator<Item = &Step> {
        let decided = self.decision.as_ref().ok().map(|decision| &decision.why.steps);
        decided.into_iter().chain([&self.verdict.steps]).flat_map(|steps| steps.iter())
    }

    fn summary(&self) -> Result<Summary, Undecided> {
        self.decision.as_ref().map(|decision| Summary::of(decision, self.by_capacity)).map_err(|why| *why)
    }

    fn record(&self) -> Record {
        Record {
            at: self.at,
            last: self.at,
            times: 1,
            ordered: self.ordered,
            path: self.verdict.path,
            want: self.verdict.want,
            summary: self.summary(),
            reasons: self.reasons(),
        }
    }

    fn reasons(&self) -> Reasons {
        Reasons::new(self.steps().copied().collect(), self.signals.cloned(), self.kept.cloned())
    }
}

impl Record {
    pub(crate) fn is_by_capacity(&self) -> bool {
        self.summary.is_ok_and(|summary| summary.by_capacity)
    }

    pub(crate) fn steps(&self) -> &[Step] {
        match &self.reasons {
            Reasons::Load(steps) => steps,
            Reasons::More(more) => &more.steps,
        }
    }

    pub(crate) fn signals(&self) -> Option<&Arc<SignalsReport>> {
        match &self.reasons {
            Reasons::Load(_) => None,
            Reasons::More(more) => more.signals.as_ref(),
        }
    }

    pub(crate) fn kept(&self) -> Option<&KeptReport> {
        match &self.reasons {
            Reasons::Load(_) => None,
            Reasons::More(more) => more.kept.as_ref(),
        }
    }

    /// Whether only the averages differ, and the limits' pod counts that derive from them.
    fn can_merge(&self, fresh: &NewDecision<'_>) -> bool {
        let reasons = |summary: &Result<Summary, Undecided>| summary.as_ref().map(Summary::reasons).map_err(|why| *why);
        let kind = |step: &Step| -> LimitKind { step.limit };
        (self.ordered, self.path, self.want) == (fresh.ordered, fresh.verdict.path, fresh.verdict.want)
            && reasons(&self.summary) == reasons(&fresh.summary())
            && self.steps().iter().map(kind).eq(fresh.steps().map(kind))
            && self.kept() == fresh.kept
            && match (self.signals(), fresh.signals) {
                (Some(before), Some(now)) => before.has_reasons_of(now),
                (before, now) => before.is_none() && now.is_none(),
            }
    }

    fn merge(&mut self, fresh: &NewDecision<'_>) {
        self.last = fresh.at;
        self.times = self.times.saturating_add(1);
        let mut summary = fresh.summary();
        if let (Ok(summary), Ok(before)) = (&mut summary, &self.summary) {
            summary.spread(before);
        }
        self.summary = summary;
        match &mut self.reasons {
            // Merged decisions have the same kinds of steps, so the allocation is reused.
            Reasons::Load(steps) => steps.iter_mut().zip(fresh.steps()).for_each(|(place, step)| *place = *step),
            reasons => *reasons = fresh.reasons(),
        }
    }

    fn heap_bytes(&self) -> usize {
        let kept = self.kept().map_or(0, |kept| size_of::<MoreReasons>() + kept.needed_by.len() + kept.state.len());
        size_of_val(self.steps()) + self.signals().map_or(0, |signals| signals.bytes()) + kept
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct History {
    /// Oldest first.
    records: VecDeque<Record>,
    /// The sum of the records' heap bytes.
    heap: usize,
}

impl History {
    /// Adds a decision. Returns true if it differs from the previous one.
    pub(crate) fn add(&mut self, fresh: &NewDecision<'_>) -> bool {
        if let Some(last) = self.records.back_mut().filter(|last| last.can_merge(fresh)) {
            self.heap -= last.heap_bytes();
            last.merge(fresh);
            self.heap += last.heap_bytes();
            return false;
        }
        while self.records.front().is_some_and(|oldest| fresh.at.since(oldest.last) > AGE_MAX) {
            self.drop_oldest();
        }
        self.push(fresh.record());
        true
    }

    /// Appends a record, which must be newer than all others.
    pub(crate) fn push(&mut self, record: Record) {
        self.heap += record.heap_bytes();
        if self.records.len() == self.records.capacity() {
            // Grow by a quarter: doubling would waste up to half of a busy revision's budget.
            let more = (self.records.len() / 4).max(1);
            let spare = BYTES_MAX.saturating_sub(self.bytes()) / size_of::<Record>();
            self.records.reserve_exact(more.min(spare));
        }
        while self.records.len() > 1 && (self.records.len() == self.records.capacity() || self.bytes() > BYTES_MAX) {
            self.drop_oldest();
        }
        self.records.push_back(record);
    }

    /// Drops the records that began at `time` or later.
    fn truncate(&mut self, time: Moment) {
        while let Some(newest) = self.records.pop_back_if(|newest| newest.at >= time) {
            self.heap -= newest.heap_bytes();
        }
    }

    /// What a file lacks whose newest record began at `written`: nothing, or that record and all later ones.
    pub(crate) fn changed_since(&self, written: Option<Moment>) -> Vec<Record> {
        if self.records.back().map(|newest| newest.at) == written {
            return Vec::new();
        }
        // The file has milliseconds, so it replaces all records of that one.
        let is_changed = |record: &&Record| written.is_none_or(|at| record.at.unix_millis() >= at.unix_millis());
        self.records.iter().filter(is_changed).cloned().collect()
    }

    fn drop_oldest(&mut self) {
        if let Some(oldest) = self.records.pop_front() {
            self.heap -= oldest.heap_bytes();
        }
    }

    /// Drops the oldest records until at most `bytes` are used. The newest record always stays.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        let is_less = |history: &History| history.records.len() * size_of::<Record>() + history.heap <= bytes;
        while self.records.len() > 1 && !is_less(self) {
            self.drop_oldest();
        }
        self.records.shrink_to_fit();
    }

    /// Loads the newest record into the CPU cache.
    pub(crate) fn prefetch(&self) -> u64 {
        self.records.back().map_or(0, |record| u64::from(record.times))
    }

    /// Heap memory in use.
    pub(crate) fn bytes(&self) -> usize {
        self.records.capacity() * size_of::<Record>() + self.heap
    }

    pub(crate) fn newest_first(&self) -> impl DoubleEndedIterator<Item = &Record> {
        self.records.iter().rev()
    }

    /// The time of the oldest record.
    pub(crate) fn since(&self) -> Option<Moment> {
        self.records.front().map(|oldest| oldest.at)
    }

    /// The record in effect at `time`, between its predecessor and its successor. `None` if the history starts later.
    pub(crate) fn at(&self, time: Moment) -> Option<(Option<&Record>, &Record, Option<&Record>)> {
        // Compare milliseconds, so that a time printed by `why` finds its own record.
        let after = self.records.partition_point(|record| record.at.unix_millis() <= time.unix_millis());
        let current = after.checked_sub(1)?;
        let before = current.checked_sub(1).and_then(|before| self.records.get(before));
        Some((before, self.records.get(current)?, self.records.get(after)))
    }
}

#[cfg(test)]
mod tests;
