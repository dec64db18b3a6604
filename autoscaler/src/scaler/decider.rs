//! One revision's scaling state: feeds stats into its windows and calls [`policy::scaling::evaluate`].

use crate::scaler::config::Config;
use crate::scaler::demand::SignalsReport;
use crate::scaler::durations::Durations;
use crate::scaler::early::EarlyReports;
use crate::scaler::history::{History, NewDecision};
use crate::scaler::kept::KeptReport;
use crate::scaler::schedule::Schedule;
use crate::scaler::wakes::{self, Causes, Wakes};
use model::compat::Compat;
use model::moment::Moment;
use model::revision::{Metric, RevisionId};
use model::service::{Order, Pod, ServiceView};
use model::settings::DOZE;
use model::stat::Stat;
use model::world::{Path, PodName};
use policy::load::collect::{Collection, Dropped, Silence};
use policy::load::reporters::{Heard, Reporters};
use policy::load::scrape::Outcome;
use policy::scaling::backlog::Backlog;
use policy::scaling::capacity::{self, Capacity, Responses};
use policy::scaling::decider::Status;
use policy::scaling::doze;
use policy::scaling::evaluate::{self, Evaluation, ScaleInputs, ScalerState, evaluate_with_signals};
use policy::scaling::limit::LimitKind;
use policy::scaling::needs::{self, Need, NeedState};
use policy::scaling::reconciler::Takeover;
use policy::scaling::saved::{Saved, SavedLoad, Use};
use policy::scaling::scale::{Memory, SavedMemory};
use policy::scaling::zero::ZeroState;
use policy::signal::{Reading, Requests, Rule, SignalSpec, Signals};
use runtime::clock;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How long a scrape stays current: the one-second interval plus the time that a round may take.
const SCRAPE_VALID_FOR: Duration = Duration::from_secs(3);

