//! Replicas that a person or another controller has set. No I/O.
//!
//! An operator or a GitOps tool puts its number back whenever ours appears. If we did the same, both would create and
//! delete pods as fast as they can.

use super::plan::Plan;
use super::stop;
use kube_api::workload::Overruled;
use kube_checks::inputs::Inputs;
use kube_checks::progress::{Latest, OutsideChange};
use model::settings::idle_time;
use std::time::Duration;

/// The least time for which replicas are left alone, so that a pod can start and stop within one round.
const LEFT_ALONE_MIN: Duration = Duration::from_secs(20);
/// The same change again within this time comes from a controller.
const REPEATED_WITHIN: Duration = Duration::from_secs(10);

/// Notes whether somebody else has changed the replicas. `replicas` are those from before this pass has scaled.
pub(super) fn plan(inputs: &Inputs<'_>, latest: &Latest, replicas: Option<i64>) -> Plan {
    let mut plan = Plan::default();
    let Some(current) = replicas else {
        // The next workload of that name starts afresh.
        plan.remember(|progress, _| (progress.settled_at, progress.outside_change) = (None, None));
        return plan;
    };
    if let Some(change) = new_change(inputs, latest, current) {
        plan.remember(move |progress, _| {
            progress.settled_at = replicas;
            progress.outside_change = Some(change);
        });
    }
    if current == 0 && stop::is_expected(inputs) {
        plan.remember(|progress, _| progress.end_outside_change());
    }
    plan
}

fn new_change(inputs: &Inputs<'_>, latest: &Latest, current: i64) -> Option<OutsideChange> {
    // A new leader knows only whether there were any replicas.
    let by_status = (current == 0 && inputs.scaled.status.keeps_replicas).then_some(1);
    let expected = latest.progress.settled_at.or(by_status)?;
    if current == expected {
        return None;
    }
    let to = Overruled { replicas: current.try_into().ok()?, time: latest.time };
    let previous = latest.progress.outside_change.map(|change| change.to);
    let is_repeated = previous
        .is_some_and(|previous| previous.replicas == to.replicas && latest.age(Some(previous.time)) < REPEATED_WITHIN);
    Some(OutsideChange { to, is_raise: current > expected, is_repeated, is_undone: false })
}

/// Returns how much longer the last change is left alone, or `None` if it may be undone now.
pub(super) fn time_left(inputs: &Inputs<'_>, latest: &Latest) -> Option<Duration> {
    let change = latest.progress.outside_change?;
    if is_withdrawn(inputs, change) {
        return None;
    }
    let is_paused = inputs.scaled.pause.is_some();
    let period = if change.is_raise && !is_paused {
        // Somebody wants these pods, so they stay as long as they would after a request.
        idle_time(&inputs.scaled.settings.revision).max(LEFT_ALONE_MIN)
    } else if change.is_repeated {
        // Undoing the change at once would start a tight loop with the controller that repeats it.
        LEFT_ALONE_MIN
    } else {
        return None;
    };
    let left = period.saturating_sub(latest.age(Some(change.to.time)));
    (!left.is_zero()).then_some(left)
}

/// Whether the owner has taken a raise back with a later manifest, which the webhook has overruled.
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
    let is_in_force = !change.is_undone && current == i64::from(change.to.replicas);
    let goes_back = if change.is_raise { wanted < current } else { wanted > current };
    is_in_force && goes_back
}
