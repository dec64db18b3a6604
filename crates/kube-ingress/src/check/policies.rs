//! Finds other controllers' policies, such as Envoy Gateway's SecurityPolicy. Their targets would be served without them.

use super::report::Findings;
use super::{items, kind_of, name_of, referred_name};
use crate::annotations::reader::PREFIX;
use crate::id::{Id, Kind};
use crate::table::Table;
use crate::{Problem, Reason};
use routes::guards::names::is_controllers_access_check;
use serde_json::Value;

const TARGET_KINDS: [Kind; 5] = [Kind::Gateway, Kind::HttpRoute, Kind::GrpcRoute, Kind::Ingress, Kind::Service];

pub(super) fn is_policy(object: &Value) -> bool {
    references(object).next().is_some()
}

/// Reports each policy on its targets, and each access check in another controller's annotation on its object.
pub(super) fn find(objects: &[Value], table: &Table, findings: &mut Findings) {
    for object in objects {
        for target in targets(object, objects) {
            let subject = format!("{} {} targets {target}", kind_of(object), name_of(object));
            report(&subject, &target, table, findings);
        }
        report_annotations(object, table, findings);
    }
}

/// Reports the access checks in other controllers' annotations. An Ingress is skipped, because its translation already
/// reports them and closes its routes.
fn report_annotations(object: &Value, table: &Table, findings: &mut Findings) {
    let Some(kind) = TARGET_KINDS.into_iter().find(|kind| kind.name() == kind_of(object)) else { return };
    if kind == Kind::Ingress {
        return;
    }
    let id = kind.id(&name_of(object));
    let keys = object["metadata"]["annotations"].as_object().into_iter().flat_map(|all| all.keys());
    for key in keys.filter(|key| !key.starts_with(PREFIX) && is_controllers_access_check(key)) {
        report(&format!("{id} has the annotation {key}"), &id, table, findings);
    }
}

/// Warns the target, and the routes that have it as a Gateway or as a backend. `subject` begins the message.
fn report(subject: &str, target: &Id, table: &Table, findings: &mut Findings) {
    let message = format!("{subject}; Zeroscale does not read it, so it has no effect");
    let problem = Problem::new(Reason::PolicyIgnored, message);
    let mut is_reported = findings.add(target, [problem.clone()]);
    for (id, route) in table.routes() {
        let uses_target = match target.kind {
            Kind::Gateway => route.parents.iter().any(|(parent, _)| parent.name_from(&id.name) == target.name),
            Kind::Service => route.served.upstreams.iter().any(|backend| backend.service == target.name),
            _ => false,
        };
        if uses_target {
            is_reported |= findings.add(id, [problem.clone()]);
        }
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

fn targets(policy: &Value, objects: &[Value]) -> Vec<Id> {
    let mut targets = Vec::new();
    for (kind, reference) in references(policy) {
        if reference["name"].is_string() {
            targets.push(kind.id(&referred_name(reference, policy)));
            continue;
        }
        // A selector's expressions are not evaluated, which can only report too many objects.
        for object in objects.iter().filter(|object| kind_of(object) == kind.name()) {
            let mut wanted_labels = reference["matchLabels"].as_object().into_iter().flatten();
            let has_labels = wanted_labels.all(|(key, value)| object["metadata"]["labels"][key] == *value);
            if has_labels && name_of(object).namespace == name_of(policy).namespace {
                targets.push(kind.id(&name_of(object)));
            }
        }
    }
    targets
}
