//! Header names, and how headers change at each hop. [`receive`] enforces header trust.

use super::address::AddressText;
use super::fields::{self, Fields, has_token};
use super::name::{Name, Names};
use super::request::RequestHead;
use super::trust::Trust;
use http::HeaderName;
use model::compat::Compat;
use std::collections::HashSet;
use std::net::IpAddr;
use std::time::Duration;

/// The reason code of a response that we generated.
pub const REASON: HeaderName = HeaderName::from_static("x-zeroscale-reason");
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
/// Kind of a probe.
pub const NETWORK_PROBE: HeaderName = HeaderName::from_static("k-network-probe");
/// Hash that an ingress probe wants echoed.
pub(crate) const NETWORK_HASH: HeaderName = HeaderName::from_static("k-network-hash");
/// Marks probes of the kubelet.
pub(crate) const KUBELET_PROBE: HeaderName = HeaderName::from_static("k-kubelet-probe");
/// The client's original host, before the activator replaced it.
pub const ORIGINAL_HOST: HeaderName = HeaderName::from_static("k-original-host");

/// Internal headers, which only trusted peers may set.
pub(crate) const INTERNAL: Names = Names::of(&[
    Name::Secret,
    Name::Offer,
    Name::Handback,
    Name::AwaitSlot,
    Name::Free,
    Name::Proxy,
    Name::ServingRevision,
    Name::ServingNamespace,
    Name::ProxyRequest,
    Name::NetworkProbe,
    Name::NetworkHash,
    Name::KubeletProbe,
    Name::OriginalHost,
    Name::Passthrough,
]);
/// Headers that describe the client, which only trusted proxies may set.
pub const ORIGIN: Names =
    Names::of(&[Name::Forwarded, Name::XForwardedBy, Name::XForwardedFor, Name::XForwardedHost, Name::XForwardedProto]);
/// Headers that belong to one connection.
pub(crate) const HOP_BY_HOP: Names = Names::of(&[
    Name::Connection,
    Name::KeepAlive,
    Name::ProxyConnection,
    Name::ProxyAuthenticate,
    Name::ProxyAuthorization,
    Name::Te,
    Name::TransferEncoding,
    Name::Upgrade,
]);
/// The headers by which an ingress names the revision.
pub const REVISION: Names = Names::of(&[Name::ServingRevision, Name::ServingNamespace]);

/// Removes the headers that this peer is not trusted to set. Returns the names from before the removal.
#[inline]
pub fn receive(fields: &mut Fields, peer: IpAddr, trust: &Trust) -> Names {
    let received = fields.names();
    let mut removed = Names::from(Name::Disguised);
    if received.has(INTERNAL) && !trust.peers.contains(peer) {
        removed = removed.and(INTERNAL);
    }
    if received.has(ORIGIN) && !trust.proxies.contains(peer) {
        removed = removed.and(ORIGIN);
    }
    fields.remove(removed);
    received
}

/// When a hop names its peer in `X-Forwarded-For`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NamePeer {
    #[default]
    Always,
    /// Only if no trusted proxy has named a client, so that the app cannot tell that the hop is there.
    IfFirst,
    /// The peer is a proxy whose headers pass as they are.
    Never,
}

/// Appends the peer to `X-Forwarded-For`, as one line.
pub fn add_peer(fields: &mut Fields, peer: IpAddr, naming: NamePeer) {
    let peer = AddressText::of(peer);
    if !fields.has(Name::XForwardedFor) && naming != NamePeer::Never {
        fields.append(Name::XForwardedFor, peer.as_bytes());
    } else if naming == NamePeer::Always {
        // Bytes that are no text cannot be an address list, so such a line is dropped.
        fields.join(Name::XForwardedFor, b", ", <[u8]>::is_ascii, Some(peer.as_bytes()));
    }
}

/// Removes hop-by-hop headers, except `TE: trailers` and an upgrade request.
#[inline]
pub(crate) fn strip_hop_by_hop(fields: &mut Fields) {
    if fields.has(HOP_BY_HOP) {
        strip_present(fields);
    }
}

fn strip_present(fields: &mut Fields) {
    let accepts_trailers = fields.get_all(Name::Te).any(|value| has_token(value, b"trailers"));
    let upgrade = upgrade_protocol(fields).map(<[u8]>::to_vec);
    remove_named_in_connection(fields);
    fields.remove(HOP_BY_HOP);
    if accepts_trailers {
        fields.append(Name::Te, b"trailers");
    }
    if let Some(protocol) = upgrade {
        fields.append(Name::Connection, b"Upgrade");
        fields.append(Name::Upgrade, &protocol);
    }
}

#[inline]
pub(crate) fn remove_named_in_connection(fields: &mut Fields) {
    let names_no_header = |line: &[u8]| line.eq_ignore_ascii_case(b"keep-alive") || line == b"close";
    if !fields.get_all(Name::Connection).all(names_no_header) {
        remove_named(fields);
    }
}

