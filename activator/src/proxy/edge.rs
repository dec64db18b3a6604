//! The headers that the ingress sets to tell an app about its client.
//! `X-Forwarded-For` is set on every listener, when the request is received.

use super::access_log::AccessLog;
use super::offer::random_hex;
use crate::IngressSettings;
use plumbing::message::view::RequestHead;
use plumbing::server::downstream::Downstream;
use tokio::time::Instant;

const REQUEST_ID: &str = "x-request-id";

/// Sets the forwarding headers and a request id, unless a trusted proxy has. Starts the access log entry.
pub(super) fn identify(
    head: &mut impl RequestHead,
    downstream: &Downstream,
    port: u16,
    settings: &IngressSettings,
    arrived: Instant,
) -> Option<Box<AccessLog>> {
    let trusted = settings.trust.proxies.contains(downstream.ip());
    if !trusted {
        head.remove_headers(is_claim);
    }
    let (host, id) = (head.host_bytes().to_vec(), [random_hex(), random_hex()]);
    for (name, value) in [
        ("x-forwarded-proto", if downstream.tls { "https" } else { "http" }.as_bytes()),
        ("x-forwarded-host", &host),
        ("x-forwarded-port", itoa::Buffer::new().format(port).as_bytes()),
        (REQUEST_ID, id.as_flattened()),
    ] {
        if !(value.is_empty() || trusted && head.header(name).is_some()) {
            head.append_header(name, value);
        }
    }
    settings.access_log.then(|| {
        let id = trusted.then(|| head.header(REQUEST_ID)).flatten().unwrap_or(id.as_flattened());
        AccessLog::begin(head, id, downstream.tls, arrived)
    })
}

/// Whether apps believe this header because they expect their proxy to set it.
/// CGI and WSGI servers read `_` as `-`, so both spellings count.
fn is_claim(name: &[u8]) -> bool {
    let starts_with = |prefix: &str| {
        let normal = name.iter().map(|byte| if *byte == b'_' { b'-' } else { byte.to_ascii_lowercase() });
        normal.take(prefix.len()).eq(prefix.bytes())
    };
    let is = |other: &str| name.len() == other.len() && starts_with(other);
    matches!(name, [b'x' | b'X', ..])
        && !name.eq_ignore_ascii_case(b"x-forwarded-for")
        && (starts_with("x-forwarded-") || starts_with("x-zeroscale-") || is("x-real-ip") || is(REQUEST_ID))
}
