//! The settings of the ingress ports.

use http_proxy::message::trust::{Ranges, Trust};
use model::revision::NO_LIMIT;
use runtime::config::env::Env;
use std::time::Duration;

/// How the ingress ports treat their clients.
#[derive(Clone, Debug)]
pub struct IngressSettings {
    /// The peers that may set internal and forwarding headers. By default there are none, unlike on the other
    /// ports.
    pub trust: Trust,
    /// Load balancers whose connections start with a PROXY protocol header.
    pub(crate) proxy_protocol_from: Ranges,
    /// How long a client may take to send a request head.
    pub(crate) header_timeout: Duration,
    /// How long a connection stays open without a request.
    pub(crate) idle_timeout: Duration,
    /// Writes one JSON line per request to standard output.
    pub access_log: bool,
}

impl Default for IngressSettings {
    fn default() -> IngressSettings {
        IngressSettings::read(&mut Env::default())
    }
}

impl IngressSettings {
    /// Reads the variables, and leaves any errors in `env`.
    pub fn read(env: &mut Env) -> IngressSettings {
        let peers = read_trusted_ranges(env, "ZEROSCALE_TRUSTED_PEERS");
        let proxies = read_trusted_ranges(env, "ZEROSCALE_TRUSTED_PROXIES");
        IngressSettings {
            trust: Trust { peers, proxies },
            proxy_protocol_from: env.own("ZEROSCALE_PROXY_PROTOCOL_FROM", str::parse).unwrap_or_else(Ranges::nobody),
            header_timeout: read_timeout(env, "ZEROSCALE_INGRESS_HEADER_TIMEOUT", 10),
            // The default exceeds the 60 s of most cloud load balancers, so that they close idle connections first.
            idle_timeout: read_timeout(env, "ZEROSCALE_INGRESS_IDLE_TIMEOUT", 75),
            // An empty value counts as unset, whereas `flag` would report it as an error.
            access_log: !env.text("ZEROSCALE_ACCESS_LOG").is_empty() && env.flag("ZEROSCALE_ACCESS_LOG"),
        }
    }

    /// Empties each list of trusted ranges that covers everybody, because any client could then choose its address.
    pub(crate) fn without_blanket_trust(mut self) -> IngressSettings {
        for (list, ranges) in [("proxies", &mut self.trust.proxies), ("peers", &mut self.trust.peers)] {
            if ranges.covers_everybody() {
                tracing::warn!(list, "a list of trusted ranges covers every address; the ingress trusts none of them");
                *ranges = Ranges::nobody();
            }
        }
        if self.proxy_protocol_from.covers_everybody() {
            tracing::warn!(
                "any peer may send the PROXY protocol, and so choose its address; admit only the load balancer"
            );
        }
        self
    }
}

/// Reads a list that trusts nobody if it is unset or invalid. [`super::read`] reports an invalid list.
fn read_trusted_ranges(env: &Env, name: &str) -> Ranges {
    env.text(name).parse().unwrap_or_else(|_| Ranges::nobody())
}

/// Reads a timeout. The value zero means no timeout.
fn read_timeout(env: &mut Env, name: &str, default_seconds: u64) -> Duration {
    match env.duration(name) {
        Some(Duration::ZERO) => NO_LIMIT,
        Some(timeout) => timeout,
        None => Duration::from_secs(default_seconds),
    }
}
