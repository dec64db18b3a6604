//! Builds the explanation for one revision from a copy of its scaler state.

use super::backlog::BacklogReport;
use super::settings::describe_limit;
use super::{Changes, Decision, Explanation, Inputs, Limit, Load, Refused, Why, Window, forecast};
use crate::diagnostics::capacity::CapacityReport;
use crate::diagnostics::doze::DozeReport;
use crate::diagnostics::needs::NeedsReport;
use crate::diagnostics::sleep::WakeReport;
use crate::diagnostics::status::{LimitStatus, applied_limits, metric_name, snap_to_zero};
use crate::scaler::decider::{Decider, path_name, ready, starting};
use crate::scaler::deciders::Deciders;
use crate::scaler::early::EarlyReports;
use crate::scaler::history::{History, Record, Summary};
use crate::scaler::kept::KeptReport;
use crate::scaler::schedule::Schedule;
use crate::scaler::wakes::Wake;
use model::compat::Compat;
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::{Path, Pod, ServiceView};
use policy::load::collect::Collection;
use policy::load::window::Window as LoadWindow;
use policy::scaling::active::Active;
use policy::scaling::backlog::{Backlog, has_queue};
use policy::scaling::decider::Status;
use policy::scaling::forecast::{Beat, Course};
use policy::scaling::scale::Memory;
use policy::scaling::zero::ZeroState;
use policy::signal::SignalSpec;
use runtime::clock;
use std::sync::Arc;
use std::time::Duration;

/// The autoscaler counts as down after this long without a decision, or after `DOWN_AFTER_TICKS` ticks if that is
/// longer.
const DOWN_AFTER: Duration = Duration::from_secs(10);
const DOWN_AFTER_TICKS: u32 = 3;

/// A copy of the parts of a [`Decider`] that an explanation needs.
#[derive(Clone, Debug)]
pub(crate) struct Inquiry {
    id: RevisionId,
    view: Arc<ServiceView>,
    compat: Compat,
    /// The load windows.
    collection: Collection,
    backlog: Backlog,
    /// The state that carries over between decisions, such as panic mode.
    memory: Memory,
    status: Status,
    /// The state of scaling to zero.
    zero: ZeroState,
    /// The pods that are ordered for the revision's own demand; `None` before the first order.
    own_order: Option<u32>,
    schedules: Vec<Schedule>,
    history: History,
    early_reports: EarlyReports,
    signals: Option<Arc<SignalSpec>>,
    needs: Option<NeedsReport>,
    capacity: Option<CapacityReport>,
    last_wake: Option<Box<Wake>>,
}

impl Inquiry {
    /// Copies the decider's state, so that the forecast runs without its lock.
    pub(crate) fn new(decider: &Decider, deciders: &Deciders, now: Moment) -> Inquiry {
        let mut collection = decider.collection.clone();
        collection.settle();
        Inquiry {
            id: decider.id.clone(),
            view: decider.view.clone(),
            compat: decider.compat,
            collection,
            backlog: decider.backlog.clone(),
            memory: decider.memory.clone(),
            status: decider.status,
            zero: decider.zero,
            own_order: decider.own_order,
            schedules: decider.schedules.clone(),
            history: decider.history.clone(),
            early_reports: decider.early.clone(),
            signals: decider.signals.as_ref().map(|signals| signals.spec.clone()),
            needs: NeedsReport::of(decider, deciders),
            capacity: CapacityReport::of(decider, now),
            last_wake: decider.wakes.last.clone(),
        }
    }

    /// Explains the current decision, with a forecast where one is possible.
    pub(crate) fn explain_present(&self, tick_schedule: Beat, now: Moment) -> Explanation {
        let mut records = self.history.newest_first();
        let newest = records.next();
        let before = records.next();
        let after = None;
        let why = Why {
            changes: if self.is_predictable(newest, now) { self.forecast(tick_schedule, now) } else { None },
            inputs: Some(self.inputs(now)),
            undecided: newest.is_some_and(|newest| was_down(newest, now, tick_schedule)),
            ..self.blank_why(now, now)
        };
        let profile = self.backlog.profile().to_string();
        Explanation {
            profile: if profile.is_empty() { None } else { Some(profile) },
            backlog: self.backlog.sizing.map(BacklogReport::new),
            capacity: self.capacity.clone(),
            doze: DozeReport::of(&self.view, now),
            needs: self.needs.clone(),
            woken: self.wake_before(now, now),
            ..self.with_decisions(why, before, newest, after)
        }
    }

