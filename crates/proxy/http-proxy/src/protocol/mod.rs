//! Wire formats: HTTP/1, HTTP/2, gRPC and WebSocket.

pub mod cause;
pub mod grpc;
pub mod h1;
pub mod http2;
pub mod websocket;
