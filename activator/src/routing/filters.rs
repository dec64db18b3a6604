//! Applies a matched rule's filters to a request and its response, and builds the rule's redirect.

use super::rules::LiveRule;
use super::table::Contents;
use super::{matching, path, variables};
use http::HeaderValue;
use http::header::{CACHE_CONTROL, EXPIRES};
use http::uri::Scheme;
use http_proxy::message::fields::{Field, Fields};
use http_proxy::message::head::bare_host;
use http_proxy::message::request::RequestHead;
use http_proxy::message::spelling::is_same_name;
use http_proxy::server::refusal::Refusal;
use model::service::Protocol;
use routes::config::Port;
use routes::rule::SUCCESSES;
use routes::{Backend, Filters, HeaderChanges, Redirect};
use std::sync::Arc;

/// The rule that matched a request, and the backend that was chosen for the request.
pub(crate) struct Matched {
    pub(crate) rule: Arc<LiveRule>,
    /// An index into the rule's backends. It is `None` if no backend has a positive weight.
    backend: Option<u32>,
}

impl Matched {
    /// Chooses the backend that has the request's session, or else the next by weight.
    #[inline]
    pub(super) fn new(rule: &Arc<LiveRule>, table: &Contents, head: &RequestHead) -> Matched {
        let may_have_tag = table.has_sticky_service || rule.sticky.is_some();
        let with_session = if may_have_tag { rule.backend_with_session(table, head) } else { None };
        Matched { rule: rule.clone(), backend: with_session.or_else(|| rule.next_backend()).map(|index| index as u32) }
    }

    /// For a request that the rule's guards have stopped, if the rule's headers are for such a response too.
    pub(crate) fn stopped(rule: &Arc<LiveRule>) -> Option<Matched> {
        rule.spec().adds_to_own_responses.then(|| Matched { rule: rule.clone(), backend: None })
    }

    pub(super) fn backend(&self) -> Option<&Backend> {
        self.rule.spec().backends.get(self.backend? as usize)
    }

    /// Returns the rule's filters, followed by the backend's.
    fn filters(&self) -> impl DoubleEndedIterator<Item = &Filters> {
        std::iter::once(&self.rule.spec().filters).chain(self.backend().map(|backend| &backend.filters))
    }

    /// Rewrites the request's path, host and headers. The rule matched the first `matched_length` bytes of the path.
    pub(super) fn filter_request(&self, head: &mut RequestHead, matched_length: usize) -> Result<(), Box<Refusal>> {
        if !self.rule.has_filters {
            return Ok(());
        }
        // The filters are searched backwards, because a backend's rewrite replaces the rule's.
        if let Some(rewrite) = self.filters().rev().find_map(|filters| filters.path.as_ref()) {
            let target = path::rewrite(rewrite, head.path_and_query(), matched_length);
            matching::set_target(head, &target)?;
        }
        if let Some(host) = self.filters().rev().find_map(|filters| filters.host.as_ref()) {
            head.set_host(host.as_str());
        }
        // Apps may take `_` for `-`, so a request header is removed in both spellings.
        self.filters().for_each(|filters| change_headers(head, &filters.request_headers, is_same_name));
        Ok(())
    }

    /// Returns whether a filter removes or replaces request headers. Adding a header does not count.
    pub(crate) fn removes_request_headers(&self) -> bool {
        self.rule.has_filters && self.filters().any(|filters| removes_headers(&filters.request_headers))
    }

    /// Returns the HTTP version that the backend's sidecar must get, if the route sets one.
    pub(crate) fn protocol(&self) -> Option<Protocol> {
        self.backend()?.filters.protocol
    }

    /// Changes the response's headers as the filters say.
    pub(crate) fn filter_response(&self, status: u16, headers: &mut Fields) {
        if !self.rule.has_filters {
            return;
        }
        for filters in self.filters() {
            change_headers(headers, &filters.response_headers, <[u8]>::eq_ignore_ascii_case);
        }
        for (name, value) in self.rule.spec().success_headers.iter().filter(|_| SUCCESSES.contains(&status)) {
            headers.append_header(name.as_str(), value.as_bytes());
        }
    }

    /// Changes the headers of a response that a proxy has generated. An error never becomes cacheable.
    #[cold]
    pub(crate) fn filter_own_response(&self, status: u16, headers: &mut Fields) {
        let rule = self.rule.spec();
        let is_server_error = status >= 500;
        if !rule.adds_to_own_responses {
            if !is_server_error {
                self.filter_response(status, headers);
            }
            return;
        }
        // Nothing is removed, because a challenge or a redirect needs its headers.
        let HeaderChanges { set, add, remove: _ } = &rule.filters.response_headers;
        let of_success = if SUCCESSES.contains(&status) { &rule.success_headers[..] } else { &[] };
        let is_allowed = |(name, _): &&_| !is_server_error || ![CACHE_CONTROL, EXPIRES].contains(name);
        for (name, value) in set.iter().filter(is_allowed) {
            headers.set_header(name.as_str(), value.as_bytes());
        }
        for (name, value) in add.iter().chain(of_success).filter(is_allowed) {
            headers.append_header(name.as_str(), value.as_bytes());
        }
    }
}

/// Returns whether `changes` remove any header. Setting a header removes its old values.
#[inline]
fn removes_headers(changes: &HeaderChanges) -> bool {
    !changes.remove.is_empty() || !changes.set.is_empty()
}

/// Applies `changes` to `headers`. `is_same` compares two header names.
fn change_headers(headers: &mut Fields, changes: &HeaderChanges, is_same: impl Fn(&[u8], &[u8]) -> bool) {
    if removes_headers(changes) {
        let removed_names = changes.remove.iter().chain(changes.set.iter().map(|(name, _)| name));
        headers.remove_if(|Field { spelled: name, .. }| {
            removed_names.clone().any(|removed| is_same(name, removed.as_ref()))
        });
    }
    for (name, value) in changes.set.iter().chain(&changes.add) {
        headers.append_header(name.as_str(), value.as_bytes().trim_ascii());
    }
}

/// Builds the `Location` header of a redirect. Returns `None` if neither the rule nor the request has a host.
pub(super) fn location(
    redirect: &Redirect,
    head: &RequestHead,
    matched_length: usize,
    port: &Port,
) -> Option<HeaderValue> {
    // TLS is offloaded if a load balancer in front of this port has terminated it.
    let is_tls_offloaded = !port.tls && variables::is_https(head);
    let request_scheme = if port.tls || is_tls_offloaded { Scheme::HTTPS } else { Scheme::HTTP };
    let scheme = redirect.scheme.clone().unwrap_or(request_scheme);
    let host = bare_host(redirect.host.as_ref().map_or(head.host(), |host| host.as_str()));

    let default_port = if scheme == Scheme::HTTPS { 443 } else { 80 };
    // A redirect that names a scheme implies that scheme's default port. So does offloaded TLS, because the client is
    // connected to the load balancer's default port.
    let implied_port = if redirect.scheme.is_some() || is_tls_offloaded { default_port } else { port.public_port };
    let port_number = redirect.port.unwrap_or(implied_port);
    let port_suffix = if port_number == default_port { String::new() } else { format!(":{port_number}") };

    let rewritten = redirect.path.as_ref().map(|rewrite| path::rewrite(rewrite, head.path_and_query(), matched_length));
    let target = rewritten.as_deref().unwrap_or(head.target());
    if host.is_empty() {
        return None;
    }
    format!("{scheme}://{host}{port_suffix}{target}").into_bytes().try_into().ok()
}
