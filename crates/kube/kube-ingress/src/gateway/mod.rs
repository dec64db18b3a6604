//! Translates a Gateway and its listeners.
//!
//! Each Gateway has a Service in our namespace, whose target ports are the
//! activator ports that only this Gateway uses. Its owner cannot edit that
//! Service, and so cannot claim another Gateway's port.

pub mod api;
pub(super) mod route;
mod rule;
mod sessions;
pub(crate) mod unknown;

use crate::annotations::own;
use crate::id::{Id, Kind};
use crate::sources::Lookup;
use crate::{Origin, Problem, Reason};
use api::{AllowedNamespaces, ClassSpec, GatewaySpec};
use kube_api::cache::Entry;
use kube_api::name::Name;
use kube_api::names;
use ring::digest::{SHA256, digest};
use routes::{Certificate, Host};
use std::sync::Arc;
use unknown::{Decoded, UnknownFields};

const ROUTE_KINDS: [Kind; 2] = [Kind::HttpRoute, Kind::GrpcRoute];

#[derive(PartialEq)]
pub struct ClassInfo {
    pub origin: Origin,
    pub is_ours: bool,
    pub rejected: Option<Problem>,
}

impl Entry for ClassInfo {
    type Object = Decoded<ClassSpec>;
    const OPTIONAL: bool = true;

    fn new(_: Name, Decoded { object: class, unknown }: Self::Object, _: Option<&ClassInfo>) -> ClassInfo {
        let parameters =
            class.spec.parameters_ref.map(|_| unsupported(Reason::InvalidParameters, "spec.parametersRef"));
        ClassInfo {
            origin: Origin::new(&class.metadata, class.status),
            is_ours: class.spec.controller_name == names::GATEWAY_CONTROLLER,
            rejected: parameters
                .or_else(|| unknown.all().next().map(|path| Problem::new(Reason::Invalid, unknown::refusal(path)))),
        }
    }
}

#[derive(PartialEq)]
pub struct GatewayInfo {
    pub origin: Origin,
    pub spec: GatewaySpec,
    unknown: UnknownFields,
    /// Set if an annotation asks for guards, which a Gateway cannot have.
    misplaced_guards: Option<Problem>,
}

impl Entry for GatewayInfo {
    type Object = Decoded<GatewaySpec>;
    const OPTIONAL: bool = true;

