//! Keeps an applied manifest from changing replicas that we have set.
//!
//! A manifest may raise the replicas. It may not lower them, as it does to 1 by leaving them out. Neither may it start
//! a pod beside the one that we are stopping, if the app must run as a single copy. It may give a StatefulSet fewer
//! members, because load does not choose their number.

use super::Mutation;
use k8s_openapi::jiff::Timestamp;
use kube_api::cache::Key;
use kube_api::name::Name;
use kube_api::names::OVERRULED_ANNOTATION;
use kube_api::workload::storage::Storage;
use kube_api::workload::{Overruled, declares_one_replica};
use kube_checks::context::Context;
use kube_watch::cluster::scaled::Scaled;
use serde_json::{Value, json};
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
    let mut holders = context.cluster.holders(Key::workload(&name.namespace, kind, &name.name));
    let scaled = holders.find(|scaled| sets_replicas(context, scaled))?;

    let is_stopping = kind == "Deployment" && running == 0 && has_old_copy(context, &scaled);
    let kept = if is_stopping {
        0
    } else if Storage::of(&object["spec"]).deletes_claims {
        // The manifest's retention policy deletes the claims of pods beyond the replicas. It would also take those of
        // the pods that are still stopping after a scale-down of ours, so the replicas must include these pods.
        asked_for.max(running).max(replicas_with_every_pod(context, &scaled, &object["spec"]))
    } else if scaled.status.fixed_members && (asked_for > 1 || declares_one_replica(object)) {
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
    let remedy = match scaled.status.fixed_members && asked_for > 0 {
        true => "to change the number of members, use `kubectl scale`",
        false => "to choose the number, set pausedReplicas or paused there",
    };
    let warning = Some(format!("{cause}; {remedy}"));
    Some(Mutation { object: mutated, warning })
}

/// Whether the controller chooses the replicas of this ScaledService's workload.
fn sets_replicas(context: &Context, scaled: &Scaled) -> bool {
    let is_leaving = scaled.deleting || context.cluster.is_uninstalling();
    let is_left_to_others = scaled.pause.is_some() || scaled.spec.is_scaled_by_keda() || context.caches.has_hpa(scaled);
    !is_leaving && !is_left_to_others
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
