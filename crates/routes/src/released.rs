//! What releases made public and the product no longer uses. It converts to the current model.

use crate::{Backend, Certificate, Filters, Host, PathMatch, Redirect, StaticResponse, WaitingPage};
use crate::{config, rule, service};
use http::{HeaderName, HeaderValue, Method};
use model::revision::RevisionId;
use model::world::Protocol;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Everything that the activator routes by. A platform publishes it after the
/// snapshot that has the revisions it names.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RouteConfig {
    /// Zero until the platform has read all its sources; the activator is not ready before.
    pub version: u64,
    /// The ingress ports, by the number that the activator binds.
    pub ports: BTreeMap<u16, Arc<Port>>,
    /// Backends that we do not scale, by the name in [`crate::Target::Upstream`].
    pub upstreams: BTreeMap<Arc<str>, Arc<Upstream>>,
    /// Wake rules and affinity. They apply on every port that leads to the revision.
    pub services: BTreeMap<RevisionId, Arc<ServiceRules>>,
}

/// A backend that we do not scale. Without endpoints its requests get 503.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upstream {
    /// Its ready addresses.
    pub endpoints: Vec<SocketAddr>,
    /// What they speak.
    pub protocol: Protocol,
}

/// One listening socket. Ports share no routes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Port {
    /// The port that clients connect to, for redirects and `X-Forwarded-Port`.
    pub public_port: u16,
    /// Whether connections start with a TLS handshake.
    pub tls: bool,
    /// The most specific host that covers the SNI name wins, then the first listed.
    pub certificates: Vec<(Host, Arc<Certificate>)>,
    /// A request belongs to the most specific listener that covers its host, and to no other.
    pub listeners: Vec<Listener>,
}

/// The routes for some of a port's hosts.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Listener {
    /// Which requests it takes.
    pub host: Host,
    /// A route appears once for each of its hosts. Between equal matches the first listed wins.
    pub routes: Vec<(Host, Arc<Route>)>,
}

/// The rules of one source object.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Route {
    /// Names the source in logs.
    pub name: Arc<str>,
    /// Between equal matches the first wins.
    pub rules: Vec<Rule>,
    /// Knative's probes get this in place of `K-Network-Hash: override`.
    pub probe_hash: Option<HeaderValue>,
}

/// What happens to the requests that match.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rule {
    /// Any one is enough. None matches every request.
    pub matches: Vec<Match>,
    /// Applied before a backend's own filters.
    pub filters: Filters,
    /// Responds instead of a backend.
    pub redirect: Option<Redirect>,
    /// Share the requests by weight. With no weight at all, requests get 500.
    pub backends: Vec<Backend>,
    /// Limits the whole request, queueing included. Zero lifts a plain upstream's default.
    pub request_timeout: Option<Duration>,
    /// Limits one attempt at a backend. Zero lifts a plain upstream's default.
    pub backend_timeout: Option<Duration>,
}

/// Conditions that must all hold. The best match has the most specific host,
/// then an exact path, the longest prefix, a method, most headers, most parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Match {
    /// On the path, without the query.
    pub path: PathMatch,
    pub method: Option<Method>,
    /// Exact values.
    pub headers: Vec<(HeaderName, HeaderValue)>,
    /// Exact values of query parameters, after percent-decoding.
    pub query: Vec<(Box<str>, Box<str>)>,
}

impl Rule {
    /// Checks what the types do not. Platforms publish only rules that pass.
    ///
    /// # Errors
    /// Names the first invalid field.
    pub fn validate(&self) -> Result<(), String> {
        import_rule(self).validate()
    }
}

/// What the activator does with a service's requests before it queues them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ServiceRules {
    /// The first that matches responds.
    pub static_responses: Vec<StaticResponse>,
    /// Shown to browsers while the service has no ready pod.
    pub waiting_page: Option<WaitingPage>,
    /// Which requests prefer the same pod.
    pub affinity: Option<Affinity>,
}

/// Requests with the same value go to the same pod while it has a free slot. Set one field.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Affinity {
    /// The name of a request header.
    pub header: Option<String>,
    /// The name of a cookie.
    pub cookie: Option<String>,
}

impl ServiceRules {
    /// Platforms publish a user's rules only if they pass.
    ///
    /// # Errors
    /// Names the first invalid field.
    pub fn validate(&self) -> Result<(), String> {
        import_service(self).validate()
    }
}

