//! Leader election among the autoscaler replicas.

use crate::lease::Candidate;
use kube::Api;
use kube_api::names::AUTOSCALER;
use kube_checks::context::Context;
use kube_checks::queue::Due;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::sleep;

/// 1 on the autoscaler that holds the Lease.
const LEADER: &str = "zeroscale_autoscaler_leader";
/// How soon a leader that is cut off may step aside again.
const STEP_ASIDE_EVERY: Duration = Duration::from_secs(30);

/// Competes for the Lease until this future is dropped. A leader that seems cut off offers the Lease to a standby.
pub(super) async fn campaign(context: &Context, identity: &str) {
    metrics::describe_gauge!(LEADER, "1 while this replica holds the Lease.");
    set_leading(context, false);
    context.synced().await;
    let report = |holder: Option<&str>| set_leading(context, holder == Some(identity));
    let candidate = candidate(context, identity);
    // Nothing watches this Lease, so the candidate only polls it.
    let never = Notify::new();
    let mut min_wait = Duration::ZERO;
    loop {
        tokio::select! {
            () = candidate.compete(AUTOSCALER, &never, report) => {}
            () = cut_off_with_standby(context, identity, min_wait) => {}
        }
        tracing::warn!("this replica seems cut off from the other nodes; offering the Lease to another");
        set_leading(context, false);
        candidate.release(AUTOSCALER).await;
        // Each standby reads the Lease at least once in this time.
        sleep(candidate.config.retry_period * 2).await;
        min_wait = STEP_ASIDE_EVERY;
    }
}

/// Resolves when this replica seems cut off and another could take over, but not before `min_wait` has passed.
async fn cut_off_with_standby(context: &Context, identity: &str, min_wait: Duration) {
    sleep(min_wait).await;
    loop {
        context.leadership.cut_off.notified().await;
        if context.cluster.replicas(AUTOSCALER).iter().any(|pod| pod.is_serving() && *pod.name.name != *identity) {
            return;
        }
    }
}

pub(super) async fn resign(context: &Context, identity: &str) {
    if context.leadership.leading.swap(false, Ordering::Relaxed) {
        candidate(context, identity).release(AUTOSCALER).await;
    }
}

fn candidate(context: &Context, identity: &str) -> Candidate {
    let api = Api::namespaced(context.cluster.client.clone(), &context.cluster.namespace);
    Candidate { api, identity: identity.to_owned(), config: context.config.election.0, vacant: None }
}

fn set_leading(context: &Context, leading: bool) {
    metrics::gauge!(LEADER).set(u8::from(leading));
    if context.leadership.leading.swap(leading, Ordering::Relaxed) == leading {
        return;
    }
    tracing::info!(leading, "leadership changed");
    // Another leader may have changed the routes and the replicas meanwhile.
    for progress in context.progress.lock().values_mut() {
        progress.proxied_since = None;
        progress.settled_at = None;
    }
    // The previous leader may have left a sweep unfinished, so the sweep for the activators' last change is repeated.
    let sweep = context.findings.listed.lock().as_ref().map_or(Due::Sweep, |listed| listed.due);
    context.schedule_all(sweep);
    context.schedule_all(Due::Resync);
    queue_unmet_orders(context);
}

/// Queues a pass for each service that has fewer serving pods than ordered. Requests may be waiting for the pods that
/// were ordered while nobody led.
fn queue_unmet_orders(context: &Context) {
    let orders: Vec<_> = context.progress.lock().values().filter_map(|progress| progress.order.clone()).collect();
    for order in orders {
        let Some(scaled) = context.cluster.scaled.get(&order.revision) else { continue };
        let serving = context.cluster.pods_of(&scaled).iter().filter(|pod| pod.is_serving()).count();
        if serving < order.wanted as usize {
            context.queue.passes.add(&scaled.name);
        }
    }
}
