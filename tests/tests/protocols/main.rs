//! HTTP/1, HTTP/2, WebSocket and gRPC through the sidecar, with and without an activator.

mod bad_responses;
mod bystanders;
mod closing;
mod connections;
mod detection;
mod heads;
mod http2;
mod integrity;
mod logins;
mod overload;
mod parity;
mod retries;
mod setup;
mod stream_ends;
mod streaming;
mod support;
mod uploads;
