//! Keeps an app that ran as one copy from running as two. No I/O.
//!
//! A ReplicaSet does not count a pod that is stopping, and the strategy `Recreate` waits for it only in a rollout.

use crate::Warning;
use crate::inputs::{Cause, Inputs};
use kube_api::resource::Invalid;
use kube_api::resource::condition::Reason;
use kube_api::resource::spec::SHARED_CLAIM;
use kube_api::workload::WorkloadInfo;
use kube_watch::cluster::pod::PodInfo;
use kube_watch::cluster::scaled::Scaled;
use std::sync::Arc;

/// The claim for whose sake a workload that had one pod gets no further ones, whatever its spec allows.
pub fn claim<'a>(inputs: &'a Inputs<'_>) -> Option<&'a str> {
    let scaled = inputs.scaled;
    if scaled.status.binding.as_ref()?.original_replicas > 1 || is_exempt(scaled) {
        return None;
    }
    match &inputs.workload.info {
        Some(info) => info.storage.shared_claim.as_deref(),
        // The workloads may not have been listed yet.
        None => scaled.status.shared_claim.as_deref(),
    }
}

/// For the status, from which the autoscaler takes a maximum of one. That waits until at most one pod is left, so a new
/// claim takes no pod away.
pub fn limiting_claim<'a>(inputs: &'a Inputs<'_>) -> Option<&'a str> {
    let has_several = inputs.workload.info.as_ref().is_some_and(|info| info.has_several_replicas);
    claim(inputs).filter(|_| inputs.scaled.status.shared_claim.is_some() || !has_several)
}

/// Whether we must start no pod beside one that may still run.
pub fn forbids_spare(inputs: &Inputs<'_>) -> bool {
    inputs.scaled.runs_once() || claim(inputs).is_some()
}

/// Whether the pod after a new one is likely to wait for it. The first pod can be older than the status.
pub fn is_awaited(scaled: &Scaled, workload: Option<&WorkloadInfo>) -> bool {
    if scaled.runs_once() || scaled.spec.scale_target_ref.is_stateful() {
        return true;
    }
    let Some(workload) = workload else { return false };
    let original = match &scaled.status.binding {
        Some(binding) => binding.original_replicas,
        None if workload.has_several_replicas => 2,
        None => scaled.record.replicas_of(&scaled.spec.scale_target_ref),
    };
    let has_claim = workload.storage.shared_claim.is_some() && !is_exempt(scaled);
    workload.recreates
        || (scaled.status.binding.is_none() && scaled.spec.has_one_pod(original))
        || (has_claim && original <= 1)
}

/// Limits the replicas that are `wanted` of a workload with such a [`claim`].
pub fn limit(inputs: &Inputs<'_>, wanted: i64, current: i64) -> i64 {
    if claim(inputs).is_none() {
        return wanted;
    }
    // Further pods that others have started stay until the order falls, but we add none.
    let limited = wanted.min(current.max(1));
    // The order ignores a `minScale` that is refused, and a refusal must take no pod away.
    let scaled = inputs.scaled;
    let is_refused =
        scaled.pause.is_none() && scaled.status.shared_claim.is_some() && field_with_several(scaled).is_some();
    if is_refused { limited.max(current) } else { limited }
}

/// The pod that must be gone before the replicas rise from zero.
///
/// It may not be terminating yet, because Kubernetes can take any time to act on a step to zero.
pub fn old_pod<'a>(inputs: &'a Inputs<'_>) -> Option<&'a Arc<PodInfo>> {
    // A worker that others need is usually a database, whose files the old pod must have let go of first.
    let is_needed_worker = inputs.is_dependency && inputs.scaled.route().is_none();
    if !is_needed_worker && !inputs.scaled.runs_once() {
        return None;
    }
    inputs.pods.all.iter().find(|pod| will_stop(inputs, pod))
}

/// Whether its only pod is on a lost node, where it may still run.
pub fn is_stranded(inputs: &Inputs<'_>) -> bool {
    let mut pods = inputs.pods.stranded.iter().map(|stranded| &stranded.pod);
    forbids_spare(inputs) && pods.any(|pod| pod.started.is_some() && !pod.terminating)
}

/// Refuses a spec that needs several pods of a workload that gets only one.
pub(crate) fn refusal(scaled: &Scaled, workload: &WorkloadInfo, is_single: bool) -> Option<Invalid> {
    if !is_single || is_exempt(scaled) {
        return None;
    }
    let claim = workload.storage.shared_claim.as_ref()?;
    let field = field_with_several(scaled)?;
    let target = &scaled.spec.scale_target_ref;
    let problem = format!("several pods of {target} would write to the claim {claim}; {}", how_to_lift(scaled));
    Some(Invalid::new(Reason::TargetRunsOnce, field, problem))
}

pub(crate) fn warning(inputs: &Inputs<'_>) -> Option<Warning> {
    let scaled = inputs.scaled;
    let name = claim(inputs).filter(|_| scaled.spec.scaling.allows_several())?;
    let target = &scaled.spec.scale_target_ref;
    let limit = if limiting_claim(inputs).is_some() { "only one pod" } else { "no further pod" };
    // The API server refuses a `maxScale` below these fields.
    let lower = if field_with_several(scaled).is_some() { ", with minScale and activationScale at most 1" } else { "" };
    let remedy = format!("{}, or else set scaling.maxScale to 1{lower}", how_to_lift(scaled));
    Some((
        Reason::SharedClaim,
        format!("{target} gets {limit}, because several would write to the claim {name}; {remedy}"),
    ))
}

fn how_to_lift(scaled: &Scaled) -> String {
    format!("if they can share it, set {}", scaled.spec.acknowledging(SHARED_CLAIM))
}

/// Whether the owner has allowed several pods, has given a StatefulSet several members, or leaves the number to KEDA.
fn is_exempt(scaled: &Scaled) -> bool {
    scaled.spec.may_share_claim() || scaled.status.members > Some(1)
}

/// The field that one pod cannot satisfy.
fn field_with_several(scaled: &Scaled) -> Option<&'static str> {
    let scaling = &scaled.spec.scaling;
    if scaling.min_scale > 1 {
        return Some("spec.scaling.minScale");
    }
    (scaling.activation_scale > 1).then_some("spec.scaling.activationScale")
}

/// Nothing stops a pod that has no owner, and one on a lost node stays until that node is removed.
fn will_stop(inputs: &Inputs<'_>, pod: &PodInfo) -> bool {
    let is_lost =
        inputs.pods.stranded.iter().any(|stranded| stranded.pod.uid == pod.uid && stranded.cause == Cause::Unreachable);
    pod.workload.is_some() && !is_lost
}
