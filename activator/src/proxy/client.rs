//! Who is behind a request, when its peer may be a proxy.

use super::context::Session;
use plumbing::message::head::bare_host;
use plumbing::message::view::RequestHead;
use std::net::IpAddr;

/// The client's address, after trusted proxies.
pub(super) fn address(session: &Session, head: &impl RequestHead) -> IpAddr {
    session.activator.shared.trust().client(session.downstream.ip(), head)
}

/// Longer paths are cut in [`describe`].
const PATH_CHARS_MAX: usize = 200;
const METHOD_CHARS_MAX: usize = 20;

/// Such as `GET /health from 192.0.2.7`. The query is left out, because it often holds credentials.
#[cold]
pub(super) fn describe(session: &Session, head: &impl RequestHead) -> String {
    let method = String::from_iter(head.method().as_str().chars().take(METHOD_CHARS_MAX));
    let path = head.path_and_query().0;
    let shown = String::from_iter(path.chars().take(PATH_CHARS_MAX));
    let cut = if shown.len() < path.len() { "…" } else { "" };
    format!("{method} {}{cut} from {}", shown.escape_debug(), address(session, head))
}

/// Headers that show a proxy, and that header trust does not remove.
const PROXY_HEADERS: [&str; 4] = ["via", "x-forwarded-server", "true-client-ip", "cf-connecting-ip"];

/// Keeps what [`is_local`] needs of the head, for a request that must wait.
pub(super) fn note_origin(session: &mut Session, head: &impl RequestHead) {
    let peer = session.downstream.ip();
    // An ingress has put the client's host there, before a rule could rewrite it.
    let host = head.header("x-forwarded-host").and_then(|host| str::from_utf8(host).ok()).unwrap_or(head.host());
    session.seems_local = !session.forwarded
        && peer.is_loopback()
        && !session.activator.shared.trust().is_listed_proxy(peer)
        && is_local_name(&bare_host(host))
        // An ingress sets this header itself, and has noted a client's as `forwarded`.
        && (session.activator.shared.is_ingress() || head.header("x-real-ip").is_none())
        && PROXY_HEADERS.iter().all(|name| head.header(name).is_none());
}

/// True if the client may see an app's command and output. A proxy on this machine need not show
/// in the request, so the peer must also be a process of our own user.
pub(super) fn is_local(session: &Session) -> bool {
    session.seems_local && session.downstream.is_own_user()
}

fn is_local_name(host: &str) -> bool {
    let host = host.trim_end_matches('.');
    let address = host.trim_matches(['[', ']']).parse().map(|address: IpAddr| address.to_canonical());
    host == "localhost"
        || host.ends_with(".localhost")
        || address.is_ok_and(|it| it.is_loopback() || it.is_unspecified())
}
