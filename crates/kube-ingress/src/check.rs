//! Judges Ingresses without a cluster, by the translation that serves them.

use crate::annotations::own;
use crate::id::Kind;
use crate::networking::IngressInfo;
use crate::sources::Sources;
use crate::table::Table;
use crate::{ListenerId, Options, Problem, Reason, Translation};
use k8s_openapi::api::networking::v1::Ingress;
use kube::ResourceExt;
use kube_api::cache::{Cache, Entry};
use kube_api::name::Name;
use kube_api::names::{self, CLASS_ANNOTATION};
use routes::Host;
use routes::config::Port;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const API_VERSION: &str = "networking.k8s.io/v1";
/// The kinds of its group. Any other is taken for a mistyped Ingress.
const KINDS: [&str; 6] = ["ClusterCIDR", "IPAddress", "Ingress", "IngressClass", "NetworkPolicy", "ServiceCIDR"];
const PATH_TYPES: [&str; 3] = ["Exact", "Prefix", "ImplementationSpecific"];
/// The reasons for which some requests are not served.
const REFUSING: [Reason; 5] =
    [Reason::RouteClosed, Reason::UnsupportedValue, Reason::InvalidKind, Reason::CanaryNotServed, Reason::Invalid];
/// These are about objects that need not be among the manifests.
const NEEDS_CLUSTER: [Reason; 2] = [Reason::BackendNotFound, Reason::InvalidCertificateRef];

pub struct Report {
    pub text: String,
    pub is_any_refused: bool,
}

/// Takes every Ingress among the objects as one of our class. Secrets among them are used for basic auth.
pub fn check(objects: &[Value]) -> Report {
    let Loaded { table, mut problems, mut classes } = Loaded::new(&[objects, &assumed_services(objects)].concat());
    let mut conflicts = table.conflicts(Options::default());
    for (id, route) in table.routes() {
        let own = route.invalid.iter().chain(&route.unresolved).chain(&route.warnings).cloned();
        let all = own.chain(conflicts.remove(id).unwrap_or_default()).chain(takes_any_host(route));
        problems
            .entry(id.name.clone())
            .or_default()
            .extend(all.filter(|problem| !NEEDS_CLUSTER.contains(&problem.reason)));
    }
    classes.remove(names::INGRESS_CLASS);
    report(problems, &classes, objects.iter().filter_map(misplaced_guards).collect())
}

/// What the plain HTTP port would serve for the Ingresses, Services and Secrets among the objects.
pub fn http_port(objects: &[Value]) -> Port {
    Loaded::new(objects).table.ports(Options::default()).remove(&names::INGRESS_HTTP_PORT).unwrap_or_default()
}

/// Whether the object is meant as an Ingress, even if its `kind` is mistyped.
pub fn is_ingress(object: &Value) -> bool {
    let kind = object["kind"].as_str().unwrap_or_default();
    let is_in_group = object["apiVersion"].as_str().is_some_and(|version| version.starts_with("networking.k8s.io/"));
    kind == "Ingress" || (is_in_group && !KINDS.contains(&kind.strip_suffix("List").unwrap_or(kind)))
}

/// Stand-ins for the backends' Services that are not among the objects, with the ports that the Ingresses name.
/// Without them no backend would resolve, and so no two routes would have the same one.
fn assumed_services(objects: &[Value]) -> Vec<Value> {
    fn items(list: &Value) -> impl Iterator<Item = &Value> {
        list.as_array().into_iter().flatten()
    }
    let mut ports = BTreeMap::<Name, Vec<Value>>::new();
    for ingress in objects.iter().filter(|object| is_ingress(object)) {
        let spec = &ingress["spec"];
        let paths = items(&spec["rules"]).flat_map(|rule| items(&rule["http"]["paths"]));
        for backend in paths.map(|path| &path["backend"]).chain([&spec["defaultBackend"]]) {
            let Some(name) = backend["service"]["name"].as_str() else { continue };
            let port = &backend["service"]["port"];
            let number = port["number"].as_u64().and_then(|number| u16::try_from(number).ok()).unwrap_or(0);
            let port = json!({"name": port["name"].as_str(), "port": number});
            ports.entry(Name::new(name_of(ingress).namespace, name)).or_default().push(port);
        }
    }
    for service in objects.iter().filter(|object| object["kind"] == "Service") {
        ports.remove(&name_of(service));
    }
    let service = |(name, ports): (Name, Vec<Value>)| {
        let metadata = json!({"namespace": *name.namespace, "name": *name.name});
        json!({"kind": "Service", "metadata": metadata, "spec": {"ports": ports}})
    };
    ports.into_iter().map(service).collect()
}

struct Loaded {
    table: Table,
    /// Every Ingress, with what keeps it from being applied.
    problems: BTreeMap<Name, Vec<Problem>>,
    /// The classes that they name.
    classes: BTreeSet<String>,
}

impl Loaded {
    fn new(objects: &[Value]) -> Loaded {
        let sources = Sources::default();
        let mut loaded = Loaded { table: Table::default(), problems: BTreeMap::new(), classes: BTreeSet::new() };
        for object in objects {
            match object["kind"].as_str() {
                _ if is_ingress(object) => loaded.add_ingress(&sources, object),
                Some("Secret") => store(&sources.users.given, object),
                Some("Service") => store(&sources.services, object),
                _ => {}
            }
        }
        loaded.table.update(&sources, None);
        loaded
    }

