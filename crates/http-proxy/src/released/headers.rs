//! The released header rules, which apply the current ones to a header map.

use super::flags::HeaderFlags;
use crate::message::convert::Withheld;
use crate::message::fields::Fields;
use crate::message::forwarded::{self, RepeatedHost};
use crate::message::headers::{self, NamePeer, ORIGINAL_HOST, PROXY_REQUEST, REVISION};
use crate::message::request::RequestHead;
use crate::message::trust::Trust;
use crate::message::{grpc_status, trailers};
use bytes::Bytes;
use http::header::{EXPECT, HeaderMap, HeaderValue};
use http::{Method, Version};
use http_body::Frame;
use model::compat::Compat;
use std::net::IpAddr;
use std::time::Duration;

/// Applies a rule. A header that it leaves alone keeps its values, by which its spelling is found.
fn change<R>(map: &mut HeaderMap, rule: impl FnOnce(&mut RequestHead) -> R) -> R {
    let mut head = RequestHead::of(Method::GET, Version::HTTP_11, None, Fields::from_map(map));
    let result = rule(&mut head);
    let changed = head.to_map();
    let before = std::mem::take(map);
    for name in changed.keys() {
        let source = if before.get_all(name) == changed.get_all(name) { &before } else { &changed };
        source.get_all(name).iter().for_each(|value| _ = map.append(name, value.clone()));
    }
    result
}

/// Removes the headers that this peer is not trusted to set. Returns the flags from before the removal.
pub fn receive(fields: &mut HeaderMap, peer: IpAddr, trust: &Trust) -> HeaderFlags {
    HeaderFlags::of_names(change(fields, |head| headers::receive(head, peer, trust)))
}

/// Appends the peer to `X-Forwarded-For`, as one line.
pub fn forwarded_for(fields: &mut HeaderMap, peer: IpAddr) {
    change(fields, |head| headers::add_peer(head, peer, NamePeer::Always));
}

/// Adds `Forwarded` if it is missing or empty and there is data for it.
pub fn add_forwarded(fields: &mut HeaderMap, compat: Compat) {
    change(fields, |head| forwarded::add(head, compat, false));
}

/// Removes hop-by-hop headers, except `TE: trailers` and an upgrade request.
pub fn strip_hop_by_hop(fields: &mut HeaderMap) {
    change(fields, |head| headers::strip_hop_by_hop(head));
}

/// The protocol that a request or a 101 response switches to.
pub fn upgrade_protocol(fields: &HeaderMap) -> Option<HeaderValue> {
    HeaderValue::from_bytes(headers::upgrade_protocol(&Fields::from_map(fields))?).ok()
}

/// The idle timeout that a server advertises (`Keep-Alive: timeout=5`, in seconds).
pub fn keep_alive_timeout(fields: &HeaderMap) -> Option<Duration> {
    headers::keep_alive_timeout(&Fields::from_map(fields))
}

/// The sidecar's changes towards the app. [`super::target::to_app`] restores the host.
pub fn to_app(fields: &mut HeaderMap, _: HeaderFlags, peer: IpAddr, compat: Compat) {
    let original_host = fields.remove(ORIGINAL_HOST);
    change(fields, |head| {
        headers::to_app(head, compat, RepeatedHost::Kept);
        headers::add_peer(head, peer, NamePeer::Always);
    });
    fields.extend(original_host.map(|host| (ORIGINAL_HOST, host)));
}

/// What the activator changes on the way to a pod.
pub fn to_pod(fields: &mut HeaderMap, peer: IpAddr, host: Option<HeaderValue>) {
    remove_revision(fields);
    before_routing(fields, peer, host);
}

/// Removes the headers by which an ingress names the revision.
pub fn remove_revision(fields: &mut HeaderMap) {
    change(fields, |head| head.remove(REVISION));
}

