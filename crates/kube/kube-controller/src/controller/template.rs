//! Finds out whether the workload's current pod template works. No I/O.
//!
//! A workload at zero would hide a broken release until its next request, so each new template gets a *trial*: one pod
//! runs until it is available. A template that keeps failing is *given up*, and is tried again after growing pauses.

use super::fallback::Symptoms;
use super::plan::SLOW_POLL;
use k8s_openapi::jiff::Timestamp;
use kube_api::resource::status::{Status, TriedTemplate};
use kube_api::workload::trial::{GivenUp, Trial, trial};
use kube_api::workload::{Rollout, WorkloadInfo};
use kube_checks::inputs::Inputs;
use kube_checks::progress::Latest;
use kube_watch::cluster::pod::PodInfo;
use kube_watch::view::Stall;
use model::duration;
use std::sync::Arc;
use std::time::Duration;

/// How long the creation of pods may fail before that counts as a failure. It leaves time to retry without a sidecar.
pub(super) const CREATE_WAIT: Duration = Duration::from_secs(20);
/// How long the first pod of a template may fail before it is removed. A Secret or an image often comes a little late.
const PATIENCE: Duration = Duration::from_secs(60);
/// The shortest pause before a template that was given up is tried again.
const PAUSE_MIN: Duration = Duration::from_secs(30);
/// The longest such pause. The kubelet's back-off has the same limit.
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// Returns the time until the next attempt. The pause is half as long as the template had failed when it was given up.
fn pause_left(given_up: GivenUp, latest: &Latest) -> Duration {
    let pause = (given_up.after / 2).clamp(PAUSE_MIN, PAUSE_MAX);
    pause.saturating_sub(latest.age(Some(given_up.at)))
}

/// Whether a pod must run although none is ordered.
pub(super) fn needs_pod(inputs: &Inputs<'_>, latest: &Latest, replicas: i64) -> bool {
    let Some(workload) = &inputs.workload.info else { return false };
    match trial(workload, inputs.scaled.status.template.as_ref()) {
        Trial::Due => true,
        // An older pod serves, and after a step to zero only the failing template would come back.
        Trial::Failed { .. } if inputs.pods.all.iter().any(|pod| pod.is_serving()) => true,
        // With a manual rollout, the workload's counts may never show that a pod has the template.
        Trial::Failed { .. } | Trial::Untried if workload.rollout == Rollout::Manual => false,
        Trial::Failed { given_up, .. } => given_up.is_none_or(|given_up| pause_left(given_up, latest).is_zero()),
        // No pod is started for the template from before the adoption, but a running one stays until the verdict.
        Trial::Untried => replicas > 0,
        Trial::Passed | Trial::Manual => false,
    }
}

/// The time until the trial in `status` may change without any event.
pub(super) fn recheck_after(inputs: &Inputs<'_>, latest: &Latest, status: &Status) -> Option<Duration> {
    let has_pods = inputs.pods.live().next().is_some();
    match trial(inputs.workload.info.as_ref()?, status.template.as_ref()) {
        Trial::Failed { given_up: Some(given_up), .. } if !has_pods => {
            Some(pause_left(given_up, latest).max(SLOW_POLL))
        }
        Trial::Failed { .. } | Trial::Untried | Trial::Due if has_pods => Some(SLOW_POLL),
        _ => None,
    }
}

/// Returns the pods that still have a failed template after its replacement. They are stuck, because a StatefulSet
/// does not replace a pod that has never been ready.
pub(super) fn stuck_pods<'a>(inputs: &'a Inputs<'_>) -> impl Iterator<Item = &'a Arc<PodInfo>> {
    let workload =
        inputs.workload.info.as_ref().filter(|workload| inputs.is_stateful() && workload.rollout != Rollout::Manual);
    let failed = workload.and_then(|workload| earlier_failed_revision(inputs, workload));
    inputs.pods.live().filter(move |pod| failed.is_some() && pod.revision() == failed && !pod.was_ready)
}

/// Returns the state of the trial, for the next status.
pub(super) fn next(inputs: &Inputs<'_>, latest: &Latest, symptoms: &Symptoms) -> Option<TriedTemplate> {
    let stored = inputs.scaled.status.template.clone();
    let Some(workload) = &inputs.workload.info else { return stored };
    let pods = current_pods(inputs, workload);
    let trial = trial(workload, stored.as_ref());

    let mut failure = start_failure(inputs, latest, &pods);
    // Neither a quota nor a full cluster counts against a template that has passed.
    if failure.is_none() && !matches!(trial, Trial::Passed) {
        let is_creation_denied = pods.is_empty() && latest.age(latest.progress.lacking_since) >= CREATE_WAIT;
        failure = if is_creation_denied {
            symptoms.replica_failure.clone()
        } else {
            overdue(inputs, latest, workload, &pods)
        };
    }
    if let Some(failure) = failure {
        let earlier = stored.as_ref().filter(|tried| tried.hash == workload.template);
        return Some(record_failure(workload, earlier, latest, failure, &pods));
    }

    let hash = workload.template.clone();
    let has_no_verdict = matches!(trial, Trial::Due | Trial::Untried);
    let has_passed = workload.rollout == Rollout::Proven && (has_no_verdict || pods.iter().any(|pod| pod.is_serving()));
    if has_passed {
        return Some(TriedTemplate { hash, ..TriedTemplate::default() });
    }
    stored.or(Some(TriedTemplate { hash, untried: true, ..TriedTemplate::default() }))
}

