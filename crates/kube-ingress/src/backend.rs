//! Resolves a route's backends to revisions or to plain upstreams.

use crate::annotations::own;
use crate::id::{Id, Kind};
use crate::objects::{EndpointsInfo, PortInfo, ServiceInfo};
use crate::sources::Lookup;
use crate::{Problem, Reason, Translation};
use kube_api::name::Name;
use kube_api::resource;
use kube_api::resource::spec::PortRef;
use model::world::Protocol;
use routes::rule::{Route, Rule};
use routes::{Backend, Filters, Target, Upstream};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// The ScaledService that has taken over a Service.
#[derive(Clone, Debug, PartialEq)]
pub struct Cover {
    pub revision: Name,
    /// The name of the scaled port.
    pub port: String,
    pub target: PortRef,
    /// It is handing the Service back.
    pub releasing: bool,
}

impl Cover {
    /// The binding of a refused ScaledService keeps a target that its Service may have changed since.
    fn covers(&self, port: &PortInfo) -> bool {
        self.port == port.name && port.target.as_ref().is_none_or(|current| *current == self.target)
    }
}

/// A port of a Service.
#[derive(Debug, PartialEq)]
pub struct BackendRef {
    /// Its name as an upstream.
    pub id: Arc<str>,
    pub service: Name,
    port: PortRef,
    grpc: bool,
}

/// A backend as it was written, or why it cannot be a Service's port.
pub(super) type Parsed = Result<Arc<BackendRef>, Problem>;

impl BackendRef {
    pub(super) fn new(service: Name, port: PortRef, grpc: bool) -> Arc<BackendRef> {
        let id = format!("{service}:{port}{}", if grpc { "/grpc" } else { "" }).into();
        Arc::new(BackendRef { id, service, port, grpc })
    }

    fn port_of<'a>(&self, service: &'a ServiceInfo) -> Option<&'a PortInfo> {
        service.ports.iter().find(|port| match &self.port {
            PortRef::Number(number) => i64::from(port.number) == *number,
            PortRef::Name(name) => port.name == *name,
        })
    }

    /// An ExternalName Service need not list its ports.
    fn external<'a>(&self, service: &'a ServiceInfo) -> Option<(&'a Arc<str>, u16)> {
        let number = match &self.port {
            PortRef::Number(number) => *number,
            PortRef::Name(_) => self.port_of(service)?.number.into(),
        };
        service.external_name.as_ref().zip(number.try_into().ok())
    }

    pub(super) fn target(&self, from: &Id, lookup: &mut Lookup<'_>) -> Result<Target, Problem> {
        lookup.permit(from, &Kind::Service.id(&self.service))?;
        let problem = |reason, text: &str| Problem::new(reason, format!("Service {} {text}", self.service));
        let service =
            lookup.service(&self.service).ok_or_else(|| problem(Reason::BackendNotFound, "does not exist"))?;
        let port = self.port_of(&service);
        if port.and_then(|port| port.app_protocol.as_deref()).is_some_and(resource::is_encrypted) {
            return Err(problem(
                Reason::UnsupportedProtocol,
                "asks for TLS by its appProtocol; backend TLS is not supported",
            ));
        }
        if let Some((host, _)) = self.external(&service) {
            lookup.addresses(host);
            return Ok(Target::Upstream(self.id.clone()));
        }
        let port = port.ok_or_else(|| problem(Reason::BackendNotFound, &format!("has no TCP port {}", self.port)))?;
        let cover = lookup.local.and_then(|local| local.covers.get(&self.service));
        // Requests leave a revision before it is removed: as soon as Kubernetes lists the pods again.
        let mut has_restored_endpoints =
            || lookup.slices(&self.service).iter().any(|slice| !slice.is_ours && !slice.ready.is_empty());
        Ok(match cover.filter(|cover| cover.covers(port) && !(cover.releasing && has_restored_endpoints())) {
            Some(cover) => Target::Revision(cover.revision.clone()),
            None => Target::Upstream(self.id.clone()),
        })
    }

    /// The warning for guards on the Service, where `up` reads them and Kubernetes does not.
    fn misplaced_guards(&self, from: &Id, lookup: &Lookup<'_>) -> Option<Problem> {
        if from.name.namespace != self.service.namespace {
            return None;
        }
        let service = lookup.sources.services.get(&self.service)?;
        let key = service.misplaced_guards.as_ref()?;
        Some(own::ignored_on(Kind::Service.id(&self.service), key))
    }

    /// Kept apart from the routes, so that a change of pods recompiles none of them.
    pub fn upstream(&self, lookup: &mut Lookup<'_>) -> Upstream {
        let Some(service) = lookup.service(&self.service) else {
            return Upstream { endpoints: Vec::new(), protocol: Protocol::Http1 };
        };
        let port = self.port_of(&service);
        let mut endpoints = match self.external(&service) {
            Some((host, port)) => lookup.addresses(host).iter().map(|ip| SocketAddr::new(*ip, port)).collect(),
            None => port.map(|port| endpoints(&lookup.slices(&self.service), &port.name)).unwrap_or_default(),
        };
        // A dual-stack Service lists each pod twice.
        if endpoints.iter().any(|address| address.is_ipv6() == service.prefers_ipv6) {
            endpoints.retain(|address| address.is_ipv6() == service.prefers_ipv6);
        }
        endpoints.sort_unstable();
        endpoints.dedup();
        let declared = port.and_then(|port| resource::protocol_named(port.app_protocol.as_ref().unwrap_or(&port.name)));
        Upstream { endpoints, protocol: if self.grpc { Protocol::H2c } else { declared.unwrap_or(Protocol::Http1) } }
    }
}