/// [`to_pod`] without [`remove_revision`], because routing still reads those headers.
pub fn before_routing(fields: &mut HeaderMap, peer: IpAddr, host: Option<HeaderValue>) {
    change(fields, |head| headers::before_routing(head, peer, NamePeer::Always));
    if fields.get(ORIGINAL_HOST).is_none_or(HeaderValue::is_empty) {
        fields.insert(ORIGINAL_HOST, host.unwrap_or(HeaderValue::from_static("")));
    }
    fields.remove(EXPECT);
    fields.insert(PROXY_REQUEST, HeaderValue::from_static("activator"));
}

/// Removes hop-by-hop and internal headers from a response. A 101 keeps `Connection` and `Upgrade`.
pub fn to_client(fields: &mut HeaderMap, from_app: bool, switching: bool) {
    change(fields, |head| headers::to_client(head, from_app, switching));
}

/// The same as [`to_client`].
pub fn marked_to_client(fields: &mut HeaderMap, _: HeaderFlags, from_app: bool, switching: bool) {
    to_client(fields, from_app, switching);
}

/// [`to_client`] for a trailers frame.
pub fn trailers_to_client(mut frame: Frame<Bytes>, from_app: bool) -> Frame<Bytes> {
    if let Some(fields) = frame.trailers_mut() {
        trailers::filter_response(fields, from_app);
    }
    frame
}

/// True for the head of a gRPC call, and for that of its response.
pub fn is_call(fields: &HeaderMap) -> bool {
    grpc_status::is_call(&Fields::from_map(fields))
}

