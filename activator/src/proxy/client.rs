//! Identifies the client of a request, whose peer may be a proxy.
//!
//! Three questions are answered here: which address the client has, whether it is a program of the user who runs
//! Zeroscale, and whether it is that *owner* in person, who may see an app's command and output.

use super::context::Session;
use crate::Scope;
use crate::traffic::last_request::Sample;
use http_proxy::message::head::bare_host;
use http_proxy::message::name::Name;
use http_proxy::message::request::RequestHead;
use http_proxy::message::{browser, headers};
use http_proxy::server::downstream::{Downstream, User};
use routes::rule::Audience;
use std::net::IpAddr;

/// Further headers that reveal a proxy, beside those that set [`Session::forwarded`].
const PROXY_HEADERS: [&str; 3] = ["x-forwarded-server", "true-client-ip", "cf-connecting-ip"];

/// Returns the client's address: the peer's, or the address that trusted proxies have forwarded.
pub(super) fn address(session: &Session, head: &RequestHead) -> IpAddr {
    session.activator.shared.trust().client(session.downstream.ip(), head)
}

/// Describes the request for `zeroscale status` and the log.
#[cold]
pub(super) fn sample(session: &Session, head: &RequestHead) -> Sample {
    let (path, _query) = head.path_and_query();
    Sample::new(session.arrived_at, &head.method, path, address(session, head))
}

/// Returns whether the client is a program of Zeroscale's own user. Loopback alone proves nothing, because a proxy may
/// leave no trace in the request. A proxy that does must be listed as trusted, and must name a local client in
/// `X-Forwarded-For`.
pub(super) fn is_of_own_user(session: &Session, head: &RequestHead, admits_unknown_user: bool) -> bool {
    if !peer_is_on_this_machine(session) {
        return false;
    }
    if !has_passed_proxy(session, head) {
        return match user(session) {
            User::Own => true,
            User::Other => false,
            User::Unknown => admits_unknown_user,
        };
    }
    if !peer_is_listed_proxy(session) {
        return false;
    }
    let entries = str::from_utf8(head.header("x-forwarded-for").unwrap_or_default()).unwrap_or_default();
    // The activator has appended the proxy's own address, so a single entry means that the proxy has named no client.
    if !entries.contains(',') {
        return false;
    }
    // A client may have forged any entry but the one that the proxy has added, so all entries must be local.
    entries.split(',').all(|entry| entry.trim().parse().is_ok_and(|address| is_local_address(session, address)))
}

/// Returns whether the peer may be a proxy on this machine that names no client whom we can believe.
pub(super) fn has_unknown_address(session: &Session, head: &RequestHead) -> bool {
    if !session.activator.shared.config.shares_machine || !peer_is_on_this_machine(session) {
        return false;
    }
    let forwarded_for = head.get(Name::XForwardedFor).unwrap_or_default();
    // The activator has appended a listed proxy's own address.
    let is_named = peer_is_listed_proxy(session) && forwarded_for.contains(&b',');
    !is_named && (has_passed_proxy(session, head) || user(session) == User::Other)
}

/// Returns whether the peer of `run` or `up` may be a proxy on this machine that is not listed. Its forwarding headers
/// reach the app as they would without Zeroscale, which would otherwise name every visitor as 127.0.0.1.
#[inline]
pub(super) fn may_be_unlisted_proxy(shared: &Scope, downstream: &Downstream, head: &RequestHead) -> bool {
    let peer = downstream.ip();
    if shared.config.may_be_app.is_none() || !peer.is_loopback() || shared.trust().is_listed_proxy(peer) {
        return false;
    }
    head.has(headers::ORIGIN) || head.has(Name::XRealIp) || downstream.user() == User::Other
}

/// The user of a peer on this machine. Those of a container's host are out of sight.
fn user(session: &Session) -> User {
    let routes = session.activator.shared.config.routes.as_ref();
    let is_host = routes.is_some_and(|routes| routes.host_addresses.contains(&session.downstream.ip()));
    if is_host { User::Unknown } else { session.downstream.user() }
}

