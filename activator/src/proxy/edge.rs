//! The headers that the ingress sets to tell an app about its client.
//! `X-Forwarded-For` is set on every listener, when the request is received.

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

/// Other headers in which apps look for the client's address. A load balancer that does not set
/// one passes the client's on, so they never keep their value.
const OTHER_ADDRESSES: [&str; 8] = [
    "cf-connecting-ip",
    "client-ip",
    "fastly-client-ip",
    "true-client-ip",
    "x-client-ip",
    "x-cluster-client-ip",
    "x-envoy-external-address",
    "x-original-forwarded-for",
];
/// The same for the scheme. ingress-nginx sets the first two.
const OTHER_SCHEMES: [&str; 3] = ["x-scheme", "x-forwarded-scheme", "x-url-scheme"];
/// CGI turns `Proxy` into the variable `HTTP_PROXY`, which redirects an app's own requests.
const NEVER_PASSED: [&str; 3] = [REAL_IP, "proxy", "x-original-forwarded-host"];

pub(super) struct Identified {
    pub(super) log: Option<Box<AccessLog>>,
    /// A proxy's headers were removed.
    pub(super) forwarded: bool,
}

/// Sets the forwarding headers and a request id, unless a trusted proxy has. Starts the access log entry.
pub(super) fn identify(head: &mut impl RequestHead, session: &Session, port: u16) -> Identified {
    let downstream = &session.downstream;
    let settings = &session.activator.shared.config.ingress;
    let trusted = settings.trust.proxies.contains(downstream.ip());
    let replaced = if trusted { present_relatives(head) } else { Vec::new() };
    let had_claims = Cell::new(false);
    head.remove_headers(|name| {
        if is_relative(name) {
            had_claims.set(true);
            return true;
        }
        // A trusted proxy replaces its own spelling of these headers, and passes a client's other one on.
        let is_removed = is_claim(name) && (!trusted || name.contains(&b'_'));
        had_claims.set(had_claims.get() || is_removed && describes_client(name));
        is_removed
    });
    let is_offloaded = !downstream.tls && (downstream.had_tls_at_balancer() || trusted && is_forwarded_https(head));
    let host = head.host_bytes().to_vec();
    let port = match is_offloaded {
        true => 443,
        false if trusted => port_at_proxy(head).unwrap_or(port),
        false => port,
    };
    let id = [random_hex(), random_hex()];
    for (name, value) in [
        (PROTO, if downstream.tls || is_offloaded { "https" } else { "http" }.as_bytes()),
        ("x-forwarded-host", &host),
        ("x-forwarded-port", itoa::Buffer::new().format(port).as_bytes()),
        (REQUEST_ID, id.as_flattened()),
    ] {
        if !(value.is_empty() || trusted && head.header(name).is_some()) {
            head.append_header(name, value);
        }
    }
    if let Some(address) = peer_line(client::address(session, head)) {
        head.append_header(REAL_IP, address.as_bytes());
        for name in replaced {
            let value = if OTHER_SCHEMES.contains(&name) { scheme(head).as_bytes() } else { address.as_bytes() };
            head.append_header(name, value);
        }
    }
    let log = settings.access_log.then(|| {
        let id = trusted.then(|| head.header(REQUEST_ID)).flatten().unwrap_or(id.as_flattened());
        AccessLog::begin(head, id, downstream.tls, session.arrived)
    });
    Identified { log, forwarded: had_claims.get() }
}

/// The port that the client has used, for a proxy that names the scheme and no port.
#[inline(never)]
fn port_at_proxy(head: &impl RequestHead) -> Option<u16> {
    head.header(PROTO)?;
    let host = head.header("x-forwarded-host").and_then(|host| str::from_utf8(host).ok()).unwrap_or(head.host());
    let named = host.split(',').next().and_then(|host| host.trim().rsplit_once(':')?.1.parse().ok());
    Some(named.unwrap_or(if variables::is_https(head) { 443 } else { 80 }))
}

/// Sets the headers in which ingress-nginx names the scheme.
#[inline(never)]
pub(super) fn send_scheme(head: &mut impl RequestHead) {
    let scheme = scheme(head);
    OTHER_SCHEMES[..2].iter().for_each(|name| head.set_header(name, scheme.as_bytes()));
}

fn scheme(head: &impl RequestHead) -> &'static str {
    if variables::is_https(head) { "https" } else { "http" }
}

/// An app may rely on those that its own proxy sends, so they are kept with our value.
fn present_relatives(head: &impl RequestHead) -> Vec<&'static str> {
    OTHER_ADDRESSES.into_iter().chain(OTHER_SCHEMES).filter(|name| head.header(name).is_some()).collect()
}

fn is_relative(name: &[u8]) -> bool {
    let mut all = NEVER_PASSED.iter().chain(&OTHER_ADDRESSES).chain(&OTHER_SCHEMES);
    all.any(|relative| is_same_name(name, relative.as_bytes()))
}

/// True if a proxy names the scheme only in the standard `Forwarded` header, and as `https`.
fn is_forwarded_https(head: &impl RequestHead) -> bool {
    if head.header(PROTO).is_some() {
        return false;
    }
    let first_hop = head.header("forwarded").and_then(|hops| hops.split(|byte| *byte == b',').next());
    let mut pairs = first_hop.unwrap_or_default().split(|byte| *byte == b';').map(<[u8]>::trim_ascii);
    pairs.any(|pair| pair.eq_ignore_ascii_case(b"proto=https") || pair.eq_ignore_ascii_case(b"proto=\"https\""))
}

/// Whether apps believe this header because they expect their proxy to set it, in any spelling.
fn is_claim(name: &[u8]) -> bool {
    const OURS: &[u8] = b"x-zeroscale-";
    matches!(name, [b'x' | b'X', ..])
        && !name.eq_ignore_ascii_case(b"x-forwarded-for")
        && (describes_client(name)
            || is_same_name(name, REQUEST_ID.as_bytes())
            || name.get(..OURS.len()).is_some_and(|start| is_same_name(start, OURS)))
}
