//! An exact checkpoint of a decider's state, with which a recording starts.
//!
//! Restarts use `policy::scaling::saved` instead, which is smaller and shifts samples to the present.

use super::backlog::{Overload, Queue};
use super::capacity::RecordedCapacity;
use super::need::RecordedNeed;
use super::number::{Number, nanos};
use super::ranges::{BUCKETS_MAX, checked_candidates, checked_second};
use super::signal::RecordedSignals;
use crate::scaler::decider::{self, Decider};
use model::compat::Compat;
use model::moment::Moment;
use model::revision::Aggregation;
use model::service::Path;
use policy::load::collect::{Collection, SavedCollection};
use policy::load::reporters::{Reporters, SavedReporter, SavedReporters};
use policy::load::window::SavedWindow;
use policy::scaling::active::{Active, Activity};
use policy::scaling::decider::Status;
use policy::scaling::needs::NeedState;
use policy::scaling::scale::{Memory, SavedMemory};
use policy::scaling::steady::Steady;
use policy::scaling::zero::ZeroState;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// The most seconds for which a silent reporter's load may have been filled in with estimates.
const FILLED_MAX: i64 = 3600;

/// The fields of a [`Decider`] that decisions read. Times are Unix nanoseconds, and bucket indexes are Unix seconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Checkpoint {
    /// Concurrency over the stable and the panic window, then the request rate over both.
    windows: [Buckets; 4],
    /// Whether the windows' averages are weighted exponentially.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    weighted: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    reporters: Vec<Reporter>,
    #[serde(rename = "gone", default, skip_serializing_if = "Vec::is_empty")]
    removed_pods: Vec<RemovedPod>,
    /// The time of the last successful scrape.
    #[serde(rename = "asked_for", default, skip_serializing_if = "Option::is_none")]
    last_scrape: Option<i64>,
    backlog: Option<Queue>,
    /// Only older recordings have this field, in place of `backlog`.
    #[serde(default, skip_serializing)]
    overload: Option<Overload>,
    /// Only older recordings have this field, which is accepted and ignored.
    #[serde(default, skip_serializing)]
    slots: Option<Number>,
    memory: RecordedMemory,
    desired: i32,
    excess_burst_capacity: i32,
    /// The status and the reason of [`Active`].
    active: (String, String),
    active_since: i64,
    initialized: bool,
    /// The pods that are ordered for the revision's own demand.
    ordered: Option<u32>,
    /// Whether requests take the direct path.
    direct: bool,
    /// When capacity was last short, if that keeps the activator in the path.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lacked_capacity: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    signals: Option<RecordedSignals>,
    #[serde(default, skip_serializing_if = "RecordedNeed::is_none")]
    need: RecordedNeed,
    /// The pods that are ordered for dependants.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    kept: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    capacity: Option<RecordedCapacity>,
}

/// A removed pod's name, the time of its last push, and the time of its removal.
type RemovedPod = (Arc<str>, Option<i64>, i64);

/// The recorded form of [`SavedWindow`], which explains the fields.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Buckets {
    first: Option<i64>,
    last: Option<i64>,
    total: Number,
    /// Oldest first. Missing buckets are zero.
    buckets: Vec<Number>,
}

/// The recorded form of [`SavedReporter`], which explains the fields.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Reporter {
    name: Arc<str>,
    at: i64,
    concurrency: Number,
    #[serde(rename = "requests")]
    rps: Number,
    #[serde(rename = "inside")]
    in_flight: Number,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pushed: Option<i64>,
    /// The concurrency and the arrivals that were announced since the last report.
    announced: (Number, Number),
    /// The last Unix second that was filled in, and the estimated concurrency and request rate.
    filled: Option<(i64, Number, Number)>,
}

/// The recorded form of [`Memory`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordedMemory {
    panic_since: Option<i64>,
    max_panic_pods: i32,
    after_panic: Option<i32>,
    /// The fields of [`Steady`]: `pods`, `credit`, `at` and `since`.
    steady: (i32, Number, Option<i64>, Option<i64>),
    /// The window of the scale-down delay, as pairs of a bucket index and a pod count.
    delay: Vec<(i64, i32)>,
    /// The length of that window.
    delay_nanos: u64,
}

