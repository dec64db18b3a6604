//! The scaling state of one revision.
//!
//! A [`Decider`] takes [`Input`]s. Most of them only update its state: [`load`] adds stats and scrapes to the windows.
//! A tick also causes an [`evaluation`], which yields the order. So does a *poke*: a stat that cannot wait for the next
//! tick, because it shows load at zero or a burst. [`restart`] carries the state over from an earlier autoscaler.

mod evaluation;
mod load;
mod restart;

use crate::scaler::config::Config;
use crate::scaler::demand::SignalsReport;
use crate::scaler::durations::Durations;
use crate::scaler::early::EarlyReports;
use crate::scaler::history::{History, Summary};
use crate::scaler::kept::KeptReport;
use crate::scaler::schedule::Schedule;
use crate::scaler::wakes::Wakes;
use model::compat::Compat;
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::{Order, Path, Pod, ServiceView};
use model::stat::Stat;
use policy::load::collect::{Collection, Silence};
use policy::load::reporters::Reporters;
use policy::load::scrape::Outcome;
use policy::load::silence::SilentPods;
use policy::scaling::backlog::Backlog;
use policy::scaling::capacity::{self, Capacity, Responses};
use policy::scaling::decider::Status;
use policy::scaling::doze;
use policy::scaling::evaluate::Evaluation;
use policy::scaling::needs::{self, Need, NeedState};
use policy::scaling::scale::Memory;
use policy::scaling::zero::ZeroState;
use policy::signal::{Reading, Requests, SignalSpec, Signals};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// A decider's inputs. Decisions depend on nothing else, so a recording of the inputs can be replayed.
pub(crate) enum Input<'a> {
    /// The platform's new view of the revision.
    View(&'a Arc<ServiceView>),
    /// A stat pushed by a pod or an activator. An urgent stat comes ahead of the activator's regular report.
    Stat { at: Moment, stat: &'a Stat, urgent: bool },
    /// A pod's count of responses.
    Responses(Responses),
    /// The result of a scrape round.
    Scraped { outcome: &'a Outcome, took: Duration },
    /// New signal settings; `None` clears them.
    Signals(Option<&'a Arc<SignalSpec>>),
    /// A CPU, memory or trigger reading.
    Reading(&'a Reading),
    /// What the revision's dependants now need of it.
    Need(&'a Need),
    /// A request to evaluate now, usually because of a tick.
    Due,
}

/// What an input has caused.
pub(crate) enum Effect {
    /// The input only updated the state.
    Updated,
    /// The input triggered an evaluation.
    Decided(Box<Evaluated>),
}

impl Effect {
    pub(crate) fn decided(&self) -> Option<&Evaluated> {
        match self {
            Effect::Updated => None,
            Effect::Decided(evaluated) => Some(evaluated),
        }
    }
}

/// The result of one evaluation.
pub(crate) struct Evaluated {
    pub(crate) evaluation: Evaluation,
    pub(crate) signals: Option<Arc<SignalsReport>>,
    /// The value of [`Decider::wanted`] after the evaluation.
    pub(crate) wanted: Option<u32>,
    /// The order for the platform; `None` while `wanted` is, or if a reconciler has taken the decision.
    pub(crate) order: Option<Order>,
    /// The dependant's need that raised the order, if any.
    pub(crate) kept: Option<KeptReport>,
    /// Whether the evaluation changed what the revision needs of its dependencies.
    pub(crate) concerns_dependencies: bool,
    /// The history's size before the evaluation.
    pub(crate) history_bytes_before: usize,
    pub(crate) history_bytes_after: usize,
}

/// A revision with pods to scrape.
pub(crate) struct Target {
    pub(crate) revision: RevisionId,
    pub(crate) view: Arc<ServiceView>,
    /// The indexes in `view.pods` of the ready pods that do not push their stats.
    pub(crate) pods: Vec<usize>,
}

// Consecutive stats belong to different revisions, so each stat misses the CPU cache. The fields that a stat updates
// come first, which keeps them in few cache lines.
#[repr(C, align(64))]
pub(crate) struct Decider {
    /// A number that is unique among all deciders, including removed ones. The table of deciders assigns it.
    pub(crate) serial: u64,
    /// The second of the last successful scrape.
    pub(super) last_scrape: Option<Moment>,
    /// When the revision last had a request, an active trigger or an active dependant. Diagnostics and
    /// [`Order::is_used`] read it.
    pub(crate) last_used: Option<Moment>,
    pub(crate) compat: Compat,
    /// The last decision.
    pub(crate) status: Status,
    /// The pods and activators that push stats.
    pub(crate) reporters: Reporters,
    /// The stable and the panic windows.
    pub(crate) collection: Collection,
    /// The state that sizes the revision for waiting requests, with the learned request duration and start time.
    pub(crate) backlog: Backlog,
    pub(crate) view: Arc<ServiceView>,
    pub(crate) id: RevisionId,
    /// What an empty window means for a scraped revision.
    pub(super) silence: Silence,
    /// How long the scrape rounds took.
    pub(crate) durations: Durations,
    pub(crate) schedules: Vec<Schedule>,
    /// What one decision leaves for the next, such as panic mode and the scale-down delay.
    pub(crate) memory: Memory,
    /// The state of scaling to zero.
    pub(crate) zero: ZeroState,
    /// The pods that are ordered for the revision's own demand; `None` before the first order.
    /// [`Decider::wanted`] includes the pods for its dependants.
    pub(crate) own_order: Option<u32>,
    /// Whether the revision's own demand lets its last pod doze. A dependant may still keep the pod awake.
    pub(super) would_doze: bool,
    /// What the dependants need of the revision.
    pub(crate) needs: NeedState,
    /// The last known pod count after the scale bounds and the dependants' needs, for metrics. Unlike
    /// [`Decider::wanted`], it can be 0 while the last pod is retained.
    pub(crate) bounded_with_needs: Option<i32>,
    pub(crate) path: Path,
    /// The ready pods whose stats are missing. Only the platform acts on them, so no decision depends on this.
    pub(super) silent: SilentPods,
    pub(crate) history: History,
    pub(crate) early: EarlyReports,
    /// The number of stats that were dropped as invalid.
    pub(crate) dropped_stats: u64,
    /// The number of decisions, including those that the history has dropped.
    pub(crate) decisions: u64,
    pub(crate) wakes: Wakes,
    /// The signals' settings and readings. They are boxed because most revisions have none.
    pub(crate) signals: Option<Box<Signals>>,
    /// What the pods' responses show of their capacity. The first requests create it, if
    /// [`Decider::watches_capacity`] holds.
    pub(crate) capacity: Option<Box<Capacity>>,
    /// Notifies KEDA's streams of each evaluation. The first stream creates the channel.
    pub(crate) evaluations: Option<watch::Sender<()>>,
}

impl Decider {
    pub(crate) fn new(id: RevisionId, view: Arc<ServiceView>, config: &Config, now: Moment) -> Decider {
        let spec = &view.spec;
        let compat = config.compat;
        let ready = ready(&view);
        let mut backlog = Backlog::new(&spec.windows);
        backlog.set_pods(&[], &view.pods);
        let doze_activity = doze::resumed(&view);
        let is_dozing = doze_activity.is_some();
        // Panic mode keeps the pods that a new decider finds, which `min-scale` may do anyway.
        let found = if compat == Compat::Better && keeps_at_least(&view, ready) { 0 } else { ready };
        let mut decider = Decider {
            serial: 0,
            collection: Collection::new(&spec.windows, silence(&view, config.silence), compat),
            silence: config.silence,
            reporters: Reporters::default(),
            last_scrape: None,
            last_used: None,
            wakes: Wakes::new(!view.pods.is_empty(), now),
            durations: Durations::default(),
            backlog,
            schedules: match compat {
                Compat::Strict => Vec::new(),
                Compat::Better => config.schedules.iter().filter(|schedule| schedule.revision == id).cloned().collect(),
            },
            memory: Memory::new(&spec.scale, found, now, compat),
            status: Status::initial(&spec.scale, compat),
            zero: match doze_activity {
                Some(activity) => ZeroState::restore(activity, Path::Activator, compat),
                None => ZeroState::new(now, compat),
            },
            compat,
            own_order: if is_dozing { Some(1) } else { None },
            would_doze: is_dozing,
            needs: NeedState::default(),
            bounded_with_needs: None,
            path: Path::Activator,
            silent: SilentPods::default(),
            history: History::default(),
            early: EarlyReports::default(),
            dropped_stats: 0,
            decisions: 0,
            signals: None,
            capacity: None,
            evaluations: None,
            view,
            id,
        };
        // Pods that already exist are held until their stats arrive. A revision with an initial scale keeps one pod
        // for a stable window anyway, so a single pod needs no hold.
        let pods = ready + starting(&decider.view);
        let needs_hold = pods > 1 || decider.view.spec.scale.initial_scale == 0;
        if needs_hold && !is_dozing {
            decider.hold_pods(now);
        }
        decider
    }

    /// Applies an input, and evaluates on a tick or a poke.
    pub(crate) fn apply(&mut self, input: &Input<'_>, now: Moment) -> Effect {
        match *input {
            Input::View(view) => self.set_view(view, now),
            Input::Stat { at, stat, urgent } => {
                self.record_stat(at, stat, urgent, now);
                if self.is_poked_by(stat.average_concurrency, urgent) {
                    return Effect::Decided(self.evaluate(now).into());
                }
            }
            Input::Responses(responses) => self.record_responses(responses, now),
            Input::Scraped { outcome, took } => self.record_scrape(outcome, now, took),
            Input::Signals(spec) => self.set_signals(spec, now),
            Input::Reading(reading) => {
                if let Some(signals) = &mut self.signals {
                    signals.observe(reading, ready(&self.view), now);
                }
            }
            Input::Need(need) => {
                if self.compat == Compat::Better {
                    self.needs.need = need.clone();
                }
            }
            Input::Due => return Effect::Decided(self.evaluate(now).into()),
        }
        Effect::Updated
    }

    /// Applies a stat that is not urgent like [`Decider::apply`], but finds its reporter faster. A gRPC stream keeps
    /// `stat` and the index `reporter` between batches, as a *row*. Both are updated to speed up the next lookup.
    pub(crate) fn apply_row(&mut self, at: Moment, stat: &mut Stat, reporter: &mut Option<u32>, now: Moment) -> Effect {
        self.record_row(at, stat, reporter, now);
        let urgent = false;
        if self.is_poked_by(stat.average_concurrency, urgent) {
            return Effect::Decided(self.evaluate(now).into());
        }
        Effect::Updated
    }

    fn set_view(&mut self, view: &Arc<ServiceView>, now: Moment) {
        if view.spec.windows != self.view.spec.windows {
            self.collection.resize(&view.spec.windows, now);
            self.backlog.resize(&view.spec.windows);
        }
        if view.pods != self.view.pods {
            self.reporters.set_pods(&self.view.pods, &view.pods, now);
            self.backlog.set_pods(&self.view.pods, &view.pods);
        }
        self.collection.set_silence(silence(view, self.silence));
        self.wakes.follow_pods(!view.pods.is_empty(), now);
        self.view = view.clone();
        if let Some(capacity) = &mut self.capacity {
            capacity.resize(&view.spec);
        }
    }

    /// Whether the pods' capacity is measured, either to scale on it or to suggest a concurrency limit.
    fn watches_capacity(&self) -> bool {
        let scales_on_requests = self.signals.as_ref().is_none_or(|signals| signals.spec.requests == Requests::Scale);
        let may_need_advice = scales_on_requests && capacity::is_unknown(&self.view.spec);
        self.compat == Compat::Better && (may_need_advice || self.view.spec.learns_capacity)
    }

    /// Whether a pod's count of responses would change the state. Most counts would not, because the pod is idle or
    /// the revision has a target.
    pub(crate) fn has_use_for(&self, responses: &Responses) -> bool {
        if !self.watches_capacity() {
            return false;
        }
        match &self.capacity {
            Some(capacity) => !capacity.ignores(responses),
            None => !responses.is_idle(),
        }
    }

    fn record_responses(&mut self, responses: Responses, now: Moment) {
        if self.has_use_for(&responses) {
            let capacity = self.capacity.get_or_insert_with(|| Capacity::new(&self.view.spec, now).into());
            capacity.report(responses, ready(&self.view), now);
        }
    }

    fn set_signals(&mut self, spec: Option<&Arc<SignalSpec>>, now: Moment) {
        // Strict mode has no signals.
        let spec = if self.compat == Compat::Better { spec } else { None };
        match (&mut self.signals, spec) {
            (Some(signals), Some(spec)) => signals.configure(spec.clone(), now),
            (None, Some(spec)) => self.signals = Some(Signals::new(spec.clone(), now).into()),
            (_, None) => self.signals = None,
        }
    }

    /// Takes out the signals' settings and readings, so that a later decider of the revision can have them.
    pub(crate) fn release_signals(&mut self) -> Option<Box<Signals>> {
        let mut signals = self.signals.take()?;
        signals.restart();
        Some(signals)
    }

    /// Returns the pod count of the last order, including the pods that dependants need.
    pub(crate) fn wanted(&self) -> Option<u32> {
        let for_dependants = self.needs.kept;
        self.own_order.max(for_dependants)
    }

    /// Returns the state that determines what the revision needs of its dependencies.
    pub(crate) fn state_as_dependant(&self) -> needs::State {
        needs::state(&self.view, self.own_order, self.would_doze)
    }

    /// Whether a trigger needs pods while none are desired.
    pub(crate) fn is_woken_by_trigger(&self, now: Moment) -> bool {
        self.status.desired <= 0 && self.signals.as_ref().is_some_and(|signals| signals.wake(now))
    }

    fn is_worker(&self) -> bool {
        self.signals.as_ref().is_some_and(|signals| signals.spec.requests == Requests::Never)
    }

    pub(crate) fn is_in_panic(&self) -> bool {
        self.memory.panic_since().is_some()
    }

    /// Returns the stable and the panic average of the last successful decision.
    pub(crate) fn averages(&self) -> Option<(f64, f64)> {
        let summary = self.last_summary()?;
        Some((summary.stable, summary.panic))
    }

    /// Returns the number of pods that were ready at the last successful decision.
    pub(crate) fn ready_at_last_decision(&self) -> Option<u32> {
        self.last_summary().map(|summary| summary.ready)
    }

    fn last_summary(&self) -> Option<&Summary> {
        self.history.newest_first().find_map(|record| record.summary.as_ref().ok())
    }

    /// Returns the signals' demand at the last decision, if the revision still has signals.
    pub(crate) fn signals_report(&self) -> Option<&Arc<SignalsReport>> {
        if self.signals.is_some() { self.history.newest_first().next()?.signals() } else { None }
    }

    /// Returns the bytes of memory in use, without the history.
    pub(crate) fn bytes(&self) -> usize {
        size_of::<Decider>()
            + self.collection.heap_bytes()
            + self.reporters.heap_bytes()
            + self.backlog.heap_bytes()
            + self.memory.heap_bytes()
            + self.early.heap_bytes()
            + self.capacity.as_ref().map_or(0, |capacity| size_of::<Capacity>() + capacity.heap_bytes())
            + self.signals.as_ref().map_or(0, |signals| size_of::<Signals>() + signals.heap_bytes())
    }

    pub(crate) fn id(&self) -> RevisionId {
        self.id.clone()
    }

    /// Whether `name`, with or without the namespace, names this revision or its service.
    pub(crate) fn is_called(&self, name: &str) -> bool {
        let unqualified = name.strip_prefix(&*self.id.namespace).and_then(|tail| tail.strip_prefix('/'));
        let name = unqualified.unwrap_or(name);
        *self.view.spec.service == *name || *self.id.name == *name
    }

    /// Returns the service's name and the revision's name.
    pub(crate) fn names(&self) -> [Arc<str>; 2] {
        [self.view.spec.service.clone(), self.id.name.clone()]
    }
}

pub(crate) fn path_name(path: Path) -> &'static str {
    match path {
        Path::Activator => "activator",
        Path::Direct => "direct",
    }
}

/// Whether `min-scale` alone keeps so many pods.
fn keeps_at_least(view: &ServiceView, pods: u32) -> bool {
    let min_scale = if view.spec.scale.reachable { view.spec.bounds.min_scale } else { 0 };
    i64::from(pods) <= i64::from(min_scale)
}

/// Counts the pods that are starting.
pub(crate) fn starting(view: &ServiceView) -> u32 {
    view.count(Pod::is_starting)
}

/// Counts the pods that take requests.
pub(crate) fn ready(view: &ServiceView) -> u32 {
    view.count(Pod::takes_requests)
}

/// Whether all requests pass an activator, so that the pods need no scrape. A `target-burst-capacity` of -1 says so.
fn only_activators_report(view: &ServiceView) -> bool {
    view.spec.scale.target_burst_capacity == -1.0
}

/// Returns what an empty window means for the revision. `when_scraped` applies if its pods are scraped.
pub(super) fn silence(view: &ServiceView, when_scraped: Silence) -> Silence {
    if only_activators_report(view) { Silence::Idle } else { when_scraped }
}
