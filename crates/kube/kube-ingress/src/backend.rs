//! Resolves a route's backends to revisions or to plain upstreams.
//!
//! Only an activator knows which Services a ScaledService has adopted, from `Lookup::local`. The controller takes every
//! backend for a plain upstream, which gives the route the same status.

use crate::annotations::own;
use crate::backend_ref::BackendProtocol;
pub use crate::backend_ref::BackendRef;
use crate::id::{Id, Kind};
use crate::objects::{EndpointsInfo, PortInfo, ServiceInfo};
use crate::sources::Lookup;
use crate::{Problem, Reason};
use kube_api::name::Name;
use kube_api::resource;
use kube_api::resource::spec::PortRef;
use model::service::Protocol;
use routes::Target;
use routes::config::Upstream;
use std::net::SocketAddr;
use std::sync::Arc;

/// The ScaledService that has taken over a Service.
#[derive(Clone, Debug, PartialEq)]
pub struct Adoption {
    pub revision: Name,
    /// The name of the scaled port.
    pub port: String,
    /// That port's `targetPort` at the adoption.
    pub target_port: PortRef,
    /// Whether the ScaledService is handing the Service back.
    pub releasing: bool,
}

impl Adoption {
    /// Whether this is the scaled port, with an unchanged `targetPort`. A refused ScaledService keeps its last valid
    /// binding, so its `target_port` may be out of date.
    fn is_scaled_port(&self, port: &PortInfo) -> bool {
        self.port == port.name && port.target.as_ref().is_none_or(|current| *current == self.target_port)
    }
}

impl BackendRef {
    fn port_of<'a>(&self, service: &'a ServiceInfo) -> Option<&'a PortInfo> {
        service.ports.iter().find(|port| match &self.port {
            PortRef::Number(number) => i64::from(port.number) == *number,
            PortRef::Name(name) => port.name == *name,
        })
    }

    /// Returns the DNS name and the port of an ExternalName Service, which need not list its ports.
    fn external<'a>(&self, service: &'a ServiceInfo) -> Option<(&'a Arc<str>, u16)> {
        let number = match &self.port {
            PortRef::Number(number) => *number,
            PortRef::Name(_) => self.port_of(service)?.number.into(),
        };
        service.external_name.as_ref().zip(number.try_into().ok())
    }

    /// Returns the revision if we scale the port, or else the upstream. The error says why the backend cannot be used.
    pub(super) fn resolve(&self, from: &Id, lookup: &mut Lookup<'_>) -> Result<Target, Problem> {
        lookup.permit(from, &Kind::Service.id(&self.service))?;
        let problem = |reason, text: &str| Problem::new(reason, format!("Service {} {text}", self.service));
        let service =
            lookup.service(&self.service).ok_or_else(|| problem(Reason::BackendNotFound, "does not exist"))?;
        let port = self.port_of(&service);
        let expects_tls = port.and_then(|port| port.app_protocol.as_deref()).is_some_and(resource::is_encrypted);
        if expects_tls && !self.protocol.has_tls() {
            let text = "asks for TLS by its appProtocol, which needs an Ingress with backend-protocol HTTPS or GRPCS";
            return Err(problem(Reason::UnsupportedProtocol, text));
        }
        if self.protocol.has_tls() && self.is_scaled(lookup) {
            return Err(problem(
                Reason::UnsupportedProtocol,
                "has a ScaledService, and TLS to such a Service is not supported",
            ));
        }
        if let Some((host, _)) = self.external(&service) {
            // This makes the route wait for the first lookup of the name.
            lookup.addresses(host);
            return Ok(Target::Upstream(self.id.clone()));
        }
        let port = port.ok_or_else(|| problem(Reason::BackendNotFound, &format!("has no TCP port {}", self.port)))?;
        Ok(match self.revision(port, lookup) {
            Some(revision) => Target::Revision(revision),
            None => Target::Upstream(self.id.clone()),
        })
    }

    /// Whether the Service has a ScaledService. The controller lacks `Lookup::local`, so it tells by our slices.
    fn is_scaled(&self, lookup: &mut Lookup<'_>) -> bool {
        lookup.slices(&self.service).iter().any(|slice| slice.is_ours)
            || lookup.local.is_some_and(|local| local.covers.contains_key(&self.service))
    }

    /// Returns the revision that serves the port, if we scale it.
    fn revision(&self, port: &PortInfo, lookup: &mut Lookup<'_>) -> Option<Name> {
        let adoption = lookup.local?.covers.get(&self.service).filter(|adoption| adoption.is_scaled_port(port))?;
        // While the Service is handed back, requests go to the pods as soon as Kubernetes' own slices list a ready one.
        let is_handed_back = adoption.releasing
            && lookup.slices(&self.service).iter().any(|slice| !slice.is_ours && !slice.ready.is_empty());
        (!is_handed_back).then(|| adoption.revision.clone())
    }

    /// Finds guards in the Service's annotations. Only `zeroscale up` reads them there.
    pub(super) fn misplaced_guards(&self, lookup: &Lookup<'_>) -> Option<Problem> {
        let service = lookup.sources.services.get(&self.service)?;
        let key = service.misplaced_guards.as_ref()?;
        Some(own::misplaced_on(Kind::Service.id(&self.service), key))
    }

    /// Returns the endpoints and their protocol. They are no part of a route, so a change of pods recompiles none.
    pub fn upstream(&self, lookup: &mut Lookup<'_>) -> Upstream {
        let tls = self.protocol.has_tls();
        let Some(service) = lookup.service(&self.service) else {
            return Upstream { endpoints: Vec::new(), protocol: Protocol::Http1, tls };
        };
        let port = self.port_of(&service);
        let mut endpoints = match self.external(&service) {
            Some((host, port)) => lookup.addresses(host).iter().map(|ip| SocketAddr::new(*ip, port)).collect(),
            None => port.map(|port| endpoints(&lookup.slices(&self.service), &port.name)).unwrap_or_default(),
        };
        // A dual-stack Service lists each pod twice, so only the preferred IP family is kept, if it has any address.
        if endpoints.iter().any(|address| address.is_ipv6() == service.prefers_ipv6) {
            endpoints.retain(|address| address.is_ipv6() == service.prefers_ipv6);
        }
        endpoints.sort_unstable();
        endpoints.dedup();
        let declared = port.and_then(|port| resource::protocol_named(port.app_protocol.as_ref().unwrap_or(&port.name)));
        let protocol = match self.protocol {
            BackendProtocol::Http => declared.unwrap_or(Protocol::Http1),
            BackendProtocol::Https => Protocol::Http1,
            BackendProtocol::Grpc | BackendProtocol::Grpcs => Protocol::H2c,
        };
        Upstream { endpoints, protocol, tls }
    }
}

/// Returns the addresses behind a Service's port. Our own slices come second, because during a release they name ports
/// that are about to close. Draining pods are the last resort, as in kube-proxy.
fn endpoints(slices: &[Arc<EndpointsInfo>], port: &str) -> Vec<SocketAddr> {
    let mut of_kubernetes = Vec::new();
    let mut ours = Vec::new();
    let mut draining = Vec::new();
    for slice in slices {
        let ready = if slice.is_ours { &mut ours } else { &mut of_kubernetes };
        for (_, number) in slice.ports.iter().filter(|(name, _)| name == port) {
            ready.extend(slice.ready.iter().map(|ip| SocketAddr::new(*ip, *number)));
            draining.extend(slice.draining.iter().map(|ip| SocketAddr::new(*ip, *number)));
        }
    }
    [of_kubernetes, ours, draining].into_iter().find(|addresses| !addresses.is_empty()).unwrap_or_default()
}