#[cold]
fn remove_named(fields: &mut Fields) {
    let lines = fields.get_all(Name::Connection).flat_map(|line| line.split(|byte| *byte == b','));
    // A set, because a head may name as many headers as it has.
    let named: HashSet<_> = lines.map(|name| name.trim_ascii().to_ascii_lowercase()).collect();
    // Without its host or its length it would be another request.
    let is_removable = |name| name != Name::Host && name != Name::ContentLength;
    fields.remove_if(|field| is_removable(field.name) && named.contains(&field.spelled.to_ascii_lowercase()));
}

/// The protocol that a request or a 101 response switches to.
#[inline]
pub fn upgrade_protocol(fields: &Fields) -> Option<&[u8]> {
    let protocol = fields.get(Name::Upgrade)?;
    fields.get_all(Name::Connection).any(|value| has_token(value, b"upgrade")).then_some(protocol)
}

/// Whether a 101 response switches to WebSocket.
#[inline]
pub fn is_websocket(fields: &Fields) -> bool {
    upgrade_protocol(fields).is_some_and(|protocol| protocol.eq_ignore_ascii_case(b"websocket"))
}

/// Whether a response is a stream of server-sent events.
#[inline]
pub fn is_event_stream(fields: &Fields) -> bool {
    fields.get(Name::ContentType).is_some_and(|media_type| media_type.starts_with(b"text/event-stream"))
}

/// True unless Knative would flush each piece of this response.
pub fn is_withheld_by_knative(fields: &Fields) -> bool {
    fields.has(Name::ContentLength) && !is_event_stream(fields)
}

/// The idle timeout that a server advertises (`Keep-Alive: timeout=5`, in seconds).
#[inline]
pub(crate) fn keep_alive_timeout(fields: &Fields) -> Option<Duration> {
    let text = str::from_utf8(fields.get(Name::KeepAlive)?).ok()?;
    let of_timeout = |part: &str| part.trim().strip_prefix("timeout=")?.trim().parse().ok();
    text.split(',').find_map(of_timeout).map(Duration::from_secs)
}

/// The sidecar's changes towards the app, except for [`add_peer`].
#[inline]
pub fn to_app(head: &mut RequestHead, compat: Compat) {
    const HIDDEN: Names = Names::of(&[Name::Offer, Name::AwaitSlot, Name::Secret]).and(REVISION);
    head.restore_host();
    head.is_https = false;
    head.remove(match compat {
        // An app that echoes headers would otherwise let a client take a lease.
        Compat::Better => HIDDEN.with(Name::Lease),
        Compat::Strict => HIDDEN.with(Name::Trailer),
    });
    strip_hop_by_hop(head);
}

/// The activator's changes before it routes a request. The revision headers stay, because routing reads them.
#[inline]
pub fn before_routing(fields: &mut Fields, peer: IpAddr, naming: NamePeer) {
    // Only the activator sets these, even if the peer is trusted.
    const OWN: Names = Names::of(&[Name::NetworkHash, Name::Offer, Name::Handback, Name::Secret, Name::ProxyRequest]);
    fields.remove(OWN);
    // First, so that `Connection` cannot name a header that we add.
    strip_hop_by_hop(fields);
    add_peer(fields, peer, naming);
}

/// The headers that a response loses. An app cannot set our reason code either.
#[inline]
pub(super) fn hidden_from_client(is_from_app: bool) -> Names {
    const OF_SIDECAR: Names = Names::of(&[Name::Handback, Name::Proxy, Name::Free]);
    if is_from_app { OF_SIDECAR.with(Name::Reason) } else { OF_SIDECAR }
}

/// Removes hop-by-hop and internal headers from a response. A 101 keeps `Connection` and `Upgrade`.
#[inline]
pub fn to_client(fields: &mut Fields, is_from_app: bool, is_switching: bool) {
    if is_switching || fields.has(Name::Trailer) {
        strip_with_exceptions(fields, is_switching);
        return fields.remove(hidden_from_client(is_from_app));
    }
    remove_named_in_connection(fields);
    fields.remove(HOP_BY_HOP.and(hidden_from_client(is_from_app)));
}

#[cold]
fn strip_with_exceptions(fields: &mut Fields, is_switching: bool) {
    // Announced trailers stay announced.
    let announced = Vec::from_iter(fields.get_all(Name::Trailer).filter_map(without_hidden_names));
    strip_hop_by_hop(fields);
    fields.remove(if is_switching { Name::Te.into() } else { HOP_BY_HOP }.with(Name::Trailer));
    announced.iter().for_each(|line| fields.append(Name::Trailer, line));
}

/// A `Trailer` value without the names that we remove.
fn without_hidden_names(line: &[u8]) -> Option<Vec<u8>> {
    let is_hidden = |name: &&str| hidden_from_client(true).has(Name::of(name.as_bytes()));
    let names = || fields::text(line).unwrap_or("").split(',').map(str::trim);
    if !names().any(|name| is_hidden(&name)) {
        return Some(line.to_vec());
    }
    let rest = Vec::from_iter(names().filter(|name| !is_hidden(name)));
    if rest.is_empty() { None } else { Some(rest.join(", ").into()) }
}
