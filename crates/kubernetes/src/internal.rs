//! What the workspace's programs need of this crate beyond its public API. It may change in any release.

pub use crate::api::spec::{ScaledService, Spec as ScaledServiceSpec};
pub use crate::api::status::Status as ScaledServiceStatus;
pub use crate::cluster::activators::await_unlisted;
pub use crate::controller::options::Options as ControllerOptions;
pub use crate::controller::start::start as start_controller;
pub use crate::controller::uninstall::await_release;
pub use crate::controller::verdict::{Success as RolloutSuccess, await_verdict};
pub use crate::controller::wake::wake;
pub use crate::doze::agent::{Options as DozeAgentOptions, run as run_doze_agent};
pub use crate::ingress::check::{
    Report as IngressReport, check as check_ingresses, http_port as ingress_http_port, is_ingress,
};
pub use crate::ingress::forbidden::auth_server_refusal;
pub use crate::ingress::options::Options as IngressOptions;
pub use crate::ingress::publish::start as publish_routes;
pub use crate::knative::activator::start::{Platform as KnativeActivator, start as start_knative_activator};
pub use crate::knative::autoscaler::start::{Platform as KnativeAutoscaler, start as start_knative_autoscaler};
pub use crate::publish::{Reader, start as publish_snapshots};
