//! Whether the workload's current pod template works. No I/O.

use super::fallback::Symptoms;
use super::plan::SLOW_POLL;
use kube_api::resource::status::{Status, TriedTemplate};
use kube_api::workload::trial::{GivenUp, Trial, trial};
use kube_api::workload::{Rollout, WorkloadInfo};
use kube_state::inputs::Inputs;
use kube_state::progress::Latest;
use kube_watch::cluster::pod::PodInfo;
use kube_watch::view::Stall;
use model::duration;
use std::sync::Arc;
use std::time::Duration;

/// How long pods may fail to be created. That covers the retry without a sidecar.
pub(super) const CREATE_WAIT: Duration = Duration::from_secs(20);
/// How long the first pod of a template may fail before it is removed. A Secret or an image often comes a little late.
const PATIENCE: Duration = Duration::from_secs(60);
/// The least and the most time between two attempts. The most is that of the kubelet's back-off.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(300));

/// Zero once the next attempt is due.
fn pause_left(given_up: GivenUp, latest: &Latest) -> Duration {
    (given_up.after / 2).clamp(BACKOFF.0, BACKOFF.1).saturating_sub(latest.age(Some(given_up.at)))
}

/// Whether a pod must run although none is ordered. `current` are the replicas.
pub(super) fn needs_pod(inputs: &Inputs<'_>, latest: &Latest, current: i64) -> bool {
    let Some(workload) = &inputs.workload.info else { return false };
    match trial(workload, inputs.scaled.status.template.as_ref()) {
        Trial::Due => true,
        // An older pod serves, and after a step to zero only the failing template would come back.
        Trial::Failed { .. } if inputs.pods.all.iter().any(|pod| pod.is_serving()) => true,
        // The workload's counts may never show that a pod has the template.
        _ if workload.rollout == Rollout::Manual => false,
        Trial::Failed { given_up, .. } => given_up.is_none_or(|given_up| pause_left(given_up, latest).is_zero()),
        Trial::Untried => current > 0,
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

/// A StatefulSet does not replace a pod that has never been ready, even if its template has been fixed.
pub(super) fn stuck_pods<'a>(inputs: &'a Inputs<'_>) -> impl Iterator<Item = &'a Arc<PodInfo>> {
    let workload = inputs.workload.info.as_ref().filter(|it| inputs.is_stateful() && it.rollout != Rollout::Manual);
    let failed = workload.and_then(|workload| earlier_failed_revision(inputs, workload));
    inputs.pods.live().filter(move |pod| failed.is_some() && pod.revision() == failed && !pod.was_ready)
}

/// For the status.
pub(super) fn next(inputs: &Inputs<'_>, latest: &Latest, symptoms: &Symptoms) -> Option<TriedTemplate> {
    let stored = inputs.scaled.status.template.clone();
    let Some(workload) = &inputs.workload.info else { return stored };
    let passed = TriedTemplate { hash: workload.template.clone(), ..TriedTemplate::default() };
    let pods = current_pods(inputs, workload);
    let trial = trial(workload, stored.as_ref());
    let is_denied = pods.is_empty() && latest.age(latest.progress.lacking_since) >= CREATE_WAIT;
    // Neither a quota nor a full cluster counts against a template that has passed.
    let obstacle = match trial {
        Trial::Passed => None,
        _ if is_denied => symptoms.replica_failure.clone(),
        _ => overdue(inputs, latest, workload, &pods),
    };
    if let Some(failure) = failure(inputs, latest, &pods).or(obstacle) {
        let earlier = stored.as_ref().filter(|tried| tried.hash == workload.template);
        return Some(failed(workload, earlier, latest, failure, &pods));
    }
    let is_open = matches!(trial, Trial::Due | Trial::Untried);
    if workload.rollout == Rollout::Proven && (is_open || pods.iter().any(|pod| pod.is_serving())) {
        return Some(passed);
    }
    stored.or(Some(TriedTemplate { untried: true, ..passed }))
}

/// Adds a failure of these pods to what is known of their template from `earlier`.
fn failed(
    workload: &WorkloadInfo,
    earlier: Option<&TriedTemplate>,
    latest: &Latest,
    failure: String,
    pods: &[Arc<PodInfo>],
) -> TriedTemplate {
    let stored_since = earlier.and_then(|tried| tried.failing_since.as_ref()?.parse().ok());
    let has_worked = earlier.is_some_and(|tried| !tried.untried && tried.failure.is_none());
    let created = if has_worked { None } else { pods.iter().filter_map(|pod| pod.created).min() };
    let since = stored_since.or(created).unwrap_or(latest.time);
    let given_up_at = match earlier.and_then(GivenUp::of) {
        Some(given_up) if !pause_left(given_up, latest).is_zero() => Some(given_up.at),
        _ => (latest.age(Some(since)) >= PATIENCE.min(workload.progress_deadline)).then_some(latest.time),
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

/// The failure of pods that show no error, but do not become available either.
fn overdue(inputs: &Inputs<'_>, latest: &Latest, workload: &WorkloadInfo, pods: &[Arc<PodInfo>]) -> Option<String> {
    // A workload sets no deadline for a rollout that was complete at zero.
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
    // The pod of a template that has failed can outlast that template by a moment.
    let failed = earlier_failed_revision(inputs, workload);
    let mut pods: Vec<_> =
        inputs.pods.live().filter(|pod| failed.is_none() || pod.revision() != failed).cloned().collect();
    if matches!(workload.rollout, Rollout::Started | Rollout::Proven) {
        return pods;
    }
    // Pods do not name their template, but during a rollout the newest has the current one.
    let newest = pods.iter().max_by_key(|pod| pod.created).and_then(|pod| pod.revision()).cloned();
    pods.retain(|pod| pod.revision() == newest.as_ref());
    if pods.len() as i64 == workload.updated { pods } else { Vec::new() }
}

/// Why none of these pods starts.
fn failure(inputs: &Inputs<'_>, latest: &Latest, pods: &[Arc<PodInfo>]) -> Option<String> {
    // A pod that crashes without its database says nothing about its template.
    if pods.iter().any(|pod| pod.exited.is_some() && inputs.startup.explains_crash(pod)) {
        return None;
    }
    if let Some(Stall::Failed(_, text)) = inputs.scaled.stall(pods, latest.time) {
        return Some(text);
    }
    // A crash is otherwise blamed on the sidecar first, but an older pod shows that the two get along.
    let sidecar_works = inputs.pods.live().any(|pod| pod.ready && pod.sidecar.is_some());
    let crashes = |pod: &Arc<PodInfo>| {
        !pod.ready && pod.failure.is_some() && pod.sidecar.as_ref().is_some_and(|it| it.failure.is_none())
    };
    if sidecar_works && pods.iter().all(crashes) { pods.first()?.failure.clone() } else { None }
}
