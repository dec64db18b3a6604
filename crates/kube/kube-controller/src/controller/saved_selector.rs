//! Updates a Service's saved selector when the pod template changes the labels that it names. No I/O.
//!
//! The adoption moves a Service's selector into an annotation. The Service's owner may overlook this *saved* selector,
//! and fail to change it with the template. The status therefore records the template's labels, and the selector
//! follows once no pod with the old ones serves.

use super::adopt;
use super::plan::Write;
use kube_api::resource::Labels;
use kube_checks::inputs::Inputs;
use kube_checks::objects::ServiceInfo;

/// The selector that the Service's owner intends, including an update that is due but not saved yet.
/// `meant_selector` is the live selector, the saved one, or the saved one with a live patch.
pub(super) fn current(inputs: &Inputs<'_>, service: &ServiceInfo) -> Option<Labels> {
    due_update(inputs, service).or_else(|| service.meant_selector.clone())
}

/// Returns the saved selector with the template's new labels, or `None` unless it is due to change.
fn due_update(inputs: &Inputs<'_>, service: &ServiceInfo) -> Option<Labels> {
    let new_labels = &inputs.workload.info.as_ref()?.labels;
    // These are only the labels that a selector names, as `template_labels` has recorded them.
    let old_labels = inputs.scaled.status.template_labels.as_ref()?;
    let saved = service.saved_selector.as_ref()?;
    let has_live_selector = service.selector().is_some();
    let selects_another_workload = inputs.services.is_shared;
    // The update waits while a serving pod matches. Without the adoption, only such pods would get requests.
    let selects_serving_pod = inputs.pods.all.iter().any(|pod| pod.is_serving() && service.selects(&pod.labels));
    if has_live_selector || selects_serving_pod || selects_another_workload {
        return None;
    }
    let mut selector = saved.clone();
    for (key, old_value) in old_labels {
        let Some(new_value) = new_labels.get(key) else {
            // The template has dropped this label, so no value of it would select a new pod.
            selector.remove(key);
            continue;
        };
        // Any other value did not come from the template, and so stays.
        if saved.get(key) == Some(old_value) {
            selector.insert(key.clone(), new_value.clone());
        }
    }
    // If the template has dropped every label that the selector named, the workload's own selector stands in.
    if selector.is_empty() {
        selector = inputs.scaled.match_labels();
    }
    (selector != *saved && !selector.is_empty()).then_some(selector)
}

pub(super) fn writes(inputs: &Inputs<'_>) -> impl Iterator<Item = Write> {
    inputs.services.bound.iter().filter_map(|service| {
        let selector = due_update(inputs, &service.info)?;
        Some(Write::Service(service.info.name.clone(), adopt::save(&service.info, &selector)))
    })
}

/// Returns the template's labels that a selector names, for the status. A key that the template has never had, such as
/// that of an operator's `role: primary`, is not among them.
pub(super) fn template_labels(inputs: &Inputs<'_>) -> Option<Labels> {
    let new_labels = &inputs.workload.info.as_ref()?.labels;
    let old_labels = inputs.scaled.status.template_labels.as_ref();
    let selectors = inputs.services.bound.iter().filter_map(|service| service.info.meant_selector.as_ref());
    let mut labels = Labels::new();
    for (key, selected_value) in selectors.flatten() {
        let old_value = old_labels.and_then(|labels| labels.get(key));
        // The old value stays while the selector still names it, and also if the template has dropped the key.
        let selects_old_value = old_value == Some(selected_value);
        let value = if selects_old_value { old_value } else { new_labels.get(key).or(old_value) };
        if let Some(value) = value {
            labels.insert(key.clone(), value.clone());
        }
    }
    (!labels.is_empty()).then_some(labels)
}
