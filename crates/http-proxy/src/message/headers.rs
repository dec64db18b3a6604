//! Header names, and how headers change at each hop. [`receive`] enforces header trust.

use crate::message::flags::HeaderFlags;
use crate::message::forwarded::RepeatedHost;
use crate::message::secret::SECRET;
use crate::message::trust::Trust;
use crate::message::view::Headers;
use crate::message::{forwarded, spelling};
use bytes::Bytes;
use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use http_body::Frame;
use model::compat::Compat;
use std::cell::RefCell;
use std::net::IpAddr;
use std::time::Duration;

/// The reason code of a response that we generated.
pub const REASON: HeaderName = HeaderName::from_static("x-zeroscale-reason");
/// Makes a request an offer, to serve at once or hand back; the value is a nonce.
pub const OFFER: HeaderName = HeaderName::from_static("x-zeroscale-offer");
/// The offer was not served: `NONCE full` or `NONCE not-sent`.
pub const HANDBACK: HeaderName = HeaderName::from_static("x-zeroscale-handback");
/// In a probe response: this sidecar is ours; the value is its version.
pub const PROXY: HeaderName = HeaderName::from_static("x-zeroscale-proxy");
/// In a probe: respond when a slot is free, or after this many milliseconds.
pub const AWAIT_SLOT: HeaderName = HeaderName::from_static("x-zeroscale-await-slot");
/// In the response to that: the number of free slots.
pub const FREE: HeaderName = HeaderName::from_static("x-zeroscale-free");
/// In an app's response: how long it goes on working in the background.
pub const LEASE: HeaderName = HeaderName::from_static("x-zeroscale-lease");
/// How long a request waited for a cold start, in milliseconds.
pub const COLD_START: HeaderName = HeaderName::from_static("x-zeroscale-cold-start");

/// Revision that a request is for, set by an ingress.
pub const SERVING_REVISION: HeaderName = HeaderName::from_static("knative-serving-revision");
/// Namespace of that revision.
pub const SERVING_NAMESPACE: HeaderName = HeaderName::from_static("knative-serving-namespace");
/// `activator` on requests that came through one.
pub const PROXY_REQUEST: HeaderName = HeaderName::from_static("k-proxy-request");
/// Kind of a probe.
pub const NETWORK_PROBE: HeaderName = HeaderName::from_static("k-network-probe");
/// Hash that an ingress probe wants echoed.
pub const NETWORK_HASH: HeaderName = HeaderName::from_static("k-network-hash");
/// Marks probes of the kubelet.
pub const KUBELET_PROBE: HeaderName = HeaderName::from_static("k-kubelet-probe");
/// The client's original host, before the activator replaced it.
pub const ORIGINAL_HOST: HeaderName = HeaderName::from_static("k-original-host");
/// Makes a mesh route to the addressed pod instead of load-balancing.
pub const PASSTHROUGH: HeaderName = HeaderName::from_static("k-passthrough-lb");

const X_FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const X_FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const X_FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
const X_FORWARDED_BY: HeaderName = HeaderName::from_static("x-forwarded-by");
const KEEP_ALIVE: HeaderName = HeaderName::from_static("keep-alive");
const PROXY_CONNECTION: HeaderName = HeaderName::from_static("proxy-connection");

/// Internal headers, which only trusted peers may set.
const INTERNAL: [HeaderName; 14] = [
    SECRET,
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

/// Headers that belong to one connection.
static HOP_BY_HOP: [HeaderName; 9] = [
    header::CONNECTION,
    KEEP_ALIVE,
    PROXY_CONNECTION,
    header::PROXY_AUTHENTICATE,
    header::PROXY_AUTHORIZATION,
    header::TE,
    header::TRAILER,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
];

/// Removes the headers that this peer is not trusted to set. Returns the flags from before the removal.
pub fn receive(fields: &mut HeaderMap, peer: IpAddr, trust: &Trust) -> HeaderFlags {
    let internal = !trust.peers.contains(peer);
    let origin = !trust.proxies.contains(peer);
    let marks = HeaderFlags::of(fields);
    if internal && marks.have(HeaderFlags::INTERNAL) {
        for name in &INTERNAL {
            fields.remove(name);
        }
    }
    if origin && marks.have(HeaderFlags::ORIGIN) {
        for name in [&X_FORWARDED_FOR, &X_FORWARDED_HOST, &X_FORWARDED_PROTO, &X_FORWARDED_BY, &header::FORWARDED] {
            fields.remove(name);
        }
    }
    if marks.have(HeaderFlags::DISGUISED) {
        fields.remove_headers(spelling::is_disguised);
    }
    marks
}

/// When a hop names its peer in `X-Forwarded-For`.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NamePeer {
    #[default]
    Always,
    /// Only if no trusted proxy has named a client, so that the app cannot tell that the hop is there.
    IfFirst,
}

