//! Leader election among the autoscaler replicas.

use super::Context;
use crate::lease::Candidate;
use crate::names::AUTOSCALER;
use knative::config::ElectionConfig;
use kube::Api;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::Notify;

const LEADER: &str = "zeroscale_autoscaler_leader";
/// A dead leader delays wake-ups by `lease_duration` and up to one `retry_period`.
pub(crate) const ELECTION: ElectionConfig = ElectionConfig {
    buckets: 1,
    lease_duration: Duration::from_secs(6),
    renew_deadline: Duration::from_secs(5),
    retry_period: Duration::from_secs(2),
};

/// Competes for the Lease until it is dropped.
pub(super) async fn campaign(context: &Context, identity: &str) {
    metrics::describe_gauge!(LEADER, "1 while this replica holds the Lease.");
    set_leading(context, false);
    context.synced().await;
    let report = |holder: Option<&str>| set_leading(context, holder == Some(identity));
    candidate(context, identity).compete(AUTOSCALER, &Notify::new(), report).await;
}

pub(super) async fn resign(context: &Context, identity: &str) {
    if context.leading.swap(false, Ordering::Relaxed) {
        candidate(context, identity).release(AUTOSCALER).await;
    }
}

fn candidate(context: &Context, identity: &str) -> Candidate {
    let api = Api::namespaced(context.cluster.client.clone(), &context.cluster.namespace);
    Candidate { api, identity: identity.to_owned(), config: ELECTION, vacant: None }
}

fn set_leading(context: &Context, leading: bool) {
    metrics::gauge!(LEADER).set(u8::from(leading));
    if context.leading.swap(leading, Ordering::Relaxed) == leading {
        return;
    }
    tracing::info!(leading, "leadership changed");
    // Another leader may have moved the Services meanwhile.
    context
        .progress
        .lock()
        .values_mut()
        .for_each(|progress| (progress.proxied_since, progress.settled_at) = (None, None));
    context.cluster.scaled.names().iter().for_each(|name| context.changes.add(name));
}
