//! HTTP/1, HTTP/2, WebSocket and gRPC through the sidecar, with and without an activator.

mod bad_responses;
mod bystanders;
mod closing;
mod connections;
mod detection;
mod early;
mod heads;
mod http2;
mod integrity;
mod interim;
mod logins;
mod overload;
mod parity;
mod reloads;
mod retries;
mod setup;
mod sharing;
mod stream_ends;
mod streaming;
mod support;
mod targets;
mod uploads;
