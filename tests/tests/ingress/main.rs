//! The activator program as an ingress, on the file platform.

mod edge;
mod memory;
mod paths;
mod reload;
mod routing;
mod stalls;
mod support;
mod tls;
mod wake_rules;
