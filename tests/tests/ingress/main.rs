//! The activator program as an ingress, on the file platform.

mod auth;
mod bypass;
mod client;
mod edge;
mod floods;
mod guards;
mod logins;
mod memory;
mod nginx;
mod paths;
mod patterns;
mod reload;
mod routing;
mod stalls;
mod sticky;
mod support;
mod tls;
mod unchanged;
mod wake_rules;
