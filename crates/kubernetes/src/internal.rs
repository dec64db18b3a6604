//! What the workspace's programs need of this crate beyond its public API. It may change in any release.

pub use crate::controller::start::start as start_controller;
pub use crate::ingress::publish::start as publish_routes;
pub use crate::knative::activator::start::{Platform as KnativeActivator, start as start_knative_activator};
pub use crate::knative::autoscaler::start::{Platform as KnativeAutoscaler, start as start_knative_autoscaler};
pub use crate::publish::{Reader, start as publish_snapshots};
