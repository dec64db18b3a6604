//! Keeps the annotation that a backup needs current. No I/O.

use super::plan::{Plan, Write};
use super::unbound::Object;
use kube::ResourceExt;
use kube_api::resource::record::Record;
use kube_checks::inputs::Inputs;
use kube_checks::record;
use kube_checks::resolution::Resolution;

/// The step of a steady phase.
pub(super) fn plan(inputs: &Inputs<'_>, resolution: &Resolution) -> Plan<Object> {
    let binding = inputs.scaled.status.binding.as_ref();
    let replicas = binding.and_then(|binding| resolution.replicas_of(binding));
    let Some(record) = due(inputs, replicas.unwrap_or(inputs.pods.live().count() as i64)) else {
        return Plan::default().ends_in(Object::Unchanged);
    };
    let mut patch = record.patch();
    patch["metadata"]["resourceVersion"] = inputs.object.resource_version().into();
    Plan::of(vec![Write::Metadata(patch)]).ends_in(Object::Changed)
}

/// The record that has yet to be stored. `current` is the workload's replicas.
pub(super) fn due(inputs: &Inputs<'_>, current: i64) -> Option<Record> {
    let scaled = inputs.scaled;
    let stored = Record::of(inputs.object);
    let is_needed = stored.is_some() || scaled.awaits_migration || scaled.status.binding.is_some();
    let next = record::next(inputs, scaled.status.binding.as_ref(), current);
    (is_needed && stored.as_ref() != Some(&next)).then_some(next)
}
