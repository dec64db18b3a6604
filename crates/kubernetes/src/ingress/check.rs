//! Judges Ingresses without a cluster, by the translation that serves them.

use super::annotations::own;
use super::id::Kind;
use super::networking::{CLASS_ANNOTATION, IngressInfo};
use super::sources::Sources;
use super::table::Table;
use super::{ListenerId, Options, Problem, Reason, Translation};
use crate::cluster::Name;
use crate::cluster::cache::{Cache, Entry};
use crate::names;
use k8s_openapi::api::networking::v1::Ingress;
use kube::ResourceExt;
use routes::Host;
use routes::internal::Port;
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const API_VERSION: &str = "networking.k8s.io/v1";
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
    let Loaded { table, mut problems, mut classes } = Loaded::new(objects);
    let mut conflicts = table.conflicts(Options::default());
    for (id, route) in table.routes() {
        let own = route.invalid.iter().chain(&route.unresolved).chain(&route.warnings).cloned();
        let all = own.chain(conflicts.remove(id).unwrap_or_default()).chain(takes_any_host(route));
        problems.entry(id.name.clone()).or_default().extend(all.filter(|it| !NEEDS_CLUSTER.contains(&it.reason)));
    }
    classes.remove(names::INGRESS_CLASS);
    report(problems, &classes, objects.iter().filter_map(misplaced_guards).collect())
}

/// What the plain HTTP port would serve for the Ingresses, Services and Secrets among the objects.
pub fn http_port(objects: &[Value]) -> Port {
    Loaded::new(objects).table.ports(Options::default()).remove(&names::INGRESS_HTTP_PORT).unwrap_or_default()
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
                Some("Secret") => store(&sources.users.given, object),
                Some("Service") => store(&sources.services, object),
                Some("Ingress") => loaded.add_ingress(&sources, object),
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
        if self.problems.contains_key(&name) {
            own.push(Problem::new(Reason::Duplicate, "it is defined more than once, and only the last one is checked"));
        }
        self.problems.insert(name, own);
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
    let kind = object["kind"].as_str().filter(|kind| *kind != "Ingress")?;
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
    let ingress: Ingress = serde_path_to_error::deserialize(object).map_err(|error| error.to_string())?;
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
        let level = problems.iter().map(|it| 1 + usize::from(REFUSING.contains(&it.reason))).max().unwrap_or(0);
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
