//! The released way to make a response body.

use crate::body::deadline::Deadlines;
use crate::body::rpc::RpcStream;
use crate::body::{Body, Guard};
use crate::client::Received;

/// Where a response comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    App {
        /// A gRPC response, whose trailers can report a timeout.
        grpc: bool,
    },
    /// A sidecar, which has already sanitized it.
    Pod,
}

impl Body {
    /// A streaming response body. Its connection and `guard` are released at the last byte or on a
    /// timeout.
    pub fn carried(received: Received, origin: Origin, deadlines: Deadlines, guard: Guard) -> Body {
        let rpc = matches!(origin, Origin::App { grpc: true }).then(RpcStream::grpc);
        Body::response(received, origin != Origin::Pod, rpc, deadlines, guard)
    }
}
