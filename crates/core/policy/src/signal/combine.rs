//! Combines request load and the signals into one pod count.
//!
//! Requests and triggers decide whether a revision runs at all, as in KEDA. While the revision runs, the HPA's
//! algorithm turns the signals into a pod count. The higher of that count and the request load's count wins.
//!
//! A revision has its *own demand* if it would run even without the services that need it. Without own demand, it
//! either runs for those dependants or steps down to zero.

use super::demand::{Demand, Rule, State};
use super::sources::Source;
use super::{Requests, SignalSpec, Signals};
use crate::hpa::{self, Controller, Limit, Metric, Select, Settings};
use crate::scaling::limit::{Floor, LimitKind};
use crate::scaling::needs::{Need, NeedState};
use model::moment::Moment;
use model::service::ServiceSpec;
use std::time::Duration;

/// A decision's inputs other than the signals.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Situation<'a> {
    pub(crate) revision: &'a ServiceSpec,
    /// The pods of the last order or, before the first order, the pods that exist.
    pub(crate) current: i32,
    /// The pods that the request load asks for, if that load is known.
    pub(crate) by_requests: Option<i32>,
    /// The minimum scale that a schedule sets.
    pub(crate) floor: Option<Floor>,
    pub(crate) needs: &'a NeedState,
}

/// The result of combining the request load and the signals.
pub(crate) struct Combined {
    pub(crate) demand: Demand,
    /// The demand's pods, or 0 if the revision runs only because another service needs it.
    pub(crate) own_pods: i32,
}

/// What the triggers say about whether a revision should run.
struct Activation {
    /// The rule that keeps one pod, if any does.
    keeps_one_pod: Option<Rule>,
    /// The time that is left of the cooldown, if it is running.
    cooldown: Option<Duration>,
    /// Whether any trigger lacks a current reading.
    has_unknown_trigger: bool,
}

impl Signals {
    /// Whether a trigger would wake the revision from zero.
    pub fn wake(&self, now: Moment) -> bool {
        let mut triggers = self.spec.triggers.iter().zip(&self.triggers);
        let current_pods = 0;
        triggers.any(|(trigger, state)| Source::trigger(trigger, state, &self.spec, current_pods, now).is_active)
    }

    /// Computes the pod count from the request load and the latest readings. It also advances the cooldown and the
    /// HPA's history.
    pub(crate) fn demand(&mut self, situation: &Situation<'_>, now: Moment) -> Combined {
        let Situation { revision, current: own_current, floor, needs, .. } = *situation;
        let is_first_evaluation = self.blind_until.is_none();
        let found_running = is_first_evaluation && own_current > 0;
        let by_requests = self.trusted_request_count(situation, found_running, now);
        let kept_for_dependants = needs.kept.map_or(0, |pods| i32::try_from(pods).unwrap_or(i32::MAX));
        let running = own_current.max(kept_for_dependants);
        // The HPA scales from all running pods, including those that only the dependants keep.
        let hpa_situation = &Situation { by_requests, current: running, ..*situation };
        if running == 0 {
            // The usage and the HPA's history describe pods that are gone.
            self.usage = None;
            self.controller = Controller::default();
        }

        let Signals { spec, usage, triggers, last_active, controller, .. } = self;
        let mut sources = Source::all(spec, usage.as_ref(), triggers, own_current, now);
        let (resource_sources, trigger_sources) = sources.split_at_mut(spec.resources.len());
        let activation = check_triggers(trigger_sources, spec, needs, found_running, last_active, now);

        // A revision that no route leads to has been replaced, and only finishes its requests.
        let is_retired = !revision.scale.reachable && spec.requests != Requests::Never;
        let needs_a_pod = activation.keeps_one_pod.is_some() || min_pods(hpa_situation) > 0;
        let has_unknown_input = by_requests.is_none() || activation.has_unknown_trigger;
        let may_need_its_pods = own_current > 0 && has_unknown_input;
        let has_own_demand = !is_retired && (needs_a_pod || may_need_its_pods);
        let runs_for_dependants = !has_own_demand && needs.need.is_current();

        let mut demand = Demand::from_requests(spec.requests, by_requests, activation.cooldown);
        if has_own_demand {
            run_hpa(controller, spec, hpa_situation, &mut sources, &mut demand, now);
            if let Some(rule) = activation.keeps_one_pod {
                demand.raise(rule, 1);
            }
            if activation.keeps_one_pod.is_some() || by_requests.is_some_and(|pods| pods > 0) {
                demand.raise(Rule::ActivationScale, revision.scale.activation_scale);
            }
        } else if runs_for_dependants {
            if !sources.is_empty() {
                run_hpa(controller, spec, hpa_situation, &mut sources, &mut demand, now);
            }
        } else {
            mark_idle(resource_sources);
            if !is_retired {
                let pods = step_towards_zero(controller, spec, own_current, now);
                demand.raise(Rule::ScaleDownPolicy, pods);
            }
        }
        if let Some(Floor { pods, source }) = floor {
            demand.raise(if source == LimitKind::Capacity { Rule::Capacity } else { Rule::Schedule }, pods);
        }
        demand.signals = sources.into_iter().map(|source| source.report).collect();
        let own_pods = if runs_for_dependants { 0 } else { demand.pods };
        Combined { demand, own_pods }
    }