impl Decider {
    pub(crate) fn checkpoint(&self) -> Checkpoint {
        // The pattern is exhaustive, so that a new field cannot be left out by accident.
        let Decider {
            collection,
            reporters,
            last_scrape,
            backlog,
            memory,
            status,
            zero,
            own_order,
            path,
            signals,
            needs,
            capacity,
            // These follow from the view and the settings.
            view: _,
            id: _,
            compat: _,
            silence: _,
            schedules: _,
            // Decisions do not read these.
            silent: _,
            would_doze: _,
            last_used: _,
            wakes: _,
            durations: _,
            bounded_with_needs: _,
            history: _,
            early: _,
            dropped_stats: _,
            decisions: _,
            serial: _,
            evaluations: _,
        } = self;
        let SavedCollection { windows, aggregation } = collection.save();
        let SavedReporters { list, gone } = reporters.save();
        let activity = zero.activity();
        Checkpoint {
            windows: windows.map(Buckets::of),
            weighted: aggregation == Aggregation::WeightedExponential,
            reporters: list.into_iter().map(Reporter::of).collect(),
            removed_pods: gone.into_iter().map(record_removed_pod).collect(),
            last_scrape: last_scrape.map(Moment::unix_nanos),
            backlog: Some(Queue::of(backlog)),
            overload: None,
            slots: None,
            memory: RecordedMemory::of(memory),
            desired: status.desired,
            excess_burst_capacity: status.excess_burst_capacity,
            active: (activity.active().status().to_owned(), activity.active().reason().to_owned()),
            active_since: activity.since().unix_nanos(),
            initialized: activity.initialized(),
            ordered: *own_order,
            direct: *path == Path::Direct,
            lacked_capacity: zero.lacked_capacity.map(Moment::unix_nanos),
            signals: signals.as_deref().map(RecordedSignals::of),
            need: RecordedNeed::of(&needs.need),
            kept: needs.kept,
            capacity: capacity.as_deref().map(RecordedCapacity::of),
        }
    }

    /// Restores a checkpoint that was taken under the same view.
    ///
    /// # Errors
    /// A message that names the invalid field. The decider must then be discarded.
    pub(crate) fn restore_checkpoint(&mut self, checkpoint: Checkpoint) -> Result<(), String> {
        let spec = &self.view.spec;
        let collection = saved_collection(checkpoint.windows, checkpoint.weighted)?;
        let silence = decider::silence(&self.view, self.silence);
        self.collection = Collection::restore(&spec.windows, silence, self.compat, &collection);
        self.reporters = Reporters::restore(saved_reporters(checkpoint.reporters, checkpoint.removed_pods)?);
        self.last_scrape = checkpoint.last_scrape.map(Moment::from_unix_nanos);
        if let Some(overload) = checkpoint.overload {
            self.backlog.estimate.past = overload.past_work();
        }
        if let Some(recorded) = checkpoint.backlog {
            self.backlog = recorded.backlog(&spec.windows)?;
        }

        self.memory = checkpoint.memory.memory(self.compat)?;
        self.status = Status { desired: checkpoint.desired, excess_burst_capacity: checkpoint.excess_burst_capacity };
        let (status, reason) = &checkpoint.active;
        let active = Active::parse(status, reason).ok_or_else(|| format!("`active`: unknown value `{status}`"))?;
        let active_since = Moment::from_unix_nanos(checkpoint.active_since);
        let activity = Activity::restore(active, active_since, checkpoint.initialized);
        self.path = if checkpoint.direct { Path::Direct } else { Path::Activator };
        self.zero = ZeroState::restore(activity, self.path, self.compat);
        self.zero.lacked_capacity = checkpoint.lacked_capacity.map(Moment::from_unix_nanos);
        self.own_order = checkpoint.ordered;

        // A recording of the default mode may be replayed in strict mode, which has neither signals nor needs.
        let signals = checkpoint.signals.map(RecordedSignals::signals).transpose()?;
        self.signals = if self.compat == Compat::Better { signals.map(Box::new) } else { None };
        let needs = NeedState { need: checkpoint.need.need()?, kept: checkpoint.kept };
        self.needs = if self.compat == Compat::Better { needs } else { NeedState::default() };
        self.capacity = match checkpoint.capacity {
            Some(recorded) => Some(Box::new(recorded.capacity(spec)?)),
            None => None,
        };
        Ok(())
    }
}

fn saved_collection(windows: [Buckets; 4], is_weighted: bool) -> Result<SavedCollection, String> {
    let [stable, panic, rps_stable, rps_panic] = windows.map(Buckets::window);
    let aggregation = if is_weighted { Aggregation::WeightedExponential } else { Aggregation::Linear };
    Ok(SavedCollection { windows: [stable?, panic?, rps_stable?, rps_panic?], aggregation })
}

