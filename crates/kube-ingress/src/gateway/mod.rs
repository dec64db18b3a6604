//! Translates a Gateway and its listeners.
//!
//! Each Gateway has a Service in our namespace, whose target ports are the
//! activator ports that only this Gateway uses. Its owner cannot edit that
//! Service, and so cannot claim another Gateway's port.

pub mod api;
pub(super) mod route;
mod rule;

use crate::annotations::own;
use crate::id::{Id, Kind};
use crate::sources::Lookup;
use crate::{Origin, Problem, Reason};
use api::{AllowedNamespaces, ClassSpec, GatewaySpec, Object};
use kube_api::cache::Entry;
use kube_api::name::Name;
use kube_api::names;
use ring::digest::{SHA256, digest};
use routes::{Certificate, Host};
use std::sync::Arc;

const ROUTE_KINDS: [Kind; 2] = [Kind::HttpRoute, Kind::GrpcRoute];

#[derive(PartialEq)]
pub struct ClassInfo {
    pub origin: Origin,
    pub is_ours: bool,
    pub rejected: Option<Problem>,
}

impl Entry for ClassInfo {
    type Object = Object<ClassSpec>;
    const OPTIONAL: bool = true;

    fn new(_: Name, class: Self::Object, _: Option<&ClassInfo>) -> ClassInfo {
        ClassInfo {
            origin: Origin::new(&class.metadata, class.status),
            is_ours: class.spec.controller_name == names::GATEWAY_CONTROLLER,
            rejected: class.spec.parameters_ref.map(|_| unsupported(Reason::InvalidParameters, "spec.parametersRef")),
        }
    }
}

#[derive(PartialEq)]
pub struct GatewayInfo {
    pub origin: Origin,
    pub spec: GatewaySpec,
    /// For an annotation that asks for guards.
    pub warning: Option<Problem>,
}

impl Entry for GatewayInfo {
    type Object = Object<GatewaySpec>;
    const OPTIONAL: bool = true;

    fn new(name: Name, gateway: Self::Object, _: Option<&GatewayInfo>) -> GatewayInfo {
        let misplaced = gateway.metadata.annotations.as_ref().and_then(own::misplaced);
        let warning = misplaced.map(|key| own::ignored_on(Kind::Gateway.id(&name), key));
        GatewayInfo { origin: Origin::new(&gateway.metadata, gateway.status), spec: gateway.spec, warning }
    }
}

/// A Gateway of one of our classes.
pub struct Gateway {
    pub source: Arc<GatewayInfo>,
    pub rejected: Option<Problem>,
    pub service: Name,
    pub addresses: Vec<String>,
    /// The activator ports for which its Service has a ready endpoint.
    pub reachable: Vec<u16>,
    pub listeners: Vec<Listener>,
}

#[derive(PartialEq)]
pub struct Listener {
    pub name: String,
    pub port: u16,
    /// `None` until the controller has added the port to the Service.
    pub activator_port: Option<u16>,
    pub(super) host: Host,
    pub(super) tls: bool,
    pub(super) certificates: Vec<Arc<Certificate>>,
    pub kinds: Vec<Kind>,
    namespaces: AllowedNamespaces,
    pub rejected: Option<Problem>,
    pub unresolved: Vec<Problem>,
    /// It allows some kind of route and, with TLS, has a valid certificate.
    pub usable: bool,
}

/// `None` unless the Gateway exists and is ours.
pub(super) fn translate(name: &Name, lookup: &mut Lookup<'_>) -> Option<Gateway> {
    let source = lookup.sources.gateways.get(name)?;
    let spec = &source.spec;
    let class = Name::new("", source.spec.gateway_class_name.as_str());
    let class = lookup.depend_on(Kind::GatewayClass, &class).classes.get(&class).filter(|class| class.is_ours)?;
    let rejected = if spec.infrastructure.parameters_ref.is_some() {
        Some(unsupported(Reason::InvalidParameters, "spec.infrastructure.parametersRef"))
    } else if spec.addresses.iter().any(|address| !address.value.is_empty()) {
        Some(unsupported(Reason::UnsupportedAddress, "spec.addresses[].value"))
    } else if !spec.tls["backend"].is_null() {
        Some(unsupported(Reason::Invalid, "spec.tls.backend"))
    } else {
        class.rejected.clone().map(|problem| problem.at("GatewayClass"))
    };
    let service = Name::new(lookup.sources.namespace.clone(), service_name(name));
    let found = lookup.service(&service);
    let slices = lookup.slices(&service);
    let listeners = (0..spec.listeners.len()).map(|index| {
        let mut listener = listener(&Kind::Gateway.id(name), spec, index, lookup);
        if let Some(problem) = &rejected {
            listener.rejected.get_or_insert(Problem::new(Reason::Invalid, &problem.message));
        }
        let port = found.as_ref().and_then(|service| service.target_of(listener.port));
        listener.activator_port =
            port.filter(|port| names::GATEWAY_PORTS.contains(port) && listener.rejected.is_none());
        listener
    });
    let ready = slices.iter().filter(|slice| !slice.ready.is_empty());
    Some(Gateway {
        listeners: listeners.collect(),
        reachable: ready.flat_map(|slice| &slice.ports).map(|(_, port)| *port).collect(),
        addresses: found.and_then(|service| Some(service.entrance.as_ref()?.addresses.clone())).unwrap_or_default(),
        source,
        rejected,
        service,
    })
}

