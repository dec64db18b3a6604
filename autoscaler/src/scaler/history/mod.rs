//! A revision's recent decisions, with consecutive equal ones merged. [`budget`] bounds the total memory, and
//! [`file`](mod@file) persists them.

pub(crate) mod budget;
pub(crate) mod file;

use crate::scaler::demand::SignalsReport;
use crate::scaler::kept::KeptReport;
use model::moment::Moment;
use model::service::Path;
use policy::scaling::limit::{LimitKind, Step};
use policy::scaling::scale::{Decision, Undecided};
use policy::scaling::zero::ZeroVerdict;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// The size limit of one revision's history.
pub(crate) const BYTES_MAX: usize = 64 << 10;
/// The age after which a record is dropped.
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
    /// The pod count of the order, including the pods that dependants need; `None` before the first order.
    pub(crate) wanted: Option<u32>,
    pub(crate) path: Path,
    /// The pod count after the scale bounds, or -1 if it is unknown. It can be 0 while `wanted` retains the last pod.
    pub(crate) bounded: i32,
    /// The numbers of the last merged decision.
    pub(crate) summary: Result<Summary, Undecided>,
    pub(crate) reasons: Reasons,
}

/// What set a record's pod count. This is an enum to save memory: `More` fits in the space of `Load`, so a record
/// without signals or needs pays nothing for them.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Reasons {
    /// The limits that applied: first those of the decision, then the scale bounds.
    Load(Box<[Step]>),
    /// The limits, together with the signals' demand or a dependant's need.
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

/// Inputs and outcome of a decision.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Summary {
    pub(crate) desired: i32,
    pub(crate) excess_burst_capacity: i32,
    pub(crate) ready: u32,
    pub(crate) starting: u32,
    /// The load that one pod should carry.
    pub(crate) target: f64,
    /// The average load over the stable window.
    pub(crate) stable: f64,
    /// The average load over the panic window.
    pub(crate) panic: f64,
    /// The ratio that is compared with the panic threshold.
    pub(crate) ratio: f64,
    /// The lowest and the highest `stable` among the merged decisions.
    pub(crate) stable_range: (f32, f32),
    /// The lowest and the highest `panic` among the merged decisions.
    pub(crate) panic_range: (f32, f32),
    pub(crate) in_panic: bool,
    /// Whether the panic window set the pod count, and not the stable window.
    pub(crate) by_panic_window: bool,
}

impl Summary {
    fn of(decision: &Decision) -> Summary {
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
        }
    }

    /// Whether both summaries have the same pod counts, target and mode. Their load figures may differ.
    fn has_reasons_of(&self, other: &Summary) -> bool {
        self.desired == other.desired
            && self.ready == other.ready
            && self.starting == other.starting
            && self.target.to_bits() == other.target.to_bits()
            && self.in_panic == other.in_panic
            && self.by_panic_window == other.by_panic_window
    }

    /// Widens the ranges to include those of `earlier`.
    fn widen_ranges(&mut self, earlier: &Summary) {
        self.stable_range = enclosing(self.stable_range, earlier.stable_range);
        self.panic_range = enclosing(self.panic_range, earlier.panic_range);
    }

    fn is_finite(&self) -> bool {
        let numbers = [self.target, self.stable, self.panic, self.ratio];
        let ranges = [self.stable_range, self.panic_range];
        numbers.iter().all(|number| number.is_finite())
            && ranges.iter().all(|(low, high)| low.is_finite() && high.is_finite())
    }

    /// Returns the pods that `load` needs, before any limit.
    pub(crate) fn needed_pods(&self, load: f64) -> f64 {
        (load / self.target).ceil()
    }
}

/// Returns the smallest range that contains both ranges.
fn enclosing((low, high): (f32, f32), (other_low, other_high): (f32, f32)) -> (f32, f32) {
    (low.min(other_low), high.max(other_high))
}

