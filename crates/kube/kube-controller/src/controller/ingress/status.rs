//! From a translation to the status and Events that its object should have. No I/O.

use kube_api::name::Name;
use kube_api::names::GATEWAY_CONTROLLER;
use kube_ingress::gateway::{ClassInfo, Gateway, Listener};
use kube_ingress::{ListenerId, Origin, Problem, Reason, Translation, fingerprint};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::fmt::Display;
use std::net::IpAddr;

/// The condition of a route that loses a match to an equal one.
pub(super) const SHADOWED: &str = "zeroscale.dev/Shadowed";
/// Messages quote users' values, and the API rejects a long one.
const MESSAGE_CHARS_MAX: usize = 1024;
/// The API's limit for a Gateway.
const ADDRESSES_MAX: usize = 16;
/// Sorted, as the API requires. The conformance suite chooses its tests by this list.
const FEATURES: &[&str] = &[
    "GRPCRoute",
    "GRPCRouteNamedRouteRule",
    "Gateway",
    "GatewayAddressEmpty",
    "GatewayHTTPListenerIsolation",
    "GatewayHTTPSListenerDetectMisdirectedRequests",
    "GatewayPort8080",
    "HTTPRoute",
    "HTTPRoute303RedirectStatusCode",
    "HTTPRoute307RedirectStatusCode",
    "HTTPRoute308RedirectStatusCode",
    "HTTPRouteBackendProtocolH2C",
    "HTTPRouteBackendProtocolWebSocket",
    "HTTPRouteBackendRequestHeaderModification",
    "HTTPRouteBackendTimeout",
    "HTTPRouteCORS",
    "HTTPRouteDestinationPortMatching",
    "HTTPRouteHostRewrite",
    "HTTPRouteMethodMatching",
    "HTTPRouteNamedRouteRule",
    "HTTPRouteParentRefPort",
    "HTTPRoutePathRedirect",
    "HTTPRoutePathRewrite",
    "HTTPRoutePortRedirect",
    "HTTPRouteQueryParamMatching",
    "HTTPRouteRequestTimeout",
    "HTTPRouteResponseHeaderModification",
    "HTTPRouteSchemeRedirect",
    "ReferenceGrant",
];

pub(super) struct Report {
    pub(super) origin: Origin,
    /// Our part, without transition times.
    pub(super) status: Value,
    /// Each becomes an Event.
    pub(super) problems: Vec<Problem>,
}

pub(super) fn class(class: &ClassInfo) -> Option<Report> {
    let status = json!({
        "conditions": [unless(&class.origin, "Accepted", class.rejected.as_ref())],
        "supportedFeatures": FEATURES.iter().map(|name| json!({"name": name})).collect::<Value>(),
    });
    class.is_ours.then(|| Report { origin: class.origin.clone(), status, problems: Vec::new() })
}

/// `attached` counts the routes of each listener. `service_error` is why the Gateway's Service could not be written.
pub(super) fn gateway(
    name: &Name,
    gateway: &Gateway,
    attached: &HashMap<ListenerId, usize>,
    service_error: Option<Problem>,
) -> Report {
    let origin = &gateway.source.origin;
    let mut listeners = Vec::new();
    let mut problems = Vec::new();
    for (index, listener) in gateway.listeners.iter().enumerate() {
        let routes = attached.get(&ListenerId::Gateway(name.clone(), index)).copied().unwrap_or(0);
        listeners.push(listener_status(gateway, listener, routes));
        problems.extend(listener.rejected.iter().chain(&listener.unresolved).cloned());
    }
    problems.extend(service_error.clone());

    let unprogrammed = service_error.or_else(|| gateway_unprogrammed(gateway));
    let address = |value: &String| json!({"type": if is_ip(value) { "IPAddress" } else { "Hostname" }, "value": value});
    let status = json!({
        "addresses": gateway.addresses.iter().take(ADDRESSES_MAX).map(address).collect::<Value>(),
        "conditions": [gateway_accepted(gateway), unless(origin, "Programmed", unprogrammed.as_ref())],
        "listeners": listeners,
    });
    Report { origin: origin.clone(), status, problems }
}

fn gateway_accepted(gateway: &Gateway) -> Value {
    let origin = &gateway.source.origin;
    if gateway.rejected.is_none()
        && let Some(problem) = gateway.listeners.iter().find_map(|listener| listener.rejected.as_ref())
    {
        let has_valid_listener = gateway.listeners.iter().any(|listener| listener.rejected.is_none());
        return condition(origin, "Accepted", has_valid_listener, Reason::ListenersNotValid, &problem.message);
    }
    unless(origin, "Accepted", gateway.rejected.as_ref())
}

