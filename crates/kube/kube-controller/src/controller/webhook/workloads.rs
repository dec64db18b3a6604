//! Keeps an applied manifest from changing replicas that we have set.
//!
//! A manifest may raise the replicas, or stop the workload with a new zero. It may not lower them otherwise, as it does
//! to 1 by leaving them out. Neither may it start a pod beside the one that we are stopping, if the app must run as a
//! single copy. It may give a StatefulSet fewer members, because load does not choose their number.

use super::{Mutation, decode};
use k8s_openapi::jiff::Timestamp;
use kube_api::cache::{Entry, Key};
use kube_api::name::Name;
use kube_api::names::OVERRULED_ANNOTATION;
use kube_api::workload::zero::Zero;
use kube_api::workload::{Overruled, RolloutHold, WorkloadInfo};
use kube_checks::context::Context;
use kube_checks::sleep::{DELETES_CLAIMS, HELD_ROLLOUT};
use kube_watch::cluster::scaled::Scaled;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// How long [`OVERRULED_ANNOTATION`] stays unchanged while further manifests ask for the same replicas.
const NOTE_LASTS: Duration = Duration::from_secs(10);

/// Returns `object` with corrected replicas, or `None` if it may be stored as it is.
///
/// `old` is the stored workload, and `time` is `None` in a dry run.
pub(super) fn mutate(
    context: &Context,
    kind: &str,
    name: &Name,
    object: &Value,
    old: &Value,
    time: Option<Timestamp>,
) -> Option<Mutation> {
    let running = old["spec"]["replicas"].as_i64()?;
    let asked_for = object["spec"]["replicas"].as_i64()?;
    let scaled = scaler_of(context, kind, name)?;
    let (before, after) = versions(context, &scaled, object, old)?;

    let is_stopping = kind == "Deployment" && running == 0 && has_old_copy(context, &scaled);
    let members = scaled.status.members.filter(|_| scaled.has_fixed_members());
    let is_partitioned = after.held_by == Some(RolloutHold::Partition) && !scaled.spec.acknowledges(HELD_ROLLOUT.entry);
    let kept = if is_stopping {
        0
    } else if after.storage.deletes_claims && !scaled.spec.acknowledges(DELETES_CLAIMS.entry) {
        // The manifest's retention policy deletes the claims of pods beyond the replicas. It would also take those of
        // the pods that are still stopping after a scale-down of ours, so the replicas must include these pods.
        asked_for.max(running).max(replicas_with_every_pod(context, &scaled, &object["spec"]))
    } else if running == 0 && asked_for == 0 && is_partitioned {
        // At zero, Kubernetes would complete the rollout at once.
        scaled.status.members.unwrap_or(1)
    } else if (asked_for == 0 && is_new_zero(&scaled, &before, &after))
        || (members.is_some() && (asked_for > 1 || (asked_for == 1 && after.declares_one_replica())))
    {
        asked_for
    } else {
        asked_for.max(running)
    };
    if kept == asked_for {
        return None;
    }

    let mut mutated = object.clone();
    mutated["spec"]["replicas"] = kept.into();
    // The annotation tells the controller that the owner wants other replicas than it has set. Replicas that are kept
    // only to protect claims say nothing of that.
    let contradicts_controller = asked_for < running || is_stopping;
    if contradicts_controller && let Some(time) = time {
        let overruled = Overruled { replicas: asked_for.try_into().ok()?, time };
        mutated["metadata"]["annotations"][OVERRULED_ANNOTATION] = note(overruled, old).into();
    }
    let cause = format!("spec.replicas stays {kept}, because ScaledService {} sets it", scaled.name.name);
    let remedy = match members.is_some() && asked_for > 0 {
        true => "to change the number of members, use `kubectl scale`",
        false => "to choose the number, set pausedReplicas or paused there",
    };
    let warning = Some(format!("{cause}; {remedy}"));
    Some(Mutation { object: mutated, warning })
}

