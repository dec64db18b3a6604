//! An exact checkpoint of a decider's state, with which a recording starts.
//!
//! Restarts use `policy::scaling::saved` instead, which is smaller and shifts samples to the present.

use super::capacity::RecordedCapacity;
use super::need::RecordedNeed;
use super::number::Number;
use super::ranges::{BUCKETS_MAX, candidates, second};
use super::signal::RecordedSignals;
use crate::scaler::decider::{self, Decider};
use model::compat::Compat;
use model::moment::Moment;
use model::revision::Aggregation;
use model::world::Path;
use policy::load::collect::{Collection, SavedCollection};
use policy::load::reporters::{Reporters, SavedReporter, SavedReporters};
use policy::load::window::SavedWindow;
use policy::scaling::active::{Active, Activity};
use policy::scaling::backlog::{Backlog, Check, Current, Estimate, UnderBacklog, Work};
use policy::scaling::decider::Status;
use policy::scaling::needs::NeedState;
use policy::scaling::scale::{Memory, SavedMemory};
use policy::scaling::steady::Steady;
use policy::scaling::zero::ZeroState;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// Maximum seconds that are filled in for a silent reporter.
const FILLED_MAX: i64 = 3600;

/// Times are Unix nanoseconds, and bucket indexes Unix seconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Checkpoint {
    /// Concurrency over the stable and the panic window, then the request rate over both.
    windows: [Buckets; 4],
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    weighted: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    reporters: Vec<Reporter>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    gone: Vec<(Arc<str>, Option<i64>, i64)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    asked_for: Option<i64>,
    backlog: Option<Queue>,
    /// Only earlier releases wrote these two.
    #[serde(default, skip_serializing)]
    overload: Option<Overload>,
    #[serde(default, skip_serializing)]
    slots: Option<Number>,
    memory: RecordedMemory,
    desired: i32,
    excess_burst_capacity: i32,
    active: (String, String),
    active_since: i64,
    initialized: bool,
    ordered: Option<u32>,
    direct: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    signals: Option<RecordedSignals>,
    #[serde(default, skip_serializing_if = "RecordedNeed::is_none")]
    need: RecordedNeed,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    kept: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    capacity: Option<RecordedCapacity>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Buckets {
    first: Option<i64>,
    last: Option<i64>,
    total: Number,
    /// Oldest first. Missing buckets are zero.
    buckets: Vec<Number>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Reporter {
    name: Arc<str>,
    at: i64,
    concurrency: Number,
    requests: Number,
    inside: Number,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pushed: Option<i64>,
    announced: (Number, Number),
    filled: Option<(i64, Number, Number)>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Queue {
    /// Past request-seconds and requests, new ones, and the requests in flight.
    estimate: [Number; 5],
    /// The same of the backlog, and its request duration or 0.
    during: Option<[Number; 3]>,
    /// The expected duration, and the request-seconds and requests since. Release 0.2.0 lacks these four fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    check: Option<[Number; 3]>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    contradicted_for: Option<Number>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    earlier_peak: Option<Number>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    longest: Option<Number>,
    pods_report: bool,
    start: Option<Number>,
    starting_since: Option<i64>,
    ready: (u32, i64),
    evaluated: Option<i64>,
    current: Option<(i64, Number, bool)>,
    burst_reported: Option<i64>,
    last: Option<i64>,
    needed: Vec<(i64, i32)>,
    recent: Vec<(i64, i32)>,
}

/// What is still of use of the state that earlier releases recorded in place of [`Queue`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Overload {
    served: Number,
    ended: Number,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordedMemory {
    panic_since: Option<i64>,
    max_panic_pods: i32,
    after_panic: Option<i32>,
    /// The fields of [`Steady`]: `pods`, `credit`, `at` and `since`.
    steady: (i32, Number, Option<i64>, Option<i64>),
    delay: Vec<(i64, i32)>,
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
            ordered,
            path,
            signals,
            needs,
            capacity,
            // Derived from the view and the settings.
            view: _,
            id: _,
            compat: _,
            silence: _,
            schedules: _,
            // Decisions do not read these.
            would_doze: _,
            last_used: _,
            wakes: _,
            durations: _,
            requested: _,
            history: _,
            early: _,
            dropped_stats: _,
            decisions: _,
            serial: _,
            evaluations: _,
        } = self;
        let SavedCollection { windows, aggregation } = collection.save();
        let SavedReporters { list, gone } = reporters.save();
        let nanos = |at: Option<Moment>| at.map(Moment::unix_nanos);
        let activity = zero.activity();
        Checkpoint {
            windows: windows.map(Buckets::of),
            weighted: aggregation == Aggregation::WeightedExponential,
            reporters: list.into_iter().map(Reporter::of).collect(),
            gone: gone.into_iter().map(|(name, pushed, since)| (name, nanos(pushed), since.unix_nanos())).collect(),
            asked_for: last_scrape.map(Moment::unix_nanos),
            backlog: Some(Queue::of(backlog)),
            overload: None,
            slots: None,
            memory: RecordedMemory::of(memory),
            desired: status.desired,
            excess_burst_capacity: status.excess_burst_capacity,
            active: (activity.active().status().to_owned(), activity.active().reason().to_owned()),
            active_since: activity.since().unix_nanos(),
            initialized: activity.initialized(),
            ordered: *ordered,
            direct: *path == Path::Direct,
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
        let [stable, panic, rps_stable, rps_panic] = checkpoint.windows.map(Buckets::window);
        let weighted = if checkpoint.weighted { Aggregation::WeightedExponential } else { Aggregation::Linear };
        let saved = SavedCollection { windows: [stable?, panic?, rps_stable?, rps_panic?], aggregation: weighted };
        let silence = decider::silence(&self.view, self.silence);
        self.collection = Collection::restore(&spec.windows, silence, self.compat, &saved);
        let list: Result<Vec<_>, String> = checkpoint.reporters.into_iter().map(Reporter::saved).collect();
        let moment = Moment::from_unix_nanos;
        let gone = checkpoint.gone.into_iter().map(|(name, pushed, since)| (name, pushed.map(moment), moment(since)));
        self.reporters = Reporters::restore(SavedReporters { list: list?, gone: gone.collect() });
        self.last_scrape = checkpoint.asked_for.map(Moment::from_unix_nanos);
        if let Some(Overload { served, ended }) = checkpoint.overload {
            self.backlog.estimate.past = Work { seconds: served.0, requests: ended.0 };
        }
        if let Some(queue) = checkpoint.backlog {
            self.backlog = queue.backlog(Backlog::new(&spec.windows))?;
        }
        self.memory = checkpoint.memory.memory(self.compat)?;
        self.status = Status { desired: checkpoint.desired, excess_burst_capacity: checkpoint.excess_burst_capacity };
        let active = Active::parse(&checkpoint.active.0, &checkpoint.active.1)
            .ok_or_else(|| format!("`active`: unknown value `{}`", checkpoint.active.0))?;
        self.path = if checkpoint.direct { Path::Direct } else { Path::Activator };
        let since = Moment::from_unix_nanos(checkpoint.active_since);
        self.zero =
            ZeroState::restore(Activity::restore(active, since, checkpoint.initialized), self.path, self.compat);
        self.ordered = checkpoint.ordered;
        let signals = checkpoint.signals.map(RecordedSignals::signals).transpose()?;
        self.signals = if self.compat == Compat::Better { signals.map(Box::new) } else { None };
        let needs = NeedState { need: checkpoint.need.need()?, kept: checkpoint.kept };
        self.needs = if self.compat == Compat::Better { needs } else { NeedState::default() };
        self.capacity = checkpoint.capacity.map(|capacity| capacity.capacity(spec)).transpose()?.map(Box::new);
        Ok(())
    }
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
        let first = first.map(|at| second("first", at));
        let last = last.map(|at| second("last", at));
        let buckets = buckets.into_iter().map(|number| number.0).collect();
        Ok(SavedWindow { first: first.transpose()?, last: last.transpose()?, total: total.0, buckets })
    }
}

