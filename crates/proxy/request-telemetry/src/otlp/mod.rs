//! OTLP export over HTTP/1.1 or gRPC, without the SDK. Failures are counted and logged once, and
//! never delay a request.

mod connection;
mod export;
mod grpc;
mod http;
mod messages;
mod metrics;
mod spans;

#[cfg(test)]
mod tests;

pub(crate) use export::{Exporter, Signal};