/// Refuses a zero that is written over the zero of a sleep. No watch would see it, so the next request would start the
/// app that its owner takes for stopped. `object` and `old` are workloads, or their scales.
pub(super) fn denial(context: &Context, kind: &str, name: &Name, object: &Value, old: &Value) -> Option<String> {
    let is_at_zero = |object: &Value| object["spec"]["replicas"].as_i64().unwrap_or(0) == 0;
    if !is_at_zero(old) || !is_at_zero(object) {
        return None;
    }
    // With `keepsReplicas`, the first zero is somebody else's too, and is about to hold.
    let scaled = scaler_of(context, kind, name).filter(|scaled| !scaled.status.keeps_replicas)?;
    let is_stop = object["kind"] == "Scale" || {
        let (before, after) = versions(context, &scaled, object, old)?;
        // A release that was exported during a sleep has its zero by accident.
        before.template == after.template && after.manifest_has_zero == Some(true) && !had_zero(&scaled, &before)
    };
    let Name { namespace, name: own } = &scaled.name;
    let patch = r#"'{"spec": {"pausedReplicas": 0}}'"#;
    is_stop.then(|| {
        format!(
            "{kind} {} is asleep, and the next request wakes it; to keep it at zero, run: \
             kubectl -n {namespace} patch scaledservice {own} --type merge -p {patch}",
            name.name
        )
    })
}

/// Returns the workload's ScaledService, if the controller chooses the replicas.
fn scaler_of(context: &Context, kind: &str, name: &Name) -> Option<Arc<Scaled>> {
    context.cluster.holders(Key::workload(&name.namespace, kind, &name.name)).find(|scaled| {
        let is_leaving = scaled.deleting || context.cluster.is_uninstalling();
        let is_paused = scaled.pause.is_some() || scaled.status.stopped;
        !is_leaving && !is_paused && !scaled.spec.is_scaled_by_keda() && !context.caches.has_hpa(scaled)
    })
}

/// Returns the stored and the new workload, as the cache would keep them.
fn versions(context: &Context, scaled: &Scaled, object: &Value, old: &Value) -> Option<(WorkloadInfo, WorkloadInfo)> {
    let cached = context.caches.workload(&scaled.name, &scaled.status.binding.as_ref()?.target);
    let before = WorkloadInfo::new(scaled.name.clone(), decode(old).ok()?, cached.as_deref());
    let after = WorkloadInfo::new(scaled.name.clone(), decode(object).ok()?, Some(&before));
    Some((before, after))
}

fn had_zero(scaled: &Scaled, before: &WorkloadInfo) -> bool {
    before.manifest_has_zero.unwrap_or(scaled.was_adopted_at_zero())
}

/// Whether the zero of `after` is more than a manifest that is applied again.
fn is_new_zero(scaled: &Scaled, before: &WorkloadInfo, after: &WorkloadInfo) -> bool {
    after.zero == Some(Zero::Command) || !had_zero(scaled, before)
}

/// Whether an app that must run as a single copy still has a pod to wait for. Scaling to zero does not end a pod
/// that no workload owns or one whose node is down, so neither counts.
fn has_old_copy(context: &Context, scaled: &Scaled) -> bool {
    let pods = context.cluster.pods_of(scaled);
    scaled.runs_once() && pods.iter().any(|pod| pod.workload.is_some() && !pod.node_is_down)
}

/// Returns the replicas that include every pod of a StatefulSet, also those that are stopping.
fn replicas_with_every_pod(context: &Context, scaled: &Scaled, spec: &Value) -> i64 {
    let first = spec["ordinals"]["start"].as_i64().unwrap_or(0);
    let pods = context.cluster.pods_of(scaled);
    let ordinals = pods.iter().filter_map(|pod| {
        let (_, ordinal) = pod.name.name.rsplit_once('-')?;
        ordinal.parse::<u32>().ok()
    });
    ordinals.max().map_or(0, |last| i64::from(last) - first + 1)
}

/// Returns the annotation for overruled replicas. A recent one for the same number stays as it is in `old`, because an
/// operator would react to each change of its workload with another attempt.
fn note(overruled: Overruled, old: &Value) -> String {
    let text = old["metadata"]["annotations"][OVERRULED_ANNOTATION].as_str().unwrap_or_default();
    if let Ok(last) = serde_json::from_str::<Overruled>(text)
        && last.replicas == overruled.replicas
        && overruled.time.duration_since(last.time).unsigned_abs() < NOTE_LASTS
    {
        return json!(last).to_string();
    }
    json!(overruled).to_string()
}