impl Reporter {
    fn of(saved: SavedReporter) -> Reporter {
        let SavedReporter { name, at, concurrency, rps, inside, pushed, announced, filled } = saved;
        Reporter {
            name,
            at: at.unix_nanos(),
            concurrency: Number(concurrency),
            requests: Number(rps),
            inside: Number(inside),
            pushed: pushed.map(Moment::unix_nanos),
            announced: (Number(announced.0), Number(announced.1)),
            filled: filled.map(|(until, concurrency, rps)| (until, Number(concurrency), Number(rps))),
        }
    }

    fn saved(self) -> Result<SavedReporter, String> {
        let at = Moment::from_unix_nanos(self.at);
        // Filling advances one second at a time, so an unchecked value could loop for long.
        let until = self.filled.map(|(until, ..)| until.saturating_sub(at.unix_seconds()));
        if until.is_some_and(|seconds| !(0..=FILLED_MAX).contains(&seconds)) {
            return Err(format!("`filled` of the reporter `{}` is inconsistent with `at`", self.name));
        }
        Ok(SavedReporter {
            name: self.name,
            at,
            concurrency: self.concurrency.0,
            rps: self.requests.0,
            inside: self.inside.0,
            pushed: self.pushed.map(Moment::from_unix_nanos),
            announced: (self.announced.0.0, self.announced.1.0),
            filled: self.filled.map(|(until, concurrency, rps)| (until, concurrency.0, rps.0)),
        })
    }
}

