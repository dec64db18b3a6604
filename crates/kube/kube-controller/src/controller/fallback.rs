//! Decides when pods go without the sidecar because those with it do not start. No I/O.
//!
//! This *fallback* is stored in the status, where the webhook reads it. It holds for one *injection hash*, which stands
//! for the pod template and the sidecar's settings. A hash is *proven* once a pod has been ready with that sidecar.

use super::plan::{Plan, Write};
use super::template;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube_api::inject;
use kube_api::name::Name;
use kube_api::names::SIDECAR;
use kube_api::resource::Pause;
use kube_api::resource::status::{SidecarFallback, Status};
use kube_api::workload::Rollout;
use kube_checks::inputs::Inputs;
use kube_checks::ports;
use kube_checks::progress::Latest;
use kube_watch::cluster::pod::PodInfo;
use kube_watch::cluster::sidecar::Starting;
use std::sync::Arc;
use std::time::Duration;

/// How long until the sidecar is tried again. Causes such as a registry that is down end unannounced.
const LASTS: SignedDuration = SignedDuration::from_hours(1);
/// Replaces [`LASTS`] while the sidecar is only suspected. The suspicion is confirmed once pods have started without
/// the sidecar and have then failed with it again.
const LASTS_ON_SUSPICION: SignedDuration = SignedDuration::from_mins(2);
/// How long the API server may deny new pods before a proven sidecar is blamed, if the denial does not point to it.
const DENIED_MAX: Duration = Duration::from_secs(60);
/// How long the sidecar's probe may fail beside an app that serves.
const STUCK_MAX: Duration = Duration::from_secs(15);

/// Why the sidecar is left out.
enum Blame {
    /// The sidecar itself fails.
    Certain(String),
    /// The app crashes, perhaps because of the sidecar.
    Crash(String),
    /// The API server denies new pods, perhaps because of the sidecar.
    Denial(String),
}

/// What a pass finds out about pods that do not start, beyond what the caches show.
#[derive(Default)]
pub(super) struct Symptoms {
    /// Why the workload's missing pods cannot be created.
    pub(super) replica_failure: Option<String>,
    /// A pod whose app accepts connections although its sidecar is not ready.
    pub(super) listening: Option<Name>,
}

/// Returns the app's state, if only the probe of an optional sidecar keeps the pod from being ready.
pub(super) fn waits_for_sidecar(pod: &PodInfo) -> Option<&Starting> {
    let starting = pod.sidecar.as_ref().filter(|sidecar| sidecar.is_optional)?.starting.as_ref();
    starting.filter(|app| app.app_is_ready && app.running_since.is_some())
}

/// Whether the app is known to serve while its pod waits for the sidecar.
fn is_stuck(symptoms: &Symptoms, pod: &PodInfo) -> bool {
    waits_for_sidecar(pod).is_some_and(|app| app.app_has_probe || symptoms.listening.as_ref() == Some(&pod.name))
}

/// What suggests that this pod would start without its sidecar.
fn blame_pod(inputs: &Inputs<'_>, latest: &Latest, symptoms: &Symptoms, pod: &PodInfo) -> Option<Blame> {
    let sidecar = pod.sidecar.as_ref().filter(|sidecar| sidecar.is_optional && !pod.ready)?;
    if let Some(failure) = &sidecar.failure {
        return Some(Blame::Certain(failure.clone()));
    }
    let works_in_another_pod = inputs.pods.live().any(|other| other.ready && other.sidecar.is_some());
    if works_in_another_pod {
        return None;
    }
    let app_crashes_beside_unproven_sidecar = sidecar.is_suspect(proven(inputs).is_some());
    if app_crashes_beside_unproven_sidecar {
        // The app may crash for want of a dependency, or fail without the sidecar too.
        let has_other_cause = inputs.startup.explains_crash(pod) || fails_without_sidecar(inputs);
        if has_other_cause {
            return None;
        }
        let failure = pod.failure.as_ref()?;
        return Some(Blame::Crash(format!("{failure}, perhaps on one of the sidecar's ports")));
    }
    let is_overdue = latest.progress.stuck_since.is_some_and(|since| latest.now - since >= STUCK_MAX);
    (is_overdue && is_stuck(symptoms, pod))
        .then(|| Blame::Certain("the app serves, but the sidecar's probe fails".to_owned()))
}

/// What suggests that pods without the sidecar could be created.
fn blame_denial(inputs: &Inputs<'_>, latest: &Latest, symptoms: &Symptoms) -> Option<Blame> {
    let scaled = inputs.scaled;
    if scaled.route().is_none() || !scaled.spec.sidecar || scaled.bypasses_sidecar() {
        return None;
    }
    let message = symptoms.replica_failure.as_ref()?;
    // The sidecar's resources count towards a ResourceQuota and a LimitRange, whose denials have these words.
    let points_to_sidecar = [SIDECAR, "quota", "per Pod", "per Container"].iter().any(|word| message.contains(word));
    let is_lasting = latest.age(latest.progress.lacking_since) >= DENIED_MAX;
    (points_to_sidecar || is_lasting || proven(inputs).is_none()).then(|| Blame::Denial(message.clone()))
}

fn fails_without_sidecar(inputs: &Inputs<'_>) -> bool {
    inputs.pods.live().any(|pod| pod.sidecar.is_none() && !pod.ready && pod.failure.is_some())
}

