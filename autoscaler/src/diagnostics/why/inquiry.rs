//! Builds the explanation for one revision from a copy of its scaler state.

use super::backlog::BacklogReport;
use super::settings::{self, what};
use super::{Change, Changes, Decision, Explanation, Inputs, Limit, Load, Refused, Why, Window};
use crate::diagnostics::capacity::CapacityReport;
use crate::diagnostics::doze::DozeReport;
use crate::diagnostics::needs::NeedsReport;
use crate::diagnostics::sleep::WakeReport;
use crate::diagnostics::status::{LimitStatus, limits, metric, tidy};
use crate::diagnostics::text;
use crate::scaler::decider::{Decider, path_name, ready, starting};
use crate::scaler::deciders::Deciders;
use crate::scaler::early::EarlyReports;
use crate::scaler::history::{History, Record};
use crate::scaler::kept::KeptReport;
use crate::scaler::schedule::Schedule;
use crate::scaler::wakes::Wake;
use model::compat::Compat;
use model::moment::Moment;
use model::revision::{Metric, RevisionId};
use model::service::ServiceView;
use model::settings::{DOZE, LEARN_CAPACITY};
use model::world::Path;
use policy::load::collect::Collection;
use policy::scaling::active::Active;
use policy::scaling::backlog::{Backlog, has_queue};
use policy::scaling::capacity;
use policy::scaling::decider::Status;
use policy::scaling::forecast::{self, Beat, Course, Edge, When, forecast};
use policy::scaling::limit::LimitKind;
use policy::scaling::scale::Memory;
use policy::scaling::zero::ZeroState;
use policy::signal::{Rule, SignalSpec};
use runtime::clock;
use std::sync::Arc;
use std::time::Duration;

/// The autoscaler counts as down after this long without a decision, or after `DOWN_AFTER_TICKS` ticks if that is
/// longer.
const DOWN_AFTER: Duration = Duration::from_secs(10);
const DOWN_AFTER_TICKS: u32 = 3;