    /// Explains the decision in effect at a past time. The history keeps only decisions, so the explanation lacks the
    /// other details, such as the windows and the profile.
    ///
    /// # Errors
    /// If the history starts later.
    pub(crate) fn explain_past(&self, at: Moment, tick_schedule: Beat, now: Moment) -> Result<Explanation, Refused> {
        let Some((before, current, after)) = self.history.at(at) else {
            return Err(Refused::TooEarly { revision: self.id.to_string(), since: self.history.since() });
        };
        let why = Why { undecided: was_down(current, at, tick_schedule), ..self.blank_why(at, now) };
        Ok(Explanation { woken: self.wake_before(at, now), ..self.with_decisions(why, before, Some(current), after) })
    }

    /// Returns a [`Why`] that names the revision and the times, and has no decisions yet.
    fn blank_why(&self, at: Moment, now: Moment) -> Why {
        Why {
            revision: self.id.to_string(),
            service: self.view.spec.service.to_string(),
            at: wall_seconds(at),
            now: wall_seconds(now),
            history_since: self.history.since().map(wall_seconds),
            metric: metric_name(self.view.spec.scale.metric).to_owned(),
            inputs: None,
            decision: None,
            undecided: false,
            changes: None,
            before: None,
            after: None,
        }
    }

    /// Adds the explained decision, its predecessor and its successor to `why`, each with its signals.
    fn with_decisions(
        &self,
        mut why: Why,
        before: Option<&Record>,
        current: Option<&Record>,
        after: Option<&Record>,
    ) -> Explanation {
        why.before = before.map(|record| self.decision(record));
        why.decision = current.map(|record| self.decision(record));
        why.after = after.map(|record| self.decision(record));
        Explanation {
            signals_before: before.and_then(Record::signals).cloned(),
            signals: current.and_then(Record::signals).cloned(),
            signals_after: after.and_then(Record::signals).cloned(),
            ..Explanation::from(why)
        }
    }

    fn decision(&self, record: &Record) -> Decision {
        let summary = record.summary.as_ref().ok();
        let mut limits = Vec::new();
        for limit in applied_limits(record, &self.view.spec) {
            limits.push(describe_limit(limit, &self.view.spec, self.signals.as_deref()));
        }
        if let Some(need) = record.kept() {
            limits.push(need_as_limit(need));
        }
        Decision {
            from: wall_seconds(record.at),
            to: wall_seconds(record.last),
            times: record.times,
            no_decision: record.summary.as_ref().err().map(|reason| reason.as_str().to_owned()),
            load: summary.map(load_of),
            limits,
            desired: summary.map(|summary| summary.desired),
            wanted: record.wanted,
            path: path_name(record.path).to_owned(),
            excess_burst_capacity: summary.map(|summary| summary.excess_burst_capacity),
        }
    }

    /// Returns the last wake-up, unless it came after `at`. Earlier wake-ups are not stored.
    fn wake_before(&self, at: Moment, now: Moment) -> Option<WakeReport> {
        let wake = self.last_wake.as_deref().filter(|wake| wake.at <= at)?;
        Some(WakeReport::of(wake, now))
    }

    fn inputs(&self, now: Moment) -> Inputs {
        let view = &self.view;
        let scale = &view.spec.scale;
        let (stable, panic) = self.collection.windows_of(scale.metric);
        let panic_since = self.memory.panic_since();
        let activity = self.zero.activity();
        let mut scheduled_minimum_at = self.scheduled_minimum();
        Inputs {
            target: scale.target,
            total: scale.total,
            stable: self.window(stable, view.spec.windows.stable, now),
            panic: self.window(panic, view.spec.windows.panic, now),
            panic_threshold: scale.panic_threshold,
            panic_until: panic_since.map(|since| wall_seconds(since + scale.stable_window)),
            panic_pods: if panic_since.is_some() { Some(self.memory.max_panic_pods()) } else { None },
            ready: ready(view),
            starting: starting(view),
            terminating: view.count(Pod::is_leaving),
            no_room: view.over_limit,
            trouble: view.start_failure.as_ref().map(|failure| failure.text.to_string()),
            activity: activity_name(activity.active()).to_owned(),
            activity_since: wall_seconds(activity.since()),
            floor: scheduled_minimum_at(now),
        }
    }

