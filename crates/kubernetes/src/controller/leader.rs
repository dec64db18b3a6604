//! Leader election among the autoscaler replicas.

use super::Context;
use crate::cluster::cache::RETRY;
use crate::cluster::errors::message;
use crate::names;
use kube_lease_manager::{LeaseManager, LeaseManagerBuilder, LeaseManagerError, Result};
use std::convert::Infallible;
use std::sync::atomic::Ordering;

const LEADER: &str = "zeroscale_autoscaler_leader";
/// A dead leader delays wake-ups by about this long.
const LEASE_SECONDS: u64 = 6;
/// The Lease is renewed this long before it expires.
const RENEW_AHEAD_SECONDS: u64 = 4;

/// Competes for the Lease until it is dropped.
pub(super) async fn campaign(context: &Context, identity: &str) {
    metrics::describe_gauge!(LEADER, "1 while this replica holds the Lease.");
    set_leading(context, false);
    context.synced().await;
    loop {
        let Err(error) = follow(context, identity).await;
        // Another replica may have taken over unseen.
        set_leading(context, false);
        tracing::warn!(error = describe(&error), "cannot read or renew the Lease");
        tokio::time::sleep(RETRY).await;
    }
}

async fn follow(context: &Context, identity: &str) -> Result<Infallible> {
    let manager = manager(context, identity).await?;
    loop {
        set_leading(context, manager.changed().await?);
    }
}

pub(super) async fn resign(context: &Context, identity: &str) {
    if context.leading.swap(false, Ordering::Relaxed)
        && let Err(error) = async { manager(context, identity).await?.release().await }.await
    {
        tracing::warn!(error = describe(&error), "cannot release the Lease; it will expire");
    }
}

async fn manager(context: &Context, identity: &str) -> Result<LeaseManager> {
    LeaseManagerBuilder::new(context.cluster.client.clone(), names::AUTOSCALER)
        .with_namespace(&context.cluster.namespace)
        .with_identity(identity)
        .with_duration(LEASE_SECONDS)
        .with_grace(RENEW_AHEAD_SECONDS)
        .build()
        .await
}

fn describe(error: &LeaseManagerError) -> String {
    if let LeaseManagerError::KubeError(error) = error { message(error) } else { error.to_string() }
}

fn set_leading(context: &Context, leading: bool) {
    metrics::gauge!(LEADER).set(u8::from(leading));
    if context.leading.swap(leading, Ordering::Relaxed) == leading {
        return;
    }
    tracing::info!(leading, "leadership changed");
    // Another leader may have moved the Services meanwhile.
    context.progress.lock().values_mut().for_each(|progress| progress.proxied_since = None);
    context.cluster.scaled.names().iter().for_each(|name| context.changes.add(name));
}