/// A copy of the state that an explanation needs.
#[derive(Clone, Debug)]
pub(crate) struct Inquiry {
    pub(crate) id: RevisionId,
    pub(crate) view: Arc<ServiceView>,
    pub(crate) compat: Compat,
    pub(crate) collection: Collection,
    pub(crate) backlog: Backlog,
    pub(crate) memory: Memory,
    pub(crate) status: Status,
    pub(crate) zero: ZeroState,
    pub(crate) ordered: Option<u32>,
    pub(crate) schedules: Vec<Schedule>,
    pub(crate) history: History,
    pub(crate) early: EarlyReports,
    pub(crate) signals: Option<Arc<SignalSpec>>,
    pub(crate) needs: Option<NeedsReport>,
    pub(crate) capacity: Option<CapacityReport>,
    pub(crate) wake: Option<Box<Wake>>,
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
            ordered: decider.ordered,
            schedules: decider.schedules.clone(),
            history: decider.history.clone(),
            early: decider.early.clone(),
            signals: decider.signals.as_ref().map(|signals| signals.spec.clone()),
            needs: NeedsReport::of(decider, deciders),
            capacity: CapacityReport::of(decider, now),
            wake: decider.wakes.last.clone(),
        }
    }

    /// Explains the current decision, with a forecast.
    pub(crate) fn now(&self, beat: Beat, now: Moment) -> Explanation {
        let mut records = self.history.newest_first();
        let newest = records.next();
        let before = records.next();
        let gone = newest.is_some_and(|newest| now.since(newest.last) > down_after(beat));
        // The forecast varies request load alone, and holds it constant, which neither signals nor a queue do.
        // At `max-scale` a queue cannot change the count.
        let max_scale = self.view.spec.bounds.max_scale;
        let is_at_max = max_scale > 0 && self.ordered == Some(max_scale.unsigned_abs());
        let has_queue = has_queue(&self.view.spec, ready(&self.view), &self.collection, now);
        let is_needed = self.needs.as_ref().is_some_and(|needs| needs.needed_by.is_some());
        let has_other_demand = self.signals.is_some() || is_needed || newest.is_some_and(Record::is_by_capacity);
        let is_predictable = !has_other_demand && (is_at_max || !has_queue);
        let changes = if is_predictable { self.changes(beat, now) } else { None };
        let why = Why { inputs: Some(self.inputs(now)), undecided: gone, changes, ..self.head(now, now) };
        let backlog = self.backlog.sizing.map(BacklogReport::new);
        Explanation {
            backlog,
            capacity: self.capacity.clone(),
            doze: DozeReport::of(&self.view, now),
            needs: self.needs.clone(),
            woken: self.woken(now, now),
            has_only_open_requests: self.has_only_open_requests(now),
            ..self.with_decisions(why, [before, newest, None])
        }
    }

    /// Explains the decision in effect at a past time.
    ///
    /// # Errors
    /// If the history starts later.
    pub(crate) fn at(&self, at: Moment, beat: Beat, now: Moment) -> Result<Explanation, Refused> {
        let Some((before, current, after)) = self.history.at(at) else {
            return Err(Refused::TooEarly { revision: self.id.to_string(), since: self.history.since() });
        };
        let why = Why { undecided: at.since(current.last) > down_after(beat), ..self.head(at, now) };
        Ok(Explanation { woken: self.woken(at, now), ..self.with_decisions(why, [before, Some(current), after]) })
    }

    fn has_only_open_requests(&self, now: Moment) -> bool {
        // The newest seconds may still lack reports.
        const SECONDS: usize = 3;
        let has_recent = |metric| {
            let (stable, _) = self.collection.windows_of(metric);
            stable.seconds(now).into_iter().rev().take(SECONDS).flatten().any(|load| load >= 0.5)
        };
        has_recent(Metric::Concurrency) && !has_recent(Metric::Rps)
    }

    /// Only the last wake-up is known.
    fn woken(&self, at: Moment, now: Moment) -> Option<WakeReport> {
        self.wake.as_deref().filter(|wake| wake.at <= at).map(|wake| WakeReport::of(wake, now))
    }

    /// Adds the explained decision with its predecessor and successor.
    fn with_decisions(&self, why: Why, records: [Option<&Record>; 3]) -> Explanation {
        let [before, decision, after] = records.map(|record| record.map(|record| self.decision(record)));
        let [signals_before, signals, signals_after] = records.map(|record| record?.signals().cloned());
        // Only the present profile is known.
        let profile = Some(self.backlog.profile().to_string()).filter(|text| !text.is_empty() && why.inputs.is_some());
        let why = Why { decision, before, after, ..why };
        Explanation { signals, signals_before, signals_after, profile, ..Explanation::from(why) }
    }

    fn head(&self, at: Moment, now: Moment) -> Why {
        Why {
            revision: self.id.to_string(),
            service: self.view.spec.service.to_string(),
            at: seconds(at),
            now: seconds(now),
            history_since: self.history.since().map(seconds),
            metric: metric(self.view.spec.scale.metric).to_owned(),
            inputs: None,
            decision: None,
            undecided: false,
            changes: None,
            before: None,
            after: None,
        }
    }

    fn scheduled_minimum(&self) -> impl FnMut(Moment) -> Option<i32> + Clone {
        let mut schedules = self.schedules.clone();
        move |at| schedules.iter_mut().filter_map(|schedule| schedule.floor(clock::to_wall(at))).max()
    }

    fn inputs(&self, now: Moment) -> Inputs {
        let view = &self.view;
        let scale = &self.view.spec.scale;
        let (stable, panic) = self.collection.windows_of(scale.metric);
        let window = |of: &policy::load::window::Window, length: Duration| Window {
            seconds: length.as_secs(),
            average: tidy(of.average(now)),
            samples: self.early.correct(of.seconds(now), now),
        };
        let since = self.memory.panic_since();
        let activity = self.zero.activity();
        Inputs {
            target: scale.target,
            total: scale.total,
            stable: window(stable, view.spec.windows.stable),
            panic: window(panic, view.spec.windows.panic),
            panic_threshold: scale.panic_threshold,
            panic_until: since.map(|since| seconds(since + scale.stable_window)),
            panic_pods: since.map(|_| self.memory.max_panic_pods()),
            ready: ready(view),
            starting: starting(view),
            terminating: count(view.pods.iter().filter(|pod| pod.is_leaving())),
            no_room: view.over_limit,
            trouble: view.trouble.as_ref().map(|trouble| trouble.text.to_string()),
            activity: match activity.active() {
                Active::Starting(_) => "starting",
                Active::Yes => "active",
                Active::No(_) => "idle",
            }
            .to_owned(),
            activity_since: seconds(activity.since()),
            floor: (self.scheduled_minimum())(now),
        }
    }

    fn changes(&self, beat: Beat, now: Moment) -> Option<Changes> {
        let view = &self.view;
        let course = Course {
            spec: &view.spec,
            compat: self.compat,
            collection: self.collection.clone(),
            backlog: self.backlog.clone(),
            memory: self.memory.clone(),
            status: self.status,
            zero: self.zero,
            ordered: self.ordered?,
            ready: ready(view),
            starting: starting(view),
            pods: !view.pods.is_empty(),
            in_path_since: (view.path == Path::Activator).then_some(view.path_since),
        };
        let predicted = forecast(&course, beat, self.scheduled_minimum(), now);
        let unit = metric(view.spec.scale.metric);
        let (as_now, then) = predicted.as_now.unwrap_or_default();
        Some(Changes {
            list: predicted.more.iter().chain(&predicted.fewer).map(|change| change_of(change, unit)).collect(),
            more_held: predicted.more_held.map(|limit| limit.as_str().to_owned()),
            fewer_held: predicted.fewer_held.map(|limit| limit.as_str().to_owned()),
            as_now: tidy(as_now),
            then: then.map(|change| change_of(&change, unit)),
            cut_short: predicted.cut_short,
        })
    }

    fn decision(&self, record: &Record) -> Decision {
        let summary = record.summary.as_ref();
        let own_limits = limits(record, &self.view.spec).into_iter().map(|limit| self.limit(limit));
        Decision {
            from: seconds(record.at),
            to: seconds(record.last),
            times: record.times,
            no_decision: summary.err().map(|why| why.as_str().to_owned()),
            load: summary.ok().map(|summary| Load {
                stable: tidy(summary.stable),
                stable_range: summary.stable_range,
                panic: tidy(summary.panic),
                panic_range: summary.panic_range,
                target: summary.target,
                wish_stable: summary.needed_pods(summary.stable).max(0.0).abs(),
                wish_panic: summary.needed_pods(summary.panic).max(0.0).abs(),
                ratio: summary.ratio,
                in_panic: summary.in_panic,
                window: if summary.by_panic_window { "panic" } else { "stable" }.to_owned(),
                ready: summary.ready,
                starting: summary.starting,
            }),
            limits: own_limits.chain(record.kept().map(need_as_limit)).collect(),
            desired: summary.ok().map(|summary| summary.desired),
            wanted: record.ordered,
            path: path_name(record.path).to_owned(),
            excess_burst_capacity: summary.ok().map(|summary| summary.excess_burst_capacity),
        }
    }

    fn limit(&self, LimitStatus { limit, from, to }: LimitStatus) -> Limit {
        let (what, setting) = match (LimitKind::parse(&limit), Rule::parse(&limit)) {
            (Some(kind), _) => (what(kind), settings::of(kind, &self.view.spec)),
            (None, Some(rule)) => (
                settings::what_rule(rule),
                self.signals.as_ref().and_then(|spec| settings::of_rule(rule, to > from, spec)),
            ),
            (None, None) if limit == DOZE.name => {
                ("the last pod dozes before it is removed", Some(settings::spelled(&DOZE, &DOZE, &self.view.spec)))
            }
            (None, None) if limit == capacity::RULE => {
                let setting = settings::spelled(&LEARN_CAPACITY, &LEARN_CAPACITY, &self.view.spec);
                ("the pods that serve the arrivals, at the rate at which they fell behind", Some(setting))
            }
            (None, None) => ("unknown to this version", None),
        };
        Limit { limit, from, to, what: what.to_owned(), setting }
    }
}

