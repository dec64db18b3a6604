//! What a matched rule does to a request and its response.

use super::rules::LiveRule;
use super::{matching, path, variables};
use http::HeaderValue;
use http::uri::Scheme;
use http_proxy::message::head::bare_host;
use http_proxy::message::spelling::is_same_name;
use http_proxy::message::view::{Headers, RequestHead};
use http_proxy::server::refusal::Refusal;
use model::world::Protocol;
use routes::config::Port;
use routes::{Backend, Filters, HeaderChanges, Redirect};
use std::sync::Arc;

/// The rule that matched a request, and the backend whose turn it was.
pub(crate) struct Matched {
    pub(crate) rule: Arc<LiveRule>,
    backend: Option<u32>,
}

impl Matched {
    pub(super) fn new(rule: &Arc<LiveRule>) -> Matched {
        Matched { rule: rule.clone(), backend: rule.next_backend().map(|index| index as u32) }
    }

    pub(super) fn backend(&self) -> Option<&Backend> {
        self.rule.spec().backends.get(self.backend? as usize)
    }

    fn filters(&self) -> impl DoubleEndedIterator<Item = &Filters> {
        std::iter::once(&self.rule.spec().filters).chain(self.backend().map(|backend| &backend.filters))
    }

    /// `prefix` is how many bytes of the path matched. A backend's rewrite replaces the rule's.
    pub(super) fn filter_request(&self, head: &mut impl RequestHead, prefix: usize) -> Result<(), Box<Refusal>> {
        if let Some(rewrite) = self.filters().rev().find_map(|filters| filters.path.as_ref()) {
            let target = path::rewrite(rewrite, head.path_and_query(), prefix);
            matching::set_target(head, &target)?;
        }
        if let Some(host) = self.filters().rev().find_map(|filters| filters.host.as_ref()) {
            head.set_host(host.as_str());
        }
        self.filters().for_each(|filters| change(head, &filters.request_headers, is_same_name));
        Ok(())
    }

    pub(crate) fn changes_request_headers(&self) -> bool {
        self.filters().any(|it| !(it.request_headers.remove.is_empty() && it.request_headers.set.is_empty()))
    }

    /// The HTTP version that the backend's sidecar must get, if the route sets one.
    pub(crate) fn protocol(&self) -> Option<Protocol> {
        self.backend()?.filters.protocol
    }

    pub(crate) fn filter_response(&self, headers: &mut impl Headers) {
        self.filters().for_each(|filters| change(headers, &filters.response_headers, <[u8]>::eq_ignore_ascii_case));
    }
}

fn change(
    headers: &mut impl Headers,
    HeaderChanges { remove, set, add }: &HeaderChanges,
    is_same: impl Fn(&[u8], &[u8]) -> bool,
) {
    if !(remove.is_empty() && set.is_empty()) {
        let dropped = remove.iter().chain(set.iter().map(|(name, _)| name));
        headers.remove_headers(|name| dropped.clone().any(|dropped| is_same(name, dropped.as_ref())));
    }
    for (name, value) in set.iter().chain(add) {
        headers.append_header(name.as_str(), value.as_bytes().trim_ascii());
    }
}

/// The `Location` of a redirect; `None` if neither the rule nor the request has a host.
pub(super) fn location(
    redirect: &Redirect,
    head: &impl RequestHead,
    prefix: usize,
    port: &Port,
) -> Option<HeaderValue> {
    // A load balancer that has ended TLS has the client at the scheme's default port.
    let is_offloaded = !port.tls && variables::is_https(head);
    let scheme = redirect.scheme.clone().unwrap_or(if port.tls || is_offloaded { Scheme::HTTPS } else { Scheme::HTTP });
    let host = bare_host(redirect.host.as_ref().map_or(head.host(), |host| host.as_str()));
    let default_port = if scheme == Scheme::HTTPS { 443 } else { 80 };
    let port = redirect.port.unwrap_or(if redirect.scheme.is_some() || is_offloaded {
        default_port
    } else {
        port.public_port
    });
    let port = if port == default_port { String::new() } else { format!(":{port}") };
    let rewritten = redirect.path.as_ref().map(|rewrite| path::rewrite(rewrite, head.path_and_query(), prefix));
    let target = rewritten.as_deref().unwrap_or(head.target());
    if host.is_empty() {
        return None;
    }
    format!("{scheme}://{host}{port}{target}").try_into().ok()
}