fn peer_is_on_this_machine(session: &Session) -> bool {
    is_local_address(session, session.downstream.ip())
}

fn peer_is_listed_proxy(session: &Session) -> bool {
    session.activator.shared.trust().is_listed_proxy(session.downstream.ip())
}

/// Returns whether an address belongs to this machine.
fn is_local_address(session: &Session, address: IpAddr) -> bool {
    let address = address.to_canonical();
    let Some(routes) = &session.activator.shared.config.routes else { return address.is_loopback() };
    // A local connection to a listener that is not on loopback has the listener's address as its source.
    let is_listener_address = routes.bind.to_canonical() == address && !address.is_unspecified();
    address.is_loopback() || is_listener_address || routes.host_addresses.contains(&address)
}

/// Returns whether the request's headers show that it has passed a proxy.
fn has_passed_proxy(session: &Session, head: &RequestHead) -> bool {
    session.forwarded || head.header("via").is_some()
}

/// Sets [`Session::seems_local`] for a later call of [`is_owner`], because the head is not at hand once the request
/// waits.
pub(super) fn note_origin(session: &mut Session, head: &RequestHead) {
    session.seems_local = seems_local(session, head);
}

/// Returns whether nothing in the request points to a remote client, a proxy or a foreign web page.
fn seems_local(session: &Session, head: &RequestHead) -> bool {
    if !session.downstream.ip().is_loopback() {
        return false;
    }
    // HTTP/1.0 is what nginx forwards by default.
    if has_passed_proxy(session, head) || session.is_http10 || peer_is_listed_proxy(session) {
        return false;
    }
    // An ingress has copied the client's host into this header, before a rule could rewrite the host.
    let forwarded_host = head.header("x-forwarded-host").and_then(|host| str::from_utf8(host).ok());
    let host = forwarded_host.unwrap_or(head.host());
    if !is_local_name(&bare_host(host)) {
        return false;
    }
    // With CORS, a page of another origin can read the response in the owner's browser.
    if head.header("origin").is_some_and(|origin| !is_origin_of(origin, host)) {
        return false;
    }
    // On an ingress port the header proves nothing, because the ingress always sets it. There, a value that the client
    // has sent shows in `session.forwarded`.
    if !session.activator.shared.is_ingress() && head.header("x-real-ip").is_some() {
        return false;
    }
    PROXY_HEADERS.iter().all(|name| head.header(name).is_none())
}

/// Returns whether the client may see an app's command and output. [`note_origin`] must have been called.
///
/// A proxy or an app on this machine may leave no trace in the request, and may pass the response on. The request must
/// therefore not have matched a rule for the public or for other services. The peer must also be a process of the user
/// who runs Zeroscale, and not one of the apps.
pub(super) fn is_owner(session: &Session) -> bool {
    let audience = session.matched.as_ref().map(|matched| matched.rule.spec().audience);
    let is_rule_for_others = matches!(audience, Some(Audience::Public | Audience::Siblings { .. }));
    if !session.seems_local || is_rule_for_others {
        return false;
    }
    let Some(socket) = session.downstream.socket_of_own_user() else { return false };
    match &session.activator.shared.config.may_be_app {
        Some(may_be_app) => !may_be_app(socket),
        None => true,
    }
}

/// Returns whether the value of an `Origin` header names `host`.
fn is_origin_of(origin: &[u8], host: &str) -> bool {
    let authority = origin.strip_prefix(b"http://").or(origin.strip_prefix(b"https://"));
    authority.is_some_and(|authority| authority.eq_ignore_ascii_case(host.as_bytes()))
}

/// Returns whether a host name or an IP literal can only mean this machine.
fn is_local_name(host: &str) -> bool {
    if browser::is_loopback_name(host) {
        return true;
    }
    let Ok(address) = host.trim_matches(['[', ']']).parse::<IpAddr>() else { return false };
    let address = address.to_canonical();
    address.is_loopback() || address.is_unspecified()
}
