//! Apps and clients that use HTTP in less common ways, through the sidecar alone
//! and through an activator in front of it.

mod connections;
mod detection;
mod parity;
mod retries;
mod support;
