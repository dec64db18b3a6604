//! The headers that the ingress sets to tell an app about its client.
//!
//! Apps believe these headers, so a client's own values are removed first. A trusted proxy's values stay.
//! `X-Forwarded-For` is not handled here, because every listener sets it when the request is received.

use super::access_log::AccessLog;
use super::client;
use super::context::Session;
use super::offer::random_hex;
use crate::routing::variables;
use http_proxy::message::address::AddressText;
use http_proxy::message::fields::Field;
use http_proxy::message::name::Name;
use http_proxy::message::request::RequestHead;
use http_proxy::message::spelling::{describes_client, is_same_name};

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
const NEVER_PASSED: [&str; 3] = ["x-real-ip", "proxy", "x-original-forwarded-host"];

/// The result of [`identify`].
pub(super) struct Identified {
    pub(super) log: Option<Box<AccessLog>>,
    /// Whether any removed header shows that the request has passed a proxy.
    pub(super) forwarded: bool,
}

/// Sets the forwarding headers and a request id, unless a trusted proxy has set them, and starts the access log entry.
pub(super) fn identify(head: &mut RequestHead, session: &Session, public_port: u16) -> Identified {
    let forwarded =
        if session.is_unlisted_proxy { keep_forwarding(head) } else { set_forwarding(head, session, public_port) };
    let settings = &session.activator.shared.config.ingress;
    if !head.has(Name::XRequestId) {
        head.append(Name::XRequestId, [random_hex(), random_hex()].as_flattened());
    }
    if !AccessLog::is_wanted(settings.access_log) {
        return Identified { log: None, forwarded };
    }
    let id = head.get(Name::XRequestId);
    Identified {
        log: Some(AccessLog::begin(head, id, session.downstream.tls, session.arrived, settings.access_log)),
        forwarded,
    }
}

/// Leaves the headers of an unlisted local proxy as they are. Returns whether it has named its client in `X-Real-IP`.
#[cold]
fn keep_forwarding(head: &mut RequestHead) -> bool {
    head.remove_if(|field| is_same_name(field.spelled, b"proxy"));
    // A rule may rewrite the host.
    if !head.has(Name::XForwardedHost) && !head.host_bytes().is_empty() {
        head.append_host_as(Name::XForwardedHost);
    }
    head.has(Name::XRealIp)
}

/// Returns whether a header that it has removed shows a proxy.
#[inline(always)]
fn set_forwarding(head: &mut RequestHead, session: &Session, public_port: u16) -> bool {
    let downstream = &session.downstream;
    let settings = &session.activator.shared.config.ingress;
    let is_trusted = settings.trust.proxies.contains(downstream.ip());
    // An app may rely on the aliases that its trusted proxy sends, so they are set again below, with our values.
    let Removed { shows_proxy: forwarded, aliases } = remove_untrusted_headers(head, is_trusted);

    // TLS is offloaded if it has ended before this listener, at a load balancer or at a trusted proxy.
    let is_tls_offloaded =
        !downstream.tls && (downstream.had_tls_at_balancer() || (is_trusted && is_forwarded_https(head)));
    let proto = if downstream.tls || is_tls_offloaded { "https" } else { "http" };
    let client_facing_port = if is_tls_offloaded {
        443
    } else if is_trusted && !head.has(Name::XForwardedPort) {
        port_at_proxy(head).unwrap_or(public_port)
    } else {
        public_port
    };
    // Any value that is still there is a trusted proxy's.
    if !head.has(Name::XForwardedProto) {
        head.append(Name::XForwardedProto, proto.as_bytes());
    }
    if !head.has(Name::XForwardedHost) && !head.host_bytes().is_empty() {
        head.append_host_as(Name::XForwardedHost);
    }
    if !head.has(Name::XForwardedPort) {
        head.append(Name::XForwardedPort, itoa::Buffer::new().format(client_facing_port).as_bytes());
    }
    let address = AddressText::of(client::address(session, head));
    head.append(Name::XRealIp, address.as_bytes());
    for name in aliases {
        let value = if SCHEME_ALIASES.contains(&name) { scheme(head).as_bytes() } else { address.as_bytes() };
        head.append_header(name, value);
    }
    forwarded
}

/// What [`remove_untrusted_headers`] has found.
#[derive(Default)]
struct Removed {
    shows_proxy: bool,
    /// The address and scheme aliases that a trusted proxy has sent.
    aliases: Vec<&'static str>,
}

