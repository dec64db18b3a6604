//! The released summary of a request's head.

use super::flags::HeaderFlags;
use super::target::host_of;
use crate::message::fields::Fields;
use crate::message::head::{self, Probe, bare_host};
use crate::message::headers::{self, OFFER};
use crate::message::name::Name;
use crate::message::request::RequestHead;
use http::{HeaderValue, Method, request};
use std::net::SocketAddr;

/// What a proxy needs to know about a request before it forwards it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head {
    /// A probe, if it is one.
    pub probe: Option<Probe>,
    /// True for what Knative's sidecar treats as a kubelet probe.
    pub kubelet_probe: bool,
    /// True when it came through an activator.
    pub proxied: bool,
    /// The nonce of an offer: serve at once, or hand back.
    pub offer: Option<HeaderValue>,
    /// The client requests a protocol upgrade, such as WebSocket.
    pub upgrade: bool,
    /// The lower-case host without its port. Empty if absent, and at a sidecar, which does not use it.
    pub host: String,
    /// Whether a retry is safe: see [`is_idempotent`].
    pub idempotent: bool,
}

impl Head {
    /// Reads a head for a sidecar. With `by_agent`, a prober's user agent alone makes it a probe.
    pub fn at_sidecar(parts: &request::Parts, _: HeaderFlags, by_agent: bool) -> Head {
        Head::with(parts, |fields| Probe::at_sidecar(fields, by_agent))
    }

    /// Reads a head. Headers of untrusted peers must have been removed before.
    pub fn read(parts: &request::Parts) -> Head {
        let host = host_of(parts);
        let host = bare_host(host.as_ref().and_then(|host| host.to_str().ok()).unwrap_or("")).into_owned();
        Head { host, ..Head::with(parts, probe) }
    }

    /// Reads everything but the host.
    fn with(parts: &request::Parts, probe: impl FnOnce(&Fields) -> Option<Probe>) -> Head {
        let head = RequestHead::from(parts);
        Head {
            probe: probe(&head),
            kubelet_probe: head::is_kubelet_probe(&head),
            proxied: head::is_proxied(&head),
            offer: parts.headers.get(OFFER).cloned(),
            upgrade: parts.method == Method::CONNECT || headers::upgrade_protocol(&head).is_some(),
            host: String::new(),
            idempotent: head.is_idempotent(),
        }
    }
}

fn probe(fields: &Fields) -> Option<Probe> {
    // The header is required. The public listener removes it, so a client cannot pose as a prober by its user agent.
    match fields.get(Name::NetworkProbe)? {
        b"probe" => Some(Probe::Ingress { hash: head::probe_hash(fields) }),
        b"activator" => Some(Probe::Activator),
        _ => Probe::at_sidecar(fields, false),
    }
}

/// True for an idempotent method or, as in Go, a request with an idempotency key.
pub fn is_idempotent(parts: &request::Parts) -> bool {
    RequestHead::from(parts).is_idempotent()
}

/// The address in the `Host` of a scrape that Prometheus sends to an address from a Service's endpoints. `flags` must
/// be from before untrusted headers were removed.
pub fn discovered_target(parts: &request::Parts, flags: HeaderFlags) -> Option<SocketAddr> {
    if !flags.have(HeaderFlags::SCRAPE) || flags.have(HeaderFlags::ORIGIN) || parts.method != Method::GET {
        return None;
    }
    host_of(parts)?.to_str().ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    fn head(lines: &[(&str, &str)]) -> Head {
        let request = lines.iter().fold(Request::get("/x"), |request, (name, value)| request.header(*name, *value));
        Head::read(&request.body(()).unwrap().into_parts().0)
    }

    #[test]
    fn only_a_prober_with_the_header_is_a_readiness_probe() {
        let agent = ("user-agent", "Knative-Activator-Probe");
        assert_eq!(head(&[agent, ("k-network-probe", "queue")]).probe, Some(Probe::Readiness));
        assert_eq!(head(&[agent]).probe, None);
        assert_eq!(head(&[("k-network-probe", "queue")]).probe, None);
        let odd = head(&[agent, ("k-network-probe", "x")]).probe;
        assert_eq!(odd, Some(Probe::Unexpected { value: "x".into() }));
    }

    #[test]
    fn a_sidecar_knows_probers_by_their_user_agent_first() {
        let at_sidecar = |lines: &[(&str, &str)], by_agent: bool| {
            let request = lines.iter().fold(Request::get("/x"), |request, (name, value)| request.header(*name, *value));
            let parts = request.body(()).unwrap().into_parts().0;
            Head::at_sidecar(&parts, HeaderFlags::of(&parts.headers), by_agent).probe
        };
        let kubelet = ("user-agent", "kube-probe/1.30");
        let unexpected = |value: &str| Some(Probe::Unexpected { value: value.into() });
        assert_eq!(at_sidecar(&[kubelet, ("k-network-probe", "queue")], true), Some(Probe::Readiness));
        assert_eq!(at_sidecar(&[kubelet], true), unexpected(""));
        assert_eq!(at_sidecar(&[kubelet, ("k-network-probe", "probe")], true), unexpected("probe"));
        assert_eq!(at_sidecar(&[kubelet, ("k-network-probe", "Queue")], true), unexpected("Queue"));
        // Behind an activator, the user agent alone does not make a probe.
        assert_eq!(at_sidecar(&[kubelet], false), None);
        for (agent, kind) in [("Kube-Probe/1", "queue"), ("curl/8", "queue"), ("curl/8", "activator"), ("a", "Probe")] {
            assert_eq!(at_sidecar(&[("user-agent", agent), ("k-network-probe", kind)], true), None);
        }
        let ingress = Some(Probe::Ingress { hash: Some(HeaderValue::from_static("h")) });
        assert_eq!(at_sidecar(&[("k-network-probe", "probe"), ("k-network-hash", "h")], true), ingress);
    }

    #[test]
    fn the_kubelets_mark_is_its_user_agent_or_its_header() {
        assert!(head(&[("user-agent", "kube-probe/1")]).kubelet_probe);
        assert!(head(&[("k-kubelet-probe", "x")]).kubelet_probe);
        assert!(!head(&[("k-kubelet-probe", ""), ("user-agent", "Knative-Activator-Probe")]).kubelet_probe);
    }

    #[test]
    fn the_host_is_compared_without_case_and_port() {
        for (given, host) in
            [("Shop.Example:8080", "shop.example"), ("[::1]:80", "[::1]"), ("[::1]", "[::1]"), ("a", "a")]
        {
            assert_eq!(head(&[("host", given)]).host, host);
        }
    }
}
