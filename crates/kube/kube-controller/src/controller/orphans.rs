//! Removes what is marked as ours although no ScaledService holds it, as after a restore from a backup.
//!
//! Such a slice leads to another service's activator port, or to pods that are gone.

use super::adopt;
use k8s_openapi::api::core::v1::{Endpoints, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube_api::cache::Key;
use kube_api::client::errors::message;
use kube_api::name::Name;
use kube_checks::context::Context;
use kube_checks::objects::{adopted_key, own_key};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The watch of ScaledServices may be this far behind the others.
const CONFIRMATION: Duration = Duration::from_secs(1);
/// Covers a change of leader, and writes that have failed.
const RESCAN: Duration = Duration::from_secs(10);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Orphan {
    /// A Service whose selector we have removed.
    Service(Name),
    Slice(Name),
    Endpoints(Name),
}

pub(super) fn find(context: &Context) -> BTreeSet<Orphan> {
    let caches = &context.caches;
    let mut orphans = BTreeSet::new();
    for service in caches.services.find(adopted_key()) {
        if service.lacks_selector() && !context.cluster.scaled.has(service.key()) {
            orphans.insert(Orphan::Service(service.name.clone()));
        }
    }
    for slice in caches.slices.find(own_key()) {
        if !context.is_held(slice.service) {
            orphans.insert(Orphan::Slice(slice.name.clone()));
        }
    }
    // This cache has only the Endpoints objects with our label.
    for name in caches.endpoints.names() {
        // Kubernetes overwrites the Endpoints object of a Service with a selector.
        let has_selector = caches.services.get(&name).is_some_and(|service| service.selector().is_some());
        if !has_selector && !context.is_held(Key::service(&name.namespace, &name.name)) {
            orphans.insert(Orphan::Endpoints(name));
        }
    }
    orphans
}

/// Removes the orphans that two searches in a row have found.
pub(super) async fn run(context: Arc<Context>) {
    loop {
        let _ = timeout(RESCAN, context.queue.orphans.notified()).await;
        let suspects = if context.is_leading() { find(&context) } else { BTreeSet::new() };
        sleep(CONFIRMATION).await;
        if suspects.is_empty() || !context.is_leading() {
            continue;
        }
        for orphan in find(&context).intersection(&suspects) {
            match remove(&context, orphan).await {
                Ok(()) => tracing::info!(?orphan, "cleaned up an object that no ScaledService holds"),
                Err(error) => tracing::warn!(?orphan, error = message(&error), "cannot clean up an object"),
            }
        }
    }
}

async fn remove(context: &Context, orphan: &Orphan) -> kube::Result<()> {
    match orphan {
        Orphan::Slice(name) => context.delete::<EndpointSlice>(name).await,
        Orphan::Endpoints(name) => context.delete::<Endpoints>(name).await,
        Orphan::Service(name) => {
            let Some(service) = context.caches.services.get(name) else { return Ok(()) };
            let Some(selector) = &service.saved_selector else { return Ok(()) };
            context.patch::<Service>(name, adopt::restoring_patch(&service, selector)).await
        }
    }
}
