//! Replicas that a person or another controller has set. No I/O.
//!
//! An operator or a GitOps tool puts its number back whenever ours appears. If we did the same, both would create and
//! delete pods as fast as they can.

use super::plan::Plan;
use kube_api::workload::Overruled;
use kube_state::inputs::Inputs;
use kube_state::progress::{Latest, OutsideChange};
use model::settings::idle_time;
use std::time::Duration;

/// The least time for which replicas are left alone, so that a pod can start and stop within one round.
const LEFT_MIN: Duration = Duration::from_secs(20);
/// The same change again within this time comes from a controller.
const REPEATED_WITHIN: Duration = Duration::from_secs(10);

/// Notes a change. `replicas` are those from before this pass has scaled.
pub(super) fn plan(latest: &Latest, replicas: Option<i64>) -> Plan {
    let mut plan = Plan::default();
    if let Some(change) = replicas.and_then(|current| new_change(latest, current)) {
        plan.remember(move |progress, _| {
            progress.settled_at = replicas;
            progress.outside_change = Some(change);
        });
    }
    plan
}

fn new_change(latest: &Latest, current: i64) -> Option<OutsideChange> {
    let known = latest.progress.settled_at.filter(|known| *known != current)?;
    let to = Overruled { replicas: current.try_into().ok()?, time: latest.time };
    let same = latest.progress.outside_change.filter(|last| last.to.replicas == to.replicas);
    let is_repeated = same.is_some_and(|last| latest.age(Some(last.to.time)) < REPEATED_WITHIN);
    Some(OutsideChange { to, is_raise: current > known, is_repeated, is_undone: false })
}

/// How much longer the last change is left alone. `None` if it is not.
pub(super) fn time_left(inputs: &Inputs<'_>, latest: &Latest) -> Option<Duration> {
    let change = latest.progress.outside_change?;
    if is_withdrawn(inputs, change) {
        return None;
    }
    // Requests need the pods that a lowering has taken, and a pause must act at once, so those yield only briefly.
    let period = if change.is_raise && inputs.scaled.pause.is_none() {
        idle_time(&inputs.scaled.settings.revision).max(LEFT_MIN)
    } else {
        change.is_repeated.then_some(LEFT_MIN)?
    };
    Some(period.saturating_sub(latest.age(Some(change.to.time)))).filter(|left| !left.is_zero())
}

/// Whether a later manifest has asked for less than a raise. The webhook has left that step to the load.
fn is_withdrawn(inputs: &Inputs<'_>, change: OutsideChange) -> bool {
    let Some(overruled) = inputs.workload.info.as_ref().and_then(|info| info.overruled) else { return false };
    change.is_raise && overruled.time > change.to.time && overruled.replicas < change.to.replicas
}

/// The replicas to keep, if `wanted` would undo a change that is left alone.
pub(super) fn hold(inputs: &Inputs<'_>, latest: &Latest, wanted: i64) -> Option<i64> {
    time_left(inputs, latest)?;
    let change = latest.progress.outside_change?;
    let theirs = i64::from(change.to.replicas);
    let undoes = if change.is_raise { wanted < theirs } else { wanted > theirs };
    undoes.then_some(theirs)
}

/// Whether a step from `current` to `wanted` undoes the last change.
pub(super) fn is_undone_by(latest: &Latest, current: i64, wanted: i64) -> bool {
    let Some(change) = latest.progress.outside_change else { return false };
    !change.is_undone && current == i64::from(change.to.replicas) && change.is_raise == (wanted < current)
}
