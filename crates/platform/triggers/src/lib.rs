//! Reads event sources that are configured like KEDA's triggers.
//!
//! A [`Config`] is what the user wrote. [`Config::spec`] validates it for the autoscaler, and a
//! [`Poller`] produces the readings. [`Credentials`] come from the caller.

mod config;
mod credentials;
mod failure;
mod fields;
pub mod network;
mod plan;
pub mod poller;
mod sources;
mod trigger;

pub use config::{Behavior, Config, Fallback};
pub use credentials::{Authentication, Credentials, Lookup};
pub use poller::Poller;
pub use sources::cron::Window;
pub use trigger::{AuthenticationRef, Invalid, Trigger};

/// The client and server of KEDA's `ExternalScaler` service.
pub mod grpc {
    include!("generated/externalscaler.rs");
}