    fn add_ingress(&mut self, sources: &Sources, object: &Value) {
        let name = name_of(object);
        let mut own = Vec::new();
        let ingress = decode(object).map_err(|error| own.push(Problem::new(Reason::Invalid, error))).ok();
        let info = ingress.map(|mut ingress| {
            let spec = ingress.spec.get_or_insert_default();
            let class = spec.ingress_class_name.replace(names::INGRESS_CLASS.into());
            self.classes.extend(ingress.annotations_mut().remove(CLASS_ANNOTATION).or(class));
            IngressInfo::new(name.clone(), ingress, None)
        });
        sources.ingresses.set(&name, info, |name, info| sources.changed(Kind::Ingress, name, info));
        if !name.name.is_empty() && self.problems.contains_key(&name) {
            own.push(Problem::new(Reason::Duplicate, "it is defined more than once, and only the last one is checked"));
        }
        let problems = self.problems.entry(name.clone()).or_default();
        // Ingresses without a name are different objects, so one does not replace another's problems.
        if !name.name.is_empty() {
            problems.clear();
        }
        problems.append(&mut own);
    }
}

fn name_of(object: &Value) -> Name {
    let text = |field: &str, default| object["metadata"][field].as_str().unwrap_or(default);
    Name::new(text("namespace", "default"), text("name", ""))
}

fn store<T: Entry>(cache: &Cache<T>, object: &Value) {
    let name = name_of(object);
    let entry = Deserialize::deserialize(object).ok().map(|object| T::new(name.clone(), object, None));
    cache.set(&name, entry, |_, _| {});
}

/// The Ingress API prescribes this, so it is no Event. It matters to those who come from ingress-nginx.
fn takes_any_host(ingress: &Translation) -> Option<Problem> {
    let has = |listener| ingress.served.placements.iter().any(|at| at.listener == listener && at.host == Host::Any);
    let differs = has(ListenerId::DefaultBackend) && !has(ListenerId::Ingress) && !ingress.served.is_catch_all;
    let text = "spec.defaultBackend: it also gets the requests for other hosts, which ingress-nginx would not give it";
    differs.then(|| Problem::new(Reason::NoHost, text))
}

/// The warning for guards on an object that they are not read from.
fn misplaced_guards(object: &Value) -> Option<Problem> {
    if is_ingress(object) {
        return None;
    }
    let kind = object["kind"].as_str()?;
    let annotations = Deserialize::deserialize(&object["metadata"]["annotations"]).ok()?;
    let is_route = ["HTTPRoute", "GRPCRoute"].contains(&kind);
    let key = if is_route { own::of_nginx(&annotations) } else { own::misplaced(&annotations) }?;
    Some(own::ignored_on(format_args!("{kind} {}", name_of(object)), key))
}

/// Refuses what the API server would.
fn decode(object: &Value) -> Result<Ingress, String> {
    if object["apiVersion"] != API_VERSION {
        return Err(format!("apiVersion: must be {API_VERSION}"));
    }
    if object["kind"] != "Ingress" {
        return Err(format!("kind: must be Ingress, not {}", object["kind"]));
    }
    let ingress: Ingress = serde_path_to_error::deserialize(object).map_err(|error| error.to_string())?;
    // `name_any` falls back to `generateName`, from which the API server makes a name.
    if ingress.name_any().is_empty() {
        return Err("metadata.name: is required".into());
    }
    for (index, rule) in ingress.spec.iter().flat_map(|spec| &spec.rules).flatten().enumerate() {
        let mut paths = rule.http.iter().flat_map(|http| &http.paths);
        if let Some(position) = paths.position(|path| !PATH_TYPES.contains(&path.path_type.as_str())) {
            let field = format!("spec.rules[{index}].http.paths[{position}].pathType");
            return Err(format!("{field}: must be one of {}", PATH_TYPES.join(", ")));
        }
    }
    match &ingress.spec {
        Some(spec) if spec.default_backend.is_some() || spec.rules.iter().flatten().next().is_some() => Ok(ingress),
        _ => Err("spec: must have rules or a defaultBackend".into()),
    }
}

fn report(problems: BTreeMap<Name, Vec<Problem>>, classes: &BTreeSet<String>, of_others: Vec<Problem>) -> Report {
    let mut lines = Vec::new();
    let mut counts = [0; 3];
    for (name, mut problems) in problems {
        problems.dedup();
        let level =
            problems.iter().map(|problem| 1 + usize::from(REFUSING.contains(&problem.reason))).max().unwrap_or(0);
        counts[level] += 1;
        lines.push(format!("Ingress {name}: {}", ["served as written", "served with warnings", "refused"][level]));
        lines.extend(problems.iter().map(|problem| format!("  {}: {}", problem.reason, problem.message)));
    }
    lines.extend(of_others.iter().map(|problem| format!("{}: {}", problem.reason, problem.message)));
    if classes.len() > 1 {
        let list = Vec::from_iter(classes.iter().map(String::as_str)).join(", ");
        lines.push(format!("The classes {list} would share one address. Keep an internal class's Ingresses off it."));
    }
    let [served, warned, refused] = counts;
    lines.push(format!("{served} served as written, {warned} with warnings, {refused} refused"));
    Report {
        text: lines.iter().map(|line| format!("{}\n", input::printable(line))).collect(),
        is_any_refused: refused > 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