/// A decider's inputs. Decisions depend on nothing else, so a recording of them can be replayed.
pub(crate) enum Input<'a> {
    /// A new platform view of the revision.
    View(&'a Arc<ServiceView>),
    /// A stat pushed by a pod or an activator.
    Stat { at: Moment, stat: &'a Stat, urgent: bool },
    /// A pod's count of responses.
    Responses(Responses),
    /// The result of a scrape round.
    Scraped { outcome: &'a Outcome, took: Duration },
    /// New signal settings; `None` clears them.
    Signals(Option<&'a Arc<SignalSpec>>),
    /// A CPU, memory or trigger reading.
    Reading(&'a Reading),
    /// What other services now ask of the revision.
    Need(&'a Need),
    /// A tick.
    Due,
}

pub(crate) enum Effect {
    /// The input only updated the state.
    Updated,
    /// The input triggered an evaluation.
    Decided(Box<Evaluated>),
}

pub(crate) struct Evaluated {
    pub(crate) evaluation: Evaluation,
    pub(crate) signals: Option<Arc<SignalsReport>>,
    /// Whether the decision's minimum is that of a learned capacity, and not a schedule's.
    pub(crate) by_capacity: bool,
    /// Pods ordered so far; `None` before the first order.
    pub(crate) ordered: Option<u32>,
    pub(crate) order: Option<Order>,
    pub(crate) kept: Option<KeptReport>,
    /// Whether the revision now asks something else of its dependencies.
    pub(crate) concerns_dependencies: bool,
    /// The history's size in bytes before and after the evaluation.
    pub(crate) history: (usize, usize),
}

/// A revision with pods to scrape.
pub(crate) struct Target {
    pub(crate) revision: RevisionId,
    pub(crate) view: Arc<ServiceView>,
    /// Indexes in `view.pods` of the ready pods that do not push.
    pub(crate) pods: Vec<usize>,
}

impl Effect {
    pub(crate) fn decided(&self) -> Option<&Evaluated> {
        match self {
            Effect::Updated => None,
            Effect::Decided(evaluated) => Some(evaluated),
        }
    }
}

// The fields that a stat updates come first, to minimize cache misses: consecutive stats belong to different revisions.
#[repr(C, align(64))]
pub(crate) struct Decider {
    /// Unique among all deciders, including removed ones.
    pub(crate) serial: u64,
    /// The second of the last successful scrape.
    pub(super) last_scrape: Option<Moment>,
    /// When it last had a request, an active trigger or an active dependant. Only diagnostics read it.
    pub(crate) last_used: Option<Moment>,
    pub(crate) compat: Compat,
    pub(crate) status: Status,
    /// The pods and activators that push stats.
    pub(crate) reporters: Reporters,
    pub(crate) collection: Collection,
    pub(crate) backlog: Backlog,
    pub(crate) view: Arc<ServiceView>,
    pub(crate) id: RevisionId,
    /// What an empty window means for a scraped revision.
    pub(super) silence: Silence,
    pub(crate) durations: Durations,
    pub(crate) schedules: Vec<Schedule>,
    pub(crate) memory: Memory,
    pub(crate) zero: ZeroState,
    /// The pods that its own demand has ordered; `None` before the first order. See [`Decider::wanted`].
    pub(crate) ordered: Option<u32>,
    /// Whether that order is for a doze.
    pub(super) would_doze: bool,
    pub(crate) needs: NeedState,
    /// The last known desired count.
    pub(crate) requested: Option<i32>,
    pub(crate) path: Path,
    pub(crate) history: History,
    pub(crate) early: EarlyReports,
    /// Stats dropped as invalid.
    pub(crate) dropped_stats: u64,
    /// Total decisions, including those that the history has dropped.
    pub(crate) decisions: u64,
    pub(crate) wakes: Wakes,
    /// Boxed, because most revisions have none.
    pub(crate) signals: Option<Box<Signals>>,
    /// Set from the first requests of a revision that has neither a limit nor a target.
    pub(crate) capacity: Option<Box<Capacity>>,
    /// Notifies KEDA's streams of each evaluation. The first stream creates it.
    pub(crate) evaluations: Option<watch::Sender<()>>,
}

impl Decider {
    pub(crate) fn new(id: RevisionId, view: Arc<ServiceView>, config: &Config, now: Moment) -> Decider {
        let spec = &view.spec;
        let ready = ready(&view);
        let mut backlog = Backlog::new(&spec.windows);
        backlog.set_pods(&[], &view.pods);
        let dozing = doze::resumed(&view).map(|activity| ZeroState::restore(activity, Path::Activator, config.compat));
        let mut decider = Decider {
            serial: 0,
            collection: Collection::new(&spec.windows, silence(&view, config.silence), config.compat),
            silence: config.silence,
            reporters: Reporters::default(),
            last_scrape: None,
            last_used: None,
            wakes: Wakes::new(!view.pods.is_empty(), now),
            durations: Durations::default(),
            backlog,
            schedules: match config.compat {
                Compat::Strict => Vec::new(),
                Compat::Better => config.schedules.iter().filter(|of| of.revision == id).cloned().collect(),
            },
            memory: Memory::new(&spec.scale, ready, now, config.compat),
            status: Status::initial(&spec.scale, config.compat),
            zero: dozing.unwrap_or_else(|| ZeroState::new(now, config.compat)),
            compat: config.compat,
            ordered: dozing.map(|_| 1),
            would_doze: dozing.is_some(),
            needs: NeedState::default(),
            requested: None,
            path: Path::Activator,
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
        // Reaching an initial scale keeps one pod for a stable window already.
        let pods = ready + starting(&decider.view);
        if dozing.is_none() && (pods > 1 || decider.view.spec.scale.initial_scale == 0) {
            decider.hold_pods(now);
        }
        decider
    }

    /// Keeps the ready and the starting pods for a stable window, as a panic does. Reporters reconnect one
    /// by one, so the first decisions after a restart would take a busy revision for idle.
    fn hold_pods(&mut self, now: Moment) {
        let pods = i32::try_from(ready(&self.view) + starting(&self.view)).unwrap_or(i32::MAX);
        if self.compat == Compat::Better && pods > 0 {
            let saved = self.memory.save();
            let held = SavedMemory { panic_since: Some(now), max_panic_pods: saved.max_panic_pods.max(pods), ..saved };
            self.memory = Memory::restore(self.memory.delay(), &held, self.compat);
        }
    }

    /// Restores the parts of the saved state that are still fresh.
    pub(crate) fn restore(&mut self, saved: &Saved, now: Moment) {
        let spec = &self.view.spec;
        let usable = saved.use_of(spec.windows.stable, now);
        if usable != Use::Nothing {
            self.zero = ZeroState::restore(saved.activity, saved.path, self.compat);
            self.path = saved.path;
        }
        if usable == Use::All {
            saved.load.put_into(&mut self.collection, saved.at, now);
            self.memory = Memory::restore(spec.scale.scale_down_delay, &saved.memory, self.compat);
            self.status = saved.status;
            self.ordered = saved.ordered;
            // The saved state may be older than the order for these pods. Until there are stats, its count would stand.
            if self.compat == Compat::Better && starting(&self.view) > 0 {
                self.hold_pods(now);
                let pods = ready(&self.view) + starting(&self.view);
                self.ordered = self.ordered.max(Some(pods));
                self.status.desired = self.status.desired.max(self.memory.max_panic_pods());
            }
        }
    }

    /// Continues where another autoscaler stopped, without its windows.
    pub(crate) fn take_over(&mut self, takeover: &Takeover, now: Moment) {
        self.zero = ZeroState::restore(takeover.activity, takeover.path, self.compat);
        self.path = takeover.path;
        self.ordered = Some(takeover.replicas);
        // Knative holds two or more ready pods the same way: as a panic, which never scales down.
        let held = takeover.held();
        let memory = SavedMemory { panic_since: (held > 0).then_some(now), max_panic_pods: held, ..Default::default() };
        self.memory = Memory::restore(self.view.spec.scale.scale_down_delay, &memory, self.compat);
        if self.compat == Compat::Better {
            self.status = takeover.decision(ready(&self.view));
        }
    }

    /// Exports the state for a restart.
    pub(crate) fn save(&mut self, now: Moment) -> Saved {
        Saved {
            at: now,
            load: SavedLoad::of(&mut self.collection, self.view.spec.windows.stable, now),
            memory: self.memory.save(),
            status: self.status,
            activity: *self.zero.activity(),
            ordered: self.ordered,
            path: self.path,
        }
    }

    /// Applies an input, and evaluates on a tick or a poke.
    pub(crate) fn apply(&mut self, input: &Input<'_>, now: Moment) -> Effect {
        match *input {
            Input::View(view) => self.follow(view, now),
            Input::Stat { at, stat, urgent } => {
                self.record(at, stat, urgent, now);
                if self.is_poked_by(stat.average_concurrency, urgent) {
                    return Effect::Decided(self.evaluate(now).into());
                }
            }
            Input::Responses(responses) if self.has_use_for(&responses) => {
                let capacity = self.capacity.get_or_insert_with(|| Capacity::new(&self.view.spec, now).into());
                capacity.report(responses, ready(&self.view), now);
            }
            Input::Responses(_) => {}
            Input::Scraped { outcome, took } => self.scraped(outcome, now, took),
            Input::Signals(spec) => self.set_signals(spec, now),
            Input::Reading(reading) => {
                if let Some(signals) = &mut self.signals {
                    signals.observe(reading, ready(&self.view), now);
                }
            }
            Input::Need(need) if self.compat == Compat::Better => self.needs.need = need.clone(),
            Input::Need(_) => {}
            Input::Due => return Effect::Decided(self.evaluate(now).into()),
        }
        Effect::Updated
    }

    /// Like [`Decider::apply`], for a stat that a stream caches together with its reporter's index.
    pub(crate) fn apply_row(&mut self, at: Moment, stat: &mut Stat, reporter: &mut Option<u32>, now: Moment) -> Effect {
        self.record_row(at, stat, reporter, now);
        if self.is_poked_by(stat.average_concurrency, false) {
            return Effect::Decided(self.evaluate(now).into());
        }
        Effect::Updated
    }

    fn follow(&mut self, view: &Arc<ServiceView>, now: Moment) {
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
        self.capacity.iter_mut().for_each(|capacity| capacity.resize(&view.spec));
    }

    fn watches_capacity(&self) -> bool {
        let scales_on_requests = self.signals.as_ref().is_none_or(|signals| signals.spec.requests == Requests::Scale);
        let may_need_advice = scales_on_requests && capacity::is_unknown(&self.view.spec);
        self.compat == Compat::Better && (may_need_advice || self.view.spec.learns_capacity)
    }

    /// False for most reports, which are of idle pods or of revisions with a target.
    pub(crate) fn has_use_for(&self, responses: &Responses) -> bool {
        self.watches_capacity()
            && !self.capacity.as_ref().map_or(responses.is_idle(), |capacity| capacity.ignores(responses))
    }

    /// The least pods for a learned capacity.
    fn capacity_floor(&mut self, now: Moment) -> Option<i32> {
        if self.capacity.is_some() && !self.watches_capacity() {
            self.capacity = None;
        }
        self.capacity.as_mut()?.floor(&self.view.spec, ready(&self.view), now)
    }

    fn set_signals(&mut self, spec: Option<&Arc<SignalSpec>>, now: Moment) {
        let spec = if self.compat == Compat::Better { spec } else { None };
        match (&mut self.signals, spec) {
            (Some(signals), Some(spec)) => signals.configure(spec.clone(), now),
            (signals, spec) => *signals = spec.map(|spec| Signals::new(spec.clone(), now).into()),
        }
    }

    /// Hands over the signals' settings and readings for a later decider.
    pub(crate) fn release_signals(&mut self) -> Option<Box<Signals>> {
        let mut signals = self.signals.take()?;
        signals.restart();
        Some(signals)
    }

    /// The last order's number of pods, with those that other services need.
    pub(crate) fn wanted(&self) -> Option<u32> {
        self.ordered.max(self.needs.kept)
    }

    /// What the revision asks of its dependencies.
    pub(crate) fn state(&self) -> needs::State {
        needs::state(&self.view, self.ordered, self.would_doze)
    }

    /// Whether a trigger needs pods while none are desired.
    pub(crate) fn is_woken_by_trigger(&self, now: Moment) -> bool {
        self.status.desired <= 0 && self.signals.as_ref().is_some_and(|signals| signals.wake(now))
    }

    /// Adds a pushed stat to the windows.
    fn record(&mut self, at: Moment, stat: &Stat, urgent: bool, now: Moment) {
        let heard = self.find_reporter(&stat.pod_name, None, now);
        self.record_of(heard, at, stat, urgent);
    }

    /// Like [`Decider::record`], and updates the cached reporter index.
    fn record_row(&mut self, at: Moment, stat: &mut Stat, reporter: &mut Option<u32>, now: Moment) {
        let heard = self.find_reporter(&stat.pod_name, *reporter, now);
        self.record_of(heard, at, stat, false);
        *reporter = heard.place();
        if let Some(name) = self.reporters.name(&heard)
            && !Arc::ptr_eq(name, &stat.pod_name)
        {
            stat.pod_name = name.clone();
        }
    }

    /// Prefetches the memory that [`Decider::record_row`] reads.
    pub(crate) fn prefetch(&self, at: Moment, reporter: Option<u32>) -> u64 {
        self.collection.touch(at) ^ self.reporters.touch(reporter)
    }

    /// Prefetches the memory that [`Decider::evaluate`] reads.
    pub(crate) fn prefetch_evaluation(&self, now: Moment) -> u64 {
        self.prefetch(now, Some(0)) ^ u64::from(self.view.over_limit) ^ self.history.prefetch()
    }

    fn find_reporter(&mut self, name: &PodName, guess: Option<u32>, now: Moment) -> Heard {
        let Decider { reporters, view, .. } = self;
        let pod = || view.pods.iter().find(|pod| pod.name == *name).map(|pod| pod.name.clone());
        reporters.hear(name, guess, now, pod)
    }

    fn record_of(&mut self, heard: Heard, at: Moment, stat: &Stat, urgent: bool) {
        // A pod's first push may cover a second that a scrape has already counted.
        if heard.begins && self.last_scrape == Some(at.truncated_to_second()) {
            return;
        }
        let recorded = match self.compat {
            Compat::Strict => self.collection.record(at, stat),
            Compat::Better => self.reporters.record(heard, at, stat, urgent, &mut self.collection),
        };
        if urgent && recorded.is_ok() {
            self.early.add(at, stat, self.view.spec.scale.metric);
            self.backlog.burst_reported = Some(at.unix_seconds());
        } else if recorded.is_ok() && self.compat == Compat::Better && self.reporters.is_pod(&heard) {
            self.backlog.pod_reported(stat, &self.view.spec, 1);
        }
        self.note(recorded, at, stat);
    }

    fn note(&mut self, recorded: Result<(), Dropped>, at: Moment, stat: &Stat) {
        if let Err(why) = recorded {
            self.dropped_stats += 1;
            crate::metrics::dropped(why);
        } else if stat.average_concurrency > 0.0 || stat.request_count > 0.0 {
            self.last_used = self.last_used.max(Some(at));
        }
    }

    /// The stable and panic averages of the last successful decision.
    pub(crate) fn averages(&self) -> Option<(f64, f64)> {
        let summary = self.history.newest_first().find_map(|record| record.summary.as_ref().ok())?;
        Some((summary.stable, summary.panic))
    }

    /// Ready pods at the last successful decision.
    pub(crate) fn ready_then(&self) -> Option<u32> {
        self.history.newest_first().find_map(|record| record.summary.as_ref().ok()).map(|summary| summary.ready)
    }

    /// The signals' demand at the last decision.
    pub(crate) fn signals_report(&self) -> Option<&Arc<SignalsReport>> {
        self.signals.as_ref().and_then(|_| self.history.newest_first().next()?.signals())
    }

    pub(crate) fn is_in_panic(&self) -> bool {
        self.memory.panic_since().is_some()
    }

    /// The ready pods that must be scraped, if any.
    pub(crate) fn target(&self, now: Moment) -> Option<Target> {
        if self.is_worker() || only_activators_report(&self.view) {
            return None;
        }
        let needs_scrape = |(_, pod): &(usize, &Pod)| pod.takes_requests() && !self.reporters.push(&pod.name, now);
        let pods: Vec<usize> = self.view.pods.iter().enumerate().filter(needs_scrape).map(|(index, _)| index).collect();
        (!pods.is_empty()).then(|| Target { revision: self.id.clone(), view: self.view.clone(), pods })
    }

    pub(crate) fn is_pushed_by(&self, pod: &str, now: Moment) -> bool {
        self.reporters.push(pod, now)
    }

    fn scraped(&mut self, outcome: &Outcome, now: Moment, took: Duration) {
        if let Ok(Some(stat)) = &outcome.stat {
            self.last_scrape = Some(now.truncated_to_second());
            let recorded = self.collection.record(now, stat);
            if recorded.is_ok() && self.compat == Compat::Better {
                self.backlog.pod_reported(stat, &self.view.spec, ready(&self.view));
            }
            self.note(recorded, now, stat);
        }
        if !matches!(outcome.stat, Ok(None)) {
            self.durations.note(took);
        }
    }

    /// Whether a report needs an immediate decision: it shows load at zero scale, or an urgent burst.
    fn is_poked_by(&self, average_concurrency: f64, urgent: bool) -> bool {
        let burst = urgent && self.compat == Compat::Better && average_concurrency > 0.0;
        burst || self.status.poke(average_concurrency, self.compat)
    }

    /// Whether a report shows requests that wait for a first pod, or more than the desired pods carry.
    pub(crate) fn is_outgrown_by(&self, stat: &Stat) -> bool {
        let scale = &self.view.spec.scale;
        let carried = if ready(&self.view) == 0 { 0.0 } else { f64::from(self.status.desired) * scale.target };
        self.compat == Compat::Better
            && scale.metric == Metric::Concurrency
            && stat.average_concurrency > carried.max(0.0)
    }

    /// Evaluates the revision. Unchanged orders are repeated on purpose, to repair a lost one.
    fn evaluate(&mut self, now: Moment) -> Evaluated {
        let view = self.view.clone();
        let state_before = (!view.needs.is_empty()).then(|| self.state());
        if self.compat == Compat::Better {
            let scraped = self.last_scrape.is_some_and(|scraped| now.since(scraped) < SCRAPE_VALID_FOR);
            let is_known = |name: &str| scraped && view.pods.iter().any(|pod| *pod.name == *name);
            self.reporters.fill(now, &mut self.collection, is_known);
        }
        self.early.expire(now);
        let scheduled = self.schedules.iter_mut().filter_map(|schedule| schedule.floor(clock::to_wall(now))).max();
        let learned = self.capacity_floor(now);
        let inputs = ScaleInputs {
            ready: ready(&view),
            starting: starting(&view),
            pods: !view.pods.is_empty(),
            floor: scheduled.max(learned),
            in_path_for: (view.path == Path::Activator).then(|| now.since(view.path_since)),
        };
        let state = ScalerState {
            collection: &mut self.collection,
            backlog: &mut self.backlog,
            memory: &mut self.memory,
            status: &mut self.status,
            zero: &mut self.zero,
        };
        let (evaluation, demand) = match &mut self.signals {
            None => (evaluate::evaluate(&view.spec, &inputs, state, self.compat, now), None),
            Some(signals) => {
                let (evaluation, demand) =
                    evaluate_with_signals(&view.spec, &inputs, state, signals, self.ordered, &self.needs, now);
                (evaluation, Some(demand))
            }
        };
        let mut signals = demand.as_ref().map(SignalsReport::of);
        if learned > scheduled {
            signals.iter_mut().for_each(SignalsReport::attribute_floor_to_capacity);
        }
        let signals = signals.map(Arc::new);
        let Evaluation { decision, verdict } = &evaluation;
        let by_capacity =
            learned > scheduled && decision.as_ref().is_ok_and(|made| made.why.steps.contains(LimitKind::Override));
        if let Some(pods) = verdict.order {
            self.ordered = Some(pods);
        }
        self.needs.keep(&view, &mut self.ordered, demand.as_ref().map(|demand| demand.pods));
        let kept = KeptReport::of(&self.needs, self.ordered);
        let requested = kept.as_ref().map_or(verdict.want, |kept| kept.to);
        if requested >= 0 {
            self.requested = Some(requested);
        }
        self.path = verdict.path;
        self.decisions += 1;
        // A pod that was idle before its first stats arrived has never been ordered.
        let retained = self.ordered.or((inputs.ready > 0).then_some(1));
        self.would_doze = doze::is_due(&view.spec, &self.zero, verdict, retained, now);
        if self.would_doze {
            self.ordered = retained;
        }
        let doze = self.would_doze && self.needs.need.allows_doze() && kept.is_none();
        let ordered = self.wanted();
        let fresh = NewDecision {
            at: now,
            decision,
            verdict,
            ordered,
            signals: signals.as_ref(),
            kept: kept.as_ref(),
            by_capacity,
        };
        let last_rule = demand.and_then(|demand| demand.steps.last().map(|step| step.0));
        let reason = match doze {
            true => DOZE.name,
            false if kept.is_some() || self.would_doze => needs::RULE,
            false => short_reason(&fresh, last_rule),
        };
        let before = self.history.bytes();
        if self.history.add(&fresh) {
            tracing::info!(revision = %self.id, wanted = ordered, path = path_name(self.path), reason, "decided");
        }
        self.note_use(ordered > Some(0) && !doze, signals.as_deref(), reason, now);
        let order = ordered.map(|wanted| {
            let go_first = self.go_first(&view, wanted, now);
            Order {
                revision: self.id.clone(),
                wanted,
                for_needs: wanted - self.ordered.unwrap_or(wanted),
                path: self.path,
                reason,
                go_first,
                doze,
                is_used: self.last_used.is_some_and(|at| now.since(at) < view.spec.windows.stable),
                profile: self.backlog.profile(),
            }
        });
        if let Some(evaluations) = &self.evaluations {
            evaluations.send_replace(());
        }
        let concerns_dependencies = state_before.is_some_and(|before| before != self.state());
        let history = (before, self.history.bytes());
        Evaluated { evaluation, signals, by_capacity, ordered, order, kept, concerns_dependencies, history }
    }

    /// Records for diagnostics what has used the revision, and what has woken it.
    fn note_use(&mut self, is_awake: bool, signals: Option<&SignalsReport>, rule: &'static str, now: Moment) {
        let need = &self.needs.need;
        let has_requests = !self.is_worker() && self.last_used.is_some_and(|at| now.since(at) < SCRAPE_VALID_FOR);
        self.wakes.decided(&self.id, is_awake, &Causes { has_requests, need, signals, rule }, now);
        if !need.allows_doze() || signals.and_then(wakes::active_trigger).is_some() {
            self.last_used = Some(now);
        }
    }

    fn is_worker(&self) -> bool {
        self.signals.as_ref().is_some_and(|signals| signals.spec.requests == Requests::Never)
    }

    /// The pods to remove first when scaling down.
    fn go_first(&self, view: &ServiceView, wanted: u32, now: Moment) -> Vec<PodName> {
        let staying = view.pods.iter().filter(|pod| !pod.is_leaving()).count();
        match staying.saturating_sub(wanted as usize) {
            0 => Vec::new(),
            _ if self.compat == Compat::Strict => Vec::new(),
            excess => self.reporters.surplus(&view.pods, excess, now),
        }
    }

    /// Memory in use, excluding the history.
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
        let name = name.strip_prefix(&*self.id.namespace).and_then(|rest| rest.strip_prefix('/')).unwrap_or(name);
        *self.view.spec.service == *name || *self.id.name == *name
    }

    /// The service's name and the revision's name.
    pub(crate) fn names(&self) -> [Arc<str>; 2] {
        [self.view.spec.service.clone(), self.id.name.clone()]
    }
}

/// The decision in a few words, for logs.
fn short_reason(fresh: &NewDecision<'_>, last_rule: Option<Rule>) -> &'static str {
    let acted = fresh.verdict.steps.iter().last().map(|step| step.limit.as_str()).or(last_rule.map(Rule::as_str));
    match (fresh.decision, acted) {
        (Err(why), _) => why.as_str(),
        (Ok(_), Some(limit)) => limit,
        (Ok(_), None) if fresh.by_capacity => capacity::RULE,
        (Ok(made), None) if made.panic => "panic",
        (Ok(_), None) if fresh.ordered == Some(0) => "idle",
        (Ok(_), None) => "load",
    }
}

pub(crate) fn path_name(path: Path) -> &'static str {
    match path {
        Path::Activator => "activator",
        Path::Direct => "direct",
    }
}

pub(crate) fn starting(view: &ServiceView) -> u32 {
    view.count(Pod::is_starting)
}

pub(crate) fn ready(view: &ServiceView) -> u32 {
    view.count(Pod::takes_requests)
}

/// With `target-burst-capacity` -1 all requests pass an activator, so pods are not scraped.
fn only_activators_report(view: &ServiceView) -> bool {
    view.spec.scale.target_burst_capacity == -1.0
}

pub(super) fn silence(view: &ServiceView, otherwise: Silence) -> Silence {
    if only_activators_report(view) { Silence::Idle } else { otherwise }
}