impl NamePeer {
    #[inline]
    fn apply(self, fields: &mut HeaderMap, peer: IpAddr) {
        if self == NamePeer::Always || !fields.contains_key(X_FORWARDED_FOR) {
            forwarded_for(fields, peer);
        }
    }
}

/// Appends the peer to `X-Forwarded-For`, as one line.
pub fn forwarded_for(fields: &mut HeaderMap, peer: IpAddr) {
    const LINE_BYTES_USUAL: usize = 64;
    let Some(peer) = peer_line(peer) else { return };
    let mut earlier = match fields.entry(X_FORWARDED_FOR) {
        header::Entry::Occupied(earlier) => earlier,
        header::Entry::Vacant(vacant) => {
            vacant.insert(peer);
            return;
        }
    };
    let mut line = Vec::with_capacity(LINE_BYTES_USUAL);
    // Bytes that are no text cannot be an address list, so such a line is dropped.
    for text in earlier.iter().filter_map(|value| value.to_str().ok()) {
        line.extend_from_slice(text.as_bytes());
        line.extend_from_slice(b", ");
    }
    line.extend_from_slice(peer.as_bytes());
    if let Ok(line) = HeaderValue::from_bytes(&line) {
        earlier.insert(line);
    }
}

thread_local! {
    static PEER: RefCell<Option<(IpAddr, HeaderValue)>> = const { RefCell::new(None) };
}

/// The peer's address as a header value. The last one is cached, since most requests come from few
/// peers.
#[doc(hidden)]
pub fn peer_line(peer: IpAddr) -> Option<HeaderValue> {
    let peer = peer.to_canonical();
    PEER.with_borrow_mut(|last| match last {
        Some((address, line)) if *address == peer => Some(line.clone()),
        _ => {
            let line = HeaderValue::try_from(peer.to_string()).ok()?;
            *last = Some((peer, line.clone()));
            Some(line)
        }
    })
}

/// Removes hop-by-hop headers, except `TE: trailers` and an upgrade request.
pub fn strip_hop_by_hop(fields: &mut HeaderMap) {
    strip(fields, HeaderFlags::of(fields));
}

/// Optimized for the common heads: no such header, only `Connection: keep-alive`, or gRPC's `TE: trailers`.
fn strip(fields: &mut HeaderMap, marks: HeaderFlags) {
    if marks.have(HeaderFlags::RARE_HOP) || (marks.have(HeaderFlags::TE) && !is_te_trailers_only(fields)) {
        return strip_all(fields);
    }
    if marks.have(HeaderFlags::HOP) {
        fields.remove(header::TRANSFER_ENCODING);
    }
    if marks.have(HeaderFlags::CONNECTION) {
        let names_no_header = |value: &HeaderValue| [&b"keep-alive"[..], b"close"].contains(&value.as_bytes());
        if fields.get_all(header::CONNECTION).iter().all(names_no_header) {
            fields.remove(header::CONNECTION);
        } else {
            strip_all(fields);
        }
    }
}

fn is_te_trailers_only(fields: &HeaderMap) -> bool {
    let mut lines = fields.get_all(header::TE).iter();
    lines.next().is_some_and(|line| line == "trailers") && lines.next().is_none()
}

fn strip_all(fields: &mut HeaderMap) {
    // Comparing the few names of a head costs less than hashing each of ours.
    let mut present = [false; HOP_BY_HOP.len()];
    let mut has_connection = false;
    let mut has_te = false;
    for name in fields.keys() {
        if let Some(at) = HOP_BY_HOP.iter().position(|hop| hop == name) {
            present[at] = true;
            has_connection |= name == header::CONNECTION;
            has_te |= name == header::TE;
        }
    }
    let upgrade = if has_connection { upgrade_protocol(fields) } else { None };
    let trailers = has_te && fields.get_all(header::TE).iter().any(|value| has_token(value, "trailers"));
    if has_connection {
        let named = named_in_connection(fields);
        // Without its host or its length it would be another request.
        let removable = named.iter().filter(|name| **name != header::HOST && **name != header::CONTENT_LENGTH);
        removable.for_each(|name| drop(fields.remove(name)));
    }
    for (name, _) in HOP_BY_HOP.iter().zip(present).filter(|(_, is_present)| *is_present) {
        fields.remove(name);
    }
    if trailers {
        fields.insert(header::TE, HeaderValue::from_static("trailers"));
    }
    if let Some(protocol) = upgrade {
        fields.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
        fields.insert(header::UPGRADE, protocol);
    }
}

