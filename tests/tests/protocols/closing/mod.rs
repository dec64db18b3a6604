//! Connections that close under requests, at the app and in a drain, with latency on every hop.

mod app;
mod client;
mod drains;
mod generated;
mod idle;
mod proxy;
mod retries;

use std::time::Duration;

const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}
