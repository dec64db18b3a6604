//! Judges Ingresses and Gateway API objects without a cluster, by the translation that serves them.
//!
//! | step | module |
//! | --- | --- |
//! | add the objects that a cluster would have | `assumed` |
//! | translate them all as ours | `load` |
//! | find what the previous controller did and we do not | `nginx`, `policies` |
//! | give each object its verdict | `report` |

mod assumed;
mod load;
mod nginx;
mod policies;
mod report;

pub use report::Report;

use crate::annotations::own;
use crate::gateway::Gateway;
use crate::id::{Id, Kind};
use crate::table::Table;
use crate::{ListenerId, Options, Problem, Reason, Translation};
use kube_api::name::Name;
use kube_api::names;
use routes::Host;
use routes::config::{Port, Upstream};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The kinds of `networking.k8s.io`. Any other kind in that group is taken for a mistyped Ingress.
const KINDS: [&str; 6] = ["ClusterCIDR", "IPAddress", "Ingress", "IngressClass", "NetworkPolicy", "ServiceCIDR"];

/// Judges the objects as if every Ingress and Gateway among them had our class.
pub fn check(objects: &[Value], options: Options) -> Report {
    let (sources, mut findings) = load::load(objects, options);
    let table = load::translate(&sources);
    for (name, gateway) in table.gateways() {
        findings.add(&Kind::Gateway.id(name), gateway_problems(gateway));
    }
    let mut conflicts = table.conflicts(options);
    for (id, route) in table.routes() {
        findings.add(id, route.invalid.iter().chain(&route.unresolved).chain(&route.warnings).cloned());
        findings.add(id, parent_problems(id, route, &table));
        findings.add(id, conflicts.remove(id).unwrap_or_default());
        findings.add(id, default_backend_warning(route));
    }
    nginx::compare(objects, &table, options, &mut findings);
    policies::find(objects, &table, &mut findings);
    findings.of_others.extend(objects.iter().filter_map(misplaced_guards));
    findings.notes.extend(nginx::unasked_redirects(objects, &table, options));
    findings.into_report(objects)
}

/// Returns a line for each misplaced guard among objects of which none [gets a verdict](is_judged).
pub fn without_routes(objects: &[Value]) -> String {
    let line = |problem: Problem| input::printable(&format!("{}: {}", problem.reason, problem.message)) + "\n";
    objects.iter().filter_map(misplaced_guards).map(line).collect()
}

/// Returns what the plain HTTP port would serve for the objects, and its upstreams.
pub fn http_port(objects: &[Value], options: Options) -> (Port, BTreeMap<Arc<str>, Arc<Upstream>>) {
    let (sources, _) = load::load(objects, options);
    let table = load::translate(&sources);
    let mut lookup = crate::sources::Lookup::new(&sources, None);
    let backends = table.routes().flat_map(|(_, route)| &route.served.upstreams);
    let upstreams = backends.map(|backend| (backend.id.clone(), Arc::new(backend.upstream(&mut lookup)))).collect();
    (table.ports(options).remove(&names::INGRESS_HTTP_PORT).unwrap_or_default(), upstreams)
}

/// Whether the object gets a verdict.
pub fn is_judged(object: &Value) -> bool {
    let parents = items(&object["spec"]["parentRefs"]);
    let is_for_mesh = !parents.is_empty() && parents.iter().all(|parent| parent["kind"] == "Service");
    let is_only_referred_to = matches!(kind_of(object), "GatewayClass" | "ReferenceGrant");
    is_ingress(object)
        || (api_version(object).starts_with("gateway.networking.") && !is_for_mesh && !is_only_referred_to)
}

/// Whether the object is another controller's setting, which is reported with the objects that it concerns.
pub fn is_foreign_setting(object: &Value) -> bool {
    nginx::is_config_map(object) || policies::is_policy(object)
}

/// Whether the object is meant as an Ingress, even if its `kind` is mistyped.
fn is_ingress(object: &Value) -> bool {
    let kind = kind_of(object);
    let is_in_group = api_version(object).starts_with("networking.k8s.io/");
    kind == "Ingress" || (is_in_group && !KINDS.contains(&kind.strip_suffix("List").unwrap_or(kind)))
}

fn class_of(ingress: &Value) -> Option<&str> {
    let annotated = ingress["metadata"]["annotations"][names::CLASS_ANNOTATION].as_str();
    annotated.or(ingress["spec"]["ingressClassName"].as_str())
}

fn api_version(object: &Value) -> &str {
    object["apiVersion"].as_str().unwrap_or_default()
}

fn kind_of(object: &Value) -> &str {
    object["kind"].as_str().unwrap_or_default()
}

fn name_of(object: &Value) -> Name {
    let metadata = &object["metadata"];
    Name::new(metadata["namespace"].as_str().unwrap_or("default"), metadata["name"].as_str().unwrap_or_default())
}

/// Returns the name that a reference in `referrer` stands for.
fn referred_name(reference: &Value, referrer: &Value) -> Name {
    let namespace = reference["namespace"].as_str().map_or(name_of(referrer).namespace, Into::into);
    Name::new(namespace, reference["name"].as_str().unwrap_or_default())
}

