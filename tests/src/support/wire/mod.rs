//! Clients and apps that give a test control over every byte or frame.

pub mod dual;
pub mod frames;
pub mod h1;
pub mod h2c;
pub mod mortal;

use std::time::Duration;

/// How long one exchange may take before it is given up.
pub const PATIENCE: Duration = Duration::from_secs(20);