#[doc(hidden)]
impl Withheld {
    /// True unless Knative would flush each piece of this response.
    pub fn is_due(fields: &HeaderMap) -> bool {
        headers::is_withheld_by_knative(&Fields::from_map(fields))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::headers::{
        AWAIT_SLOT, COLD_START, FREE, HANDBACK, KUBELET_PROBE, LEASE, NETWORK_HASH, NETWORK_PROBE, OFFER, PASSTHROUGH,
        PROXY, REASON, SERVING_NAMESPACE, SERVING_REVISION,
    };
    use http::header::{self, HeaderName};

    use super::forwarded_tests::{FOR, HOST, PROTO};

    const INTERNAL: [HeaderName; 14] = [
        HeaderName::from_static("x-zeroscale-secret"),
        OFFER,
        HANDBACK,
        AWAIT_SLOT,
        FREE,
        PROXY,
        SERVING_REVISION,
        SERVING_NAMESPACE,
        PROXY_REQUEST,
        NETWORK_PROBE,
        NETWORK_HASH,
        KUBELET_PROBE,
        ORIGINAL_HOST,
        PASSTHROUGH,
    ];

    fn map(lines: &[(&str, &str)]) -> HeaderMap {
        let parsed = lines.iter().map(|(name, value)| (name.parse::<HeaderName>().unwrap(), value.parse().unwrap()));
        parsed.fold(HeaderMap::new(), |mut fields, (name, value)| {
            fields.append(name, value);
            fields
        })
    }

    const PEER: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 9));

    fn for_app(fields: &mut HeaderMap, peer: IpAddr, compat: Compat) {
        let marks = HeaderFlags::of(fields);
        to_app(fields, marks, peer, compat);
    }

    #[test]
    fn each_name_that_is_looked_for_leaves_its_mark() {
        let of =
            |name: &HeaderName| HeaderFlags::of(&HeaderMap::from_iter([(name.clone(), HeaderValue::from_static("x"))]));
        let origin = [FOR, HOST, PROTO, HeaderName::from_static("x-forwarded-by"), header::FORWARDED];
        let hop_by_hop = [
            "connection",
            "proxy-connection",
            "keep-alive",
            "proxy-authenticate",
            "proxy-authorization",
            "te",
            "trailer",
            "transfer-encoding",
            "upgrade",
        ]
        .map(HeaderName::from_static);
        let ours = [OFFER, AWAIT_SLOT, LEASE, SERVING_REVISION, SERVING_NAMESPACE, NETWORK_HASH, HANDBACK];
        for (names, mark) in [
            (&INTERNAL[..], HeaderFlags::INTERNAL),
            (&hop_by_hop, HeaderFlags::HOP.or(HeaderFlags::CONNECTION).or(HeaderFlags::TE)),
            (&origin, HeaderFlags::ORIGIN),
            (&ours, HeaderFlags::OURS),
            (&[HANDBACK, PROXY, FREE, REASON, LEASE], HeaderFlags::ANSWER),
            (&[header::CONNECTION], HeaderFlags::CONNECTION),
            (&[NETWORK_PROBE, KUBELET_PROBE], HeaderFlags::PROBE),
            (&[header::EXPECT], HeaderFlags::EXPECT),
            (&[header::USER_AGENT], HeaderFlags::AGENT),
        ] {
            names.iter().for_each(|name| assert!(of(name).have(mark), "{name}"));
        }
        for name in [
            header::HOST,
            header::ACCEPT,
            header::COOKIE,
            header::DATE,
            COLD_START,
            HeaderName::from_static("x-zeroscale-x"),
        ] {
            assert_eq!(of(&name), HeaderFlags::default(), "{name}");
        }
    }

    #[test]
    fn an_untrusted_peer_cannot_set_internal_headers() {
        let mut fields = map(&[("accept", "*/*"), ("x-forwarded-for", "1.2.3.4"), ("forwarded", "for=1.2.3.4")]);
        for name in &INTERNAL {
            fields.insert(name, HeaderValue::from_static("forged"));
        }
        receive(&mut fields, PEER, &Trust::nobody());
        assert_eq!(fields, map(&[("accept", "*/*")]));
    }

    #[test]
    fn naming_a_proxy_does_not_open_the_internal_headers() {
        let trust = Trust { proxies: "192.0.2.0/24".parse().unwrap(), ..Trust::nobody() };
        let mut fields = map(&[("k-proxy-request", "activator"), ("x-forwarded-for", "1.2.3.4")]);
        receive(&mut fields, PEER, &trust);
        forwarded_for(&mut fields, PEER);
        assert_eq!(fields, map(&[("x-forwarded-for", "1.2.3.4, 192.0.2.9")]));
    }

    #[test]
    fn headers_of_the_connection_and_those_it_names_go() {
        let mut fields = map(&[
            ("connection", "close, x-once"),
            ("x-once", "1"),
            ("te", "gzip, trailers"),
            ("keep-alive", "5"),
            ("accept", "*/*"),
        ]);
        strip_hop_by_hop(&mut fields);
        assert_eq!(fields, map(&[("accept", "*/*"), ("te", "trailers")]));
    }

    #[test]
    fn connection_cannot_remove_host_or_content_length() {
        let lines = [("host", "shop.example"), ("content-length", "5")];
        let mut fields = map(&[("connection", "host, content-length"), lines[0], lines[1]]);
        strip_hop_by_hop(&mut fields);
        assert_eq!(fields, map(&lines));
    }

    #[test]
    fn internal_headers_of_an_app_are_removed_from_trailers_too() {
        let forged = [("trailer", "X-Sum, x-zeroscale-handback"), ("trailer", "x-zeroscale-reason")];
        let mut fields = map(&[&forged[..], &[("x-zeroscale-handback", "n full"), ("x-app", "1")]].concat());
        to_client(&mut fields, true, false);
        assert_eq!(fields, map(&[("trailer", "X-Sum"), ("x-app", "1")]));
        let trailers = map(&[("x-zeroscale-handback", "n full"), ("x-zeroscale-reason", "draining"), ("x-sum", "7")]);
        let of = |from_app| trailers_to_client(Frame::trailers(trailers.clone()), from_app).into_trailers().unwrap();
        assert_eq!(of(true), map(&[("x-sum", "7")]));
        assert_eq!(of(false), map(&[("x-zeroscale-reason", "draining"), ("x-sum", "7")]));
    }

    #[test]
    fn an_upgrade_request_is_forwarded() {
        let mut fields = map(&[("connection", "keep-alive, Upgrade"), ("upgrade", "websocket")]);
        strip_hop_by_hop(&mut fields);
        assert_eq!(fields, map(&[("connection", "Upgrade"), ("upgrade", "websocket")]));
        let mut plain = map(&[("upgrade", "websocket")]);
        strip_hop_by_hop(&mut plain);
        assert!(plain.is_empty());
    }

    #[test]
    fn the_app_sees_no_internal_header() {
        let mut fields = map(&[
            ("host", "shop.example"),
            ("x-zeroscale-offer", "aa"),
            ("x-zeroscale-lease", "1h"),
            ("k-proxy-request", "activator"),
        ]);
        for_app(&mut fields, PEER, Compat::Better);
        let seen = map(&[("host", "shop.example"), ("k-proxy-request", "activator"), ("x-forwarded-for", "192.0.2.9")]);
        assert_eq!(fields, seen);
    }

    #[test]
    fn no_offer_or_handback_header_of_even_a_trusted_client_reaches_a_pod() {
        let mut fields = map(&[
            ("x-zeroscale-offer", "aa"),
            ("x-zeroscale-handback", "aa full"),
            ("k-network-hash", "h"),
            ("knative-serving-revision", "rev"),
            ("k-proxy-request", "me"),
        ]);
        to_pod(&mut fields, PEER, None);
        let seen = map(&[("k-original-host", ""), ("k-proxy-request", "activator"), ("x-forwarded-for", "192.0.2.9")]);
        assert_eq!(fields, seen);
    }

    #[test]
    fn an_app_cannot_hand_a_request_back() {
        let mut fields = map(&[("x-zeroscale-handback", "aa full"), ("trailer", "grpc-status"), ("server", "x")]);
        to_client(&mut fields, true, false);
        assert_eq!(fields, map(&[("trailer", "grpc-status"), ("server", "x")]));
    }
}