/// Removes the headers that an app must not believe.
#[inline]
fn remove_untrusted_headers(head: &mut RequestHead, is_trusted: bool) -> Removed {
    let mut removed = Removed::default();
    head.remove_if(|Field { name, spelled, .. }| {
        // `X-Forwarded-For` has been set when the request was received.
        if name == Name::XForwardedFor || !may_be_removed(spelled) {
            return false;
        }
        if is_always_removed(spelled) {
            removed.shows_proxy = true;
            let mut aliases = ADDRESS_ALIASES.into_iter().chain(SCHEME_ALIASES);
            let alias = aliases.find(|alias| is_trusted && spelled.eq_ignore_ascii_case(alias.as_bytes()));
            removed.aliases.extend(alias.filter(|alias| !removed.aliases.contains(alias)));
            return true;
        }
        // A trusted proxy replaces such a header in its usual spelling. A spelling with underscores is the client's.
        if !is_reserved_for_proxies(spelled) || (is_trusted && !spelled.contains(&b'_')) {
            return false;
        }
        removed.shows_proxy |= describes_client(spelled);
        true
    });
    removed
}

/// Rules out most names by their first letter.
#[inline]
fn may_be_removed(name: &[u8]) -> bool {
    name.first().is_some_and(|first| matches!(first.to_ascii_lowercase(), b'c' | b'f' | b'p' | b't' | b'x'))
}

/// Returns the port that the client has used at a proxy, judging by the forwarded host and scheme. Returns `None` if
/// the proxy names no scheme.
#[inline(never)]
fn port_at_proxy(head: &RequestHead) -> Option<u16> {
    let _forwarded_scheme = head.get(Name::XForwardedProto)?;
    let forwarded_hosts = head.get(Name::XForwardedHost).and_then(|hosts| str::from_utf8(hosts).ok());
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
pub(super) fn send_scheme(head: &mut RequestHead) {
    let scheme = scheme(head);
    for name in &SCHEME_ALIASES[..2] {
        head.set_header(name, scheme.as_bytes());
    }
}

/// Replaces the hops in `X-Forwarded-For` with the client's address.
#[inline(never)]
pub(super) fn send_only_client(head: &mut RequestHead, session: &Session) {
    let address = AddressText::of(client::address(session, head));
    head.set(Name::XForwardedFor, address.as_bytes());
}

fn scheme(head: &RequestHead) -> &'static str {
    if variables::is_https(head) { "https" } else { "http" }
}

/// Returns whether a header, in any spelling, is removed even if a trusted proxy sends it.
fn is_always_removed(name: &[u8]) -> bool {
    let mut removed_names = NEVER_PASSED.iter().chain(&ADDRESS_ALIASES).chain(&SCHEME_ALIASES);
    removed_names.any(|removed| is_same_name(name, removed.as_bytes()))
}

/// Returns whether a proxy names the scheme only in the standard `Forwarded` header, and as `https`.
fn is_forwarded_https(head: &RequestHead) -> bool {
    if head.has(Name::XForwardedProto) {
        return false;
    }
    let first_hop = head.get(Name::Forwarded).and_then(|hops| hops.split(|byte| *byte == b',').next());
    let mut pairs = first_hop.unwrap_or_default().split(|byte| *byte == b';').map(<[u8]>::trim_ascii);
    pairs.any(|pair| pair.eq_ignore_ascii_case(b"proto=https") || pair.eq_ignore_ascii_case(b"proto=\"https\""))
}

/// Returns whether apps believe this header, in any spelling, because they expect their proxy to set it.
fn is_reserved_for_proxies(name: &[u8]) -> bool {
    const ZEROSCALE_PREFIX: &[u8] = b"x-zeroscale-";
    describes_client(name)
        || is_same_name(name, Name::XRequestId.as_str().as_bytes())
        || name.get(..ZEROSCALE_PREFIX.len()).is_some_and(|prefix| is_same_name(prefix, ZEROSCALE_PREFIX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_removed_name_is_ruled_out_by_its_first_letter() {
        assert!(
            NEVER_PASSED
                .iter()
                .chain(&ADDRESS_ALIASES)
                .chain(&SCHEME_ALIASES)
                .all(|name| may_be_removed(name.as_bytes()))
        );
    }
}
