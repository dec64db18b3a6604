//! The headers that the ingress sets to tell an app about its client.
//!
//! Apps believe these headers, so a client's own values are removed first. A trusted proxy's values stay.
//! `X-Forwarded-For` is not handled here, because every listener sets it when the request is received.

use super::access_log::AccessLog;
use super::client;
use super::context::Session;
use super::offer::random_hex;
use crate::routing::variables;
use http_proxy::message::headers::peer_line;
use http_proxy::message::spelling::{describes_client, is_same_name};
use http_proxy::message::view::RequestHead;
use std::cell::Cell;

const REQUEST_ID: &str = "x-request-id";
const PROTO: &str = "x-forwarded-proto";
const REAL_IP: &str = "x-real-ip";

/// Other headers in which apps look for the client's address. Their values are not kept even from a trusted proxy,
/// because a proxy that does not set such a header passes the client's value on.
const ADDRESS_ALIASES: [&str; 8] = [
    "cf-connecting-ip",
    "client-ip",
    "fastly-client-ip",
    "true-client-ip",
    "x-client-ip",
    "x-cluster-client-ip",
    "x-envoy-external-address",
    "x-original-forwarded-for",
];
/// Other headers in which apps look for the scheme. Their values are not kept either. ingress-nginx sets the first two.
const SCHEME_ALIASES: [&str; 3] = ["x-scheme", "x-forwarded-scheme", "x-url-scheme"];
/// Further headers that are removed whoever sends them. CGI turns `Proxy` into the variable `HTTP_PROXY`, which
/// redirects an app's own requests.
const NEVER_PASSED: [&str; 3] = [REAL_IP, "proxy", "x-original-forwarded-host"];

/// The result of [`identify`].
pub(super) struct Identified {
    pub(super) log: Option<Box<AccessLog>>,
    /// Whether any removed header shows that the request has passed a proxy.
    pub(super) forwarded: bool,
}

/// Sets the forwarding headers and a request id, unless a trusted proxy has set them, and starts the access log entry.
pub(super) fn identify(head: &mut impl RequestHead, session: &Session, public_port: u16) -> Identified {
    let downstream = &session.downstream;
    let settings = &session.activator.shared.config.ingress;
    let is_trusted = settings.trust.proxies.contains(downstream.ip());
    // An app may rely on the aliases that its trusted proxy sends, so they are set again below, with our values.
    let aliases = if is_trusted { aliases_in(head) } else { Vec::new() };
    let forwarded = remove_untrusted_headers(head, is_trusted);

    // TLS is offloaded if it has ended before this listener, at a load balancer or at a trusted proxy.
    let is_tls_offloaded =
        !downstream.tls && (downstream.had_tls_at_balancer() || (is_trusted && is_forwarded_https(head)));
    let proto = if downstream.tls || is_tls_offloaded { "https" } else { "http" };
    let host = head.host_bytes().to_vec();
    let client_facing_port = if is_tls_offloaded {
        443
    } else if is_trusted {
        port_at_proxy(head).unwrap_or(public_port)
    } else {
        public_port
    };
    let new_id = [random_hex(), random_hex()];
    for (name, value) in [
        (PROTO, proto.as_bytes()),
        ("x-forwarded-host", &host),
        ("x-forwarded-port", itoa::Buffer::new().format(client_facing_port).as_bytes()),
        (REQUEST_ID, new_id.as_flattened()),
    ] {
        let is_set_by_proxy = is_trusted && head.header(name).is_some();
        if !is_set_by_proxy && !value.is_empty() {
            head.append_header(name, value);
        }
    }
    if let Some(address) = peer_line(client::address(session, head)) {
        head.append_header(REAL_IP, address.as_bytes());
        for name in aliases {
            let value = if SCHEME_ALIASES.contains(&name) { scheme(head).as_bytes() } else { address.as_bytes() };
            head.append_header(name, value);
        }
    }

    if !AccessLog::is_wanted(settings.access_log) {
        return Identified { log: None, forwarded };
    }
    let id_from_proxy = if is_trusted { head.header(REQUEST_ID) } else { None };
    let id = id_from_proxy.unwrap_or(new_id.as_flattened());
    Identified {
        log: Some(AccessLog::begin(head, Some(id), downstream.tls, session.arrived, settings.access_log)),
        forwarded,
    }
}

