//! Recognises a scrape that Prometheus sends to an address from a Service's endpoints.

use super::headers::ORIGIN;
use super::name::{Name, Names};
use super::request::RequestHead;
use http::Method;
use std::net::SocketAddr;

/// The address in the `Host` of such a scrape. A scrape of a name, or one that a proxy has forwarded, is an
/// ordinary request. `received` must be from before untrusted headers were removed.
#[inline]
pub fn discovered_target(head: &RequestHead, received: Names) -> Option<SocketAddr> {
    if !received.has(Name::ScrapeTimeout) || received.has(ORIGIN) || head.method != Method::GET {
        return None;
    }
    head.host().parse().ok()
}
