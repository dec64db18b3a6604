//! The view of a request that telemetry takes before its head is rewritten.

use http::{Version, header, request};
use http_proxy::message::name::{Name, Names};
use http_proxy::message::request::RequestHead;
use http_proxy::message::{fields, head};
use model::compat::Compat;
use std::borrow::Cow;
use std::net::SocketAddr;

/// The tag of requests that name no route.
pub(super) const NO_ROUTE: &str = "kn:disabled";

/// A request as received.
#[derive(Clone, Copy)]
pub struct RequestFacts<'a> {
    /// Its head, before targets and headers are rewritten for the app.
    pub parts: &'a request::Parts,
    /// The raw request target, if the URI could not represent it.
    pub target: Option<&'a str>,
    /// The client's address.
    pub peer: SocketAddr,
    /// The peer is trusted, so its user agent can mark a probe.
    pub by_agent: bool,
    pub tls: bool,
    /// Length of the body if it is known; 0 without one.
    pub body_length: Option<u64>,
}

impl<'a> RequestFacts<'a> {
    /// The host that the client named, with its port if it named one.
    pub fn host(&self) -> &'a str {
        let authority = self.parts.uri.authority().map(http::uri::Authority::as_str);
        let field = || self.parts.headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or("");
        authority.unwrap_or_else(field)
    }

    /// The target from the request line, or HTTP/2's `:path`.
    pub fn target(&self) -> Cow<'a, str> {
        if let Some(target) = self.target {
            return Cow::Borrowed(target);
        }
        let uri = &self.parts.uri;
        match uri.path_and_query() {
            None => Cow::Borrowed(self.host()),
            Some(_) if uri.scheme().is_some() && self.parts.version < Version::HTTP_2 => Cow::Owned(uri.to_string()),
            Some(path) => Cow::Borrowed(path.as_str()),
        }
    }

    /// The protocol as `HTTP/1.1`.
    pub fn protocol(&self) -> &'static str {
        protocol(self.parts.version)
    }

    /// The peer's address, with IPv4-mapped addresses converted to IPv4.
    pub fn peer(&self) -> SocketAddr {
        canonical(self.peer)
    }

    /// Lends the same request as an [`Arrival`].
    pub(crate) fn convert<R>(&self, read: impl FnOnce(&Arrival<'_>) -> R) -> R {
        let RequestFacts { parts, peer, by_agent, tls, body_length, .. } = *self;
        let mut head = RequestHead::from(parts);
        head.address(self.host().as_bytes());
        head.set_wire_target(self.target().as_bytes());
        read(&Arrival { head: &head, peer, by_agent, tls, body_length })
    }
}

/// [`RequestFacts`] as the proxies have them.
#[doc(hidden)]
#[derive(Clone, Copy)]
pub struct Arrival<'a> {
    pub head: &'a RequestHead,
    pub peer: SocketAddr,
    pub by_agent: bool,
    pub tls: bool,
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
        protocol(self.head.version)
    }

    pub(super) fn peer(&self) -> SocketAddr {
        canonical(self.peer)
    }

    /// A header's first value; empty without one, or when it is not text.
    pub(super) fn text(&self, name: &str) -> &'a str {
        self.head.header(name).and_then(fields::text).unwrap_or("")
    }
}

fn protocol(version: Version) -> &'static str {
    match version {
        Version::HTTP_10 => "HTTP/1.0",
        Version::HTTP_2 => "HTTP/2.0",
        _ => "HTTP/1.1",
    }
}

fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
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
    use http::Request;

    fn parts(lines: &[(&str, &str)]) -> request::Parts {
        let request = lines.iter().fold(Request::get("/x"), |request, (name, value)| request.header(*name, *value));
        request.body(()).unwrap().into_parts().0
    }

    fn facts(parts: &request::Parts) -> RequestFacts<'_> {
        RequestFacts {
            parts,
            target: None,
            peer: "127.0.0.1:1".parse().unwrap(),
            by_agent: true,
            tls: false,
            body_length: Some(0),
        }
    }

    #[test]
    fn route_tags_follow_the_two_headers() {
        let tag = |lines: &[(&str, &str)]| {
            let parts = parts(lines);
            facts(&parts).convert(|arrival| arrival.route_tag().to_owned())
        };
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
        let is_probe = |facts: &RequestFacts<'_>, compat| facts.convert(|arrival| arrival.is_any_probe(compat));
        let probe = |name: &str, value: &str| is_probe(&facts(&parts(&[(name, value)])), Compat::Strict);
        assert!(probe("user-agent", "kube-probe/1.30"));
        assert!(probe("k-network-probe", "queue"));
        assert!(probe("k-kubelet-probe", "x"));
        assert!(!probe("k-kubelet-probe", ""));
        assert!(!probe("user-agent", "Knative-Activator-Probe"));
        let header = parts(&[("k-kubelet-probe", "x")]);
        assert!(!is_probe(&facts(&header), Compat::Better), "a client cannot hide behind a header");
        let agent = parts(&[("user-agent", "kube-probe/1")]);
        let stranger = RequestFacts { by_agent: false, ..facts(&agent) };
        assert!(is_probe(&facts(&agent), Compat::Better) && !is_probe(&stranger, Compat::Better));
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
