//! Our finalizer, which keeps a deleted ScaledService until all that it has taken over is handed back.

use super::plan::Write;
use kube::ResourceExt;
use kube_api::names::FINALIZER;
use kube_api::resource::spec::ScaledService;
use serde_json::json;

pub(super) fn has_finalizer(object: &impl ResourceExt) -> bool {
    object.finalizers().iter().any(|finalizer| finalizer == FINALIZER)
}

pub(super) fn set_finalizer(object: &ScaledService, present: bool) -> Write {
    let others = object.finalizers().iter().map(String::as_str).filter(|finalizer| *finalizer != FINALIZER);
    let finalizers: Vec<&str> = others.chain(present.then_some(FINALIZER)).collect();
    Write::Finalizers(json!({"metadata": {"resourceVersion": object.resource_version(), "finalizers": finalizers}}))
}
