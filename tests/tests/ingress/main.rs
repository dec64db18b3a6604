//! The activator program as an ingress, on the file platform.

mod auth;
mod edge;
mod guards;
mod memory;
mod paths;
mod patterns;
mod reload;
mod routing;
mod stalls;
mod support;
mod tls;
mod wake_rules;
