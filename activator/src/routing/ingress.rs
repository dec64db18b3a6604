//! The routes and certificates of the ingress ports, compiled for lookup.
//!
//! As in the Gateway API, a port has *listeners*, each with a host pattern and with routes that have host patterns of
//! their own. A request belongs to the most specific listener that covers its host. The listener's routes that cover
//! the host are then tried, from the most specific pattern to the least.
//!
//! [`PortTable::find`] is the lookup for a client's request. The other `find` methods serve the activator's own requests,
//! and requests that need a second lookup.

use super::certificates::Certificates;
use super::hosts::HostMap;
use super::matching::{self, Found};
use super::rules::{LiveRule, RuleIndex};
use super::table::Contents;
use super::{no_route, path};
use crate::guards::{LiveGuards, Registry};
use http::StatusCode;
use http_proxy::message::head::bare_host;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use http_proxy::server::refusal::Refusal;
use routes::Host;
use routes::config::{Listener, Port};
use routes::rule::Audience;
use runtime::tls::CertifiedKey;
use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// The rules of each route, by the route's memory address. The rules keep their route alive, so the address stays
/// unique.
type RulesByRoute = HashMap<usize, Vec<Arc<LiveRule>>, foldhash::fast::RandomState>;

/// The compiled routes and certificates of one ingress port.
#[derive(Default)]
pub(crate) struct PortTable {
    pub(crate) spec: Arc<Port>,
    /// The rules, by the listener's host pattern and then by the route's.
    listeners: HostMap<HostMap<RuleIndex>>,
    certificates: Certificates,
    /// The same rules by route, so that the port's next version can reuse those of unchanged routes.
    rules: RulesByRoute,
    /// Whether any rule has a condition on a header.
    matches_headers: bool,
}

/// Returns the table of each port. A port that has not changed keeps its `previous` table.
pub(super) fn compile(
    ports: &BTreeMap<u16, Arc<Port>>,
    previous: &BTreeMap<u16, Arc<PortTable>>,
    guards: &mut Registry,
) -> BTreeMap<u16, Arc<PortTable>> {
    let mut tables = BTreeMap::new();
    for (number, spec) in ports {
        let mut table = previous.get(number).cloned().unwrap_or_default();
        if !Arc::ptr_eq(&table.spec, spec) {
            table = Arc::new(PortTable::new(spec, &table, guards));
        }
        tables.insert(*number, table);
    }
    tables
}

impl PortTable {
    fn new(spec: &Arc<Port>, previous: &PortTable, guards: &mut Registry) -> PortTable {
        let mut rules = RulesByRoute::default();
        let mut listeners = Vec::new();
        for listener in &spec.listeners {
            let index = index_listener(listener, &previous.rules, &mut rules, guards);
            listeners.push((listener.host.clone(), index));
        }
        let certificates = Certificates::new(&spec.certificates, &previous.certificates);
        let mut all_conditions = rules.values().flatten().flat_map(|rule| &rule.spec().matches);
        let matches_headers = all_conditions.any(|conditions| conditions.header_names().next().is_some());
        PortTable { spec: spec.clone(), listeners: HostMap::from_iter(listeners), certificates, rules, matches_headers }
    }

    /// Returns the certificate to present for `server_name`.
    pub(crate) fn certificate(&self, server_name: &str) -> Option<Arc<CertifiedKey>> {
        self.certificates.get(server_name.trim_end_matches('.'))
    }