#[cfg(test)]
mod forwarded_tests {
    use super::{add_forwarded as add, *};
    use http::header::{FORWARDED, HeaderName};

    pub(super) const FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
    pub(super) const HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
    pub(super) const PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");

    fn made(lines: &[(&HeaderName, &str)], compat: Compat) -> Option<String> {
        let mut fields = HeaderMap::new();
        for (name, value) in lines {
            fields.append(*name, value.parse().unwrap());
        }
        add(&mut fields, compat);
        fields.get(FORWARDED).map(|value| value.to_str().unwrap().to_owned())
    }

    #[test]
    fn strict_mode_writes_what_knative_writes() {
        let made = |lines: &[(&HeaderName, &str)]| made(lines, Compat::Strict).unwrap();
        let all = [(&FOR, "192.0.2.43, 2001:db8::17 ,unknown"), (&PROTO, "https"), (&HOST, "ex.com")];
        assert_eq!(made(&all), "for=192.0.2.43;host=ex.com;proto=https, for=\"[2001:db8::17]\", for=unknown");
        assert_eq!(made(&[(&PROTO, "http")]), "proto=http");
        assert_eq!(made(&[(&HOST, "ex.com:8443")]), "host=ex.com:8443");
        assert_eq!(made(&[(&FOR, "a,,b")]), "for=a, for=, for=b");
        assert_eq!(made(&[(&FOR, "1.2.3.4:99, b,")]), "for=\"[1.2.3.4:99]\", for=b");
    }

    #[test]
    fn by_default_all_lines_count_and_each_node_is_well_formed() {
        let made = |lines: &[(&HeaderName, &str)]| made(lines, Compat::Better).unwrap();
        assert_eq!(made(&[(&FOR, "a,,b"), (&FOR, "c")]), "for=a, for=b, for=c");
        assert_eq!(made(&[(&FOR, "1.2.3.4:99, [::1]:80, ::1")]), "for=\"1.2.3.4:99\", for=\"[::1]:80\", for=\"[::1]\"");
        assert_eq!(made(&[(&HOST, "ex.com:8443")]), "host=\"ex.com:8443\"");
    }

    #[test]
    fn an_existing_header_stays_and_none_is_added_without_data() {
        assert_eq!(made(&[(&FORWARDED, "for=x"), (&FOR, "1.2.3.4")], Compat::Better).unwrap(), "for=x");
        assert_eq!(made(&[(&FORWARDED, ""), (&FOR, "1.2.3.4")], Compat::Better).unwrap(), "for=1.2.3.4");
        assert_eq!(made(&[], Compat::Better), None);
    }
}
