//! Judges Ingresses without a cluster, by the translation that serves them.

use super::networking::{CLASS_ANNOTATION, IngressInfo};
use super::sources::{Kind, Sources};
use super::table::Table;
use super::users::SecretUsers;
use super::{CLOSED, Problem};
use crate::cluster::Name;
use crate::cluster::cache::Entry;
use crate::names;
use k8s_openapi::api::networking::v1::Ingress;
use kube::ResourceExt;
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const API_VERSION: &str = "networking.k8s.io/v1";
/// The reasons for which some requests are not served.
const REFUSING: [&str; 5] = [CLOSED, "UnsupportedValue", "InvalidKind", "CanaryNotServed", "Invalid"];
/// These are about objects that need not be among the manifests.
const NEEDS_CLUSTER: [&str; 2] = ["BackendNotFound", "InvalidCertificateRef"];

pub struct Report {
    pub text: String,
    pub is_any_refused: bool,
}

/// Takes every Ingress among the objects as one of our class. Secrets among them are used for basic auth.
pub fn check(objects: &[Value]) -> Report {
    let (sources, mut classes) = (Sources::default(), BTreeSet::new());
    let mut problems = BTreeMap::<Name, Vec<Problem>>::new();
    for object in objects {
        let text = |field: &str, default| object["metadata"][field].as_str().unwrap_or(default);
        let name = Name::new(text("namespace", "default"), text("name", ""));
        if object["kind"] == "Secret" {
            let users =
                Deserialize::deserialize(object).ok().map(|secret| SecretUsers::new(name.clone(), secret, None));
            sources.users.given.set(&name, users, |_, _| {});
        } else if object["kind"] == "Ingress" {
            let mut own = Vec::new();
            let ingress = decode(object).map_err(|error| own.push(Problem::new("Invalid", error))).ok();
            let info = ingress.map(|mut ingress| {
                let spec = ingress.spec.get_or_insert_default();
                let class = spec.ingress_class_name.replace(names::INGRESS_CLASS.into());
                classes.extend(ingress.annotations_mut().remove(CLASS_ANNOTATION).or(class));
                IngressInfo::new(name.clone(), ingress, None)
            });
            sources.ingresses.set(&name, info, |name, info| sources.changed(Kind::Ingress, name, info));
            if problems.contains_key(&name) {
                own.push(Problem::new("Duplicate", "it is defined more than once, and only the last one is checked"));
            }
            problems.insert(name, own);
        }
    }
    let mut table = Table::default();
    table.update(&sources, None);
    let mut conflicts = table.conflicts(sources.options);
    for (id, route) in table.routes() {
        let all =
            route.invalid.iter().chain(&route.unresolved).cloned().chain(conflicts.remove(id).unwrap_or_default());
        problems.entry(id.name.clone()).or_default().extend(all.filter(|it| !NEEDS_CLUSTER.contains(&it.reason)));
    }
    classes.remove(names::INGRESS_CLASS);
    report(problems, &classes)
}

/// Refuses what the API server would.
fn decode(object: &Value) -> Result<Ingress, String> {
    if object["apiVersion"] != API_VERSION {
        return Err(format!("apiVersion: must be {API_VERSION}"));
    }
    let ingress: Ingress = serde_path_to_error::deserialize(object).map_err(|error| error.to_string())?;
    match &ingress.spec {
        Some(spec) if spec.default_backend.is_some() || spec.rules.iter().flatten().next().is_some() => Ok(ingress),
        _ => Err("spec: must have rules or a defaultBackend".into()),
    }
}

fn report(problems: BTreeMap<Name, Vec<Problem>>, classes: &BTreeSet<String>) -> Report {
    let (mut lines, mut counts) = (Vec::new(), [0; 3]);
    for (name, mut problems) in problems {
        problems.dedup();
        let level = problems.iter().map(|it| 1 + usize::from(REFUSING.contains(&it.reason))).max().unwrap_or(0);
        counts[level] += 1;
        lines.push(format!("Ingress {name}: {}", ["served as written", "served with warnings", "refused"][level]));
        lines.extend(problems.iter().map(|problem| format!("  {}: {}", problem.reason, problem.message)));
    }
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