/// Converts the ports between the two models, whose fields have the same names.
macro_rules! convert {
    ($from:expr, $($to:ident)::+, $rule:expr, $upstream:expr, $service:expr) => {{
        // A route that several hosts or ports share has one traffic split.
        let mut converted = HashMap::new();
        let mut ports = BTreeMap::new();
        for (number, port) in &$from.ports {
            let mut listeners = Vec::new();
            for listener in &port.listeners {
                let routes = listener.routes.iter().map(|(host, route)| {
                    let route = converted.entry(Arc::as_ptr(route)).or_insert_with(|| {
                        let name = route.name.clone();
                        let probe_hash = route.probe_hash.clone();
                        Arc::new($($to)::+::Route { name, rules: route.rules.iter().map($rule).collect(), probe_hash })
                    });
                    (host.clone(), route.clone())
                });
                listeners.push($($to)::+::Listener { host: listener.host.clone(), routes: routes.collect() });
            }
            let public_port = port.public_port;
            let tls = port.tls;
            let certificates = port.certificates.clone();
            ports.insert(*number, Arc::new($($to)::+::Port { public_port, tls, certificates, listeners }));
        }
        let upstreams = $from.upstreams.iter().map(|(id, spec)| (id.clone(), Arc::new($upstream(spec)))).collect();
        let services = $from.services.iter().map(|(id, rules)| (id.clone(), Arc::new($service(rules)))).collect();
        $($to)::+::RouteConfig { version: $from.version, ports, upstreams, services }
    }};
}

/// The current types, under one path for `convert!`.
mod current {
    pub(super) use crate::config::{Listener, Port, RouteConfig};
    pub(super) use crate::rule::Route;
}

/// A released configuration as a current one.
pub fn import(released: &RouteConfig) -> config::RouteConfig {
    convert!(released, current, import_rule, import_upstream, import_service)
}

/// A current configuration as a released one. A rule that this cannot express responds with 500.
pub fn export(current: &config::RouteConfig) -> RouteConfig {
    convert!(current, self, export_rule, export_upstream, export_service)
}

fn import_service(released: &ServiceRules) -> service::ServiceRules {
    let ServiceRules { static_responses, waiting_page, affinity } = released.clone();
    let affinity = affinity.map(|Affinity { header, cookie }| service::Affinity { header, cookie, sticky: false });
    service::ServiceRules { static_responses, waiting_page, affinity }
}

fn export_service(current: &service::ServiceRules) -> ServiceRules {
    let service::ServiceRules { static_responses, waiting_page, affinity } = current.clone();
    ServiceRules { static_responses, waiting_page, affinity: affinity.map(export_affinity) }
}

/// Drops `sticky`.
pub fn export_affinity(current: service::Affinity) -> Affinity {
    Affinity { header: current.header, cookie: current.cookie }
}

fn import_upstream(released: &Upstream) -> config::Upstream {
    config::Upstream { endpoints: released.endpoints.clone(), protocol: released.protocol, tls: false }
}

/// An upstream with TLS loses its endpoints, which must get no request in clear text.
fn export_upstream(current: &config::Upstream) -> Upstream {
    let endpoints = if current.tls { Vec::new() } else { current.endpoints.clone() };
    Upstream { endpoints, protocol: current.protocol }
}

fn import_rule(released: &Rule) -> rule::Rule {
    let Rule { matches, filters, redirect, backends, request_timeout, backend_timeout } = released.clone();
    let import =
        |Match { path, method, headers, query }| rule::Match { path, method, headers, query, patterns: [].into() };
    let matches = matches.into_iter().map(import).collect();
    rule::Rule { matches, filters, redirect, backends, request_timeout, backend_timeout, ..rule::Rule::default() }
}

fn export_rule(current: &rule::Rule) -> Rule {
    let rule::Rule { matches, filters, redirect, backends, request_timeout, backend_timeout, .. } = current.clone();
    let is_whole = current.guards.is_none()
        && current.rewrite.is_none()
        && current.success_headers.is_empty()
        && matches!(current.audience, rule::Audience::Any | rule::Audience::Public)
        && matches.iter().all(|conditions| conditions.patterns.is_empty());
    let export = |rule::Match { path, method, headers, query, .. }| Match { path, method, headers, query };
    let matches = matches.into_iter().map(export).collect();
    match is_whole {
        true => Rule { matches, filters, redirect, backends, request_timeout, backend_timeout },
        false => Rule { matches, ..Rule::default() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Target;

    #[test]
    fn a_program_that_knows_no_guards_serves_no_guarded_rule() {
        let backends = vec![Backend { target: Target::Upstream("a".into()), weight: 1, filters: Filters::default() }];
        let route = Arc::new(Route { rules: vec![Rule { backends, ..Rule::default() }], ..Route::default() });
        let listeners = vec![Listener { host: Host::Any, routes: vec![(Host::Any, route)] }];
        let ports = [(80, Arc::new(Port { listeners, ..Port::default() }))].into();
        let released = RouteConfig { version: 3, ports, ..RouteConfig::default() };
        let current = import(&released);
        assert_eq!(export(&current), released);
        let open = &current.ports[&80].listeners[0].routes[0].1.rules[0];
        assert_eq!(export_rule(&rule::Rule { guards: Some(Arc::default()), ..open.clone() }).backends, []);
    }
}