/// Removes the headers that an app must not believe. Returns whether any of them shows a proxy.
#[inline]
fn remove_untrusted_headers(head: &mut impl RequestHead, is_trusted: bool) -> bool {
    let shows_proxy = Cell::new(false);
    head.remove_headers(|name| {
        if is_always_removed(name) {
            shows_proxy.set(true);
            return true;
        }
        if !is_reserved_for_proxies(name) {
            return false;
        }
        // A trusted proxy replaces such a header in its usual spelling. A spelling with underscores is the client's.
        if is_trusted && !name.contains(&b'_') {
            return false;
        }
        if !shows_proxy.get() && describes_client(name) {
            shows_proxy.set(true);
        }
        true
    });
    shows_proxy.get()
}

/// Returns the port that the client has used at a proxy, judging by the forwarded host and scheme. Returns `None` if
/// the proxy names no scheme.
#[inline(never)]
fn port_at_proxy(head: &impl RequestHead) -> Option<u16> {
    let _forwarded_scheme = head.header(PROTO)?;
    let forwarded_hosts = head.header("x-forwarded-host").and_then(|hosts| str::from_utf8(hosts).ok());
    let first_host = forwarded_hosts.unwrap_or(head.host()).split(',').next().unwrap_or_default();
    if let Some((_, port)) = first_host.trim().rsplit_once(':')
        && let Ok(port) = port.parse()
    {
        return Some(port);
    }
    Some(if variables::is_https(head) { 443 } else { 80 })
}

/// Sets the headers in which ingress-nginx names the scheme.
#[inline(never)]
pub(super) fn send_scheme(head: &mut impl RequestHead) {
    let scheme = scheme(head);
    for name in &SCHEME_ALIASES[..2] {
        head.set_header(name, scheme.as_bytes());
    }
}

/// Replaces the hops in `X-Forwarded-For` with the client's address.
#[inline(never)]
pub(super) fn send_only_client(head: &mut impl RequestHead, session: &Session) {
    if let Some(address) = peer_line(client::address(session, head)) {
        head.set_header("x-forwarded-for", address.as_bytes());
    }
}

fn scheme(head: &impl RequestHead) -> &'static str {
    if variables::is_https(head) { "https" } else { "http" }
}

/// Returns the names of the address and scheme aliases that the request has.
fn aliases_in(head: &impl RequestHead) -> Vec<&'static str> {
    ADDRESS_ALIASES.into_iter().chain(SCHEME_ALIASES).filter(|name| head.header(name).is_some()).collect()
}

/// Returns whether a header, in any spelling, is removed even if a trusted proxy sends it.
fn is_always_removed(name: &[u8]) -> bool {
    let mut removed_names = NEVER_PASSED.iter().chain(&ADDRESS_ALIASES).chain(&SCHEME_ALIASES);
    removed_names.any(|removed| is_same_name(name, removed.as_bytes()))
}

/// Returns whether a proxy names the scheme only in the standard `Forwarded` header, and as `https`.
fn is_forwarded_https(head: &impl RequestHead) -> bool {
    if head.header(PROTO).is_some() {
        return false;
    }
    let first_hop = head.header("forwarded").and_then(|hops| hops.split(|byte| *byte == b',').next());
    let mut pairs = first_hop.unwrap_or_default().split(|byte| *byte == b';').map(<[u8]>::trim_ascii);
    pairs.any(|pair| pair.eq_ignore_ascii_case(b"proto=https") || pair.eq_ignore_ascii_case(b"proto=\"https\""))
}

/// Returns whether apps believe this header, in any spelling, because they expect their proxy to set it.
fn is_reserved_for_proxies(name: &[u8]) -> bool {
    const ZEROSCALE_PREFIX: &[u8] = b"x-zeroscale-";
    // The first byte rules out most names cheaply. `X-Forwarded-For` has been set when the request was received.
    if !matches!(name, [b'x' | b'X', ..]) || name.eq_ignore_ascii_case(b"x-forwarded-for") {
        return false;
    }
    describes_client(name)
        || is_same_name(name, REQUEST_ID.as_bytes())
        || name.get(..ZEROSCALE_PREFIX.len()).is_some_and(|prefix| is_same_name(prefix, ZEROSCALE_PREFIX))
}