/// The protocol that a request or a 101 response switches to.
pub fn upgrade_protocol(fields: &HeaderMap) -> Option<HeaderValue> {
    let requested = fields.get_all(header::CONNECTION).iter().any(|value| has_token(value, "upgrade"));
    if requested { fields.get(header::UPGRADE).cloned() } else { None }
}

/// Whether a response is a stream of server-sent events.
#[doc(hidden)]
#[inline]
pub fn is_event_stream(fields: &HeaderMap) -> bool {
    fields.get(header::CONTENT_TYPE).is_some_and(|media_type| media_type.as_bytes().starts_with(b"text/event-stream"))
}

/// The idle timeout that a server advertises (`Keep-Alive: timeout=5`, in seconds).
pub fn keep_alive_timeout(fields: &HeaderMap) -> Option<Duration> {
    timeout_in(fields.get(&KEEP_ALIVE)?.as_bytes())
}

/// Parses the timeout from the header's value.
pub(crate) fn timeout_in(value: &[u8]) -> Option<Duration> {
    let text = std::str::from_utf8(value).ok()?;
    let of_timeout = |part: &str| part.trim().strip_prefix("timeout=")?.trim().parse().ok();
    text.split(',').find_map(of_timeout).map(Duration::from_secs)
}

fn named_in_connection(fields: &HeaderMap) -> Vec<HeaderName> {
    let lines = fields.get_all(header::CONNECTION).iter().filter_map(|value| value.to_str().ok());
    lines.flat_map(|line| line.split(',')).filter_map(|name| name.trim().parse().ok()).collect()
}

fn has_token(value: &HeaderValue, token: &str) -> bool {
    value.to_str().is_ok_and(|text| text.split(',').any(|part| part.trim().eq_ignore_ascii_case(token)))
}

/// The sidecar's changes towards the app. [`crate::message::target::to_app`] restores the host. `marks`
/// must be a superset of the head's flags.
pub fn to_app(fields: &mut HeaderMap, marks: HeaderFlags, peer: IpAddr, compat: Compat) {
    to_app_without_peer(fields, marks, compat, RepeatedHost::Kept);
    add_peer(fields, marks, peer, NamePeer::Always);
}

/// The part of [`to_app`] that adds the peer to `X-Forwarded-For`.
#[doc(hidden)]
pub fn add_peer(fields: &mut HeaderMap, marks: HeaderFlags, peer: IpAddr, naming: NamePeer) {
    if marks.have(HeaderFlags::ORIGIN) {
        naming.apply(fields, peer);
    } else if let Some(line) = peer_line(peer) {
        fields.append(X_FORWARDED_FOR, line);
    }
}

/// [`to_app`] without [`add_peer`].
#[inline]
#[doc(hidden)]
pub fn to_app_without_peer(fields: &mut HeaderMap, marks: HeaderFlags, compat: Compat, repeated_host: RepeatedHost) {
    if marks.have(HeaderFlags::ORIGIN) {
        forwarded::add_with(fields, compat, repeated_host);
    }
    if marks.have(HeaderFlags::OURS) {
        fields.remove(OFFER);
        fields.remove(AWAIT_SLOT);
        fields.remove(SECRET);
        if compat == Compat::Better {
            // An app that echoes headers would otherwise let a client take a lease.
            fields.remove(LEASE);
        }
        fields.remove(SERVING_REVISION);
        fields.remove(SERVING_NAMESPACE);
    }
    strip(fields, marks);
}

/// What the activator changes on the way to a pod.
pub fn to_pod(fields: &mut HeaderMap, peer: IpAddr, host: Option<HeaderValue>) {
    remove_revision(fields);
    before_routing(fields, peer, host);
}

/// Removes the headers by which an ingress names the revision.
pub fn remove_revision(fields: &mut HeaderMap) {
    fields.remove(SERVING_REVISION);
    fields.remove(SERVING_NAMESPACE);
}

/// [`to_pod`] without [`remove_revision`], because routing still reads those headers.
pub fn before_routing(fields: &mut HeaderMap, peer: IpAddr, host: Option<HeaderValue>) {
    before_routing_with(fields, peer, host, NamePeer::Always);
}

