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

pub(super) fn gateway(
    name: &Name,
    gateway: &Gateway,
    attached: &HashMap<ListenerId, usize>,
    service_error: Option<Problem>,
) -> Report {
    let origin = &gateway.source.origin;
    let listeners = &gateway.listeners;
    let accepted = match (&gateway.rejected, listeners.iter().find_map(|listener| listener.rejected.as_ref())) {
        (None, Some(problem)) => {
            let any = listeners.iter().any(|listener| listener.rejected.is_none());
            condition(origin, "Accepted", any, Reason::ListenersNotValid, &problem.message)
        }
        (rejected, _) => unless(origin, "Accepted", rejected.as_ref()),
    };
    let states: Vec<_> = listeners.iter().map(|listener| unprogrammed(gateway, listener)).collect();
    let unprogrammed = if states.iter().all(|state| state.as_ref().is_some_and(|state| state.reason == Reason::Invalid))
    {
        states.first().cloned().flatten()
    } else if gateway.addresses.is_empty() {
        Some(Problem::new(Reason::AddressNotAssigned, format!("Service {} has no address yet", gateway.service)))
    } else {
        states.iter().flatten().find(|state| state.reason == Reason::Pending).cloned()
    };
    let entries = listeners.iter().zip(&states).enumerate().map(|(index, (listener, state))| {
        let mut conditions = vec![
            unless(origin, "Accepted", listener.rejected.as_ref()),
            unless(origin, "Programmed", state.as_ref()),
            unless(origin, "ResolvedRefs", listener.unresolved.first()),
        ];
        let conflict = listener.rejected.iter().filter(|problem| problem.reason == Reason::ProtocolConflict);
        conditions
            .extend(conflict.map(|problem| condition(origin, "Conflicted", true, problem.reason, &problem.message)));
        let kinds = listener.kinds.iter().map(|kind| json!({"group": kind.group(), "kind": kind.name()}));
        json!({
            "name": listener.name,
            "supportedKinds": kinds.collect::<Value>(),
            "attachedRoutes": attached.get(&ListenerId::Gateway(name.clone(), index)).unwrap_or(&0),
            "conditions": conditions,
        })
    });
    let address = |value: &String| json!({"type": if is_ip(value) { "IPAddress" } else { "Hostname" }, "value": value});
    let status = json!({
        "addresses": gateway.addresses.iter().take(ADDRESSES_MAX).map(address).collect::<Value>(),
        "conditions": [accepted, unless(origin, "Programmed", service_error.as_ref().or(unprogrammed.as_ref()))],
        "listeners": entries.collect::<Value>(),
    });
    let problems = listeners.iter().flat_map(|listener| listener.rejected.iter().chain(&listener.unresolved));
    let problems = problems.chain(&gateway.source.warning);
    Report { origin: origin.clone(), status, problems: problems.cloned().chain(service_error).collect() }
}

fn unprogrammed(gateway: &Gateway, listener: &Listener) -> Option<Problem> {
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
        // The API prescribes how the first message begins.
        for (kind, prefix, problem) in
            [("PartiallyInvalid", "Dropped Rule ", route.invalid.first()), (SHADOWED, "", shadowed)]
        {
            if let (Ok(()), Some(Problem { reason, message })) = (accepted, problem) {
                conditions.push(condition(origin, kind, true, reason, &format!("{prefix}{message}")));
            }
        }
        json!({"parentRef": parent, "controllerName": GATEWAY_CONTROLLER, "conditions": conditions})
    });
    let status = json!({"parents": parents.collect::<Value>()});
    Report { origin: origin.clone(), status, problems: problems(route, conflict) }
}

/// An Ingress of another class is touched only if it still has our addresses.
pub(super) fn ingress(ingress: &Translation, conflict: &[Problem], addresses: &[String]) -> Option<Report> {
    let entry = |value: &String| if is_ip(value) { json!({"ip": value}) } else { json!({"hostname": value}) };
    let with =
        |addresses: &[String]| json!({"loadBalancer": {"ingress": addresses.iter().map(entry).collect::<Value>()}});
    let status = match ingress.foreign {
        false => with(addresses),
        true if ingress.origin.status == Some(fingerprint(with(addresses))) => with(&[]),
        true => return None,
    };
    Some(Report { origin: ingress.origin.clone(), status, problems: problems(ingress, conflict) })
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
