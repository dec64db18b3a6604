//! Combines request load and the signals into one pod count.
//!
//! Requests and triggers decide whether a revision runs at all, as KEDA does. While it runs, the
//! HPA turns the signals into a count, and the higher of that and the requests' count wins.

use super::demand::{Demand, Rule, State};
use super::sources::{Source, UNKNOWN};
use super::{Requests, SignalSpec, Signals};
use crate::hpa::{self, Controller, Metric, Reason, Scale, Select, Settings};
use crate::scaling::needs::{Need, NeedState};
use model::moment::Moment;
use model::service::ServiceSpec;

/// A decision's inputs other than the signals.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Situation<'a> {
    pub(crate) revision: &'a ServiceSpec,
    /// Pods ordered or, before the first order, running.
    pub(crate) current: i32,
    /// The desired pods by request load, if known.
    pub(crate) by_requests: Option<i32>,
    /// A schedule's minimum.
    pub(crate) floor: Option<i32>,
    pub(crate) needs: &'a NeedState,
}

pub(crate) struct Combined {
    pub(crate) demand: Demand,
    /// The demand's pods, or 0 if the revision runs only because another needs it.
    pub(crate) own_pods: i32,
}

impl Signals {
    /// Whether a trigger would wake the revision from zero.
    pub fn wake(&self, now: Moment) -> bool {
        let mut triggers = self.spec.triggers.iter().zip(&self.triggers);
        triggers.any(|(of, known)| Source::trigger(of, known, &self.spec, 0, now).active)
    }

    pub(crate) fn demand(&mut self, situation: &Situation<'_>, now: Moment) -> Combined {
        let Situation { revision, current, by_requests, floor, needs } = *situation;
        let found_running = self.blind_until.is_none() && current > 0;
        // A dependant that waits for a worker has no pod yet, so only its next report shows that it is waking.
        let blind = found_running && (self.spec.requests != Requests::Never || needs.need != Need::None);
        let blind_until = *self.blind_until.get_or_insert(if blind { now + revision.scale.stable_window } else { now });
        let by_requests = by_requests.filter(|&pods| pods > 0 || now >= blind_until);
        let running = current.max(needs.kept.map_or(0, |pods| i32::try_from(pods).unwrap_or(i32::MAX)));
        let situation = &Situation { by_requests, current: running, ..*situation };
        if running == 0 {
            // Both describe pods that are gone.
            self.usage = None;
            self.controller = Controller::default();
        }
        let Signals { spec, usage, triggers, last_active, controller, .. } = self;
        let resources = spec.resources.iter().map(|of| Source::resource(of, spec, usage.as_ref(), now));
        let polled =
            spec.triggers.iter().zip(&*triggers).map(|(of, known)| Source::trigger(of, known, spec, current, now));
        let mut sources: Vec<Source<'_>> = resources.chain(polled).collect();
        let polled = &sources[spec.resources.len()..];

        let active = polled.iter().any(|source| source.active);
        // Pods found at the start may be in a cooldown that a previous autoscaler began.
        if active || (found_running && !polled.is_empty()) {
            *last_active = Some(now);
        }
        let cooldown = last_active.map(|at| (at + spec.cooldown).since(now)).filter(|left| !active && !left.is_zero());
        let keeps_one = match spec.requests {
            _ if active => Some(Rule::TriggerActive),
            _ if cooldown.is_some() => Some(Rule::Cooldown),
            Requests::Never if polled.is_empty() && needs.need == Need::None => Some(Rule::NoWakeUp),
            _ => None,
        };
        let unknown = by_requests.is_none() || polled.iter().any(|source| source.shown.state.is_unknown());
        let min_pods = min_pods(situation);

        let pods = by_requests.unwrap_or(0);
        let mut demand =
            Demand { requests: spec.requests, by_requests, signals: Vec::new(), steps: Vec::new(), cooldown, pods };
        // A revision that no route leads to has been replaced, and only finishes its requests.
        let retired = !revision.scale.reachable && spec.requests != Requests::Never;
        let has_own_demand = !retired && (keeps_one.is_some() || min_pods > 0 || (unknown && current > 0));
        let runs_for_others = !has_own_demand && needs.need.is_current();
        if has_own_demand {
            run_hpa(controller, spec, situation, &mut sources, &mut demand, now);
            if let Some(rule) = keeps_one {
                demand.raise(rule, 1);
                demand.raise(Rule::ActivationScale, revision.scale.activation_scale);
            } else if pods > 0 {
                demand.raise(Rule::ActivationScale, revision.scale.activation_scale);
            }
        } else if runs_for_others {
            if !sources.is_empty() {
                run_hpa(controller, spec, situation, &mut sources, &mut demand, now);
            }
        } else {
            for source in &mut sources[..spec.resources.len()] {
                source.shown.state = State::Idle;
                source.shown.error = None;
            }
            if !retired {
                demand.raise(Rule::ScaleDownPolicy, step_to_zero(controller, spec, current, now));
            }
        }
        demand.raise(Rule::Schedule, floor.unwrap_or(0));
        demand.signals = sources.into_iter().map(|source| source.shown).collect();
        let own_pods = if runs_for_others { 0 } else { demand.pods };
        Combined { demand, own_pods }
    }
}

