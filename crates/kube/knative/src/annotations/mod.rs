//! A revision's autoscaling annotations: their names ([`keys`]), validation ([`admit()`]), and
//! merging with the cluster's defaults ([`resolve()`]).

mod admit;
pub mod keys;
mod read;
mod resolve;
pub mod without_cluster;

pub use admit::{Refusal, admit};
pub use resolve::{Reachability, RequestedScaling, Resolved, resolve};

use std::collections::BTreeMap;

pub type Annotations = BTreeMap<String, String>;

pub mod class {
    /// Knative Pod Autoscaler: scaled by us.
    pub const KPA: &str = "kpa.autoscaling.knative.dev";
    /// Scaled by Kubernetes.
    pub const HPA: &str = "hpa.autoscaling.knative.dev";
    /// The suffix reserved for Knative's own classes.
    pub(super) const OURS: &str = ".knative.dev";
}

pub mod metric {
    /// Requests in progress.
    pub(crate) const CONCURRENCY: &str = "concurrency";
    /// Requests per second.
    pub(crate) const RPS: &str = "rps";
    /// CPU time; scaled by Kubernetes.
    pub const CPU: &str = "cpu";
    /// Memory; scaled by Kubernetes.
    pub const MEMORY: &str = "memory";
}

/// Values of `metric-aggregation-algorithm`.
pub mod algorithm {
    /// Equal weights. Unknown values also mean this.
    pub(crate) const LINEAR: &str = "linear";
    /// Newer seconds weigh more.
    pub const WEIGHTED: &str = "weighted-exponential";
    /// The legacy spelling of [`WEIGHTED`].
    pub const WEIGHTED_OLD: &str = "weightedExponential";
}
