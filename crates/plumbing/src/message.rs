//! The released paths below `message`.

pub mod flags {
    pub use http_proxy::released::flags::HeaderFlags;
}

pub mod forwarded {
    pub use http_proxy::released::headers::add_forwarded as add;
}

pub mod head {
    pub use http_proxy::message::head::{Probe, bare_host, without_port};
    pub use http_proxy::released::head::{Head, is_idempotent};
}

pub mod headers {
    pub use http_proxy::message::headers::{
        AWAIT_SLOT, COLD_START, FREE, HANDBACK, KUBELET_PROBE, LEASE, NETWORK_HASH, NETWORK_PROBE, OFFER,
        ORIGINAL_HOST, PASSTHROUGH, PROXY, PROXY_REQUEST, REASON, SERVING_NAMESPACE, SERVING_REVISION,
    };
    pub use http_proxy::released::headers::{
        before_routing, forwarded_for, keep_alive_timeout, marked_to_client, receive, remove_revision,
        strip_hop_by_hop, to_app, to_client, to_pod, trailers_to_client, upgrade_protocol,
    };
}

pub mod reason {
    pub use http_proxy::released::reason::{DashboardReason, LocalReason, Reason};
}

pub mod reason_code {
    pub use http_proxy::message::reason_code::{ReasonCode, ReasonKind};
}

pub mod scrape {
    pub use http_proxy::released::head::discovered_target;
}

pub mod target {
    pub use http_proxy::message::convert::RawTarget as AsItCame;
    pub use http_proxy::released::target::{host_of, in_version, to_app, to_host, to_pod};
}

pub mod trust {
    pub use http_proxy::message::trust::{Ranges, Trust, UNKNOWN_PEER};
}

pub mod view {
    pub use http_proxy::released::view::{Headers, RequestHead};
}
