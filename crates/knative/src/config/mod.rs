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

pub use autoscaler::{
    AutoscalerConfig, NOT_CONCURRENCY_UTILIZATION, PANIC_WINDOW_PERCENTAGE, TARGET_LOWEST, WINDOW_LONGEST,
    WINDOW_SHORTEST,
};
pub use deployment::progress_deadline;
pub use election::ElectionConfig;
pub use network::MeshConfig;

use std::collections::BTreeMap;

/// What a config map holds.
pub type Data = BTreeMap<String, String>;

/// Why a config map is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigFault {
    /// A value does not read.
    Parse(String),
    /// A value reads, but is not allowed.
    Validate(String),
}

impl ConfigFault {
    /// The sentence.
    pub fn as_str(&self) -> &str {
        match self {
            ConfigFault::Parse(text) | ConfigFault::Validate(text) => text,
        }
    }
}
