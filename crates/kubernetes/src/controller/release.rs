//! Hands a workload and its Service back without dropping a request: replicas
//! first, then the selector, and our EndpointSlices last.

use super::objects::Manager;
use super::reconcile::{PROXY_DELAY, Pass};
use super::{Progress, adopt, scale, slices, status};
use crate::api::Binding;
use kube::runtime::events::EventType;
use std::time::{Duration, Instant};

/// How long to wait for a ready pod. A broken workload must not block deletion.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Takes the next step. True when everything has been handed back.
pub(super) async fn step(pass: &Pass<'_>, binding: &Binding) -> kube::Result<bool> {
    let Pass { context, scaled, pods, .. } = *pass;
    let since = context.progress(&scaled.name, |progress| *progress.releasing_since.get_or_insert_with(Instant::now));
    let exists = restore_replicas(pass, binding).await?;
    if let Some(service) = binding.service().and_then(|name| context.service(&scaled.name, name)) {
        let is_broken = !pods.is_empty() && pods.iter().all(|pod| pod.failure.is_some());
        let stays_at_zero = scaled.spec.is_scaled_by_keda() && pods.is_empty();
        let may_wait = exists && !is_broken && !stays_at_zero && since.elapsed() < WAIT_MAX;
        if may_wait && !pods.iter().any(|pod| pod.is_serving()) {
            return Ok(false);
        }
        if service.saved_selector.is_some() {
            return adopt::restore(context, &service).await.map(|()| false);
        }
        let slices = context.slices.find(service.key());
        if service.selector().is_none() {
            let note = format!("Service {} has no selector, so it is left without endpoints", service.name.name);
            status::publish(pass, EventType::Warning, "NoSelector", &note).await;
        } else if may_wait && !slices.iter().any(|slice| slice.manager == Manager::Selector && slice.has_ready) {
            return Ok(false);
        }
        slices::apply(context, &service, &[]).await?;
        // The revision must outlast the routes and proxy rules that still lead to it.
        let since =
            context.progress(&scaled.name, |progress| *progress.released_since.get_or_insert_with(Instant::now));
        if may_wait && since.elapsed() < PROXY_DELAY {
            return Ok(false);
        }
    }
    context.progress(&scaled.name, |progress| *progress = Progress::default());
    Ok(true)
}

/// Restores at least one replica, because nothing would wake the workload
/// again, unless KEDA scales it. False if it no longer exists.
pub(super) async fn restore_replicas(pass: &Pass<'_>, binding: &Binding) -> kube::Result<bool> {
    let Pass { context, scaled, .. } = *pass;
    let original = binding.original_replicas.max(1);
    let has_hpa = !context.hpas.find(scaled.target_key(&binding.target)).is_empty();
    match scale::read(context, &scaled.name, &binding.target, &binding.resource).await? {
        None => Ok(false),
        Some(_) if scaled.spec.is_scaled_by_keda() => Ok(true),
        Some((current, _)) if current == original || (has_hpa && current > 0) => Ok(true),
        Some(_) => scale::write(context, &scaled.name, binding, original).await,
    }
}
