//! The Kubernetes platform.
//!
//! | job | module | runs in |
//! | --- | --- | --- |
//! | the `ScaledService` resource | [`api`] | |
//! | watched objects | [`cluster`] | both |
//! | snapshots of them | `publish` | both |
//! | routes from Ingress and the Gateway API | [`ingress`] | both |
//! | service account tokens | [`auth`] | both |
//! | readiness announced by sidecars | [`announce`] | activator |
//! | replicas, EndpointSlices and status from orders | [`controller`] | autoscaler |
//! | what ingresses, load balancers and meshes need | `vendors` | autoscaler |
//! | leader election | `lease` | autoscaler |
//! | waiting for dependencies | `startup` | both |
//! | pods and people that keep a service awake | `holds` | autoscaler |
//! | triggers and resource usage | [`signals`] | autoscaler |
//! | sidecar injection | [`inject`] | autoscaler, CLI |
//! | running in Knative's Deployments | [`mod@knative`] | both |
//! | port forwarding to the admin port | [`forward`] | CLI |

pub mod announce;
pub mod api;
pub mod auth;
pub mod cluster;
pub mod controller;
mod doze;
pub mod forward;
mod hash;
mod holds;
pub mod ingress;
pub mod inject;
#[doc(hidden)]
pub mod internal;
pub mod knative;
mod lease;
pub mod names;
mod publish;
mod released;
pub mod signals;
mod startup;
mod vendors;
mod view;

pub use released::snapshots;
