//! Who is behind a request, when its peer may be a proxy.

use super::context::Session;
use crate::traffic::last_request::Sample;
use http_proxy::message::browser;
use http_proxy::message::head::bare_host;
use http_proxy::message::view::RequestHead;
use routes::rule::Audience;
use std::net::IpAddr;

/// The client's address, after trusted proxies.
pub(super) fn address(session: &Session, head: &impl RequestHead) -> IpAddr {
    session.activator.shared.trust().client(session.downstream.ip(), head)
}

/// The request as `status` and the log show it.
#[cold]
pub(super) fn sample(session: &Session, head: &impl RequestHead) -> Sample {
    Sample::new(session.arrived_at, head.method(), head.path_and_query().0, address(session, head))
}

/// True if the client runs on this machine. A proxy that shows in the request must be listed, and must say so.
pub(super) fn is_on_this_machine(session: &Session, head: &impl RequestHead) -> bool {
    if !peer_is_on_this_machine(session) {
        return false;
    }
    if !shows_proxy(session, head) {
        return true;
    }
    // The last entry is the peer. A client may have sent any entry but the proxy's, so all must be local.
    let entries = str::from_utf8(head.header("x-forwarded-for").unwrap_or_default()).unwrap_or_default();
    let is_here = |entry: &str| entry.trim().parse().is_ok_and(|address| is_own_address(session, address));
    let is_listed = session.activator.shared.trust().is_listed_proxy(session.downstream.ip());
    is_listed && entries.contains(',') && entries.split(',').all(is_here)
}

/// True for a proxy on this machine whose clients all seem to have its address.
pub(super) fn is_unlisted_local_proxy(session: &Session, head: &impl RequestHead) -> bool {
    peer_is_on_this_machine(session)
        && shows_proxy(session, head)
        && !session.activator.shared.trust().is_listed_proxy(session.downstream.ip())
}

fn peer_is_on_this_machine(session: &Session) -> bool {
    is_own_address(session, session.downstream.ip())
}

/// A listener on another address than loopback sees that address as the source of this machine's connections.
fn is_own_address(session: &Session, address: IpAddr) -> bool {
    let address = address.to_canonical();
    let Some(routes) = &session.activator.shared.config.routes else { return address.is_loopback() };
    let is_bound = routes.bind.to_canonical() == address && !address.is_unspecified();
    address.is_loopback() || is_bound || routes.host_addresses.contains(&address)
}

fn shows_proxy(session: &Session, head: &impl RequestHead) -> bool {
    session.forwarded || head.header("via").is_some()
}

/// Further headers that show a proxy, and that header trust does not remove.
const PROXY_HEADERS: [&str; 3] = ["x-forwarded-server", "true-client-ip", "cf-connecting-ip"];

/// Keeps what [`is_owner`] needs of the head, for a request that must wait.
pub(super) fn note_origin(session: &mut Session, head: &impl RequestHead) {
    let peer = session.downstream.ip();
    // An ingress has put the client's host there, before a rule could rewrite it.
    let host = head.header("x-forwarded-host").and_then(|host| str::from_utf8(host).ok()).unwrap_or(head.host());
    session.seems_local = peer.is_loopback()
        && !shows_proxy(session, head)
        && !session.is_http10
        && !session.activator.shared.trust().is_listed_proxy(peer)
        && is_local_name(&bare_host(host))
        // With CORS, a page of another origin can read the response in the owner's browser.
        && head.header("origin").is_none_or(|origin| is_origin_of(origin, host))
        // An ingress sets this header itself, and has noted a client's as `forwarded`.
        && (session.activator.shared.is_ingress() || head.header("x-real-ip").is_none())
        && PROXY_HEADERS.iter().all(|name| head.header(name).is_none());
}

/// True if the client may see an app's command and output. A proxy or an app on this machine need not show in the
/// request, and may pass the response on. So the request must not have come by an address that is meant for them,
/// and the peer must be a process of our own user that is no app.
pub(super) fn is_owner(session: &Session) -> bool {
    let audience = session.matched.as_ref().map(|matched| matched.rule.spec().audience);
    if !session.seems_local || matches!(audience, Some(Audience::Public | Audience::Siblings { .. })) {
        return false;
    }
    let Some(socket) = session.downstream.socket_of_own_user() else { return false };
    !session.activator.shared.config.may_be_app.as_ref().is_some_and(|may_be_app| may_be_app(socket))
}

fn is_origin_of(origin: &[u8], host: &str) -> bool {
    let authority = origin.strip_prefix(b"http://").or(origin.strip_prefix(b"https://"));
    authority.is_some_and(|authority| authority.eq_ignore_ascii_case(host.as_bytes()))
}

fn is_local_name(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse().map(|address: IpAddr| address.to_canonical());
    browser::is_loopback_name(host) || address.is_ok_and(|it| it.is_loopback() || it.is_unspecified())
}
