//! Decides when pods go without the sidecar because those with it do not start. No I/O.

use super::plan::{Inputs, Plan, Write};
use crate::api::status::SidecarFallback;
use crate::cluster::pod::PodInfo;
use crate::cluster::sidecar::Starting;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use std::time::Duration;

/// How long until the sidecar is tried again. Causes such as a registry that is down end unannounced.
const LASTS: SignedDuration = SignedDuration::from_hours(1);
/// How long the sidecar's probe may fail beside an app that serves.
const STUCK_MAX: Duration = Duration::from_secs(15);

/// The app's state, if all that keeps this pod from being ready is the probe of a sidecar that it can do without.
pub(super) fn waits_for_sidecar(pod: &PodInfo) -> Option<&Starting> {
    let starting = pod.sidecar.as_ref().filter(|sidecar| sidecar.is_optional)?.starting.as_ref();
    starting.filter(|app| app.app_is_ready && app.running_since.is_some())
}

fn is_stuck(inputs: &Inputs<'_>, pod: &PodInfo) -> bool {
    waits_for_sidecar(pod).is_some_and(|app| app.app_has_probe || inputs.listening.as_ref() == Some(&pod.name))
}

/// What suggests that this pod would start without its sidecar.
fn blame(inputs: &Inputs<'_>, pod: &PodInfo) -> Option<String> {
    let sidecar = pod.sidecar.as_ref().filter(|sidecar| sidecar.is_optional && !pod.ready)?;
    let is_overdue = inputs.progress.stuck_since.is_some_and(|since| inputs.now - since >= STUCK_MAX);
    match &sidecar.failure {
        Some(failure) => Some(failure.clone()),
        // Another pod shows that the two get along.
        None if inputs.live_pods().any(|other| other.ready && other.sidecar.is_some()) => None,
        None if sidecar.is_suspect() => {
            pod.failure.as_ref().map(|failure| format!("{failure}, perhaps on one of the sidecar's ports"))
        }
        None => {
            (is_overdue && is_stuck(inputs, pod)).then(|| "the app serves, but the sidecar's probe fails".to_owned())
        }
    }
}

fn stored<'a>(inputs: &'a Inputs<'_>) -> Option<&'a SidecarFallback> {
    let is_in_force = |fallback: &&SidecarFallback| {
        fallback.hash == inputs.injection_hash
            && fallback.until.parse().is_ok_and(|until: Timestamp| inputs.time < until)
    };
    inputs.scaled.status.sidecar_fallback.as_ref().filter(is_in_force)
}

/// The fallback for the status.
pub(super) fn next(inputs: &Inputs<'_>) -> Option<SidecarFallback> {
    let scaled = inputs.scaled;
    let injects = scaled.route().is_some() && scaled.spec.sidecar && !scaled.bypasses_sidecar();
    let not_created = || inputs.replica_failure.clone().filter(|_| injects);
    let new = || {
        let cause = inputs.live_pods().find_map(|pod| blame(inputs, pod)).or_else(not_created)?;
        let until = format!("{:.0}", inputs.time.checked_add(LASTS).ok()?);
        Some(SidecarFallback { cause, hash: inputs.injection_hash.clone(), until })
    };
    stored(inputs).cloned().or_else(new)
}

/// Replaces the pods that are to blame, once the fallback is stored where the webhook reads it.
pub(super) fn plan(inputs: &Inputs<'_>) -> Plan {
    let mut plan = Plan::default();
    let some_stuck = inputs.live_pods().any(|pod| is_stuck(inputs, pod));
    plan.remember(move |progress, now| {
        progress.stuck_since = progress.stuck_since.or(Some(now)).filter(|_| some_stuck)
    });
    // Nothing would recreate a pod without an owner.
    let owned = inputs.live_pods().filter(|pod| pod.workload.is_some());
    let blamed = owned.filter(|pod| stored(inputs).is_some() && blame(inputs, pod).is_some());
    plan.writes.extend(blamed.map(|pod| Write::DeletePod(pod.name.clone(), pod.uid.clone())));
    plan
}