/// The minimum pod count regardless of the signals.
fn min_pods(situation: &Situation<'_>) -> i32 {
    let bounds = &situation.revision.bounds;
    let others = situation.by_requests.unwrap_or(0).max(situation.floor.unwrap_or(0));
    others.max(bounds.min_scale).max((!bounds.scale_to_zero).into())
}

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
    // The HPA starts from one pod, and reads no metrics outside its bounds. Its minimum is what
    // the revision gets anyway, so that its policies count only changes that take place.
    let current = situation.current.clamp(1, max);
    let min = min_pods(situation).max(revision.scale.activation_scale).clamp(1, current);
    let requests = by_requests.map_or(UNKNOWN, |_| Metric::Replicas { name: "requests", replicas: 0 });
    let metrics: Vec<Metric<'_>> = sources.iter().map(|source| source.metric).chain([requests]).collect();
    let hpa = hpa::Spec { min, max, metrics: &metrics, behavior: Some(&spec.behavior) };
    let synced = controller.sync(&hpa, &Settings::KUBERNETES, Ok(Scale::of(current)), |_| Ok(()), now);

    sources.iter_mut().zip(&synced.proposals).for_each(|(source, proposal)| source.note(proposal, now));
    demand.raise(Rule::Signal, sources.iter().filter_map(|source| source.shown.pods).max().unwrap_or(0));
    let Some(made) = synced.recommendation else { return demand.raise(Rule::UnknownSignal, situation.current) };
    let by_requests = by_requests.unwrap_or(0);
    demand.apply(Rule::Stabilization, made.stabilized.max(by_requests));
    // The bounds apply later, where they are reported under their own names.
    match made.limit {
        Reason::ScaleUpLimit => demand.apply(Rule::ScaleUpPolicy, made.limited.max(by_requests)),
        Reason::ScaleDownLimit => demand.raise(Rule::ScaleDownPolicy, made.limited),
        _ => {}
    }
}

/// The fewest pods that the scale-down policies allow an idle revision. `Disabled` does not
/// prevent zero, because KEDA's users rely on it to keep workers until their queue is empty.
fn step_to_zero(controller: &mut Controller, spec: &SignalSpec, current: i32, now: Moment) -> i32 {
    if spec.behavior.scale_down.select == Select::Disabled {
        return 0;
    }
    let pods = controller.events.down_limit(&spec.behavior, current, now).clamp(0, current);
    // The last step is not stored: the grace period may delay it, and it must stay allowed.
    if 0 < pods && pods < current {
        controller.events.store(Some(&spec.behavior), current, pods, now);
    }
    pods
}
