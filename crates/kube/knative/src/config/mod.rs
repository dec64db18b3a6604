//! Parses the autoscaler's ConfigMaps with Knative's defaults, bounds and error messages.
//!
//! Unknown keys are ignored. One invalid value rejects the whole map, which is fatal at startup and
//! later keeps the previous version.

mod autoscaler;
mod bounds;
mod deployment;
mod election;
mod map;
mod network;

pub use autoscaler::{AutoscalerConfig, NOT_CONCURRENCY_UTILIZATION};
pub(crate) use autoscaler::{PANIC_WINDOW_PERCENTAGE, TARGET_LOWEST, WINDOW_LONGEST, WINDOW_SHORTEST};
pub use deployment::progress_deadline;
pub use election::ElectionConfig;
pub use network::MeshConfig;

use std::collections::BTreeMap;

/// A ConfigMap's `data`.
pub type Data = BTreeMap<String, String>;

/// Why a config map is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigFault {
    /// A value is malformed.
    Parse(String),
    /// A value is out of range.
    Validate(String),
}

impl ConfigFault {
    pub fn as_str(&self) -> &str {
        match self {
            ConfigFault::Parse(text) | ConfigFault::Validate(text) => text,
        }
    }
}