fn record_removed_pod((name, last_push, removed_at): (Arc<str>, Option<Moment>, Moment)) -> RemovedPod {
    (name, last_push.map(Moment::unix_nanos), removed_at.unix_nanos())
}

fn saved_reporters(reporters: Vec<Reporter>, removed: Vec<RemovedPod>) -> Result<SavedReporters, String> {
    let list = reporters.into_iter().map(Reporter::saved).collect::<Result<_, _>>()?;
    let mut gone = Vec::new();
    for (name, last_push, removed_at) in removed {
        gone.push((name, last_push.map(Moment::from_unix_nanos), Moment::from_unix_nanos(removed_at)));
    }
    Ok(SavedReporters { list, gone })
}

impl Buckets {
    fn of(saved: SavedWindow) -> Buckets {
        let SavedWindow { first, last, total, buckets } = saved;
        Buckets { first, last, total: Number(total), buckets: buckets.into_iter().map(Number).collect() }
    }

    fn window(self) -> Result<SavedWindow, String> {
        let Buckets { first, last, total, buckets } = self;
        if buckets.len() > BUCKETS_MAX {
            return Err(format!("`buckets`: too many entries ({})", buckets.len()));
        }
        if let Some(first) = first {
            checked_second("first", first)?;
        }
        if let Some(last) = last {
            checked_second("last", last)?;
        }
        Ok(SavedWindow { first, last, total: total.get(), buckets: buckets.into_iter().map(Number::get).collect() })
    }
}

impl Reporter {
    fn of(saved: SavedReporter) -> Reporter {
        let SavedReporter { name, at, concurrency, rps, inside, pushed, announced, filled } = saved;
        let (announced_concurrency, announced_arrivals) = announced;
        Reporter {
            name,
            at: at.unix_nanos(),
            concurrency: Number(concurrency),
            rps: Number(rps),
            in_flight: Number(inside),
            pushed: pushed.map(Moment::unix_nanos),
            announced: (Number(announced_concurrency), Number(announced_arrivals)),
            filled: filled.map(|(until, concurrency, rps)| (until, Number(concurrency), Number(rps))),
        }
    }

    fn saved(self) -> Result<SavedReporter, String> {
        let at = Moment::from_unix_nanos(self.at);
        // Filling advances one second at a time, so an unchecked value could cause a very long loop.
        if let Some((until, ..)) = self.filled {
            let filled_seconds = until.saturating_sub(at.unix_seconds());
            if !(0..=FILLED_MAX).contains(&filled_seconds) {
                return Err(format!("`filled` of the reporter `{}` is inconsistent with `at`", self.name));
            }
        }
        let (announced_concurrency, announced_arrivals) = self.announced;
        Ok(SavedReporter {
            name: self.name,
            at,
            concurrency: self.concurrency.get(),
            rps: self.rps.get(),
            inside: self.in_flight.get(),
            pushed: self.pushed.map(Moment::from_unix_nanos),
            announced: (announced_concurrency.get(), announced_arrivals.get()),
            filled: self.filled.map(|(until, concurrency, rps)| (until, concurrency.get(), rps.get())),
        })
    }
}

impl RecordedMemory {
    fn of(memory: &Memory) -> RecordedMemory {
        let SavedMemory { panic_since, max_panic_pods, after_panic, steady, delay } = memory.save();
        let Steady { pods, credit, at, since } = steady;
        RecordedMemory {
            panic_since: panic_since.map(Moment::unix_nanos),
            max_panic_pods,
            after_panic,
            steady: (pods, Number(credit), at.map(Moment::unix_nanos), since.map(Moment::unix_nanos)),
            delay,
            delay_nanos: nanos(memory.delay()),
        }
    }

    fn memory(self, compat: Compat) -> Result<Memory, String> {
        let moment = Moment::from_unix_nanos;
        let (pods, credit, at, since) = self.steady;
        let saved = SavedMemory {
            panic_since: self.panic_since.map(moment),
            max_panic_pods: self.max_panic_pods,
            after_panic: self.after_panic,
            steady: Steady { pods, credit: credit.get(), at: at.map(moment), since: since.map(moment) },
            delay: checked_candidates("delay", self.delay)?,
        };
        Ok(Memory::restore(Duration::from_nanos(self.delay_nanos), &saved, compat))
    }
}
