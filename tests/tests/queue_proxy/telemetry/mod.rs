//! The sidecar binary among its neighbours: older Knative controllers,
//! collectors, Prometheus and probed apps.

mod export;
mod metrics;
mod parity;
mod probes;
mod request_log;
mod settings;
mod signals;
mod support;
