//! What the workspace's programs need of this crate beyond its public API. It may change in any release.

pub use crate::controller::start::start as start_controller;
pub use crate::controller::uninstall::await_release;
pub use crate::ingress::publish::start as publish_routes;
pub use crate::knative::activator::start::{Platform as KnativeActivator, start as start_knative_activator};
pub use crate::knative::autoscaler::start::{Platform as KnativeAutoscaler, start as start_knative_autoscaler};
pub use crate::publish::{Reader, start as publish_snapshots};

/// Resolves the `spec` of a ScaledService, or names its first invalid field.
pub fn service_spec(spec: serde_json::Value) -> Result<policy::internal::ServiceSpec, String> {
    let spec = spec.try_into().map_err(|error| format!("{error}"))?;
    let settings = crate::api::Settings::new(&spec, crate::api::AppAddress::Pod);
    settings.invalid.map_or(Ok(settings.revision), |invalid| Err(invalid.to_string()))
}
