//! What the controller remembers of a service between passes.

use k8s_openapi::jiff::Timestamp;
use policy::internal::Order;
use std::time::Instant;

#[derive(Clone, Default)]
pub(super) struct Progress {
    /// The latest order; earlier ones no longer matter.
    pub(super) order: Option<Order>,
    /// Since when the Service has led to the activators alone.
    pub(super) proxied_since: Option<Instant>,
    /// The activator ports that it was last routed with.
    pub(super) ports: Vec<u16>,
    /// Since when the workload is being restored.
    pub(super) releasing_since: Option<Instant>,
    /// Since when the Service has led to the restored pods alone.
    pub(super) released_since: Option<Instant>,
    /// The replicas that the workload last had as we wanted them.
    pub(super) settled_at: Option<i64>,
    /// Since when it has had fewer pods than replicas.
    pub(super) lacking_since: Option<Timestamp>,
    /// Since when an app has served beside a sidecar that is not ready.
    pub(super) stuck_since: Option<Instant>,
}
