//! One evaluation of a revision: its load, the desired pods, then bounds and scale-to-zero.

pub use crate::scaling::evaluate::{Evaluation, ScaleInputs, ScalerState};

use super::model::RevisionSpec;
use crate::compat::Compat;
use crate::moment::Moment;
use crate::scaling::evaluate as current;
use crate::signal::{Demand, Signals};

/// Evaluates a revision. The caller fills in missing reports first ([`crate::reporters`]).
pub fn evaluate(
    spec: &RevisionSpec,
    inputs: &ScaleInputs,
    state: ScalerState<'_>,
    compat: Compat,
    now: Moment,
) -> Evaluation {
    current::evaluate(&spec.into(), inputs, state, compat, now)
}

/// Like [`evaluate`], for a revision with signals. `ordered` is the last order's pod count.
pub fn evaluate_with_signals(
    spec: &RevisionSpec,
    inputs: &ScaleInputs,
    state: ScalerState<'_>,
    signals: &mut Signals,
    ordered: Option<u32>,
    now: Moment,
) -> (Evaluation, Demand) {
    current::evaluate_with_signals(&spec.into(), inputs, state, signals, ordered, now)
}
