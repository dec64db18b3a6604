//! HTTP/1, HTTP/2, WebSocket and gRPC through the sidecar, with and without an activator.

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
mod streaming;
mod support;
