//! Keeps a saved selector from outliving the labels that it names. No I/O.
//!
//! Its owner cannot see it, and may have left it out of the manifest or removed a key by a patch that changed nothing.

use super::adopt;
use super::plan::Write;
use kube_api::resource::Labels;
use kube_state::inputs::Inputs;
use kube_state::objects::ServiceInfo;

/// The selector that the Service's owner means, with the labels that the pod template has changed since.
pub(super) fn current(inputs: &Inputs<'_>, service: &ServiceInfo) -> Option<Labels> {
    followed(inputs, service).or_else(|| service.meant_selector.clone())
}

/// `None` unless the saved selector is due to change.
fn followed(inputs: &Inputs<'_>, service: &ServiceInfo) -> Option<Labels> {
    let template = &inputs.workload.info.as_ref()?.labels;
    let shared = inputs.scaled.status.template_labels.as_ref()?;
    let saved = service.saved_selector.as_ref()?;
    // Kubernetes would keep sending to the pods that still have the old labels, and to no others.
    let is_in_use =
        inputs.services.is_shared || inputs.pods.all.iter().any(|pod| pod.is_serving() && service.selects(&pod.labels));
    if service.selector().is_some() || is_in_use {
        return None;
    }
    let follow = |(key, value): (&String, &String)| {
        let Some(earlier) = shared.get(key) else { return Some((key.clone(), value.clone())) };
        let new = template.get(key)?;
        Some((key.clone(), if value == earlier { new } else { value }.clone()))
    };
    let mut selector: Labels = saved.iter().filter_map(follow).collect();
    if selector.is_empty() {
        selector = inputs.scaled.match_labels();
    }
    (selector != *saved && !selector.is_empty()).then_some(selector)
}

pub(super) fn writes(inputs: &Inputs<'_>) -> impl Iterator<Item = Write> {
    inputs.services.bound.iter().filter_map(|service| {
        let selector = followed(inputs, &service.info)?;
        Some(Write::Service(service.info.name.clone(), adopt::save(&service.info, &selector)))
    })
}

/// For the status: what the template has had for the keys of the selectors. A key that it has never had,
/// such as that of `role: primary`, is not among them.
pub(super) fn template_labels(inputs: &Inputs<'_>) -> Option<Labels> {
    let template = &inputs.workload.info.as_ref()?.labels;
    let stored = inputs.scaled.status.template_labels.as_ref();
    let mut labels = Labels::new();
    for (key, value) in inputs.services.bound.iter().filter_map(|it| it.info.meant_selector.as_ref()).flatten() {
        let earlier = stored.and_then(|stored| stored.get(key));
        // The earlier value stays until the selector has followed.
        let known = if earlier == Some(value) { earlier } else { template.get(key).or(earlier) };
        labels.extend(known.map(|known| (key.clone(), known.clone())));
    }
    (!labels.is_empty()).then_some(labels)
}
