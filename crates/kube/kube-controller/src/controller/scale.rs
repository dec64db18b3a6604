//! Receives the autoscaler's orders, and writes a workload's replicas through its scale subresource.

use kube::api::Patch;
use kube_api::client::calls::{found, patch_params};
use kube_api::client::errors::message;
use kube_checks::context::Context;
use kube_checks::subresource;
use kube_watch::cluster::scaled::Scaled;
use model::service::Order;
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc};

/// Wake-ups that are written at a time. Further ones wait in the controller's queue.
const WAKES_MAX: usize = 64;

/// Keeps the latest order of each service. The autoscaler repeats them every
/// tick, so only a change is passed on. A wake-up skips the controller's queue.
pub(super) async fn take_orders(context: Arc<Context>, mut orders: mpsc::Receiver<Order>) {
    let wakes = Arc::new(Semaphore::new(WAKES_MAX));
    while let Some(order) = orders.recv().await {
        let Some(scaled) = context.cluster.scaled.get(&order.revision) else { continue };
        let Order { wanted, path, doze, .. } = order;
        let silent_pod = order.silent_pod.clone();
        let previous = context.progress(&scaled.name, |progress| progress.order.replace(order));
        let was_dozing = previous.as_ref().is_some_and(|previous| previous.doze);
        if was_dozing != doze {
            context.cluster.notify(&scaled.name);
        }
        let is_unchanged = previous.as_ref().is_some_and(|previous| {
            (previous.wanted, previous.path, &previous.silent_pod) == (wanted, path, &silent_pod)
        });
        if is_unchanged {
            continue;
        }
        let is_wake = wanted > 0 && previous.is_none_or(|previous| previous.wanted == 0);
        if is_wake
            && is_ours_to_scale(&context, &scaled)
            && may_start(&context, &scaled, wanted)
            && let Ok(permit) = wakes.clone().try_acquire_owned()
        {
            let context = context.clone();
            tokio::spawn(async move {
                wake(&context, &scaled, wanted).await;
                drop(permit);
            });
        } else {
            context.queue.passes.add(&scaled.name);
        }
    }
}

fn is_ours_to_scale(context: &Context, scaled: &Scaled) -> bool {
    let is_leaving = scaled.deleting || context.cluster.is_uninstalling();
    context.is_leading() && !is_leaving && scaled.pause.is_none() && !scaled.spec.is_scaled_by_keda()
}

/// Whether the workload is at zero, and may be started without waiting for a reconcile pass.
pub(super) fn may_start(context: &Context, scaled: &Scaled, wanted: u32) -> bool {
    let Some(binding) = &scaled.status.binding else { return false };
    // A write that has not read the replicas might lower them, which can cost a StatefulSet its claims.
    if binding.target.is_stateful() || scaled.awaits_migration {
        return false;
    }
    // It might also undo a zero that somebody else has set.
    if scaled.status.stopped || scaled.status.keeps_replicas {
        return false;
    }
    // Only a pass knows how many pods may run, because the order can be older than a claim or a limit.
    let workload = context.caches.workload(&scaled.name, &binding.target);
    let has_claim = workload.is_some_and(|workload| workload.storage.shared_claim.is_some());
    if has_claim || (wanted > 1 && scaled.runs_once()) {
        return false;
    }
    let pods = context.cluster.pods_of(scaled);
    // A new pod may start beside a terminating one, unless the workload is a worker or must run as one copy.
    let may_overlap = scaled.route().is_some() && !scaled.runs_once();
    let is_at_zero = if may_overlap { pods.iter().all(|pod| pod.terminating) } else { pods.is_empty() };
    is_at_zero && !context.startup(scaled, &pods).is_held()
}

async fn wake(context: &Context, scaled: &Scaled, wanted: u32) {
    // The next pass must not mistake this write for an outside change of the replicas.
    context.progress(&scaled.name, |progress| progress.settled_at = None);
    if let Err(error) = write(context, scaled, wanted.into()).await {
        tracing::warn!(service = %scaled.name, error = message(&error), "wake-up failed; retrying");
    }
    // The next pass repeats a failed write, and corrects one that overtook a newer order.
    context.queue.passes.add(&scaled.name);
}

/// Sets the replicas of the bound workload, if it exists.
pub(super) async fn write(context: &Context, scaled: &Scaled, replicas: i64) -> kube::Result<()> {
    patch(context, scaled, Patch::Merge(json!({"spec": {"replicas": replicas}}))).await
}

/// Makes us an owner of the replicas by applying their current value. That is a conflict if they have changed since.
pub(super) async fn share(context: &Context, scaled: &Scaled, replicas: i64) -> kube::Result<()> {
    let name = scaled.status.binding.as_ref().map(|binding| &binding.target.name);
    let scale = json!({"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": {"name": name}, "spec": {"replicas": replicas}});
    patch(context, scaled, Patch::Apply(scale)).await
}

async fn patch(context: &Context, scaled: &Scaled, patch: Patch<Value>) -> kube::Result<()> {
    let Some(binding) = &scaled.status.binding else { return Ok(()) };
    let api = subresource::api(context, &scaled.name, &binding.target, &binding.resource);
    found(api.patch_scale(&binding.target.name, &patch_params(), &patch).await).map(drop)
}
