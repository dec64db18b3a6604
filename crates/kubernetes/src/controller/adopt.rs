//! Takes a Service's endpoints from Kubernetes' controllers, and hands them back.

use super::Context;
use super::objects::{Manager, ServiceInfo};
use crate::names::{ADOPTED_LABEL, SELECTOR_ANNOTATION};
use k8s_openapi::api::core::v1::{Endpoints, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use serde_json::{Value, json};

/// The merge patch that moves the selector into an annotation, if there is one.
/// A removed field has no owner, so the user's server-side apply meets no conflict.
pub(crate) fn patch(service: &ServiceInfo) -> Option<Value> {
    let saved = json!(service.selector()?).to_string();
    Some(json!({
        "metadata": {
            "resourceVersion": service.version,
            "labels": {ADOPTED_LABEL: "true"},
            "annotations": {SELECTOR_ANNOTATION: saved},
        },
        "spec": {"selector": null},
    }))
}

/// Takes the next step. True once our slices are the only ones.
pub(super) async fn take_over(context: &Context, service: &ServiceInfo) -> kube::Result<bool> {
    if let Some(patch) = patch(service) {
        context.patch::<Service>(&service.name, patch).await?;
        return Ok(false);
    }
    // Without a selector Kubernetes stops updating the slices and the Endpoints
    // object, but it deletes neither, and it starts to mirror the latter.
    let mut stale = context.slices.find(service.key());
    stale.retain(|slice| matches!(slice.manager, Manager::Selector | Manager::Mirror));
    if !stale.is_empty() {
        context.delete::<Endpoints>(&service.name).await?;
    }
    for slice in &stale {
        context.delete::<EndpointSlice>(&slice.name).await?;
    }
    Ok(stale.is_empty())
}

/// Puts the selector back, unless the user has set a new one.
pub(super) async fn restore(context: &Context, service: &ServiceInfo) -> kube::Result<()> {
    let patch = json!({
        "metadata": {
            "resourceVersion": service.version,
            "labels": {ADOPTED_LABEL: null},
            "annotations": {SELECTOR_ANNOTATION: null},
        },
        "spec": {"selector": service.selector().or(service.saved_selector.as_ref())},
    });
    context.patch::<Service>(&service.name, patch).await
}
