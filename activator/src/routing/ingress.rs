//! The routes and certificates of the ingress ports, compiled for lookup.

use super::certificates::Certificates;
use super::hosts::HostMap;
use super::matching::{self, Found};
use super::rules::{LiveRule, RuleIndex};
use super::{no_route, path};
use crate::guards::{LiveGuards, Registry};
use http::StatusCode;
use http_proxy::message::head::bare_host;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::view::RequestHead;
use http_proxy::server::refusal::Refusal;
use routes::Host;
use routes::config::{Listener, Port};
use routes::rule::Audience;
use runtime::tls::CertifiedKey;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// Rules by the address of their route, which they keep alive.
type LiveRules = HashMap<usize, Vec<Arc<LiveRule>>, foldhash::fast::RandomState>;

/// One ingress port.
#[derive(Default)]
pub(crate) struct PortTable {
    pub(crate) spec: Arc<Port>,
    listeners: HostMap<HostMap<RuleIndex>>,
    certificates: Certificates,
    rules: LiveRules,
    /// Some rule has a condition on a header.
    matches_headers: bool,
}

/// Compiles the ports that have changed.
pub(super) fn compile(
    ports: &BTreeMap<u16, Arc<Port>>,
    previous: &BTreeMap<u16, Arc<PortTable>>,
    guards: &mut Registry,
) -> BTreeMap<u16, Arc<PortTable>> {
    let mut compile = |spec, previous: Arc<PortTable>| match Arc::ptr_eq(&previous.spec, spec) {
        true => previous,
        false => Arc::new(PortTable::new(spec, &previous, guards)),
    };
    ports
        .iter()
        .map(|(number, spec)| (*number, compile(spec, previous.get(number).cloned().unwrap_or_default())))
        .collect()
}

impl PortTable {
    fn new(spec: &Arc<Port>, previous: &PortTable, guards: &mut Registry) -> PortTable {
        let mut rules = LiveRules::default();
        let listeners =
            spec.listeners.iter().map(|it| (it.host.clone(), index(it, &previous.rules, &mut rules, guards))).collect();
        let certificates = Certificates::new(&spec.certificates, &previous.certificates);
        let matches_headers =
            rules.values().flatten().flat_map(|rule| &rule.spec().matches).any(|it| it.header_names().next().is_some());
        PortTable { spec: spec.clone(), listeners, certificates, rules, matches_headers }
    }

    pub(crate) fn certificate(&self, server_name: &str) -> Option<Arc<CertifiedKey>> {
        self.certificates.get(server_name.trim_end_matches('.'))
    }

    /// True if the request could come here over TLS, and would then meet the same guards.
    pub(crate) fn serves_encrypted(&self, head: &mut impl RequestHead, guards: &LiveGuards) -> bool {
        if !self.spec.tls || self.certificate(&bare_host(head.host())).is_none() {
            return false;
        }
        let found = self.find(head, None).ok().and_then(|(rule, _)| rule.guards.as_deref());
        found.is_some_and(|found| std::ptr::eq(found, guards))
    }

    /// [`PortTable::find`] for the auth request of the rule `guarded`. A wildcard or default backend
    /// that the host falls back on may respond 200 to anything, so only the host's own rules count.
    pub(crate) fn find_for_auth(&self, head: &mut impl RequestHead, guarded: &LiveRule) -> Option<Found<'_>> {
        let found = self.find(head, None).ok()?;
        let host = bare_host(head.host());
        let host = host.trim_end_matches('.');
        let listener = self.listeners.covering(host).next()?;
        let distance = |rule| listener.covering(host).position(|rules| rules.contains(rule));
        let is_own = !found.0.spec().is_default && distance(found.0)? <= distance(guarded)?;
        is_own.then_some(found)
    }

    /// The rule that [`PortTable::find`] would have found without those for clients on this machine.
    pub(crate) fn find_public(&self, head: &impl RequestHead) -> Result<Found<'_>, Box<Refusal>> {
        let host = bare_host(head.host());
        let host = host.trim_end_matches('.');
        let listener = self.listeners.covering(host).next().ok_or_else(no_route)?;
        let mut found = listener.covering(host).filter_map(|rules| rules.find(head, head.path_and_query().0));
        found.find(|(rule, _)| rule.spec().audience != Audience::ThisMachine).ok_or_else(no_route)
    }

    /// [`PortTable::find`] for a request that another port has passed on, under `host` if given.
    pub(super) fn find_passed(
        &self,
        head: &mut impl RequestHead,
        host: Option<&str>,
    ) -> Result<Option<Found<'_>>, Box<Refusal>> {
        if !head.target().starts_with('/') {
            return Ok(None);
        }
        let host = bare_host(host.unwrap_or(head.host())).into_owned();
        let listener = self.listeners.covering(&host).next();
        listener.map_or(Ok(None), |listener| matching::normalize_and_find(listener, &host, head))
    }

    /// Normalizes the request's path and returns its rule.
    pub(crate) fn find(
        &self,
        head: &mut impl RequestHead,
        server_name: Option<&str>,
    ) -> Result<Found<'_>, Box<Refusal>> {
        let (path, _) = head.path_and_query();
        if !path.starts_with('/') {
            return Err(no_route());
        }
        let host = bare_host(head.host());
        let host = host.trim_end_matches('.');
        let listener = self.listeners.covering(host).next().ok_or_else(no_route)?;
        // Browsers reuse a connection for all hosts in its certificate; 421 makes them open another.
        if let Some(name) = server_name.map(|name| name.trim_end_matches('.')).filter(|name| *name != host)
            && (!self.listeners.covering(name).next().is_some_and(|other| std::ptr::eq(other, listener))
                || self.certificates.is_misdirected(name, host))
        {
            let refusal = Refusal::because(ReasonCode::NoRoute, "this connection was opened for another host");
            return Err(Box::new(refusal.with_status(StatusCode::MISDIRECTED_REQUEST)));
        }
        if path::is_plain(path) && !(self.matches_headers && listener.covering(host).any(RuleIndex::has_spellings)) {
            return matching::find(listener, host, head, path).ok_or_else(no_route);
        }
        let host = host.to_owned();
        matching::normalize_and_find(listener, &host, head)?.ok_or_else(no_route)
    }
}

fn index(listener: &Listener, previous: &LiveRules, live: &mut LiveRules, guards: &mut Registry) -> HostMap<RuleIndex> {
    let mut by_host = HashMap::<&Host, Vec<_>, foldhash::fast::RandomState>::default();
    for (host, route) in &listener.routes {
        let key = Arc::as_ptr(route).addr();
        let rules = live
            .entry(key)
            .or_insert_with(|| previous.get(&key).cloned().unwrap_or_else(|| LiveRule::all_of(route, guards)));
        by_host.entry(host).or_default().extend_from_slice(rules);
    }
    by_host.into_iter().map(|(host, rules)| (host.clone(), RuleIndex::new(&rules))).collect()
}
