//! The headers that the ingress sets to tell an app about its client.
//! `X-Forwarded-For` is set on every listener, when the request is received.

use super::access_log::AccessLog;
use super::context::Session;
use super::offer::random_hex;
use plumbing::internal::{describes_client, is_same_name};
use plumbing::message::view::RequestHead;
use std::cell::Cell;

const REQUEST_ID: &str = "x-request-id";

pub(super) struct Identified {
    pub(super) log: Option<Box<AccessLog>>,
    /// An untrusted proxy's headers were removed.
    pub(super) forwarded: bool,
}

/// Sets the forwarding headers and a request id, unless a trusted proxy has. Starts the access log entry.
pub(super) fn identify(head: &mut impl RequestHead, session: &Session, port: u16) -> Identified {
    let (downstream, settings) = (&session.downstream, session.activator.shared.ingress());
    let (trusted, had_claims) = (settings.trust.proxies.contains(downstream.ip()), Cell::new(false));
    head.remove_headers(|name| {
        // A trusted proxy replaces its own spelling of these headers, and passes a client's other one on.
        let is_removed = is_claim(name) && (!trusted || name.contains(&b'_'));
        had_claims.set(had_claims.get() || is_removed && describes_client(name));
        is_removed
    });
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
    let log = settings.access_log.then(|| {
        let id = trusted.then(|| head.header(REQUEST_ID)).flatten().unwrap_or(id.as_flattened());
        AccessLog::begin(head, id, downstream.tls, session.arrived)
    });
    Identified { log, forwarded: had_claims.get() }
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
