//! The public paths of release 0.1, kept so that its users compile. Our code does not use them.

pub use crate::admission::{drain, limiter};
pub use crate::body::{incoming, meter};
pub use crate::client::idle;
pub use crate::config::{env, http1};
pub use crate::message::{forwarded, head, headers, target, trust};
pub use crate::net::{fds, listen, tls};
pub use crate::protocol::grpc;
pub use crate::runtime::{alarm, clock, shutdown, signals, wheel};
pub use crate::server::{grpc_status, probe, serve, side, tunnel, worker};
pub use crate::telemetry::{metrics, stats, trace_context};

pub mod conn {
    pub use crate::server::downstream::{Downstream as Caller, *};
}

pub mod deadline {
    pub use crate::body::deadline::{Deadlines as Limits, *};
}

pub mod farewell {
    pub use crate::server::graceful_close::{GracefulClose as Farewell, *};
}

pub mod fault {
    pub use crate::config::errors::{ConfigErrors as Faults, *};
}

pub mod forward {
    pub use crate::client::{SendOptions as Trip, *};
}

pub mod h1 {
    pub use crate::protocol::h1::{FastRequest as Plain, fuzzing as bare, *};
}

pub mod http2 {
    pub use crate::protocol::http2::{fuzzing as bare, *};
}

pub mod marks {
    pub use crate::message::flags::{HeaderFlags as Marks, *};
}

pub mod replay {
    pub use crate::body::replay::{ReplayBody as Kept, *};
}

pub use http_proxy::released::{reason, refuse, socket};

#[doc(hidden)]
pub mod grpc_stream;
pub(crate) mod handler;
pub(crate) mod service;
pub mod websocket;
