//! Wire formats: HTTP/1, HTTP/2, gRPC and WebSocket.

pub mod grpc;
pub mod h1;
pub mod http2;
#[cfg(feature = "hyper-http1")]
pub(crate) mod hyper1;
pub mod websocket;
