//! Takes a Service's endpoints from Kubernetes' controllers, and hands them back.

use super::plan::Write;
use kube_api::names::{ADOPTED_LABEL, SELECTOR_ANNOTATION};
use kube_api::resource::Labels;
use kube_checks::objects::{Manager, ServiceInfo, SliceInfo};
use serde_json::{Value, json};
use std::sync::Arc;

/// Returns the merge patch that moves the Service's selector into an annotation, or `None` if there is none to move. A
/// removed field has no owner, so the user's server-side apply meets no conflict.
pub(crate) fn patch(service: &ServiceInfo) -> Option<Value> {
    Some(save(service, service.selector_to_save()?))
}

/// Returns the merge patch that removes `spec.selector` and saves `selector` in the annotation.
pub(super) fn save(service: &ServiceInfo, selector: &Labels) -> Value {
    json!({
        "metadata": {
            "resourceVersion": service.version,
            "labels": {ADOPTED_LABEL: "true"},
            "annotations": {SELECTOR_ANNOTATION: json!(selector).to_string()},
        },
        "spec": {"selector": null},
    })
}

/// Returns the writes for the next step of the takeover, or none once our slices are the only ones.
pub(super) fn take_over(service: &ServiceInfo, slices: &[Arc<SliceInfo>]) -> Vec<Write> {
    if let Some(patch) = patch(service) {
        return vec![Write::Service(service.name.clone(), patch)];
    }
    // Without a selector Kubernetes stops updating the slices and the Endpoints
    // object, but it deletes neither, and it starts to mirror the latter.
    let stale = slices.iter().filter(|slice| matches!(slice.manager, Manager::Selector | Manager::Mirror));
    let mut writes: Vec<_> = stale.map(|slice| Write::DeleteSlice(slice.name.clone())).collect();
    if !writes.is_empty() {
        writes.insert(0, Write::DeleteEndpoints(service.name.clone()));
    }
    writes
}

/// Removes our label and annotation, and gives the Service this selector.
pub(super) fn restore(service: &ServiceInfo, selector: &Labels) -> Write {
    Write::Service(service.name.clone(), restoring_patch(service, selector))
}

pub(super) fn restoring_patch(service: &ServiceInfo, selector: &Labels) -> Value {
    json!({
        "metadata": {
            "resourceVersion": service.version,
            "labels": {ADOPTED_LABEL: null},
            "annotations": {SELECTOR_ANNOTATION: null},
        },
        "spec": {"selector": selector},
    })
}