#[doc(hidden)]
pub fn before_routing_with(fields: &mut HeaderMap, peer: IpAddr, host: Option<HeaderValue>, naming: NamePeer) {
    let marks = HeaderFlags::of(fields);
    if marks.have(HeaderFlags::OURS) {
        fields.remove(NETWORK_HASH);
        // Only the activator sets these, even if the peer is trusted.
        fields.remove(OFFER);
        fields.remove(HANDBACK);
        fields.remove(SECRET);
    }
    // First, so that `Connection` cannot name a header that we add.
    strip(fields, marks);
    if fields.get(ORIGINAL_HOST).is_none_or(|host| host.is_empty()) {
        // Set even if it is empty, as in Knative.
        fields.insert(ORIGINAL_HOST, host.unwrap_or(HeaderValue::from_static("")));
    }
    // We send the `100` ourselves when we first read the body.
    if marks.have(HeaderFlags::EXPECT) {
        fields.remove(header::EXPECT);
    }
    naming.apply(fields, peer);
    fields.insert(PROXY_REQUEST, HeaderValue::from_static("activator"));
}

/// Removes hop-by-hop and internal headers from a response. A 101 keeps `Connection` and `Upgrade`.
pub fn to_client(fields: &mut HeaderMap, from_app: bool, switching: bool) {
    marked_to_client(fields, HeaderFlags::of(fields), from_app, switching);
}

/// [`to_client`] with known flags.
pub fn marked_to_client(fields: &mut HeaderMap, marks: HeaderFlags, from_app: bool, switching: bool) {
    match (switching, marks.have(HeaderFlags::RARE_HOP.or(HeaderFlags::TE))) {
        (false, false) => strip(fields, marks),
        _ => hop_to_client(fields, switching),
    }
    if marks.have(HeaderFlags::ANSWER) {
        remove_marks(fields, from_app);
    }
}

fn hop_to_client(fields: &mut HeaderMap, switching: bool) {
    // Announced trailers stay announced.
    let trailers: Vec<HeaderValue> = fields.get_all(header::TRAILER).iter().cloned().collect();
    strip_all(fields);
    fields.remove(header::TE);
    if !switching {
        fields.remove(header::CONNECTION);
        fields.remove(header::UPGRADE);
    }
    for line in trailers {
        if let Some(line) = without_marks(line) {
            fields.append(header::TRAILER, line);
        }
    }
}

/// [`to_client`] for a trailers frame.
pub fn trailers_to_client(frame: Frame<Bytes>, from_app: bool) -> Frame<Bytes> {
    match frame.into_trailers() {
        Ok(mut fields) => {
            if HeaderFlags::of(&fields).have(HeaderFlags::ANSWER) {
                remove_marks(&mut fields, from_app);
            }
            Frame::trailers(fields)
        }
        Err(frame) => frame,
    }
}

fn remove_marks(fields: &mut HeaderMap, from_app: bool) {
    fields.remove(HANDBACK);
    fields.remove(PROXY);
    fields.remove(FREE);
    if from_app {
        // An app cannot set our reason code.
        fields.remove(REASON);
    }
}

/// A `Trailer` value without the names that we remove.
fn without_marks(line: HeaderValue) -> Option<HeaderValue> {
    let is_mark =
        |name: &str| [HANDBACK, PROXY, FREE, REASON].iter().any(|mark| name.eq_ignore_ascii_case(mark.as_str()));
    let Ok(text) = line.to_str() else { return Some(line) };
    let names = || text.split(',').map(str::trim);
    if !names().any(is_mark) {
        return Some(line);
    }
    let rest: Vec<&str> = names().filter(|name| !is_mark(name)).collect();
    if rest.is_empty() { None } else { HeaderValue::from_str(&rest.join(", ")).ok() }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let origin = [X_FORWARDED_FOR, X_FORWARDED_HOST, X_FORWARDED_PROTO, X_FORWARDED_BY, header::FORWARDED];
        let ours = [OFFER, AWAIT_SLOT, LEASE, SERVING_REVISION, SERVING_NAMESPACE, NETWORK_HASH, HANDBACK];
        for (names, mark) in [
            (&INTERNAL[..], HeaderFlags::INTERNAL),
            (&HOP_BY_HOP, HeaderFlags::HOP.or(HeaderFlags::CONNECTION).or(HeaderFlags::TE)),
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
