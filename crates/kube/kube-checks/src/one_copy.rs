//! Keeps an app that ran as one copy from running as two. No I/O.
//!
//! A ReplicaSet does not count a pod that is stopping, and the strategy `Recreate` waits for it only in a rollout.

use crate::checks::Warning;
use crate::inputs::{Cause, Inputs};
use kube_api::resource::condition::Reason;
use kube_api::resource::spec::SHARED_CLAIM;
use kube_api::resource::status::{Binding, Status};
use kube_api::resource::{Invalid, Pause};
use kube_api::workload::WorkloadInfo;
use kube_watch::cluster::pod::PodInfo;
use kube_watch::cluster::scaled::Scaled;
use std::sync::Arc;

/// `status.singleReplica` for the status that follows `stored`, and has this binding.
pub fn is_bound_as_single(stored: &Status, binding: &Binding) -> bool {
    match &stored.binding {
        Some(old) if old.target == binding.target => stored.single_replica,
        _ => binding.original_replicas <= 1,
    }
}

/// For the status: whether the workload counts as one copy, so that a claim limits it.
pub fn is_single(inputs: &Inputs<'_>) -> bool {
    match &inputs.workload.info {
        Some(workload) => counts_as_single(inputs.scaled, workload),
        // The workloads may not have been listed yet.
        None => inputs.scaled.status.single_replica,
    }
}

/// Until a claim limits the workload, the result follows its replicas and its spec. So a new claim never takes pods
/// from a workload that runs several or asks for them.
fn counts_as_single(scaled: &Scaled, workload: &WorkloadInfo) -> bool {
    let status = &scaled.status;
    if status.shared_claim.is_some() {
        return true;
    }
    if workload.has_several_replicas || field_with_several(scaled).is_some() {
        return false;
    }
    let Some(binding) = &status.binding else { return true };
    // A spec that merely allows several pods does not count against a claim that was there at the adoption.
    if status.single_replica && workload.storage.shared_claim.is_some() {
        return true;
    }
    let allows_several = scaled.spec.scaling.own_maximum().is_some_and(|maximum| maximum != 1)
        || matches!(scaled.pause, Some(Pause::At(2..)));
    binding.original_replicas <= 1 && !allows_several
}

/// For the status: the claim for whose sake the workload gets only one pod.
pub fn claim<'a>(inputs: &'a Inputs<'_>) -> Option<&'a str> {
    let scaled = inputs.scaled;
    if !is_single(inputs) || is_exempt(scaled) {
        return None;
    }
    match &inputs.workload.info {
        Some(info) => info.storage.shared_claim.as_deref(),
        // The workloads may not have been listed yet.
        None => scaled.status.shared_claim.as_deref(),
    }
}

/// Whether the pod after a new one is likely to wait for it. The first pod can be older than the status.
pub fn is_awaited(scaled: &Scaled, workload: Option<&WorkloadInfo>) -> bool {
    if scaled.runs_once() || scaled.spec.scale_target_ref.kind == "StatefulSet" {
        return true;
    }
    let Some(workload) = workload else { return false };
    let has_claim = workload.storage.shared_claim.is_some();
    workload.recreates || (has_claim && counts_as_single(scaled, workload) && !is_exempt(scaled))
}

/// Limits the replicas that are `wanted` of a workload with such a [`claim`].
pub fn limit(inputs: &Inputs<'_>, wanted: i64, current: i64) -> i64 {
    if claim(inputs).is_none() {
        return wanted;
    }
    // Further pods that others have started stay until the order falls, but we add none.
    let limited = wanted.min(current.max(1));
    // The order ignores a `minScale` that is refused, and a refusal must take no pod away.
    let is_refused = inputs.scaled.pause.is_none() && field_with_several(inputs.scaled).is_some();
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

/// Whether its only pod is on a lost node, where it may still write to the claim.
pub fn is_stranded(inputs: &Inputs<'_>) -> bool {
    let mut pods = inputs.pods.stranded.iter().map(|stranded| &stranded.pod);
    claim(inputs).is_some() && pods.any(|pod| pod.started.is_some() && !pod.terminating)
}

/// Refuses a spec that needs several pods of a workload that gets only one.
pub(crate) fn refusal(scaled: &Scaled, workload: &WorkloadInfo, is_single: bool) -> Option<Invalid> {
    if !is_single || is_exempt(scaled) {
        return None;
    }
    let claim = workload.storage.shared_claim.as_ref()?;
    let field = field_with_several(scaled)?;
    let target = &scaled.spec.scale_target_ref;
    let problem = format!("several pods of {target} would write to the claim {claim}; {}", how_to_lift());
    Some(Invalid::new(Reason::TargetRunsOnce, field, problem))
}

pub(crate) fn warning(inputs: &Inputs<'_>) -> Option<Warning> {
    let scaled = inputs.scaled;
    let Binding { target, original_replicas, .. } = scaled.status.binding.as_ref()?;
    let name = inputs.workload.info.as_ref()?.storage.shared_claim.as_ref()?;
    let is_settled = scaled.spec.acknowledges_shared_claim() || scaled.spec.scaling.own_maximum() == Some(1);
    if is_settled || *original_replicas > 1 {
        return None;
    }
    let problem = match claim(inputs) {
        Some(_) => format!("{target} gets only one pod, because several would write to the claim {name}"),
        None => format!("{target} had one pod, and can get several that write to the claim {name}"),
    };
    let limit = if scaled.spec.is_scaled_by_keda() { " and KEDA's maxReplicaCount" } else { "" };
    // The API server refuses a `maxScale` below these fields.
    let lower = if field_with_several(scaled).is_some() { ", with minScale and activationScale at most 1" } else { "" };
    Some((
        Reason::SharedClaim,
        format!("{problem}; {}, or else set scaling.maxScale{limit} to 1{lower}", how_to_lift()),
    ))
}

fn how_to_lift() -> String {
    format!("if they can share it, add {SHARED_CLAIM} to spec.acknowledge")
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