    /// Normalizes the request and returns its rule. `server_name` is the SNI name of the connection. Without
    /// the `table`, even a path that nothing reads is normalized.
    pub(crate) fn find(
        &self,
        head: &mut RequestHead,
        server_name: Option<&str>,
        table: Option<&Contents>,
    ) -> Result<Found<'_>, Box<Refusal>> {
        let (path, _) = head.path_and_query();
        if !path.starts_with('/') {
            return Err(no_route());
        }
        let host = &*lookup_name(head.host());
        let listener = self.listeners.covering(host).next().ok_or_else(no_route)?;
        // Browsers reuse a connection for all hosts in its certificate. Status 421 makes them open another.
        // A connection without SNI was opened for no particular host.
        if let Some(server_name) = server_name
            && self.is_misdirected(server_name, host, listener)
        {
            let refusal = Refusal::because(ReasonCode::NoRoute, "this connection was opened for another host");
            return Err(Box::new(refusal.with_status(StatusCode::MISDIRECTED_REQUEST)));
        }
        // Most requests can be matched as they are, without allocating. The others first get a normalized path, and
        // lose headers such as `X_Team` that an app could take for a rule's `X-Team`.
        if path::is_canonical(path) && !self.has_ambiguous_headers(listener, host) {
            return matching::find(listener, host, head, path).ok_or_else(no_route);
        }
        let host = host.to_owned();
        matching::normalize_and_find(listener, &host, head, table)?.ok_or_else(no_route)
    }

    /// Returns whether a connection for `server_name` has the wrong listener or the wrong certificate for `host`.
    #[inline]
    fn is_misdirected(&self, server_name: &str, host: &str, host_listener: &HostMap<RuleIndex>) -> bool {
        let server_name = server_name.trim_end_matches('.');
        if server_name == host {
            return false;
        }
        let connection_listener = self.listeners.covering(server_name).next();
        let is_same_listener = connection_listener.is_some_and(|listener| std::ptr::eq(listener, host_listener));
        !is_same_listener || self.certificates.is_misdirected(server_name, host)
    }

    /// Returns whether a rule for `host` matches on a header name with `-` or `_`, which apps may confuse.
    #[inline(always)]
    fn has_ambiguous_headers(&self, listener: &HostMap<RuleIndex>, host: &str) -> bool {
        self.matches_headers && listener.covering(host).any(RuleIndex::has_ambiguous_headers)
    }

    /// Returns whether this port could serve the request over TLS, with the same `guards`.
    pub(crate) fn can_serve_over_tls(&self, head: &mut RequestHead, guards: &LiveGuards) -> bool {
        if !self.spec.tls || self.certificate(&bare_host(head.host())).is_none() {
            return false;
        }
        let Ok((rule, _)) = self.find(head, None, None) else { return false };
        rule.guards.as_deref().is_some_and(|rule_guards| std::ptr::eq(rule_guards, guards))
    }

    /// Finds the rule for a request to an auth server. `guarded` is the rule whose guard sends that request.
    ///
    /// A default backend, or a rule of a less specific host pattern than that of `guarded`, does not count. Such a
    /// fallback may respond 200 to anything, which would let every client in.
    pub(crate) fn find_for_auth(&self, head: &mut RequestHead, guarded: &LiveRule) -> Option<Found<'_>> {
        let (rule, matched_length) = self.find(head, None, None).ok()?;
        if rule.spec().is_default {
            return None;
        }
        let host = &*lookup_name(head.host());
        let listener = self.listeners.covering(host).next()?;
        let rule_position = listener.covering(host).position(|rules| rules.contains(rule))?;
        let guarded_position = listener.covering(host).position(|rules| rules.contains(guarded))?;
        let is_less_specific = rule_position > guarded_position;
        if is_less_specific {
            return None;
        }
        Some((rule, matched_length))
    }

    /// Finds the next rule that is not only for clients on this machine. [`PortTable::find`] must have checked and
    /// normalized the request.
    pub(crate) fn find_public(&self, head: &RequestHead) -> Result<Found<'_>, Box<Refusal>> {
        let host = &*lookup_name(head.host());
        let listener = self.listeners.covering(host).next().ok_or_else(no_route)?;
        let (path, _) = head.path_and_query();
        let mut candidates = listener.covering(host).filter_map(|rules| rules.find(head, path));
        candidates.find(|(rule, _)| !matches!(rule.spec().audience, Audience::Owner { .. })).ok_or_else(no_route)
    }

    /// Normalizes the path and finds the rule, without the SNI check of [`PortTable::find`]. This serves probes, and
    /// requests that another port has passed on. `host`, if given, is matched in place of the request's host.
    pub(super) fn find_without_sni(
        &self,
        head: &mut RequestHead,
        host: Option<&str>,
        table: Option<&Contents>,
    ) -> Result<Option<Found<'_>>, Box<Refusal>> {
        if !head.target().starts_with('/') {
            return Ok(None);
        }
        let host = lookup_name(host.unwrap_or(head.host())).into_owned();
        let Some(listener) = self.listeners.covering(&host).next() else { return Ok(None) };
        matching::normalize_and_find(listener, &host, head, table)
    }
}

/// Returns a request's host as the tables have it: in lower case, and without a port or a final dot.
#[inline(always)]
fn lookup_name(host: &str) -> Cow<'_, str> {
    match bare_host(host) {
        Cow::Borrowed(host) => Cow::Borrowed(host.trim_end_matches('.')),
        Cow::Owned(host) => Cow::Owned(host.trim_end_matches('.').to_owned()),
    }
}

/// Indexes a listener's rules by host pattern, and adds them to `current`. A route that is in `previous` keeps its
/// rules, and with them their state.
fn index_listener(
    listener: &Listener,
    previous: &RulesByRoute,
    current: &mut RulesByRoute,
    guards: &mut Registry,
) -> HostMap<RuleIndex> {
    let mut by_host = HashMap::<&Host, Vec<_>, foldhash::fast::RandomState>::default();
    for (host, route) in &listener.routes {
        let address = Arc::as_ptr(route).addr();
        let rules = current.entry(address).or_insert_with(|| match previous.get(&address) {
            Some(rules) => rules.clone(),
            None => LiveRule::all_of(route, guards),
        });
        by_host.entry(host).or_default().extend_from_slice(rules);
    }
    by_host.into_iter().map(|(host, rules)| (host.clone(), RuleIndex::new(&rules))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use routes::rule::{Route, Rule};

    #[test]
    fn each_lookup_takes_a_host_in_any_case_with_a_port_and_a_final_dot() {
        let route = Arc::new(Route { name: "r".into(), rules: vec![Rule::default()], probe_hash: None });
        let listener = Listener { host: Host::Any, routes: vec![(Host::Exact("a.test".into()), route)] };
        let spec = Arc::new(Port { listeners: vec![listener], ..Port::default() });
        let port = PortTable::new(&spec, &PortTable::default(), &mut Registry::default());
        for (host, is_routed) in [("a.test", true), ("A.Test.", true), ("a.test.:80", true), ("b.test.", false)] {
            let mut head =
                RequestHead::from(&http::Request::get("/").header("host", host).body(()).unwrap().into_parts().0);
            assert_eq!(port.find(&mut head, None, None).is_ok(), is_routed, "{host}");
            assert_eq!(port.find_public(&head).is_ok(), is_routed, "{host}");
            assert_eq!(matches!(port.find_without_sni(&mut head, None, None), Ok(Some(_))), is_routed, "{host}");
        }
    }
}
