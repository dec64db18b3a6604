//! The autoscaler and the links that bring it stats.

mod file_platform;
mod hung_activator;
mod keda;
mod program;
mod record;
mod scrape;
mod state;
mod stats_grpc;
mod stats_websocket;
mod support;
mod wake_rate;
mod why;
