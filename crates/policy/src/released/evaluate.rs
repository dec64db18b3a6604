//! Evaluates a revision: measures its load, computes the desired pods, then applies the bounds and scale-to-zero.

pub use crate::scaling::evaluate::{Evaluation, ScaleInputs};

use super::overload::Overload;
use super::types::RevisionSpec;
use crate::load::collect::Collection;
use crate::scaling::backlog::Backlog;
use crate::scaling::decider::Status;
use crate::scaling::evaluate as current;
use crate::scaling::needs::NeedState;
use crate::scaling::scale::Memory;
use crate::scaling::zero::ZeroState;
use crate::signal::{Demand, Signals};
use model::compat::Compat;
use model::moment::Moment;

/// The state that a revision keeps between evaluations.
#[derive(Debug)]
pub struct ScalerState<'a> {
    /// The load windows.
    pub collection: &'a mut Collection,
    /// The storage for the backlog state. The overload detector itself is not used.
    pub overload: &'a mut Overload,
    /// Total concurrency limit of the ready pods. The evaluation neither reads nor updates it.
    pub slots: &'a mut f64,
    /// Panic, scale-down delay and hysteresis state.
    pub memory: &'a mut Memory,
    /// The last decision.
    pub status: &'a mut Status,
    /// The scale-to-zero state machine.
    pub zero: &'a mut ZeroState,
}

impl<'a> ScalerState<'a> {
    /// Converts to the current state, whose backlog is stored inside `overload`.
    fn into_current(self, spec: &RevisionSpec) -> current::ScalerState<'a> {
        let ScalerState { collection, overload, memory, status, zero, .. } = self;
        let backlog = overload.backlog.get_or_insert_with(|| Backlog::new(&spec.windows).into());
        backlog.resize(&spec.windows);
        current::ScalerState { collection, backlog, memory, status, zero }
    }
}

/// Evaluates a revision. The caller fills in missing reports first ([`crate::load::reporters`]).
pub fn evaluate(
    spec: &RevisionSpec,
    inputs: &ScaleInputs,
    state: ScalerState<'_>,
    compat: Compat,
    now: Moment,
) -> Evaluation {
    current::evaluate(&spec.into(), inputs, state.into_current(spec), compat, now)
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
    // The released types cannot express that another service needs this one.
    let no_dependants = NeedState::default();
    current::evaluate_with_signals(
        &spec.into(),
        inputs,
        state.into_current(spec),
        signals,
        ordered,
        &no_dependants,
        now,
    )
}
