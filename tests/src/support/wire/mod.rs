//! Clients and apps that give a test control over every byte or frame.

pub mod dual;
pub mod frames;
pub mod h1;
pub mod h2c;
pub mod tls;

use std::time::Duration;

/// How long one request and its response may take.
pub const EXCHANGE_TIMEOUT: Duration = super::TIMEOUT;
