//! The released paths below `server`.

pub mod downstream {
    pub use http_proxy::server::downstream::Downstream;
}

pub mod graceful_close {
    pub use http_proxy::server::graceful_close::{GracefulClose, Leave};
}

pub mod grpc_status {
    pub use http_proxy::message::grpc_status::code;
    pub use http_proxy::released::body::as_grpc as instead_of;
    pub use http_proxy::released::headers::is_call;
    pub use http_proxy::released::with_reason::trailers;
}

pub mod probe {
    pub use http_proxy::server::probe::ingress;
}

pub mod refusal {
    pub use http_proxy::server::refusal::Refusal;
}

pub mod refuse {
    pub use http_proxy::released::refuse::Refusal;
}

pub mod serve {
    pub use crate::released::service::{Service, serve};
    pub use http_proxy::released::service::{HttpService, serve_port};
    pub use http_proxy::server::serve::{Port, Settings};
}

pub mod side {
    pub use http_proxy::server::side::{not_found, serve};
}

pub mod tunnel {
    pub use http_proxy::released::tunnel::{open, open_expecting};
    pub use http_proxy::server::tunnel::{LAST_WORDS, Limits, TunnelOptions, join};
}

pub mod worker {
    pub use http_proxy::server::worker::{ConnectionCount, Worker, Workers};
}
