//! The view of a request that telemetry takes before its head is rewritten.

use http::Version;
use http_proxy::message::name::{Name, Names};
use http_proxy::message::request::RequestHead;
use http_proxy::message::{fields, head};
use model::compat::Compat;
use std::net::SocketAddr;

/// The tag of requests that name no route.
pub(super) const NO_ROUTE: &str = "kn:disabled";

/// A request as received.
#[derive(Clone, Copy)]
pub struct Arrival<'a> {
    /// Its head, before targets and headers are rewritten for the app.
    pub head: &'a RequestHead,
    /// The client's address.
    pub peer: SocketAddr,
    /// The peer is trusted, so its user agent can mark a probe.
    pub by_agent: bool,
    pub tls: bool,
    /// Length of the body if it is known; 0 without one.
    pub body_length: Option<u64>,
}

impl<'a> Arrival<'a> {
    /// True for probes, which metrics, traces and by default the request log leave out.
    ///
    /// As in Knative, any `K-Network-Probe` counts, even if the request is forwarded.
    /// `K-Kubelet-Probe` counts only in strict mode.
    #[inline]
    pub(super) fn is_any_probe(&self, compat: Compat) -> bool {
        let is_filled = |name| self.head.get(name).is_some_and(|value| !value.is_empty());
        let is_hidden = compat == Compat::Strict && is_filled(Name::KubeletProbe);
        is_hidden || (self.by_agent && head::has_kubelet_agent(self.head)) || is_filled(Name::NetworkProbe)
    }

    /// The route tag label, which distinguishes traffic to tagged routes.
    #[inline]
    pub(super) fn route_tag(&self) -> &'a str {
        if !self.head.has(Names::of(&[Name::RouteTag, Name::DefaultRoute])) {
            return NO_ROUTE;
        }
        match (self.text(Name::RouteTag.as_str()), self.head.get(Name::DefaultRoute).unwrap_or_default()) {
            ("", b"") => NO_ROUTE,
            ("", _) => "kn:default",
            (_, b"true") => "kn:undefined",
            (tag, _) => tag,
        }
    }

    /// The target as it came, unless that is no text.
    pub(super) fn target(&self) -> &'a str {
        str::from_utf8(self.head.wire_target()).unwrap_or_else(|_| self.head.target())
    }

    pub(super) fn protocol(&self) -> &'static str {
        match self.head.version {
            Version::HTTP_10 => "HTTP/1.0",
            Version::HTTP_2 => "HTTP/2.0",
            _ => "HTTP/1.1",
        }
    }

    /// The peer's address, with IPv4-mapped addresses converted to IPv4.
    pub(super) fn peer(&self) -> SocketAddr {
        SocketAddr::new(self.peer.ip().to_canonical(), self.peer.port())
    }

    /// A header's first value; empty without one, or when it is not text.
    pub(super) fn text(&self, name: &str) -> &'a str {
        self.head.header(name).and_then(fields::text).unwrap_or("")
    }
}

/// Splits `host:port`, and strips an IPv6 address's brackets.
pub(crate) fn split_host(host: &str) -> (&str, Option<u16>) {
    let bare = |host: &str| -> (usize, usize) {
        let inner = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        if inner.is_some() { (1, host.len() - 1) } else { (0, host.len()) }
    };
    let (name, port) = match host.rsplit_once(':') {
        Some((name, port)) if !port.ends_with(']') && (!name.contains(':') || name.ends_with(']')) => {
            (name, port.parse().ok().filter(|port| *port > 0))
        }
        _ => (host, None),
    };
    let (from, to) = bare(name);
    (&name[from..to], port)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{arrival, head};

    #[test]
    fn route_tags_follow_the_two_headers() {
        let tag = |lines: &[(&str, &str)]| arrival(&head("/x", lines)).route_tag().to_owned();
        assert_eq!(tag(&[]), "kn:disabled");
        assert_eq!(tag(&[("knative-serving-default-route", "true")]), "kn:default");
        assert_eq!(tag(&[("knative-serving-tag", "blue")]), "blue");
        let both = [("knative-serving-tag", "blue"), ("knative-serving-default-route", "true")];
        assert_eq!(tag(&both), "kn:undefined");
        let other = [("knative-serving-tag", "blue"), ("knative-serving-default-route", "false")];
        assert_eq!(tag(&other), "blue");
    }

    #[test]
    fn any_of_three_headers_makes_a_probe() {
        let probe = |name: &str, value: &str| arrival(&head("/x", &[(name, value)])).is_any_probe(Compat::Strict);
        assert!(probe("user-agent", "kube-probe/1.30"));
        assert!(probe("k-network-probe", "queue"));
        assert!(probe("k-kubelet-probe", "x"));
        assert!(!probe("k-kubelet-probe", ""));
        assert!(!probe("user-agent", "Knative-Activator-Probe"));
        let header = head("/x", &[("k-kubelet-probe", "x")]);
        assert!(!arrival(&header).is_any_probe(Compat::Better), "a client cannot hide behind a header");
        let agent = head("/x", &[("user-agent", "kube-probe/1")]);
        let stranger = Arrival { by_agent: false, ..arrival(&agent) };
        assert!(arrival(&agent).is_any_probe(Compat::Better) && !stranger.is_any_probe(Compat::Better));
    }

    #[test]
    fn a_host_is_split_from_its_port() {
        assert_eq!(split_host("app.example.com"), ("app.example.com", None));
        assert_eq!(split_host("app:8080"), ("app", Some(8080)));
        assert_eq!(split_host("[::1]:80"), ("::1", Some(80)));
        assert_eq!(split_host("[::1]"), ("::1", None));
        assert_eq!(split_host("::1"), ("::1", None));
        assert_eq!(split_host("app:x"), ("app", None));
        assert_eq!(split_host(""), ("", None));
        assert_eq!(split_host("]:["), ("]", None));
    }
}