/// An evaluation's result, borrowed until it is known to need a new record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NewDecision<'a> {
    pub(crate) at: Moment,
    pub(crate) decision: &'a Result<Decision, Undecided>,
    pub(crate) verdict: &'a ZeroVerdict,
    pub(crate) wanted: Option<u32>,
    pub(crate) signals: Option<&'a Arc<SignalsReport>>,
    pub(crate) kept: Option<&'a KeptReport>,
}

impl NewDecision<'_> {
    /// Returns the limits that applied: first those of the decision, then the scale bounds.
    fn steps(&self) -> impl Iterator<Item = &Step> {
        let decision_steps = self.decision.iter().flat_map(|decision| decision.why.steps.iter());
        decision_steps.chain(self.verdict.steps.iter())
    }

    fn summary(&self) -> Result<Summary, Undecided> {
        match self.decision {
            Ok(decision) => Ok(Summary::of(decision)),
            Err(undecided) => Err(*undecided),
        }
    }

    fn record(&self) -> Record {
        Record {
            at: self.at,
            last: self.at,
            times: 1,
            wanted: self.wanted,
            path: self.verdict.path,
            bounded: self.verdict.want,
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
        self.steps().iter().any(|step| step.limit == LimitKind::Capacity)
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

    /// Whether `new` has the same outcome for the same reasons. The averages may differ, and so may the pod counts
    /// within the limits, which derive from the averages.
    fn can_merge(&self, new: &NewDecision<'_>) -> bool {
        self.has_same_outcome(new)
            && self.has_same_summary(new)
            && self.has_same_limits(new)
            && self.kept() == new.kept
            && self.has_same_signals(new)
    }

    fn has_same_outcome(&self, new: &NewDecision<'_>) -> bool {
        self.wanted == new.wanted && self.path == new.verdict.path && self.bounded == new.verdict.want
    }

    fn has_same_summary(&self, new: &NewDecision<'_>) -> bool {
        match (&self.summary, &new.summary()) {
            (Ok(earlier), Ok(later)) => earlier.has_reasons_of(later),
            (Err(earlier), Err(later)) => earlier == later,
            _ => false,
        }
    }

    fn has_same_limits(&self, new: &NewDecision<'_>) -> bool {
        self.steps().iter().map(|step| step.limit).eq(new.steps().map(|step| step.limit))
    }

    fn has_same_signals(&self, new: &NewDecision<'_>) -> bool {
        match (self.signals(), new.signals) {
            (Some(earlier), Some(later)) => earlier.has_reasons_of(later),
            (None, None) => true,
            _ => false,
        }
    }

    /// Extends the record by `new`, whose numbers replace the earlier ones.
    fn merge(&mut self, new: &NewDecision<'_>) {
        self.last = new.at;
        self.times = self.times.saturating_add(1);
        let mut summary = new.summary();
        if let (Ok(summary), Ok(earlier)) = (&mut summary, &self.summary) {
            summary.widen_ranges(earlier);
        }
        self.summary = summary;
        if let Reasons::Load(steps) = &mut self.reasons {
            // Merged decisions have the same kinds of steps, so the allocation is reused.
            for (step, new_step) in steps.iter_mut().zip(new.steps()) {
                *step = *new_step;
            }
        } else {
            self.reasons = new.reasons();
        }
    }

    fn heap_bytes(&self) -> usize {
        let signals = self.signals().map_or(0, |signals| signals.bytes());
        let kept = self.kept().map_or(0, |kept| size_of::<MoreReasons>() + kept.needed_by.len() + kept.state.len());
        size_of_val(self.steps()) + signals + kept
    }
}

/// The records of one revision.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct History {
    /// Oldest first.
    records: VecDeque<Record>,
    /// The sum of the records' heap bytes.
    heap_bytes: usize,
}

