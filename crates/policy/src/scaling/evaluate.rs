//! One evaluation of a revision: read its load, compute the desired pods ([`crate::scale`]), then
//! apply bounds and scale-to-zero ([`crate::zero`]). The autoscaler runs it every tick.

use super::wish_bounds::WishBounds;
use crate::collect::{Collection, Load};
use crate::decider::Status;
use crate::limit::Overrides;
use crate::scale::{self, Decision, Memory, Observed, Ready, Undecided};
use crate::scaling::backlog::{Backlog, Size};
use crate::scaling::doze;
use crate::scaling::needs::NeedState;
use crate::signal::{Combined, Demand, Requests, Signals, Situation};
use crate::zero::{ZeroInput, ZeroState, ZeroVerdict};
use model::compat::Compat;
use model::moment::Moment;
use model::revision::{Bounds, ScaleSpec};
use model::service::ServiceSpec;
use std::time::Duration;

/// State transitions per evaluation; going idle and scaling to zero are separate ones.
const STEPS_MAX: usize = 4;

/// The inputs of an evaluation other than load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScaleInputs {
    /// Pods that take new requests.
    pub ready: u32,
    /// Pods that are starting.
    pub starting: u32,
    /// Whether any pod exists, including terminating ones.
    pub pods: bool,
    /// The minimum scale that a schedule sets.
    pub floor: Option<i32>,
    /// How long the activator has been in the request path, if it is.
    pub in_path_for: Option<Duration>,
}

/// The state that a revision keeps between evaluations.
#[derive(Debug)]
pub struct ScalerState<'a> {
    /// The load windows.
    pub collection: &'a mut Collection,
    /// The backlog, and what is learned of the service.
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
    /// What to order.
    pub verdict: ZeroVerdict,
}

/// Evaluates a revision. The caller fills in missing reports first ([`crate::reporters`]).
pub fn evaluate(
    spec: &ServiceSpec,
    inputs: &ScaleInputs,
    mut state: ScalerState<'_>,
    compat: Compat,
    now: Moment,
) -> Evaluation {
    let (observed, size) = observe(spec, inputs, &mut state, compat, now);
    let overrides = Overrides { floor: inputs.floor, ceiling: None };
    let decision = scale::decide_at_least(size, &spec.scale, &observed, &overrides, state.memory, now);
    conclude(decision, spec, (&spec.scale, spec.bounds), inputs, state, now)
}

/// Like [`evaluate`], for a revision with signals, which only the default mode has. `ordered` is
/// the last order's pod count. The decision's limits are those of the request load, and the
/// [`Demand`] continues from there. The verdict leaves out pods that only another service's need keeps.
pub fn evaluate_with_signals(
    spec: &ServiceSpec,
    inputs: &ScaleInputs,
    mut state: ScalerState<'_>,
    signals: &mut Signals,
    ordered: Option<u32>,
    needs: &NeedState,
    now: Moment,
) -> (Evaluation, Demand) {
    const NO_LOAD: Load = Load::Average { stable: 0.0, panic: 0.0 };
    let requests = signals.spec.requests;
    let (mut observed, size) = observe(spec, inputs, &mut state, Compat::Better, now);
    let reported = matches!(observed.load, Load::Average { stable, panic } if stable.is_finite() && panic.is_finite());
    if !reported {
        observed.load = NO_LOAD;
    }
    // The signals' pods would count as request load through the scale-down rate, so `behavior`
    // replaces that limit.
    let mut scale = ScaleSpec { max_scale_down_rate: f64::INFINITY, ..spec.scale };
    let mut bounds = spec.bounds;
    if requests != Requests::Scale {
        scale.panic_threshold = f64::INFINITY;
    }
    let mut decision = scale::decide_at_least(size, &scale, &observed, &Overrides::NONE, state.memory, now);
    let max_pods = match requests {
        Requests::Scale => i32::MAX,
        Requests::Wake => 1,
        Requests::Never => 0,
    };
    // Without ready pods the activator holds and reports every request, so no report means no load.
    let known = reported || inputs.ready == 0 || requests == Requests::Never;
    let by_requests = if known { decision.ok().map(|made| made.desired.clamp(0, max_pods)) } else { None };
    let current = ordered.unwrap_or(inputs.ready.saturating_add(inputs.starting));
    let current = i32::try_from(current).unwrap_or(i32::MAX);
    let situation = Situation { revision: spec, current, by_requests, floor: inputs.floor, needs };
    let Combined { demand, own_pods } = signals.demand(&situation, now);
    if let Ok(made) = &mut decision {
        made.desired = own_pods;
        for step in std::mem::take(&mut made.why.steps).iter() {
            made.why.steps.change(step.limit, step.from.min(max_pods), step.to.min(max_pods));
        }
        made.panic &= requests == Requests::Scale;
        if requests == Requests::Never {
            made.excess_burst_capacity = -1;
        } else if !known {
            // An unknown load must not move requests off the activator.
            made.excess_burst_capacity = state.status.excess_burst_capacity;
        }
    }
    if requests == Requests::Never {
        // Both periods protect requests. A worker's cooldown takes their place.
        scale.stable_window = Duration::ZERO;
        bounds.grace = Duration::ZERO;
    }
    (conclude(decision, spec, (&scale, bounds), inputs, state, now), demand)
}

/// Also returns the least pods for a backlog.
fn observe(
    spec: &ServiceSpec,
    inputs: &ScaleInputs,
    state: &mut ScalerState<'_>,
    compat: Compat,
    now: Moment,
) -> (Observed, Size) {
    let ScalerState { collection, backlog, status, .. } = state;
    let (starting, size) = match compat {
        Compat::Strict => (0, None),
        Compat::Better => (inputs.starting, backlog.size(spec, inputs, status.desired, collection, now)),
    };
    collection.release(now);
    let load = match collection.load(spec.scale.metric, now) {
        // Without pods nothing reports, but a scheduled minimum must still apply.
        Load::NoData if inputs.floor.is_some() && !inputs.pods => Load::Average { stable: 0.0, panic: 0.0 },
        load => load,
    };
    let bounds = size.map(|size| WishBounds { stable: size.most, panic: size.most });
    (Observed { load, ready: Ready::Pods(inputs.ready), starting, bounds }, size.unwrap_or_default())
}

/// Applies the bounds and scale-to-zero to a decision.
fn conclude(
    decision: Result<Decision, Undecided>,
    service: &ServiceSpec,
    (spec, bounds): (&ScaleSpec, Bounds),
    inputs: &ScaleInputs,
    state: ScalerState<'_>,
    now: Moment,
) -> Evaluation {
    let ScalerState { status, zero, .. } = state;
    status.inform(decision.as_ref().ok().map(Status::from));
    let bounds = &doze::bounds(service, bounds, zero.activity(), inputs.ready.saturating_add(inputs.starting));
    let input = ZeroInput {
        desired: status.desired,
        excess_burst_capacity: status.excess_burst_capacity,
        ready: inputs.ready,
        bounds,
        spec,
        path_through_activator_for: inputs.in_path_for,
        probe_ok: true,
    };
    let mut verdict = zero.step(&input, now);
    for _ in 1..STEPS_MAX {
        if verdict.recheck_after != Some(Duration::ZERO) {
            break;
        }
        verdict = zero.step(&input, now);
    }
    if verdict.want == 0 && inputs.ready > 1 && doze::is_enabled(service) {
        // Signals can fall from many pods to none in one step, and only one dozes.
        verdict.order.get_or_insert(1);
    }
    Evaluation { decision, verdict }
}
