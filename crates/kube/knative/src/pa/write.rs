//! The writes that reconciling a PodAutoscaler can produce.

use super::{PaStatus, PodAutoscaler};
use crate::metric::MetricSpec;
use crate::sks::SksSpec;
use serde_json::{Value, json};

/// One API write. Children are named after the PodAutoscaler.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    CreateSks(SksSpec),
    UpdateSks(SksSpec),
    CreateMetric(MetricSpec),
    UpdateMetric(MetricSpec),
    /// Set the replicas in the target's `scale` subresource.
    Scale(u32),
    /// Update the `status` subresource.
    Status(PaStatus),
}

impl Write {
    /// The request body: a new object, a merge patch, or for the scale a JSON patch.
    pub fn body(&self, pa: &PodAutoscaler) -> Value {
        match self {
            Write::CreateSks(spec) => spec.object(&pa.meta),
            Write::UpdateSks(spec) => json!({ "spec": spec.json() }),
            Write::CreateMetric(spec) => spec.object(&pa.meta),
            Write::UpdateMetric(spec) => json!({ "spec": spec.json() }),
            // Unlike `replace`, `add` works whether or not the field exists.
            Write::Scale(pods) => json!([{ "op": "add", "path": "/spec/replicas", "value": pods }]),
            Write::Status(status) => json!({ "status": status.json() }),
        }
    }
}