    fn new(name: Name, Decoded { object: gateway, unknown }: Self::Object, _: Option<&GatewayInfo>) -> GatewayInfo {
        let misplaced = gateway.metadata.annotations.as_ref().and_then(own::misplaced);
        let problem = |key| Problem { reason: Reason::Invalid, ..own::misplaced_on(Kind::Gateway.id(&name), key) };
        let misplaced_guards = misplaced.map(problem);
        GatewayInfo {
            origin: Origin::new(&gateway.metadata, gateway.status),
            spec: gateway.spec,
            unknown,
            misplaced_guards,
        }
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

/// Returns `None` unless the Gateway exists and is ours.
pub(super) fn translate(name: &Name, lookup: &mut Lookup<'_>) -> Option<Gateway> {
    let source = lookup.sources.gateways.get(name)?;
    let class_name = Name::new("", source.spec.gateway_class_name.as_str());
    let class =
        lookup.depend_on(Kind::GatewayClass, &class_name).classes.get(&class_name).filter(|class| class.is_ours)?;
    let rejected = gateway_rejection(&source, &class);
    let service_name = Name::new(lookup.sources.namespace.clone(), service_name(name));
    let service = lookup.service(&service_name);

    let mut listeners = Vec::new();
    for index in 0..source.spec.listeners.len() {
        let mut listener = listener(&Kind::Gateway.id(name), &source, index, lookup);
        if let Some(problem) = &rejected {
            listener.rejected.get_or_insert(Problem::new(Reason::Invalid, &problem.message));
        }
        if listener.rejected.is_none()
            && let Some(service) = &service
        {
            listener.activator_port =
                service.target_of(listener.port).filter(|port| names::GATEWAY_PORTS.contains(port));
        }
        listeners.push(listener);
    }
    let slices = lookup.slices(&service_name);
    let ready_slices = slices.iter().filter(|slice| !slice.ready.is_empty());
    let entrance = service.as_ref().and_then(|service| service.entrance.as_ref());
    Some(Gateway {
        listeners,
        reachable: ready_slices.flat_map(|slice| &slice.ports).map(|(_, port)| *port).collect(),
        addresses: entrance.map(|entrance| entrance.addresses.clone()).unwrap_or_default(),
        source,
        rejected,
        service: service_name,
    })
}

fn gateway_rejection(
    GatewayInfo { spec, unknown, misplaced_guards, .. }: &GatewayInfo,
    class: &ClassInfo,
) -> Option<Problem> {
    if misplaced_guards.is_some() {
        misplaced_guards.clone()
    } else if spec.infrastructure.parameters_ref.is_some() {
        Some(unsupported(Reason::InvalidParameters, "spec.infrastructure.parametersRef"))
    } else if spec.addresses.iter().any(|address| !address.value.is_empty()) {
        Some(unsupported(Reason::UnsupportedAddress, "spec.addresses[].value"))
    } else if spec.tls.as_ref().is_some_and(|tls| !tls.backend.is_null()) {
        Some(unsupported(Reason::Invalid, "spec.tls.backend"))
    } else if api::is_on(spec.allowed_listeners.as_ref().map(|allowed| &*allowed.namespaces.from)) {
        Some(unsupported(Reason::Invalid, "spec.allowedListeners"))
    } else if api::is_on(spec.default_scope.as_deref()) {
        Some(unsupported(Reason::Invalid, "spec.defaultScope"))
    } else if let Some(path) = unknown.outside("spec.listeners[") {
        Some(Problem::new(Reason::Invalid, unknown::refusal(path)))
    } else {
        class.rejected.clone().map(|problem| problem.at("GatewayClass"))
    }
}

/// Returns the name of a Gateway's Service, in 63 characters at most. The hash is too long for anyone to find a name
/// that collides.
pub fn service_name(gateway: &Name) -> String {
    let hash = digest(&SHA256, gateway.to_string().as_bytes());
    let hash = hash.as_ref()[..10].iter().fold(0_u128, |number, byte| (number << 8) | u128::from(*byte));
    format!("gateway-{:.34}-{hash:020x}", gateway.name.replace('.', "-"))
}

fn listener(gateway: &Id, source: &GatewayInfo, index: usize, lookup: &mut Lookup<'_>) -> Listener {
    let spec = &source.spec.listeners[index];
    let field = format!("spec.listeners[{index}]");
    let mut listener = Listener {
        name: spec.name.clone(),
        port: spec.port,
        activator_port: None,
        host: hostname(spec).unwrap_or_default(),
        tls: spec.protocol == "HTTPS",
        certificates: Vec::new(),
        kinds: ROUTE_KINDS.into_iter().filter(|kind| allows_kind(spec, *kind)).collect(),
        namespaces: spec.allowed_routes.namespaces.clone(),
        rejected: listener_rejection(&field, spec, source),
        unresolved: Vec::new(),
        usable: false,
    };
    let mut lacks_certificate = false;
    if listener.tls {
        let references = &spec.tls.certificate_refs;
        let valid =
            add_certificates(&mut listener, gateway, &format!("{field}.tls.certificateRefs"), references, lookup);
        lacks_certificate = valid == 0;
    }
    listener.usable = !listener.kinds.is_empty() && !lacks_certificate;

    let is_supported = |wanted: &api::Reference| listener.kinds.iter().any(|kind| wanted.is(*kind));
    if !spec.allowed_routes.kinds.iter().all(is_supported) {
        let message = format!("{field}.allowedRoutes.kinds: only HTTPRoute and GRPCRoute are supported");
        listener.unresolved.push(Problem::new(Reason::InvalidRouteKinds, message));
    }
    listener
}

fn is_http(listener: &api::Listener) -> bool {
    matches!(listener.protocol.as_str(), "HTTP" | "HTTPS")
}

fn hostname(listener: &api::Listener) -> Result<Host, String> {
    listener.hostname.as_deref().unwrap_or("*").parse()
}

fn allows_kind(listener: &api::Listener, kind: Kind) -> bool {
    let listed = &listener.allowed_routes.kinds;
    is_http(listener) && (listed.is_empty() || listed.iter().any(|wanted| wanted.is(kind)))
}

fn listener_rejection(field: &str, spec: &api::Listener, source: &GatewayInfo) -> Option<Problem> {
    let GatewayInfo { spec: gateway, unknown, .. } = source;
    if !is_http(spec) {
        return Some(Problem::new(Reason::UnsupportedProtocol, format!("{field}.protocol: must be HTTP or HTTPS")));
    }
    if gateway
        .listeners
        .iter()
        .any(|other| other.port == spec.port && is_http(other) && other.protocol != spec.protocol)
    {
        let message = format!("{field}.port: {} has both HTTP and HTTPS listeners", spec.port);
        return Some(Problem::new(Reason::ProtocolConflict, message));
    }
    if spec.protocol == "HTTPS" && gateway.tls.as_ref().is_some_and(|tls| !tls.frontend.is_null()) {
        // `tls.frontend` asks for client certificates. Serving the listener without that check would let anyone in.
        return Some(unsupported(Reason::UnsupportedValue, "spec.tls.frontend"));
    }
    if !matches!(spec.tls.mode.as_deref(), None | Some("" | "Terminate")) {
        return Some(Problem::new(Reason::UnsupportedValue, format!("{field}.tls.mode: must be Terminate")));
    }
    if let Some(rest) = unknown.after(field).next() {
        return Some(Problem::new(Reason::UnsupportedValue, unknown::refusal(&format!("{field}{rest}"))));
    }
    let error = hostname(spec).err()?;
    Some(Problem::new(Reason::UnsupportedValue, format!("{field}.hostname: {error}")))
}

/// Gives the listener its certificates and their problems. Returns how many are valid.
fn add_certificates(
    listener: &mut Listener,
    gateway: &Id,
    field: &str,
    references: &[api::Reference],
    lookup: &mut Lookup<'_>,
) -> usize {
    if references.is_empty() {
        listener.unresolved.push(Problem::new(Reason::InvalidCertificateRef, "is empty").at(field));
    }
    let mut valid = 0;
    for (index, reference) in references.iter().enumerate() {
        let secret = Kind::Secret.id(&reference.name_from(&gateway.name));
        let (certificate, problem) = match lookup.permit(gateway, &secret) {
            Err(problem) => (None, Some(problem)),
            Ok(()) if reference.is(Kind::Secret) => lookup.certificate(&secret.name),
            Ok(()) => (None, Some(Problem::new(Reason::InvalidCertificateRef, "must be a Secret"))),
        };
        listener.certificates.extend(certificate);
        match problem {
            Some(problem) => listener.unresolved.push(problem.at(&format!("{field}[{index}]"))),
            None => valid += 1,
        }
    }
    valid
}

fn unsupported(reason: Reason, field: &str) -> Problem {
    Problem::new(reason, "is not supported").at(field)
}