/// For the status: the injection hash, once a pod has been ready with a sidecar like the one that new pods get.
pub(super) fn proven(inputs: &Inputs<'_>) -> Option<String> {
    let scaled = inputs.scaled;
    let hash = &inputs.workload.injection_hash;
    let expected = inject::summary(&scaled.name.name, &scaled.settings, &scaled.route()?.port);
    // During a rollout, a ready pod may have the old template, and so proves nothing about this hash.
    let is_current = inputs.workload.info.as_ref().is_none_or(|info| info.rollout == Rollout::Proven);
    let works =
        |pod: &Arc<PodInfo>| pod.ready && pod.sidecar.as_ref().is_some_and(|sidecar| sidecar.summary == expected);
    let was_proven = scaled.status.sidecar_proven.as_ref() == Some(hash);
    (was_proven || (is_current && inputs.pods.live().any(works))).then(|| hash.clone())
}

/// Returns the fallback in the status, unless it has ended or has been shown not to help.
fn stored<'a>(inputs: &'a Inputs<'_>, latest: &Latest) -> Option<&'a SidecarFallback> {
    let is_in_force = |fallback: &&SidecarFallback| {
        fallback.hash == inputs.workload.injection_hash
            && fallback.until.parse().is_ok_and(|until: Timestamp| latest.time < until)
            && !(fallback.after_crash && fails_without_sidecar(inputs))
    };
    inputs.scaled.status.sidecar_fallback.as_ref().filter(is_in_force)
}

/// The fallback for the status.
pub(super) fn next(inputs: &Inputs<'_>, latest: &Latest, symptoms: &Symptoms) -> Option<SidecarFallback> {
    if let Some(fallback) = stored(inputs, latest) {
        return Some(fallback.clone());
    }
    let of_pods = inputs.pods.live().find_map(|pod| blame_pod(inputs, latest, symptoms, pod));
    let blame = of_pods.or_else(|| blame_denial(inputs, latest, symptoms))?;
    let hash = inputs.workload.injection_hash.clone();
    // If a fallback has helped for this hash before, this new failure with the sidecar confirms the suspicion.
    let is_certain = matches!(blame, Blame::Certain(_)) || latest.progress.fallback_helped.as_ref() == Some(&hash);
    let until = latest.time.checked_add(if is_certain { LASTS } else { LASTS_ON_SUSPICION }).ok()?;
    let after_crash = matches!(blame, Blame::Crash(_));
    let (Blame::Certain(cause) | Blame::Crash(cause) | Blame::Denial(cause)) = blame;
    Some(SidecarFallback { cause, hash, until: format!("{until:.0}"), after_crash })
}

/// The time until the fallback in `status` ends.
pub(super) fn recheck_after(latest: &Latest, status: &Status) -> Option<Duration> {
    Some(latest.time_until(status.sidecar_fallback.as_ref()?.until.parse().ok()?))
}

/// Whether the pod waits for a port of the app that the Service no longer leads to.
fn has_outdated_sidecar(inputs: &Inputs<'_>, pod: &PodInfo) -> bool {
    let is_starting =
        !pod.was_ready && pod.sidecar.as_ref().is_some_and(|sidecar| sidecar.is_optional && sidecar.starting.is_some());
    let is_outdated = |route| ports::is_lost(inputs, route) || pod.sidecar_for(&route.port.target_port).is_none();
    is_starting && inputs.scaled.route().is_some_and(is_outdated)
}

/// Replaces the pods that will not start as they are: those with an outdated sidecar or template, and those whose
/// sidecar is to blame. The latter go only once the fallback is stored, or their successors would get a sidecar too.
pub(super) fn plan(inputs: &Inputs<'_>, latest: &Latest, symptoms: &Symptoms) -> Plan {
    let mut plan = Plan::default();
    let has_helped = |pod: &Arc<PodInfo>| pod.ready && pod.sidecar.is_none();
    if let Some(fallback) = stored(inputs, latest)
        && inputs.pods.live().any(has_helped)
    {
        let hash = fallback.hash.clone();
        plan.remember(|progress, _| progress.fallback_helped = Some(hash));
    }
    let some_stuck = inputs.pods.live().any(|pod| is_stuck(symptoms, pod));
    plan.remember(move |progress, now| {
        progress.stuck_since = if some_stuck { progress.stuck_since.or(Some(now)) } else { None };
    });
    for pod in replaced(inputs, latest, symptoms) {
        if !restarts_from_zero(inputs) {
            plan.writes.push(Write::DeletePod(pod.name.clone(), pod.uid.clone()));
        } else if !inputs.scaled.status.keeps_replicas {
            plan.scale_to(0);
        }
    }
    plan
}

/// Whether a step to zero is due, although the load wants a pod.
pub(super) fn is_restart_due(inputs: &Inputs<'_>, latest: &Latest, symptoms: &Symptoms) -> bool {
    restarts_from_zero(inputs) && !replaced(inputs, latest, symptoms).is_empty()
}

fn replaced<'a>(inputs: &'a Inputs<'_>, latest: &Latest, symptoms: &Symptoms) -> Vec<&'a Arc<PodInfo>> {
    // Nothing would recreate a pod without an owner.
    let owned = inputs.pods.live().filter(|pod| pod.workload.is_some());
    let is_blamed =
        |pod: &PodInfo| stored(inputs, latest).is_some() && blame_pod(inputs, latest, symptoms, pod).is_some();
    let faulty = owned.filter(|pod| is_blamed(pod) || has_outdated_sidecar(inputs, pod));
    faulty.chain(template::stuck_pods(inputs)).collect()
}

/// Whether the only pod must stop before the next starts. A ReplicaSet would replace a deleted one at once.
fn restarts_from_zero(inputs: &Inputs<'_>) -> bool {
    let scaled = inputs.scaled;
    // Under `Pause::Current` nothing would raise the replicas again.
    let comes_back = scaled.pause != Some(Pause::Current);
    scaled.runs_once() && comes_back && !inputs.is_stateful() && inputs.pods.live().count() == 1
}