/// Returns the items of a list that may be missing.
fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn gateway_problems(gateway: &Gateway) -> Vec<Problem> {
    if let Some(problem) = &gateway.rejected {
        return vec![problem.clone()];
    }
    let listeners = gateway.listeners.iter();
    listeners.flat_map(|listener| listener.rejected.iter().chain(&listener.unresolved)).cloned().collect()
}

/// Returns why a Gateway would not serve the route.
fn parent_problems(id: &Id, route: &Translation, table: &Table) -> Vec<Problem> {
    if id.kind != Kind::Ingress && route.parents.is_empty() {
        return vec![Problem::new(Reason::NoMatchingParent, "spec.parentRefs: it names no Gateway")];
    }
    let mut problems = Vec::from_iter(route.parents.iter().filter_map(|(_, verdict)| verdict.clone().err()));
    for place in &route.served.placements {
        if let ListenerId::Gateway(name, index) = &place.listener
            && let Some(gateway) = table.gateway(name)
            && let Some(problem) = &gateway.listeners[*index].rejected
        {
            problems.push(problem.clone().at(&format!("Gateway {name}")));
        }
    }
    problems
}

/// Returns a warning if the default backend also gets the requests for hosts that the Ingress does not name. The
/// Ingress API prescribes that, so a cluster reports no Event for it, but ingress-nginx behaves differently.
fn default_backend_warning(ingress: &Translation) -> Option<Problem> {
    let takes_any_host =
        |listener| ingress.served.placements.iter().any(|at| at.listener == listener && at.host == Host::Any);
    let differs = takes_any_host(ListenerId::DefaultBackend)
        && !takes_any_host(ListenerId::Ingress)
        && !ingress.served.is_catch_all;
    let text = "spec.defaultBackend: it also gets the requests for other hosts, which ingress-nginx would not give it";
    differs.then(|| Problem::new(Reason::NoHost, text))
}

/// Finds guards on an object that gets no verdict. A cluster does not read them there.
fn misplaced_guards(object: &Value) -> Option<Problem> {
    let kind = object["kind"].as_str().filter(|kind| !is_judged(object) && !kind.ends_with("Route"))?;
    let annotations = Deserialize::deserialize(&object["metadata"]["annotations"]).ok()?;
    Some(own::misplaced_on(format_args!("{kind} {}", name_of(object)), own::of_zeroscale(&annotations)?))
}

#[cfg(test)]
mod tests {
    use super::load::API_VERSION;
    use super::*;
    use serde_json::json;

    fn check(objects: &[Value]) -> Report {
        super::check(objects, Options::default())
    }

    fn ingress(name: &str, port: &Value, change: Value) -> Value {
        let path = json!({"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "web", "port": port}}});
        let spec = json!({"rules": [{"host": format!("{name}.test"), "http": {"paths": [path]}}]});
        let mut object =
            json!({"apiVersion": API_VERSION, "kind": "Ingress", "metadata": {"name": name}, "spec": spec});
        json_patch::merge(&mut object, &change);
        object
    }

    fn changed(change: Value) -> Value {
        ingress("web", &json!({"number": 80}), change)
    }

    #[test]
    fn a_mistyped_kind_is_refused_and_other_kinds_are_left_alone() {
        for kind in ["ingress", "Ingres"] {
            let report = check(&[changed(json!({"kind": kind}))]);
            let expected = format!("Invalid: kind: must be Ingress, not \"{kind}\"");
            assert!(report.is_any_refused && report.text.contains(&expected), "{}", report.text);
        }
        for (version, kind) in [
            (API_VERSION, "NetworkPolicy"),
            (API_VERSION, "IngressClass"),
            (API_VERSION, "IngressList"),
            ("gateway.networking.k8s.io/v1", "HTTPRoute"),
        ] {
            assert!(!is_ingress(&json!({"apiVersion": version, "kind": kind})), "{kind}");
        }
    }

    #[test]
    fn an_ingress_needs_a_name_unless_the_api_server_generates_one() {
        let generated = changed(json!({"metadata": {"name": null, "generateName": "web-"}}));
        assert!(!check(std::slice::from_ref(&generated)).is_any_refused);
        for metadata in [json!(null), json!({"name": null}), json!({"name": ""})] {
            let report = check(&[changed(json!({"metadata": metadata})), generated.clone()]);
            assert!(report.is_any_refused && report.text.contains("metadata.name: is required"), "{}", report.text);
        }
    }

    #[test]
    fn an_unguarded_path_is_reported_without_the_backends_service() {
        for port in [json!({"number": 80}), json!({"name": "http"})] {
            let guards = json!({"metadata": {"annotations": {"zeroscale.dev/guards": "allow: 192.0.2.0/24"}}});
            let is_reported =
                |open| check(&[ingress("guarded", &port, guards.clone()), open]).text.contains("UnguardedPath");
            assert!(is_reported(ingress("open", &port, json!({}))));
            assert!(!is_reported(ingress("open", &port, json!({"metadata": {"namespace": "other"}}))));
            assert!(!is_reported(ingress("open", &json!({"number": 81}), json!({}))));
        }
    }
}
