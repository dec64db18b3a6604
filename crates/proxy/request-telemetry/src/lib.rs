//! Metrics, traces and the request log of both proxies. When off, they cost one branch.
//!
//! `main` calls [`Config::parse`], [`Sending::start`] and finally [`Sending::end`]. The request
//! path calls:
//!
//! ```text
//! let mut telemetry = observer.begin(&facts); // before the head is rewritten
//! telemetry.proxied();                        // admitted
//! telemetry.queued();                         // only with a concurrency limit
//! telemetry.at_app(&mut parts.headers, now);  // sent upstream
//! let body = telemetry.reads(body);           // counts request bytes
//! telemetry.answered(status);                 // response head received
//! telemetry.passes_on(response)               // finishes with the last byte
//! ```
//!
//! An activator also records the revision (`is_for`), each attempt (`at_pod`, `tried`) and cold
//! starts (`stages`). Refused requests finish with `answers`, and appear only in `http.server.*`.
//! Dropping a [`RequestTelemetry`] records a client disconnect.

mod arrival;
mod bodies;
pub mod component;
pub mod config;
pub mod go_text;
pub mod go_time;
pub mod identity;
pub mod metrics;
pub mod observer;
mod otlp;
pub mod request;
pub mod request_log;
mod sending;
pub mod trace;

#[cfg(test)]
mod tests;

pub use arrival::Arrival;
pub use component::Component;
pub use config::Config;
pub use identity::Identity;
pub use observer::{Observer, Setup, Unmet};
pub use request::{End, RequestTelemetry};
pub use sending::Sending;
