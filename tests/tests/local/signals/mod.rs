//! Scaling on CPU, memory and triggers, against real event sources.

mod external;
mod http;
mod prometheus;
mod redis;
mod resources;
mod servers;
mod support;
mod usage_errors;