/// Our own slices come second, because during a release they name ports that
/// are about to close. Draining pods are the last resort, as in kube-proxy.
fn endpoints(slices: &[Arc<EndpointsInfo>], port: &str) -> Vec<SocketAddr> {
    let choices: [fn(&EndpointsInfo) -> &[IpAddr]; 3] =
        [|slice| if slice.is_ours { &[] } else { &slice.ready }, |slice| &slice.ready, |slice| &slice.draining];
    let mut found = Vec::new();
    for addresses in choices {
        for slice in slices {
            for (_, number) in slice.ports.iter().filter(|(name, _)| name == port) {
                found.extend(addresses(slice).iter().map(|ip| SocketAddr::new(*ip, *number)));
            }
        }
        if !found.is_empty() {
            break;
        }
    }
    found
}

/// A parsed route whose backends are assumed to be plain upstreams. Where that
/// holds, the cache and the activator share one copy of it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Template {
    route: Arc<Route>,
    /// For each backend of each rule in turn: its field and its reference.
    references: Vec<(String, Parsed)>,
}

impl Template {
    pub(super) fn new(id: &Id) -> Template {
        Template { route: Arc::new(Route { name: id.to_string().into(), ..Route::default() }), references: Vec::new() }
    }

    /// Adds a rule with its backends, given as field, reference, weight and filters, if it is valid.
    pub(super) fn push(&mut self, mut rule: Rule, backends: Vec<(String, Parsed, u32, Filters)>) -> Result<(), String> {
        // Most lists have one entry, and a growing Vec would reserve four.
        let mut references = Vec::new();
        rule.matches.shrink_to_fit();
        rule.backends.reserve_exact(backends.len());
        for (field, parsed, weight, filters) in backends {
            let target = parsed.as_ref().map_or(Target::Unresolved, |backend| Target::Upstream(backend.id.clone()));
            rule.backends.push(Backend { target, weight, filters });
            references.push((field, parsed));
        }
        rule.validate()?;
        self.references.reserve_exact(references.len());
        self.references.append(&mut references);
        let rules = &mut Arc::make_mut(&mut self.route).rules;
        rules.reserve_exact(1);
        rules.push(rule);
        Ok(())
    }

    pub(super) fn rules(&self) -> &[Rule] {
        &self.route.rules
    }

    pub(super) fn controls_access(&self) -> bool {
        self.rules().iter().any(Rule::controls_access)
    }

    /// Returns the route to serve, and adds its upstreams and problems to `into`.
    pub(super) fn resolve(&self, from: &Id, lookup: &mut Lookup<'_>, into: &mut Translation) -> Arc<Route> {
        let mut route = self.route.clone();
        let rules = self.route.rules.iter().enumerate();
        let places = rules.flat_map(|(index, rule)| (0..rule.backends.len()).map(move |backend| (index, backend)));
        for ((rule, backend), (field, parsed)) in places.zip(&self.references) {
            let target = parsed.clone().and_then(|parsed| parsed.target(from, lookup)).unwrap_or_else(|problem| {
                into.unresolved.push(problem.at(field));
                Target::Unresolved
            });
            into.warnings.extend(parsed.iter().filter_map(|parsed| parsed.misplaced_guards(from, lookup)));
            match target {
                Target::Upstream(_) => into.served.upstreams.extend(parsed.clone()),
                other => Arc::make_mut(&mut route).rules[rule].backends[backend].target = other,
            }
        }
        route
    }
}