/// Adds a failure of these pods to what is known of their template from `earlier`.
fn record_failure(
    workload: &WorkloadInfo,
    earlier: Option<&TriedTemplate>,
    latest: &Latest,
    failure: String,
    pods: &[Arc<PodInfo>],
) -> TriedTemplate {
    let since = failing_since(earlier, pods).unwrap_or(latest.time);
    // A running pause is not restarted. Otherwise the template is given up, anew, if it has failed for long enough.
    let given_up_at = if let Some(given_up) = earlier.and_then(GivenUp::of)
        && !pause_left(given_up, latest).is_zero()
    {
        Some(given_up.at)
    } else if latest.age(Some(since)) >= PATIENCE.min(workload.progress_deadline) {
        Some(latest.time)
    } else {
        None
    };
    TriedTemplate {
        hash: workload.template.clone(),
        untried: false,
        failure: Some(failure),
        revision: pods.first().and_then(|pod| pod.revision()).cloned(),
        failing_since: Some(format!("{since:.0}")),
        given_up_at: given_up_at.map(|time| format!("{time:.0}")),
    }
}

/// Returns when the template began to fail, or `None` if the failure has only just begun.
fn failing_since(earlier: Option<&TriedTemplate>, pods: &[Arc<PodInfo>]) -> Option<Timestamp> {
    if let Some(since) = earlier.and_then(|tried| tried.failing_since.as_ref()?.parse().ok()) {
        return Some(since);
    }
    let has_worked = earlier.is_some_and(|tried| !tried.untried && tried.failure.is_none());
    // A template that has never worked has been failing since its oldest pod was created.
    if has_worked { None } else { pods.iter().filter_map(|pod| pod.created).min() }
}

/// The failure of pods that show no error, but do not become available either.
fn overdue(inputs: &Inputs<'_>, latest: &Latest, workload: &WorkloadInfo, pods: &[Arc<PodInfo>]) -> Option<String> {
    // We apply the deadline ourselves, because a workload sets none for a rollout that was complete at zero.
    let deadline = workload.progress_deadline.max(inputs.scaled.settings.revision.bounds.progress_deadline);
    let newest = pods.iter().max_by_key(|pod| pod.created)?;
    if workload.rollout == Rollout::Proven || latest.age(newest.created) < deadline {
        return None;
    }
    let cause = if newest.unschedulable.is_some() { "no node fits its pod" } else { "no pod became available" };
    Some(format!("{cause} within {}", duration::text(deadline)))
}

/// The revision label of the pods of a template that has failed, and has been replaced since.
fn earlier_failed_revision<'a>(inputs: &'a Inputs<'_>, workload: &WorkloadInfo) -> Option<&'a String> {
    inputs.scaled.status.template.as_ref().filter(|tried| tried.hash != workload.template)?.revision.as_ref()
}

/// The live pods that are known to have the current template.
fn current_pods(inputs: &Inputs<'_>, workload: &WorkloadInfo) -> Vec<Arc<PodInfo>> {
    let mut pods: Vec<_> = inputs.pods.live().cloned().collect();
    // The pod of a template that has failed can outlast that template by a moment.
    if let Some(failed) = earlier_failed_revision(inputs, workload) {
        pods.retain(|pod| pod.revision() != Some(failed));
    }
    if matches!(workload.rollout, Rollout::Started | Rollout::Proven) {
        return pods;
    }
    // Pods do not name their template, but during a rollout the newest has the current one.
    let newest = pods.iter().max_by_key(|pod| pod.created).and_then(|pod| pod.revision()).cloned();
    pods.retain(|pod| pod.revision() == newest.as_ref());
    let workload_agrees = pods.len() as i64 == workload.updated;
    if workload_agrees { pods } else { Vec::new() }
}

/// Returns why none of these pods starts, or `None` if no failure can be blamed on their template.
fn start_failure(inputs: &Inputs<'_>, latest: &Latest, pods: &[Arc<PodInfo>]) -> Option<String> {
    // A pod that crashes without its database says nothing about its template.
    if pods.iter().any(|pod| pod.exited.is_some() && inputs.startup.explains_crash(pod)) {
        return None;
    }
    if let Some(Stall::Failed(_, text)) = inputs.scaled.stall(pods, latest.time) {
        return Some(text);
    }
    // `stall` ignores a crash that the sidecar may have caused. But a ready pod with a sidecar shows that the sidecar
    // works, and then the crash is the app's own.
    let sidecar_works = inputs.pods.live().any(|pod| pod.ready && pod.sidecar.is_some());
    let app_crashes = |pod: &Arc<PodInfo>| {
        !pod.ready && pod.failure.is_some() && pod.sidecar.as_ref().is_some_and(|sidecar| sidecar.failure.is_none())
    };
    if sidecar_works && pods.iter().all(app_crashes) { pods.first()?.failure.clone() } else { None }
}