/// At most 63 characters. The hash is too long for anyone to find a name that collides.
pub fn service_name(gateway: &Name) -> String {
    let hash = digest(&SHA256, gateway.to_string().as_bytes());
    let hash = hash.as_ref()[..10].iter().fold(0_u128, |number, byte| (number << 8) | u128::from(*byte));
    format!("gateway-{:.34}-{hash:020x}", gateway.name.replace('.', "-"))
}

fn listener(gateway: &Id, all: &GatewaySpec, index: usize, lookup: &mut Lookup<'_>) -> Listener {
    let spec = &all.listeners[index];
    let field = format!("spec.listeners[{index}]");
    let is_http = |listener: &api::Listener| matches!(listener.protocol.as_str(), "HTTP" | "HTTPS");
    let host = spec.hostname.as_deref().unwrap_or("*").parse::<Host>();
    let tls = spec.protocol == "HTTPS";
    let mut on_port = all.listeners.iter().filter(|other| other.port == spec.port && is_http(other));
    let rejected = if !is_http(spec) {
        Some(Problem::new(Reason::UnsupportedProtocol, format!("{field}.protocol: must be HTTP or HTTPS")))
    } else if on_port.any(|other| other.protocol != spec.protocol) {
        Some(Problem::new(
            Reason::ProtocolConflict,
            format!("{field}.port: {} has both HTTP and HTTPS listeners", spec.port),
        ))
    } else if tls && !all.tls["frontend"].is_null() {
        // Serving it would let in the clients that it is meant to keep out.
        Some(unsupported(Reason::UnsupportedValue, "spec.tls.frontend"))
    } else {
        host.as_ref().err().map(|error| Problem::new(Reason::UnsupportedValue, format!("{field}.hostname: {error}")))
    };
    let mut certificates = Vec::new();
    let mut unresolved = Vec::new();
    let references = if tls { spec.tls.certificate_refs.as_slice() } else { &[] };
    for (index, reference) in references.iter().enumerate() {
        let secret = Kind::Secret.id(&reference.name_from(&gateway.name));
        let (pair, problem) = match lookup.permit(gateway, &secret) {
            Err(problem) => (None, Some(problem)),
            Ok(()) if reference.is(Kind::Secret) => lookup.certificate(&secret.name),
            Ok(()) => (None, Some(Problem::new(Reason::InvalidCertificateRef, "must be a Secret"))),
        };
        certificates.extend(pair);
        unresolved.extend(problem.map(|problem| problem.at(&format!("{field}.tls.certificateRefs[{index}]"))));
    }
    if tls && references.is_empty() {
        unresolved.push(Problem::new(Reason::InvalidCertificateRef, format!("{field}.tls.certificateRefs: is empty")));
    }
    let has_certificate = unresolved.len() < references.len();
    let wanted = &spec.allowed_routes.kinds;
    let allows = |kind: &Kind| is_http(spec) && (wanted.is_empty() || wanted.iter().any(|wanted| wanted.is(*kind)));
    let kinds: Vec<Kind> = ROUTE_KINDS.into_iter().filter(allows).collect();
    if wanted.iter().any(|wanted| !kinds.iter().any(|kind| wanted.is(*kind))) {
        let message = format!("{field}.allowedRoutes.kinds: only HTTPRoute and GRPCRoute are supported");
        unresolved.push(Problem::new(Reason::InvalidRouteKinds, message));
    }
    Listener {
        name: spec.name.clone(),
        port: spec.port,
        activator_port: None,
        host: host.unwrap_or_default(),
        usable: !kinds.is_empty() && (has_certificate || !tls),
        namespaces: spec.allowed_routes.namespaces.clone(),
        tls,
        certificates,
        kinds,
        rejected,
        unresolved,
    }
}

fn unsupported(reason: Reason, field: &str) -> Problem {
    Problem::new(reason, "is not supported").at(field)
}
