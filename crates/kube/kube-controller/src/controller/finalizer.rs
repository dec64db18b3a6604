//! Our finalizer, which keeps a deleted ScaledService until all that it has taken over is handed back.

use super::plan::Write;
use kube::ResourceExt;
use kube_api::names::FINALIZER;
use kube_api::resource::record::Record;
use kube_api::resource::spec::ScaledService;
use serde_json::{Value, json};

pub(super) fn has_finalizer(object: &impl ResourceExt) -> bool {
    object.finalizers().iter().any(|finalizer| finalizer == FINALIZER)
}

pub(super) fn set_finalizer(object: &ScaledService, present: bool) -> Write {
    Write::Metadata(patch(object, present))
}

/// Stores the record in the same write, because a finalizer without one marks an object of an earlier release.
pub(super) fn set_finalizer_and_record(object: &ScaledService, present: bool, record: &Record) -> Write {
    let mut both = patch(object, present);
    json_patch::merge(&mut both, &record.patch());
    Write::Metadata(both)
}

fn patch(object: &ScaledService, present: bool) -> Value {
    let others = object.finalizers().iter().map(String::as_str).filter(|finalizer| *finalizer != FINALIZER);
    let finalizers: Vec<&str> = others.chain(present.then_some(FINALIZER)).collect();
    json!({"metadata": {"resourceVersion": object.resource_version(), "finalizers": finalizers}})
}