impl History {
    /// Adds a decision. Returns true if it differs from the previous one.
    pub(crate) fn add(&mut self, new: &NewDecision<'_>) -> bool {
        if let Some(last) = self.records.back_mut()
            && last.can_merge(new)
        {
            self.heap_bytes -= last.heap_bytes();
            last.merge(new);
            self.heap_bytes += last.heap_bytes();
            return false;
        }
        while self.records.front().is_some_and(|oldest| new.at.since(oldest.last) > AGE_MAX) {
            self.drop_oldest();
        }
        self.push(new.record());
        true
    }

    /// Appends a record, which must be newer than all others. The oldest records make room for it if necessary.
    pub(crate) fn push(&mut self, record: Record) {
        self.heap_bytes += record.heap_bytes();
        if self.is_at_capacity() {
            // The capacity grows by a quarter, because doubling would waste up to half of a busy revision's budget.
            let quarter = (self.records.len() / 4).max(1);
            let affordable = BYTES_MAX.saturating_sub(self.bytes()) / size_of::<Record>();
            self.records.reserve_exact(quarter.min(affordable));
        }
        while self.records.len() > 1 && (self.is_at_capacity() || self.bytes() > BYTES_MAX) {
            self.drop_oldest();
        }
        self.records.push_back(record);
    }

    fn is_at_capacity(&self) -> bool {
        self.records.len() == self.records.capacity()
    }

    /// Drops the records that began at `time` or later.
    fn truncate(&mut self, time: Moment) {
        while let Some(newest) = self.records.pop_back_if(|newest| newest.at >= time) {
            self.heap_bytes -= newest.heap_bytes();
        }
    }

    /// Returns the records to append to a file whose newest record began at `newest_written`: none if the history has
    /// no later record. Otherwise the result starts with the written record, which may have been extended since.
    pub(crate) fn changed_since(&self, newest_written: Option<Moment>) -> Vec<Record> {
        let newest_in_memory = self.records.back().map(|newest| newest.at);
        if newest_in_memory == newest_written {
            return Vec::new();
        }
        // The file stores milliseconds, so a new line replaces every record that began in the same millisecond.
        let first_millis = newest_written.map_or(i64::MIN, Moment::unix_millis);
        self.records.iter().filter(|record| record.at.unix_millis() >= first_millis).cloned().collect()
    }

    fn drop_oldest(&mut self) {
        if let Some(oldest) = self.records.pop_front() {
            self.heap_bytes -= oldest.heap_bytes();
        }
    }

    /// Drops the oldest records until at most `bytes` are used. The newest record always stays.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        while self.records.len() > 1 && self.bytes_without_spare_capacity() > bytes {
            self.drop_oldest();
        }
        self.records.shrink_to_fit();
    }

    fn bytes_without_spare_capacity(&self) -> usize {
        self.records.len() * size_of::<Record>() + self.heap_bytes
    }

    /// Returns the bytes of heap memory in use.
    pub(crate) fn bytes(&self) -> usize {
        self.records.capacity() * size_of::<Record>() + self.heap_bytes
    }

    pub(crate) fn newest_first(&self) -> impl DoubleEndedIterator<Item = &Record> {
        self.records.iter().rev()
    }

    /// Returns the time of the oldest record.
    pub(crate) fn since(&self) -> Option<Moment> {
        self.records.front().map(|oldest| oldest.at)
    }

    /// Returns the record that was in effect at `time`, between its predecessor and its successor. Returns `None` if
    /// the history starts later.
    pub(crate) fn at(&self, time: Moment) -> Option<(Option<&Record>, &Record, Option<&Record>)> {
        // Milliseconds are compared, so that a time printed by `why` finds its own record.
        let after = self.records.partition_point(|record| record.at.unix_millis() <= time.unix_millis());
        let current = after.checked_sub(1)?;
        let before = current.checked_sub(1).and_then(|before| self.records.get(before));
        Some((before, self.records.get(current)?, self.records.get(after)))
    }
}

#[cfg(test)]
mod tests;
