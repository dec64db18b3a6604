//! The facts about a request head that the proxies decide on.

use crate::message::flags::HeaderFlags;
use crate::message::headers;
use http::header::{self, HeaderMap, HeaderValue};
use http::{Method, request};
use model::compat::Compat;
use policy::admission::retry::{Idempotence, Repeat};
use std::borrow::Cow;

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

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Probe {
    /// Is the pod ready? (`K-Network-Probe: queue` from a prober's user agent)
    Readiness,
    /// Is the path programmed? (`K-Network-Probe: probe`; the hash is echoed)
    Ingress {
        /// The hash to echo. An empty one is the prober's error.
        hash: Option<HeaderValue>,
    },
    /// Are you the activator? (`K-Network-Probe: activator`)
    Activator,
    /// A prober sent an unknown `K-Network-Probe` value.
    Unexpected { value: String },
}

const KUBELET_AGENT: &[u8] = b"kube-probe/";
const PROBER_AGENTS: [&[u8]; 3] = [KUBELET_AGENT, b"Knative-Activator-Probe", b"Knative-Autoscaling-Probe"];

impl Head {
    /// Reads a head for a sidecar. With `by_agent`, a prober's user agent alone makes it a probe.
    /// `marks` must be a superset of the head's flags.
    pub fn at_sidecar(parts: &request::Parts, marks: HeaderFlags, by_agent: bool) -> Head {
        let looks_so = marks.have(HeaderFlags::PROBE) || (by_agent && marks.have(HeaderFlags::AGENT));
        let probe = if looks_so { probe_at_sidecar(&parts.headers, marks, by_agent) } else { None };
        Head { probe, ..Head::marked(parts, marks) }
    }

    /// Reads a head. Headers of untrusted peers must have been removed before
    /// ([`headers::receive`]).
    pub fn read(parts: &request::Parts) -> Head {
        Head { host: host(parts), ..Head::marked(parts, HeaderFlags::of(&parts.headers)) }
    }

    /// Reads everything but the host.
    fn marked(parts: &request::Parts, marks: HeaderFlags) -> Head {
        let fields = &parts.headers;
        let internal = marks.have(HeaderFlags::INTERNAL);
        let asks = |mark| marks.have(mark);
        Head {
            probe: if asks(HeaderFlags::PROBE) { probe(fields) } else { None },
            // The kubelet's user agent or its header.
            kubelet_probe: (asks(HeaderFlags::AGENT) && agent(fields).starts_with(KUBELET_AGENT))
                || (asks(HeaderFlags::PROBE)
                    && fields.get(headers::KUBELET_PROBE).is_some_and(|mark| !mark.is_empty())),
            proxied: internal && fields.get(headers::PROXY_REQUEST).is_some_and(|value| value == "activator"),
            offer: if internal { fields.get(headers::OFFER).cloned() } else { None },
            upgrade: parts.method == Method::CONNECT
                || (asks(HeaderFlags::CONNECTION) && headers::upgrade_protocol(fields).is_some()),
            host: String::new(),
            idempotent: is_idempotent(parts),
        }
    }
}

fn agent(fields: &HeaderMap) -> &[u8] {
    fields.get(header::USER_AGENT).map_or(&b""[..], HeaderValue::as_bytes)
}

fn is_prober(fields: &HeaderMap) -> bool {
    let agent = agent(fields);
    PROBER_AGENTS.iter().any(|name| agent.starts_with(name))
}

/// The probes that a sidecar responds to itself. A prober with a wrong value gets an error; other
/// clients are forwarded.
fn probe_at_sidecar(fields: &HeaderMap, marks: HeaderFlags, by_agent: bool) -> Option<Probe> {
    let field = if marks.have(HeaderFlags::PROBE) { fields.get(headers::NETWORK_PROBE) } else { None };
    let kind = field.map(HeaderValue::as_bytes);
    if is_prober(fields) && (by_agent || kind.is_some()) {
        let kind = kind.unwrap_or_default();
        return Some(match kind {
            b"queue" => Probe::Readiness,
            other => Probe::Unexpected { value: String::from_utf8_lossy(other).into_owned() },
        });
    }
    let ingress = kind == Some(b"probe");
    ingress.then(|| Probe::Ingress { hash: fields.get(headers::NETWORK_HASH).cloned() })
}

fn probe(fields: &HeaderMap) -> Option<Probe> {
    // The header is required. The public listener removes it, so a client cannot pose as a prober by its user agent.
    let kind = fields.get(headers::NETWORK_PROBE)?;
    match (kind.as_bytes(), is_prober(fields)) {
        (b"queue", true) => Some(Probe::Readiness),
        (b"probe", _) => Some(Probe::Ingress { hash: fields.get(headers::NETWORK_HASH).cloned() }),
        (b"activator", _) => Some(Probe::Activator),
        (other, true) => Some(Probe::Unexpected { value: String::from_utf8_lossy(other).into_owned() }),
        (_, false) => None,
    }
}

fn host(parts: &request::Parts) -> String {
    let authority = parts.uri.authority().map(|authority| authority.as_str());
    let field = parts.headers.get(header::HOST).and_then(|value| value.to_str().ok());
    bare_host(authority.or(field).unwrap_or("")).into_owned()
}

/// Normalizes a host for comparison: lower case, without the port.
pub fn bare_host(host: &str) -> Cow<'_, str> {
    let host = without_port(host);
    if host.bytes().any(|byte| byte.is_ascii_uppercase()) { host.to_ascii_lowercase().into() } else { host.into() }
}

/// A host without its port, if it has one.
#[inline]
pub fn without_port(host: &str) -> &str {
    match host.bytes().rposition(|byte| byte == b':') {
        // An IPv6 address has colons too, but ends with a bracket.
        Some(colon) if !host.ends_with(']') => &host[..colon],
        _ => host,
    }
}

/// Headers by which a client declares a request safe to repeat.
pub(crate) const IDEMPOTENCY_KEYS: [&str; 2] = ["idempotency-key", "x-idempotency-key"];

/// True for an idempotent method or, as in Go, a request with an idempotency key.
pub fn is_idempotent(parts: &http::request::Parts) -> bool {
    parts.method.is_idempotent() || parts.headers.keys().any(|name| IDEMPOTENCY_KEYS.contains(&name.as_str()))
}

/// When a request may be sent twice. `idempotent` is the result of [`is_idempotent`].
#[doc(hidden)]
#[inline]
pub fn repeat(method: &Method, idempotent: bool, has_body: bool, compat: Compat) -> Repeat {
    let idempotence = match (method.is_idempotent(), idempotent) {
        (true, _) => Idempotence::Method,
        (false, true) => Idempotence::Key,
        (false, false) => Idempotence::None,
    };
    Repeat::of(idempotence, has_body, compat)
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
