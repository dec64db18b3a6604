//! Finds other controllers' policies, such as Envoy Gateway's SecurityPolicy. Their targets would be served without them.

use super::report::Findings;
use super::{items, kind_of, name_of, referred_name};
use crate::annotations::reader::PREFIX;
use crate::id::{Id, Kind};
use crate::table::Table;
use crate::{Problem, Reason};
use routes::guards::names::is_controllers_access_check;
use serde_json::Value;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

const TARGET_KINDS: [Kind; 5] = [Kind::Gateway, Kind::HttpRoute, Kind::GrpcRoute, Kind::Ingress, Kind::Service];

/// For each Gateway and Service, the routes that have it as a parent or as a backend.
type Users<'t> = HashMap<Id, BTreeSet<&'t Id>>;
/// The objects by kind, namespace and one label. Under `None` are all of that kind and namespace.
type Labelled<'o> = HashMap<(&'o str, Arc<str>, Option<(&'o String, &'o Value)>), Vec<&'o Value>>;

pub(super) fn is_policy(object: &Value) -> bool {
    references(object).next().is_some()
}

/// Reports each policy on its targets, and each access check in another controller's annotation on its object.
pub(super) fn find(objects: &[Value], table: &Table, findings: &mut Findings) {
    let users = users(table);
    let labelled = labelled(objects);
    for object in objects {
        for target in targets(object, &labelled) {
            let subject = format!("{} {} targets {target}", kind_of(object), name_of(object));
            report(&subject, &target, &users, findings);
        }
        report_annotations(object, &users, findings);
    }
}

fn users(table: &Table) -> Users<'_> {
    let mut users = Users::new();
    for (id, route) in table.routes() {
        let gateways = route.parents.iter().map(|(parent, _)| Kind::Gateway.id(&parent.name_from(&id.name)));
        let services = route.served.upstreams.iter().map(|backend| Kind::Service.id(&backend.service));
        for used in gateways.chain(services) {
            users.entry(used).or_default().insert(id);
        }
    }
    users
}

fn labelled(objects: &[Value]) -> Labelled<'_> {
    let mut labelled = Labelled::new();
    for object in objects {
        let labels = object["metadata"]["labels"].as_object().into_iter().flatten();
        for label in labels.map(Some).chain([None]) {
            labelled.entry((kind_of(object), name_of(object).namespace, label)).or_default().push(object);
        }
    }
    labelled
}

/// Reports the access checks in other controllers' annotations. An Ingress is skipped, because its translation already
/// reports them and closes its routes.
fn report_annotations(object: &Value, users: &Users<'_>, findings: &mut Findings) {
    let Some(kind) = TARGET_KINDS.into_iter().find(|kind| kind.name() == kind_of(object)) else { return };
    if kind == Kind::Ingress {
        return;
    }
    let id = kind.id(&name_of(object));
    let keys = object["metadata"]["annotations"].as_object().into_iter().flat_map(|all| all.keys());
    for key in keys.filter(|key| !key.starts_with(PREFIX) && is_controllers_access_check(key)) {
        report(&format!("{id} has the annotation {key}"), &id, users, findings);
    }
}

/// Warns the target, and the routes that have it as a Gateway or as a backend. `subject` begins the message.
fn report(subject: &str, target: &Id, users: &Users<'_>, findings: &mut Findings) {
    let message = format!("{subject}; Zeroscale does not read it, so it has no effect");
    let problem = Problem::new(Reason::PolicyIgnored, message);
    let mut is_reported = findings.add(target, [problem.clone()]);
    for id in users.get(target).into_iter().flatten() {
        is_reported |= findings.add(id, [problem.clone()]);
    }
    if !is_reported {
        findings.of_others.push(problem);
    }
}

/// Returns the policy's references and selectors for the kinds that we serve.
fn references(policy: &Value) -> impl Iterator<Item = (Kind, &Value)> {
    let spec = &policy["spec"];
    let all = items(&spec["targetRefs"]).iter().chain([&spec["targetRef"]]).chain(items(&spec["targetSelectors"]));
    all.filter_map(|reference| {
        let kind = TARGET_KINDS.into_iter().find(|kind| kind.name() == kind_of(reference))?;
        Some((kind, reference))
    })
}

fn targets<'o>(policy: &'o Value, labelled: &Labelled<'o>) -> Vec<Id> {
    let mut targets = Vec::new();
    for (kind, reference) in references(policy) {
        if reference["name"].is_string() {
            targets.push(kind.id(&referred_name(reference, policy)));
            continue;
        }
        // A selector's expressions are not evaluated, which can only report too many objects.
        let wanted_labels = || reference["matchLabels"].as_object().into_iter().flatten();
        let with_label =
            |label| labelled.get(&(kind.name(), name_of(policy).namespace, label)).map_or(&[][..], Vec::as_slice);
        let fewest = wanted_labels().map(Some).chain([None]).map(with_label).min_by_key(|objects| objects.len());
        for object in fewest.unwrap_or_default() {
            if wanted_labels().all(|(key, value)| object["metadata"]["labels"][key] == *value) {
                targets.push(kind.id(&name_of(object)));
            }
        }
    }
    targets
}
