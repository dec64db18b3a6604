//! One evaluation of a revision: read its load, compute the desired pods ([`crate::scale`]), then
//! apply bounds and scale-to-zero ([`crate::zero`]). The autoscaler runs it every tick.

use crate::collect::{Collection, Load};
use crate::compat::Compat;
use crate::decider::Status;
use crate::limit::Overrides;
use crate::moment::Moment;
use crate::overload::{Capacity, Overload, Second, WishBounds};
use crate::revision::{Metric, RevisionSpec};
use crate::scale::{self, Decision, Memory, Observed, Ready, Undecided};
use crate::zero::{ZeroInput, ZeroState, ZeroVerdict};
use std::time::Duration;

/// State transitions per evaluation; going idle and scaling to zero are separate ones.
const STEPS_MAX: usize = 4;

/// How many seconds the overload detector catches up after a gap between evaluations.
const SECONDS_BACK_MAX: i64 = 10;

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
    /// The windows.
    pub collection: &'a mut Collection,
    /// Arrivals and queues.
    pub overload: &'a mut Overload,
    /// Total concurrency limit of the ready pods at the last evaluation.
    pub slots: &'a mut f64,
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
    spec: &RevisionSpec,
    inputs: &ScaleInputs,
    state: ScalerState<'_>,
    compat: Compat,
    now: Moment,
) -> Evaluation {
    let ScalerState { collection, overload, slots, memory, status, zero } = state;
    let (starting, bounds) = match compat {
        Compat::Strict => (0, None),
        Compat::Better => (inputs.starting, overload_cap(spec, inputs, collection, overload, slots, now)),
    };
    collection.release(now);
    overload.release(now);
    let load = match collection.load(spec.scale.metric, now) {
        // Without pods nothing reports, but a scheduled minimum must still apply.
        Load::NoData if inputs.floor.is_some() && !inputs.pods => Load::Average { stable: 0.0, panic: 0.0 },
        load => load,
    };
    let seen = Observed { load, ready: Ready::Pods(inputs.ready), starting, bounds };
    let overrides = Overrides { floor: inputs.floor, ceiling: None };
    let decision = scale::decide(&spec.scale, &seen, &overrides, memory, now);
    status.inform(decision.as_ref().ok().map(Status::from));
    let input = ZeroInput {
        desired: status.desired,
        excess_burst_capacity: status.excess_burst_capacity,
        ready: inputs.ready,
        bounds: &spec.bounds,
        spec: &spec.scale,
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
    Evaluation { decision, verdict }
}

/// Feeds completed seconds to the overload detector, and returns its cap on the desired pods.
fn overload_cap(
    spec: &RevisionSpec,
    inputs: &ScaleInputs,
    collection: &mut Collection,
    overload: &mut Overload,
    before: &mut f64,
    now: Moment,
) -> Option<WishBounds> {
    let limit = spec.container_concurrency;
    if spec.scale.metric != Metric::Concurrency || limit == 0 {
        return None;
    }
    let ready = f64::from(inputs.ready);
    let slots = ready * f64::from(limit);
    let mut capacity = Capacity {
        slots: slots.min(std::mem::replace(before, slots)),
        carried: ready * spec.scale.target,
        starting: inputs.starting,
        target: spec.scale.target,
    };
    let index = now.unix_seconds();
    let first = overload.next().unwrap_or(index - 1).max(index - SECONDS_BACK_MAX);
    for index in first..index {
        if let Some((inside, arrived)) = collection.second(index) {
            overload.see(Second { index, inside, arrived }, &capacity);
        }
    }
    capacity.slots = slots;
    let (inside, _) = collection.second(index).unwrap_or_default();
    overload.bounds(index, inside, &capacity)
}