    /// Returns the pods that the request load asks for, or `None` if that load is unknown. The first call sets
    /// [`Signals::blind_until`].
    ///
    /// An autoscaler that finds a revision running starts with empty load windows. For one stable window, it therefore
    /// treats an absence of requests as an unknown load.
    fn trusted_request_count(&mut self, situation: &Situation<'_>, found_running: bool, now: Moment) -> Option<i32> {
        let gets_requests = self.spec.requests != Requests::Never;
        // A worker with dependants also keeps its pods for that window. A dependant that waits for the worker has no
        // pod yet, so only the dependant's next report will show that it is waking.
        let has_dependants = situation.needs.need != Need::None;
        let starts_blind = found_running && (gets_requests || has_dependants);
        let first_deadline = if starts_blind { now + situation.revision.scale.stable_window } else { now };
        let blind_until = *self.blind_until.get_or_insert(first_deadline);
        let is_blind = now < blind_until;
        situation.by_requests.filter(|&pods| pods > 0 || !is_blind)
    }
}

/// Updates `last_active`, and returns what the triggers say. `found_running` is true if the revision already has pods
/// at its first evaluation.
fn check_triggers(
    triggers: &[Source<'_>],
    spec: &SignalSpec,
    needs: &NeedState,
    found_running: bool,
    last_active: &mut Option<Moment>,
    now: Moment,
) -> Activation {
    let is_active = triggers.iter().any(|trigger| trigger.is_active);
    // Pods that a new autoscaler finds may be in a cooldown that the previous autoscaler began.
    let may_be_cooling_down = found_running && !triggers.is_empty();
    if is_active || may_be_cooling_down {
        *last_active = Some(now);
    }
    let time_left = last_active.map_or(Duration::ZERO, |at| (at + spec.cooldown).since(now));
    let cooldown = if is_active || time_left.is_zero() { None } else { Some(time_left) };

    let nothing_can_wake = spec.requests == Requests::Never && triggers.is_empty() && needs.need == Need::None;
    let keeps_one_pod = if is_active {
        Some(Rule::TriggerActive)
    } else if cooldown.is_some() {
        Some(Rule::Cooldown)
    } else if nothing_can_wake {
        Some(Rule::NoWakeUp)
    } else {
        None
    };
    let has_unknown_trigger = triggers.iter().any(|trigger| trigger.report.state.is_unknown());
    Activation { keeps_one_pod, cooldown, has_unknown_trigger }
}

/// Reports CPU and memory as idle, for a revision that is at zero or on its way there.
fn mark_idle(resources: &mut [Source<'_>]) {
    for resource in resources {
        resource.report.state = State::Idle;
        resource.report.error = None;
    }
}

/// Returns the pods that the revision gets whatever its signals say.
fn min_pods(situation: &Situation<'_>) -> i32 {
    let bounds = &situation.revision.bounds;
    let by_requests = situation.by_requests.unwrap_or(0);
    let by_schedule = situation.floor.map_or(0, |floor| floor.pods);
    let last_pod = if bounds.scale_to_zero { 0 } else { 1 };
    by_requests.max(by_schedule).max(bounds.min_scale).max(last_pod)
}

/// Runs the HPA's algorithm on the signals. Records each signal's result in `sources`, and the pod count in `demand`.
fn run_hpa(
    controller: &mut Controller,
    spec: &SignalSpec,
    situation: &Situation<'_>,
    sources: &mut [Source<'_>],
    demand: &mut Demand,
    now: Moment,
) {
    let Situation { revision, by_requests, .. } = *situation;
    let max = if revision.bounds.max_scale > 0 { revision.bounds.max_scale } else { i32::MAX };
    // The HPA cannot start from zero pods, and it reads no metrics while the current count is outside its bounds.
    let current = situation.current.clamp(1, max);
    // The HPA's minimum is the count that the revision gets anyway. Its policies then count only real changes.
    let min = min_pods(situation).max(revision.scale.activation_scale).clamp(1, current);

    // The request load is one more metric. It asks for no pods here, but while it is unknown it prevents scaling down.
    let requests = if by_requests.is_some() { Metric::Replicas(0) } else { Metric::Unknown };
    let metrics: Vec<Metric<'_>> = sources.iter().map(|source| source.metric).chain([requests]).collect();
    let hpa_spec = hpa::Spec { min, max, metrics: &metrics, behavior: Some(&spec.behavior) };
    let synced = controller.sync(&hpa_spec, &Settings::KUBERNETES, current, now);

    for (source, proposal) in sources.iter_mut().zip(&synced.proposals) {
        source.record_proposal(proposal, now);
    }
    let by_signals = sources.iter().filter_map(|source| source.report.pods).max().unwrap_or(0);
    demand.raise(Rule::Signal, by_signals);

    // The HPA recommends nothing if an unknown signal prevents it from scaling down. The current pods then stay.
    let Some(recommendation) = synced.recommendation else {
        demand.raise(Rule::UnknownSignal, situation.current);
        return;
    };
    // The HPA's limits may lower the signals' count, but never below the pods that requests need.
    let by_requests = by_requests.unwrap_or(0);
    demand.apply(Rule::Stabilization, recommendation.stabilized.max(by_requests));
    match recommendation.limit {
        Limit::ScaleUpLimit => demand.apply(Rule::ScaleUpPolicy, synced.replicas.max(by_requests)),
        Limit::ScaleDownLimit => demand.raise(Rule::ScaleDownPolicy, synced.replicas),
        // The scale bounds apply later, where they are reported under their own names.
        _ => {}
    }
}

/// Returns the fewest pods that the scale-down policies allow an idle revision, and records that step.
fn step_towards_zero(controller: &mut Controller, spec: &SignalSpec, current: i32, now: Moment) -> i32 {
    // `Disabled` does not prevent scaling to zero. KEDA's users set it to keep all workers until their queue is empty.
    if spec.behavior.scale_down.select == Select::Disabled {
        return 0;
    }
    let pods = controller.events.down_limit(&spec.behavior, current, now).clamp(0, current);
    // The step to zero is not recorded. The grace period may delay it, and the policies must still allow it then.
    if 0 < pods && pods < current {
        controller.events.store(Some(&spec.behavior), current, pods, now);
    }
    pods
}
