//! Evaluates a revision, as the autoscaler does on every tick. An evaluation has three stages:
//!
//! 1. It observes the load, and any backlog of waiting requests ([`crate::scaling::backlog`]).
//! 2. The *decision* turns that load into the desired pods ([`crate::scaling::scale`]).
//! 3. The *verdict* applies the scale bounds and scale-to-zero, and says what to order ([`crate::scaling::zero`]).

use super::wish_bounds::WishBounds;
use crate::load::collect::{Collection, Load};
use crate::scaling::backlog::{Backlog, PodBounds};
use crate::scaling::decider::Status;
use crate::scaling::doze;
use crate::scaling::limit::{Floor, Steps};
use crate::scaling::needs::NeedState;
use crate::scaling::scale::{self, Decision, Memory, Observed, Ready, Undecided};
use crate::scaling::zero::{ZeroInput, ZeroState, ZeroVerdict};
use crate::signal::{Combined, Demand, Requests, Signals, Situation};
use model::compat::Compat;
use model::moment::Moment;
use model::revision::{Bounds, ScaleSpec};
use model::service::ServiceSpec;
use std::time::Duration;

/// The most scale-to-zero steps in one evaluation. Going idle and scaling to zero take one step each.
const STEPS_MAX: usize = 4;

const NO_LOAD: Load = Load::Average { stable: 0.0, panic: 0.0 };

/// The inputs of an evaluation other than load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScaleInputs {
    /// Pods that take new requests.
    pub ready: u32,
    /// Pods that are starting.
    pub starting: u32,
    /// Whether any pod exists, including terminating ones.
    pub pods: bool,
    /// The minimum scale that a schedule or a learned capacity sets.
    pub floor: Option<Floor>,
    /// How long the activator has been in the request path, if it is.
    pub in_path_for: Option<Duration>,
}

/// The state that a revision keeps between evaluations.
#[derive(Debug)]
pub struct ScalerState<'a> {
    /// The load windows.
    pub collection: &'a mut Collection,
    /// The backlog of waiting requests, and the service's learned profile.
    pub backlog: &'a mut Backlog,
    /// Panic, scale-down delay and hysteresis state.
    pub memory: &'a mut Memory,
    /// The last decision.
    pub status: &'a mut Status,
    /// The scale-to-zero state machine.
    pub zero: &'a mut ZeroState,
}

/// The result of an evaluation.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Evaluation {
    /// The desired pods, before bounds.
    pub decision: Result<Decision, Undecided>,
    /// The pod count and the request path to order.
    pub verdict: ZeroVerdict,
}

/// Evaluates a revision. The caller fills in missing reports first ([`crate::load::reporters`]).
pub fn evaluate(
    spec: &ServiceSpec,
    inputs: &ScaleInputs,
    mut state: ScalerState<'_>,
    compat: Compat,
    now: Moment,
) -> Evaluation {
    let (observed, backlog_bounds) = observe(spec, inputs, &mut state, compat, now);
    let decision = scale::decide_with_backlog(backlog_bounds, &spec.scale, &observed, inputs.floor, state.memory, now);
    conclude(decision, spec, &spec.scale, spec.bounds, inputs, state, now)
}

/// Like [`evaluate`], for a revision with signals. Only the default mode has signals. `own_order` is the pod count of
/// the last order, without the pods for dependants.
///
/// The decision lists the limits on the request load, and the [`Demand`] lists the rules that applied after them. The
/// verdict leaves out pods that run only because another service needs this one.
pub fn evaluate_with_signals(
    spec: &ServiceSpec,
    inputs: &ScaleInputs,
    mut state: ScalerState<'_>,
    signals: &mut Signals,
    own_order: Option<u32>,
    needs: &NeedState,
    now: Moment,
) -> (Evaluation, Demand) {
    let requests = signals.spec.requests;
    let is_worker = requests == Requests::Never;
    let (mut observed, backlog_bounds) = observe(spec, inputs, &mut state, Compat::Better, now);
    let is_load_reported = is_finite(observed.load);
    if !is_load_reported {
        observed.load = NO_LOAD;
    }
    // Without ready pods the activator holds and reports every request, so no report means no load.
    let is_load_known = is_load_reported || inputs.ready == 0 || is_worker;

    let mut scale_spec = scale_spec_with_signals(spec, requests);
    // The scheduled minimum is no override here, because `Signals::demand` applies it after the signals.
    let mut decision = scale::decide_with_backlog(backlog_bounds, &scale_spec, &observed, None, state.memory, now);
    let max_by_requests = max_pods_by_requests(requests);
    let by_requests = match &decision {
        Ok(decision) if is_load_known => Some(decision.desired.clamp(0, max_by_requests)),
        _ => None,
    };

    let current = own_order.unwrap_or(inputs.ready.saturating_add(inputs.starting));
    let current = i32::try_from(current).unwrap_or(i32::MAX);
    let situation = Situation { revision: spec, current, by_requests, floor: inputs.floor, needs };
    let Combined { demand, own_pods } = signals.demand(&situation, now);

    // So far the decision covers only the request load. It now becomes the decision for the whole revision.
    if let Ok(decision) = &mut decision {
        decision.desired = own_pods;
        decision.why.steps = cap_steps(&decision.why.steps, max_by_requests);
        decision.panic &= requests == Requests::Scale;
        if is_worker {
            // A negative excess rules out the direct path, for which a worker has no use.
            decision.excess_burst_capacity = -1;
        } else if !is_load_known {
            // An unknown load must not move requests off the activator.
            decision.excess_burst_capacity = state.status.excess_burst_capacity;
        }
    }
    let mut bounds = spec.bounds;
    if is_worker {
        // The stable window and the grace period keep the last pod for requests, which a worker does not get. A worker
        // has its cooldown instead.
        scale_spec.stable_window = Duration::ZERO;
        bounds.grace = Duration::ZERO;
    }
    (conclude(decision, spec, &scale_spec, bounds, inputs, state, now), demand)
}