fn need_as_limit(kept: &KeptReport) -> Limit {
    let LimitStatus { limit, from, to } = kept.limit();
    Limit { limit, from, to, what: kept.phrase(), setting: None }
}

fn change_of(change: &forecast::Change, unit: &str) -> Change {
    let pods = text::pods(change.pods.into());
    let seconds = change.seconds;
    let (when, edge, words) = match change.when {
        When::Any if seconds == 0 => ("any", None, "at any load, from the next decision".to_owned()),
        When::Any => ("any", None, format!("at any load, in {seconds} s")),
        When::FirstRequest => ("request", None, "a request arrives".to_owned()),
        When::Above(edge) if edge.does_not == 0.0 => ("above", Some(edge), format!("{unit} above 0 for {seconds} s")),
        When::Above(edge) => ("above", Some(edge), format!("{unit} {} for {seconds} s", above(edge))),
        When::Below(edge) => ("below", Some(edge), format!("{unit} {} for {seconds} s", below(edge))),
        When::Nothing => ("nothing", None, format!("no requests for {seconds} s")),
    };
    Change {
        when: when.to_owned(),
        does: edge.map(|edge| edge.does),
        does_not: edge.map(|edge| edge.does_not),
        seconds,
        pods: change.pods,
        words: format!("{words}: {pods}"),
    }
}

/// Describes a threshold by whichever of its two bounds has fewer digits.
fn above(edge: Edge) -> String {
    let does = short(edge.does);
    let does_not = short(edge.does_not);
    if does.len() < does_not.len() { format!("of {does} or more") } else { format!("above {does_not}") }
}

fn below(edge: Edge) -> String {
    let does = short(edge.does);
    let does_not = short(edge.does_not);
    if does.len() < does_not.len() { format!("of {does} or less") } else { format!("below {does_not}") }
}

/// Formats with at least one decimal.
fn short(number: f64) -> String {
    if number.fract() == 0.0 { format!("{number:.1}") } else { number.to_string() }
}

fn count<T>(of: impl Iterator<Item = T>) -> u32 {
    u32::try_from(of.count()).unwrap_or(u32::MAX)
}

fn down_after(beat: Beat) -> Duration {
    DOWN_AFTER.max(beat.every * DOWN_AFTER_TICKS)
}

fn seconds(at: Moment) -> f64 {
    clock::to_wall(at).unix_millis() as f64 / 1000.0
}
