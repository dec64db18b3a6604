//! The algorithm of Kubernetes' Horizontal Pod Autoscaler, as of 1.37.
//!
//! [`Controller::sync`] computes the workload's pod count in four steps:
//!
//! 1. Each [`Metric`] proposes a count ([`propose`]).
//! 2. The highest proposal wins ([`highest`]).
//! 3. Recent proposals stabilise the count ([`Recommendations`]).
//! 4. The [`Behavior`] limits how fast the count changes ([`ScaleEvents`]).
//!
//! Quantities are in thousandths, as in Kubernetes: 500 is half a core, and 1000 is one byte or one
//! queued message.

mod behavior;
mod controller;
mod limits;
mod metrics;
mod pods;
mod replicas;
mod stabilize;

pub use behavior::{Behavior, Policy, PolicyKind, Rules, Select};
pub use controller::{Controller, Recommendation, Spec, Synced};
pub use limits::{Limit, Limited, ScaleEvent, ScaleEvents, doubling_limit, limit_by_doubling};
pub use metrics::{Highest, Metric, Proposal, ResourceTarget, TotalTarget, highest};
pub use pods::{
    Container, ContainerKind, ContainerUsage, Phase, Pod, PodMetrics, Quantities, Readiness, Resource, Sample, Samples,
};
pub(crate) use replicas::lacks_samples;
pub use replicas::propose;
pub use stabilize::Recommendations;

use std::time::Duration;

/// The controller's settings, which in Kubernetes are flags of the controller manager.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Settings {
    /// How far above 1 the ratio of usage to target may be without scaling up.
    pub tolerance_up: f64,
    /// How far below 1 that ratio may be without scaling down.
    pub tolerance_down: f64,
    /// The scale-down stabilisation window, unless a [`Behavior`] sets one.
    pub downscale_window: Duration,
    /// The period after a pod's start in which a CPU sample counts only if the pod was ready throughout the sample.
    pub cpu_initialization: Duration,
    /// The period after a pod's start in which its readiness settles. A pod that has been unready ever since this
    /// period counts as never having been ready.
    pub initial_readiness_delay: Duration,
}

impl Settings {
    /// Kubernetes' defaults.
    pub const KUBERNETES: Settings = Settings {
        tolerance_up: 0.1,
        tolerance_down: 0.1,
        downscale_window: Duration::from_secs(300),
        cpu_initialization: Duration::from_secs(300),
        initial_readiness_delay: Duration::from_secs(30),
    };

    /// Returns whether a ratio of usage to target is close enough to 1 to keep the count.
    fn tolerates(&self, ratio: f64) -> bool {
        // Comparing `|1 - ratio|` with a tolerance of 0.1 would exclude a ratio of 1.1, because of rounding.
        1.0 - self.tolerance_down <= ratio && ratio <= 1.0 + self.tolerance_up
    }
}