impl Queue {
    fn of(backlog: &Backlog) -> Queue {
        let Backlog {
            estimate: Estimate { past, new, in_flight, longest, backlog: during },
            pods_report,
            start,
            starting_since,
            ready,
            evaluated,
            current,
            burst_reported,
            last,
            earlier_peak,
            needed,
            recent,
            sizing: _,
        } = backlog;
        Queue {
            estimate: [past.seconds, past.requests, new.seconds, new.requests, *in_flight].map(Number),
            during: during.map(|it| [it.work.seconds, it.work.requests, it.duration.unwrap_or(0.0)].map(Number)),
            check: during.map(|it| [it.check.expected, it.check.work.seconds, it.check.work.requests].map(Number)),
            contradicted_for: during.and_then(|it| it.contradicted_for).map(Number),
            earlier_peak: earlier_peak.map(Number),
            longest: longest.map(Number),
            pods_report: *pods_report,
            start: start.map(Number),
            starting_since: starting_since.map(Moment::unix_nanos),
            ready: (ready.pods, ready.changed_at),
            evaluated: *evaluated,
            current: current.map(|Current { first, peak, has_paused }| (first, Number(peak), has_paused)),
            burst_reported: *burst_reported,
            last: *last,
            needed: needed.values(),
            recent: recent.values(),
        }
    }

    fn backlog(self, empty: Backlog) -> Result<Backlog, String> {
        let seconds =
            [Some(self.ready.1), self.evaluated, self.current.map(|current| current.0), self.burst_reported, self.last];
        seconds.into_iter().flatten().try_for_each(|at| second("backlog", at).map(drop))?;
        let check = self.check.map(|[expected, seconds, requests]| Check {
            expected: expected.0,
            work: Work { seconds: seconds.0, requests: requests.0 },
        });
        let backlog = self.during.map(|[seconds, requests, duration]| {
            let duration = (duration.0 > 0.0).then_some(duration.0);
            UnderBacklog {
                work: Work { seconds: seconds.0, requests: requests.0 },
                duration,
                check: check.unwrap_or(Check::new(duration)),
                contradicted_for: self.contradicted_for.map(|seconds| seconds.0),
            }
        });
        let longest = self.longest.map(|longest| longest.0);
        let work = |at: usize| Work { seconds: self.estimate[at].0, requests: self.estimate[at + 1].0 };
        Ok(Backlog {
            estimate: Estimate { past: work(0), new: work(2), in_flight: self.estimate[4].0, longest, backlog },
            pods_report: self.pods_report,
            start: self.start.map(|start| start.0),
            starting_since: self.starting_since.map(Moment::from_unix_nanos),
            ready: policy::scaling::backlog::ReadyPods { pods: self.ready.0, changed_at: self.ready.1 },
            evaluated: self.evaluated,
            current: self.current.map(|(first, peak, has_paused)| Current { first, peak: peak.0, has_paused }),
            burst_reported: self.burst_reported,
            last: self.last,
            earlier_peak: self.earlier_peak.map(|peak| peak.0),
            needed: empty.needed.with_values(&candidates("needed", self.needed)?),
            recent: empty.recent.with_values(&candidates("recent", self.recent)?),
            sizing: None,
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
            delay_nanos: u64::try_from(memory.delay().as_nanos()).unwrap_or(u64::MAX),
        }
    }

    fn memory(self, compat: Compat) -> Result<Memory, String> {
        let moment = Moment::from_unix_nanos;
        let (pods, credit, at, since) = self.steady;
        let saved = SavedMemory {
            panic_since: self.panic_since.map(moment),
            max_panic_pods: self.max_panic_pods,
            after_panic: self.after_panic,
            steady: Steady { pods, credit: credit.0, at: at.map(moment), since: since.map(moment) },
            delay: candidates("delay", self.delay)?,
        };
        Ok(Memory::restore(Duration::from_nanos(self.delay_nanos), &saved, compat))
    }
}
