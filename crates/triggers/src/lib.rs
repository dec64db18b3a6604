//! Reads event sources that are configured like KEDA's triggers.
//!
//! A [`Config`] is what the user wrote. [`Config::spec`] validates it for the autoscaler, and a
//! [`Poller`] produces the readings. [`Credentials`] come from the caller.

mod config;
mod credentials;
mod failure;
mod fields;
mod network;
mod plan;
mod poller;
pub mod quantity;
mod sources;
mod trigger;

pub use config::{Behavior, Config, Fallback};
pub use credentials::{Authentication, Credentials, Lookup};
pub use plan::validate;
pub use poller::Poller;
pub use trigger::{AuthenticationRef, Invalid, Trigger};

/// The client and server of KEDA's `ExternalScaler` service.
pub mod grpc {
    include!("generated/externalscaler.rs");
}

/// What the workspace's other crates need of this one beyond its public API. It may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::network::Forbidden;
    pub use crate::poller::run_except;
}