/// Whether both windows have a finite average.
fn is_finite(load: Load) -> bool {
    matches!(load, Load::Average { stable, panic } if stable.is_finite() && panic.is_finite())
}

/// Returns the settings that apply to the request load of a revision with signals.
fn scale_spec_with_signals(spec: &ServiceSpec, requests: Requests) -> ScaleSpec {
    // The scale-down rate is turned off. It keeps a share of all ready pods, so the request load would seem to need
    // pods that a signal has ordered. The signals' `behavior` limits scaling down instead.
    let mut scale = ScaleSpec { max_scale_down_rate: f64::INFINITY, ..spec.scale };
    if requests != Requests::Scale {
        scale.panic_threshold = f64::INFINITY;
    }
    scale
}

/// Returns the most pods that the request load may ask for.
fn max_pods_by_requests(requests: Requests) -> i32 {
    match requests {
        Requests::Scale => i32::MAX,
        Requests::Wake => 1,
        Requests::Never => 0,
    }
}

/// Caps the pod counts in `steps` at `max_pods`, and drops the steps that then change nothing.
fn cap_steps(steps: &Steps, max_pods: i32) -> Steps {
    let mut capped = Steps::new();
    for step in steps.iter() {
        capped.change(step.limit, step.from.min(max_pods), step.to.min(max_pods));
    }
    capped
}

/// Reads the revision's load, and updates its backlog. Returns the observation and the backlog's bounds.
fn observe(
    spec: &ServiceSpec,
    inputs: &ScaleInputs,
    state: &mut ScalerState<'_>,
    compat: Compat,
    now: Moment,
) -> (Observed, PodBounds) {
    let ScalerState { collection, backlog, status, .. } = state;
    let (starting, backlog_bounds) = match compat {
        Compat::Strict => (0, None),
        Compat::Better => (inputs.starting, backlog.evaluate(spec, inputs, status.desired, collection, now)),
    };
    collection.release(now);
    let has_pods = inputs.pods;
    let load = match collection.load(spec.scale.metric, now) {
        // Without pods nothing reports, but a scheduled minimum must still apply.
        Load::NoData if inputs.floor.is_some() && !has_pods => NO_LOAD,
        load => load,
    };
    let caps = backlog_bounds.map(|bounds| WishBounds { stable: bounds.max, panic: bounds.max });
    let observed = Observed { load, ready: Ready::Pods(inputs.ready), starting, bounds: caps };
    (observed, backlog_bounds.unwrap_or_default())
}

/// Stores a decision, and applies the scale bounds and scale-to-zero to it. `scale_spec` and `bounds` are passed
/// apart from `spec`, because a revision with signals uses changed copies.
fn conclude(
    decision: Result<Decision, Undecided>,
    spec: &ServiceSpec,
    scale_spec: &ScaleSpec,
    bounds: Bounds,
    inputs: &ScaleInputs,
    state: ScalerState<'_>,
    now: Moment,
) -> Evaluation {
    let ScalerState { status, zero, .. } = state;
    status.inform(decision.as_ref().ok().map(Status::from));
    let pods = inputs.ready.saturating_add(inputs.starting);
    let bounds = doze::extend_retention(spec, bounds, zero.activity(), pods);
    let input = ZeroInput {
        desired: status.desired,
        excess_burst_capacity: status.excess_burst_capacity,
        ready: inputs.ready,
        bounds: &bounds,
        spec: scale_spec,
        path_through_activator_for: inputs.in_path_for,
        // Only a platform with its own `Reconciler` probes the request path.
        probe_ok: true,
    };
    let mut verdict = zero.step(&input, now);
    // A recheck without delay asks for the next step at once.
    for _ in 1..STEPS_MAX {
        if verdict.recheck_after != Some(Duration::ZERO) {
            break;
        }
        verdict = zero.step(&input, now);
    }
    if verdict.want == 0 && inputs.ready > 1 && doze::is_enabled(spec) {
        // With signals, the count can fall from many pods to none in one step. Only one pod should stay to doze.
        verdict.order.get_or_insert(1);
    }
    Evaluation { decision, verdict }
}
