//! What both servers watch in a cluster. It writes only the status of Knative's Ingresses.
//!
//! | job | module |
//! | --- | --- |
//! | ScaledServices and pods | [`cluster`] |
//! | snapshots of them | [`publish`], [`view`], [`startup`], `holds`, [`doze`] |
//! | routes for the activator | [`routing`] |
//! | translating routes on another thread | [`blocking`] |
//! | service account tokens | [`auth`] |
//! | readiness announced by sidecars | [`announce`] |
//! | triggers and resource usage | [`signals`] |
//! | running in Knative's Deployments | [`mod@knative`] |

pub mod announce;
pub mod auth;
pub mod blocking;
pub mod cluster;
pub mod doze;
pub mod holds;
pub mod knative;
pub mod node;
pub mod publish;
pub mod routing;
pub mod signals;
pub mod startup;
pub mod view;
