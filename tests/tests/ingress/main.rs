//! The activator program as an ingress, on the file platform.

mod edge;
mod reload;
mod routing;
mod support;
mod tls;
mod wake_rules;
