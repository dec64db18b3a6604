//! What the controller must know of a ScaledService even without its status, which a backup leaves out.

use super::spec::{GoDuration, REPLICAS_MAX, ScaledService, Spec, TargetRef};
use super::status::CURRENT_DEFAULTS;
use crate::client::appliers;
use crate::names::{FINALIZER, LAST_APPLIED_ANNOTATION, RECORD_ANNOTATION};
use kube::ResourceExt;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub const MAX_SCALE: &str = "maxScale";
const WINDOW: &str = "window";
const SCALE_DOWN_DELAY: &str = "scaleDownDelay";
const RETENTION: &str = "retention";

/// The value of [`RECORD_ANNOTATION`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Record {
    /// The name of the workload that the next two fields describe. A copy of the object may name another.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub workload: String,
    /// Its members, or else its replicas at the adoption.
    pub replicas: u32,
    /// The maximum of the HPA that has scaled it. KEDA writes one for each ScaledObject.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_replicas: Option<i32>,
    /// The fields of `spec.scaling` whose values the API server has filled in, as it did up to release 0.7.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unwritten: BTreeSet<String>,
}

/// A ScaledService's spec as its owner means it.
pub struct Meant {
    pub spec: Spec,
    /// Without the fields that the owner has written since.
    pub record: Record,
    /// The object is from before release 0.8, and has no record yet.
    pub awaits_migration: bool,
}

impl Record {
    pub fn of(object: &ScaledService) -> Option<Record> {
        serde_json::from_str(object.annotations().get(RECORD_ANNOTATION)?).ok()
    }

    /// Zero for another workload.
    pub fn replicas_of(&self, target: &TargetRef) -> i64 {
        if self.workload == target.name { self.replicas.min(REPLICAS_MAX).into() } else { 0 }
    }

    pub fn max_replicas_of(&self, target: &TargetRef) -> Option<i32> {
        self.max_replicas.filter(|maximum| self.workload == target.name && *maximum > 0)
    }

    /// The merge patch that stores it.
    pub fn patch(&self) -> Value {
        json!({"metadata": {"annotations": {RECORD_ANNOTATION: json!(self).to_string()}}})
    }
}

impl Meant {
    pub fn of(object: &ScaledService) -> Meant {
        let stored = Record::of(object);
        let awaits_migration = stored.is_none() && is_from_earlier_release(object);
        let mut record = stored.unwrap_or_default();
        if awaits_migration || !record.unwritten.is_empty() {
            let is_known = |field: &&str| awaits_migration || record.unwritten.contains(*field);
            record.unwritten = undeclared_defaults(object).filter(is_known).map(str::to_owned).collect();
        }

        let mut spec = object.spec.clone();
        let is_keda = spec.is_scaled_by_keda();
        let target = &spec.scale_target_ref;
        let scaling = &mut spec.scaling;
        let is_unwritten = |field: &str| record.unwritten.contains(field);
        // The migration may yet find a Deployment scaled out. A StatefulSet must not gain a member meanwhile.
        scaling.max_scale.take_if(|_| is_unwritten(MAX_SCALE) && (!awaits_migration || target.is_stateful()));
        scaling.window.take_if(|_| is_unwritten(WINDOW));
        scaling.scale_down_delay.take_if(|_| is_unwritten(SCALE_DOWN_DELAY));
        scaling.retention.take_if(|_| is_unwritten(RETENTION));
        if !is_keda && let Some(maximum) = record.max_replicas_of(target) {
            scaling.max_scale.get_or_insert(maximum.max(scaling.min_scale).max(scaling.activation_scale));
        }
        Meant { spec, record, awaits_migration }
    }
}

/// For an object without a record. This release stores one together with the finalizer.
fn is_from_earlier_release(object: &ScaledService) -> bool {
    if let Some(status) = &object.status {
        return status.defaults < Some(CURRENT_DEFAULTS);
    }
    // A restored object has never been edited, and yet it has more than its last applied configuration.
    let is_copy = object.metadata.generation == Some(1)
        && object.annotations().contains_key(LAST_APPLIED_ANNOTATION)
        && undeclared_defaults(object).next().is_some();
    is_copy || object.finalizers().iter().any(|finalizer| finalizer == FINALIZER)
}

/// The fields that have the default of earlier releases, and that no manifest is known to have.
fn undeclared_defaults(object: &ScaledService) -> impl Iterator<Item = &'static str> {
    let scaling = &object.spec.scaling;
    let is = |time: &Option<GoDuration>, default: &str| time.as_ref().is_some_and(|time| time.0 == default);
    let fields = [
        (MAX_SCALE, scaling.max_scale == Some(10)),
        (WINDOW, is(&scaling.window, "60s")),
        (SCALE_DOWN_DELAY, is(&scaling.scale_down_delay, "0s")),
        (RETENTION, is(&scaling.retention, "0s")),
    ];
    let last_applied = object.annotations().get(LAST_APPLIED_ANNOTATION);
    let manifest: Value = last_applied.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default();
    let is_declared = move |field: &str| {
        !manifest["spec"]["scaling"][field].is_null() || appliers::applies_scaling(&object.metadata, field)
    };
    fields.into_iter().filter(move |(field, is_default)| *is_default && !is_declared(field)).map(|(field, _)| field)
}
