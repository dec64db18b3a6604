//! Load reports, and the two transports that carry them to the autoscaler.

pub mod grpc;
pub(crate) mod repeat;
pub(crate) mod report;
pub(crate) mod tracked;
pub mod websocket;