    fn window(&self, load: &LoadWindow, length: Duration, now: Moment) -> Window {
        Window {
            seconds: length.as_secs(),
            average: snap_to_zero(load.average(now)),
            samples: self.early_reports.shift_to_next_second(load.seconds(now), now),
        }
    }

    /// Returns a function that gives the highest minimum scale among the schedules that are active at a time.
    fn scheduled_minimum(&self) -> impl FnMut(Moment) -> Option<i32> + Clone {
        let mut schedules = self.schedules.clone();
        move |at| schedules.iter_mut().filter_map(|schedule| schedule.floor(clock::to_wall(at))).max()
    }

    /// Whether a forecast would be right. The forecast tries constant request loads, so it cannot predict a pod count
    /// that depends on anything else.
    fn is_predictable(&self, newest: Option<&Record>, now: Moment) -> bool {
        let has_signals = self.signals.is_some();
        let is_needed = self.needs.as_ref().is_some_and(|needs| needs.needed_by.is_some());
        let has_learned_capacity = newest.is_some_and(Record::is_by_capacity);
        if has_signals || is_needed || has_learned_capacity {
            return false;
        }
        // The forecast cannot predict a queue either. But at `max-scale`, a queue cannot change the pod count.
        let max_scale = self.view.spec.bounds.max_scale;
        let has_max_scale = max_scale > 0;
        let is_at_max = has_max_scale && self.own_order == Some(max_scale.unsigned_abs());
        is_at_max || !has_queue(&self.view.spec, ready(&self.view), &self.collection, now)
    }

    /// Predicts which loads would change the pod count. Returns `None` before the first order.
    fn forecast(&self, tick_schedule: Beat, now: Moment) -> Option<Changes> {
        let view = &self.view;
        let forecast_start = Course {
            spec: &view.spec,
            compat: self.compat,
            collection: self.collection.clone(),
            backlog: self.backlog.clone(),
            memory: self.memory.clone(),
            status: self.status,
            zero: self.zero,
            own_order: self.own_order?,
            ready: ready(view),
            starting: starting(view),
            pods: !view.pods.is_empty(),
            in_path_since: if view.path == Path::Activator { Some(view.path_since) } else { None },
        };
        let predicted =
            policy::scaling::forecast::forecast(&forecast_start, tick_schedule, self.scheduled_minimum(), now);
        Some(forecast::describe(&predicted, metric_name(view.spec.scale.metric)))
    }
}

fn load_of(summary: &Summary) -> Load {
    let window = if summary.by_panic_window { "panic" } else { "stable" };
    Load {
        stable: snap_to_zero(summary.stable),
        stable_range: summary.stable_range,
        panic: snap_to_zero(summary.panic),
        panic_range: summary.panic_range,
        target: summary.target,
        // `max` may return -0.0, which `abs` turns into 0.0.
        wish_stable: summary.needed_pods(summary.stable).max(0.0).abs(),
        wish_panic: summary.needed_pods(summary.panic).max(0.0).abs(),
        ratio: summary.ratio,
        in_panic: summary.in_panic,
        window: window.to_owned(),
        ready: summary.ready,
        starting: summary.starting,
    }
}

/// Presents a dependant's need for this revision, which has raised the pod count, as one more limit.
fn need_as_limit(need: &KeptReport) -> Limit {
    let LimitStatus { limit, from, to } = need.limit();
    Limit { limit, from, to, what: need.phrase(), setting: None }
}

fn activity_name(active: Active) -> &'static str {
    match active {
        Active::Starting(_) => "starting",
        Active::Yes => "active",
        Active::No(_) => "idle",
    }
}

/// Whether the autoscaler was down at the time `at`, judging by the `latest` decision before that time.
fn was_down(latest: &Record, at: Moment, tick_schedule: Beat) -> bool {
    at.since(latest.last) > DOWN_AFTER.max(tick_schedule.every * DOWN_AFTER_TICKS)
}

/// Converts a time to Unix seconds on the system clock.
fn wall_seconds(at: Moment) -> f64 {
    clock::to_wall(at).unix_millis() as f64 / 1000.0
}
