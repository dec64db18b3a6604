//! Recognises a scrape that Prometheus sends to an address from a Service's endpoints.

use super::flags::HeaderFlags;
use super::target;
use http::Method;
use http::request::Parts;
use std::net::SocketAddr;

/// The address in the `Host` of such a scrape. A scrape of a name, or one that a proxy has forwarded, is an
/// ordinary request. `flags` must be from before untrusted headers were removed.
#[inline]
pub fn discovered_target(parts: &Parts, flags: HeaderFlags) -> Option<SocketAddr> {
    if !flags.have(HeaderFlags::SCRAPE) || flags.have(HeaderFlags::ORIGIN) || parts.method != Method::GET {
        return None;
    }
    target::host_of(parts)?.to_str().ok()?.parse().ok()
}
