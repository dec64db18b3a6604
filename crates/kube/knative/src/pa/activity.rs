//! Converts between a PodAutoscaler's conditions and `policy`'s activity state.

use super::{ACTIVE, SCALE_TARGET_INITIALIZED, SKS_READY};
use crate::conditions::{Conditions, Truth};
use crate::sks::ServerlessService;
use model::compat::Compat;
use model::moment::Moment;
use policy::scaling::active::{Active, Activity, Idle, Standing, Starting};

const QUEUED: &str = "Requests to the target are being buffered as resources are provisioned.";
const NO_TRAFFIC: &str = "The target is not receiving traffic.";
const TIMED_OUT: &str = "The target could not be activated.";

/// Returns whether the revision is starting, active or idle, and since when.
pub(super) fn activity(conditions: &Conditions, now: Moment) -> Activity {
    let initialized = conditions.holds(SCALE_TARGET_INITIALIZED);
    let Some(active) = conditions.get(ACTIVE) else {
        return Activity::restore(Active::Starting(Starting::New), now, initialized);
    };
    let state = match (active.truth, active.reason.as_str()) {
        (Truth::True, _) => Active::Yes,
        (Truth::Unknown, "Queued") => Active::Starting(Starting::Queued),
        (Truth::Unknown, _) => Active::Starting(Starting::New),
        (Truth::False, "NoTraffic") => Active::No(Idle::NoTraffic),
        (Truth::False, "TimedOut") => Active::No(Idle::TimedOut),
        (Truth::False, _) => Active::No(Idle::Unsaid),
    };
    Activity::restore(state, active.since, initialized)
}

/// Updates `Active` and `ScaleTargetInitialized`. A revision is not initialized until it `has_service`.
pub(super) fn mark_active(
    conditions: &mut Conditions,
    standing: &Standing,
    has_service: bool,
    now: Moment,
    compat: Compat,
) {
    let mut activity = activity(conditions, now);
    let is_idle = matches!(activity.active(), Active::No(_));
    let needed_pods = activity.enough(standing);
    let has_enough_pods = needed_pods > 0 && i64::from(standing.ready) >= i64::from(needed_pods);
    let has_decision = standing.want >= 0;
    let keeps_condition = is_idle && has_enough_pods && !has_decision;

    activity.settle(standing, now, compat);
    if activity.initialized() && has_service {
        conditions.mark_true(SCALE_TARGET_INITIALIZED, now);
    }
    if keeps_condition {
        return;
    }
    let active = activity.active();
    match active {
        Active::Yes => conditions.mark_true(ACTIVE, now),
        Active::Starting(_) => conditions.mark_unknown(ACTIVE, active.reason(), QUEUED, now),
        Active::No(Idle::TimedOut) => conditions.mark_false(ACTIVE, active.reason(), TIMED_OUT, now),
        Active::No(_) => conditions.mark_false(ACTIVE, active.reason(), NO_TRAFFIC, now),
    }
}

/// Sets `SKSReady` from the ServerlessService's status.
pub(super) fn mark_service(conditions: &mut Conditions, sks: &ServerlessService, now: Moment) {
    if sks.is_ready() {
        conditions.mark_true(SKS_READY, now);
    } else {
        conditions.mark_unknown(SKS_READY, "NotReady", sks.why_not_ready(), now);
    }
}

/// Sets `SKSReady` to unknown, because there is no private Service yet.
pub(super) fn mark_no_service(conditions: &mut Conditions, now: Moment) {
    conditions.mark_unknown(SKS_READY, "NotReady", "No Private Service Name", now);
}

/// Sets `Active` to false, because a child has another owner.
pub(crate) fn mark_not_owned(conditions: &mut Conditions, kind: &str, name: &str, now: Moment) {
    let message = format!("There is an existing {kind} {name:?} that we do not own.");
    conditions.mark_false(ACTIVE, "NotOwned", &message, now);
}
