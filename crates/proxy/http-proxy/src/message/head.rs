//! The facts about a request head that the proxies decide on.

use super::fields::Fields;
use super::name::Name;
use super::request::RequestHead;
use http::HeaderValue;
use model::compat::Compat;
use policy::admission::retry::{Idempotence, Repeat};
use std::borrow::Cow;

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

#[inline]
fn agent(fields: &Fields) -> &[u8] {
    fields.get(Name::UserAgent).unwrap_or_default()
}

#[inline]
pub fn is_prober(fields: &Fields) -> bool {
    let agent = agent(fields);
    PROBER_AGENTS.iter().any(|name| agent.starts_with(name))
}

#[inline]
pub fn has_kubelet_agent(fields: &Fields) -> bool {
    agent(fields).starts_with(KUBELET_AGENT)
}

/// True for the kubelet's user agent or its header.
#[inline]
pub fn is_kubelet_probe(fields: &Fields) -> bool {
    has_kubelet_agent(fields) || fields.get(Name::KubeletProbe).is_some_and(|mark| !mark.is_empty())
}

/// The hash that an ingress's probe wants echoed.
pub fn probe_hash(fields: &Fields) -> Option<HeaderValue> {
    HeaderValue::from_bytes(fields.get(Name::NetworkHash)?).ok()
}

impl Probe {
    /// The probes that a sidecar responds to itself. A prober with a wrong value gets an error, and other clients are
    /// forwarded. With `by_agent`, a prober's user agent alone makes a probe.
    #[inline]
    pub fn at_sidecar(fields: &Fields, by_agent: bool) -> Option<Probe> {
        let kind = fields.get(Name::NetworkProbe);
        if (by_agent || kind.is_some()) && is_prober(fields) {
            return Some(match kind.unwrap_or_default() {
                b"queue" => Probe::Readiness,
                other => Probe::Unexpected { value: String::from_utf8_lossy(other).into_owned() },
            });
        }
        (kind? == b"probe").then(|| Probe::Ingress { hash: probe_hash(fields) })
    }
}

/// True for a request that has come through an activator.
#[inline]
pub fn is_proxied(fields: &Fields) -> bool {
    fields.get(Name::ProxyRequest) == Some(b"activator")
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

/// When a request may be sent twice.
#[inline]
pub fn repeat(head: &RequestHead, has_body: bool, compat: Compat) -> Repeat {
    let idempotence = match (head.method.is_idempotent(), head.is_idempotent()) {
        (true, _) => Idempotence::Method,
        (false, true) => Idempotence::Key,
        (false, false) => Idempotence::None,
    };
    Repeat::of(idempotence, has_body, compat)
}