/// Returns why the Gateway is not programmed. An invalid listener counts only if all are invalid.
fn gateway_unprogrammed(gateway: &Gateway) -> Option<Problem> {
    let problems = gateway.listeners.iter().filter_map(|listener| listener_unprogrammed(gateway, listener));
    let (invalid, pending): (Vec<_>, Vec<_>) = problems.partition(|problem| problem.reason == Reason::Invalid);
    if invalid.len() == gateway.listeners.len() {
        invalid.first().cloned()
    } else if gateway.addresses.is_empty() {
        Some(Problem::new(Reason::AddressNotAssigned, format!("Service {} has no address yet", gateway.service)))
    } else {
        pending.first().cloned()
    }
}

fn listener_status(gateway: &Gateway, listener: &Listener, attached_routes: usize) -> Value {
    let origin = &gateway.source.origin;
    let mut conditions = vec![
        unless(origin, "Accepted", listener.rejected.as_ref()),
        unless(origin, "Programmed", listener_unprogrammed(gateway, listener).as_ref()),
        unless(origin, "ResolvedRefs", listener.unresolved.first()),
    ];
    if let Some(problem) = &listener.rejected
        && problem.reason == Reason::ProtocolConflict
    {
        conditions.push(condition(origin, "Conflicted", true, problem.reason, &problem.message));
    }
    let kinds: Value = listener.kinds.iter().map(|kind| json!({"group": kind.group(), "kind": kind.name()})).collect();
    json!({"name": listener.name, "supportedKinds": kinds, "attachedRoutes": attached_routes, "conditions": conditions})
}

/// Returns why the listener is not programmed: it is invalid, or no ready activator serves its port yet.
fn listener_unprogrammed(gateway: &Gateway, listener: &Listener) -> Option<Problem> {
    let unusable = if listener.usable { None } else { listener.unresolved.first() };
    match listener.rejected.as_ref().or(unusable) {
        Some(problem) => Some(Problem::new(Reason::Invalid, &problem.message)),
        None if listener.activator_port.is_some_and(|port| gateway.reachable.contains(&port)) => None,
        None => Some(Problem::new(Reason::Pending, format!("Service {} has no ready activator yet", gateway.service))),
    }
}

pub(super) fn route(route: &Translation, conflict: &[Problem]) -> Report {
    let origin = &route.origin;
    let shadowed = conflict.iter().find(|problem| problem.reason == Reason::RouteConflict);
    let parents = route.parents.iter().map(|(parent, accepted)| {
        let mut conditions = vec![
            unless(origin, "Accepted", accepted.as_ref().err()),
            unless(origin, "ResolvedRefs", route.unresolved.first()),
        ];
        if accepted.is_ok() {
            if let Some(Problem { reason, message }) = route.invalid.first() {
                // The API prescribes how this message begins.
                conditions.push(condition(
                    origin,
                    "PartiallyInvalid",
                    true,
                    reason,
                    &format!("Dropped Rule {message}"),
                ));
            }
            if let Some(Problem { reason, message }) = shadowed {
                conditions.push(condition(origin, SHADOWED, true, reason, message));
            }
        }
        json!({"parentRef": parent, "controllerName": GATEWAY_CONTROLLER, "conditions": conditions})
    });
    let status = json!({"parents": parents.collect::<Value>()});
    Report { origin: origin.clone(), status, problems: problems(route, conflict) }
}

/// Returns `None` for an Ingress of another class, unless its status still has our addresses, which are then removed.
pub(super) fn ingress(ingress: &Translation, conflict: &[Problem], addresses: &[String]) -> Option<Report> {
    if ingress.foreign && ingress.origin.status != Some(fingerprint(ingress_status(addresses))) {
        return None;
    }
    let status = ingress_status(if ingress.foreign { &[] } else { addresses });
    Some(Report { origin: ingress.origin.clone(), status, problems: problems(ingress, conflict) })
}

fn ingress_status(addresses: &[String]) -> Value {
    let entry = |value: &String| if is_ip(value) { json!({"ip": value}) } else { json!({"hostname": value}) };
    json!({"loadBalancer": {"ingress": addresses.iter().map(entry).collect::<Value>()}})
}

fn problems(route: &Translation, conflict: &[Problem]) -> Vec<Problem> {
    let rejections = route.parents.iter().filter_map(|(_, accepted)| accepted.as_ref().err());
    rejections.chain(&route.invalid).chain(&route.unresolved).chain(conflict).chain(&route.warnings).cloned().collect()
}

/// A condition that is true unless there is a problem.
fn unless(origin: &Origin, kind: &str, problem: Option<&Problem>) -> Value {
    match problem {
        Some(problem) => condition(origin, kind, false, problem.reason, &problem.message),
        // The API's reason for a condition that holds is the name of its type.
        None => condition(origin, kind, true, kind, ""),
    }
}

fn condition(origin: &Origin, kind: &str, holds: bool, reason: impl Display, message: &str) -> Value {
    json!({
        "type": kind,
        "status": if holds { "True" } else { "False" },
        "reason": reason.to_string(),
        "message": format!("{message:.MESSAGE_CHARS_MAX$}"),
        "observedGeneration": origin.generation,
    })
}

fn is_ip(address: &str) -> bool {
    address.parse::<IpAddr>().is_ok()
}
