//! Finds other controllers' policies, such as Envoy Gateway's SecurityPolicy. Their targets would be served without them.

use super::report::Findings;
use super::{items, kind_of, name_of, referred_name};
use crate::id::{Id, Kind};
use crate::table::Table;
use crate::{Problem, Reason};
use serde_json::Value;

const TARGET_KINDS: [Kind; 4] = [Kind::Gateway, Kind::HttpRoute, Kind::GrpcRoute, Kind::Ingress];

pub(super) fn is_policy(object: &Value) -> bool {
    references(object).next().is_some()
}

/// Reports each policy on its targets, and on the routes of a Gateway among those.
pub(super) fn find(objects: &[Value], table: &Table, findings: &mut Findings) {
    for policy in objects {
        for target in targets(policy, objects) {
            let subject = format!("{} {} targets {target}", kind_of(policy), name_of(policy));
            let problem = Problem::new(
                Reason::PolicyIgnored,
                format!("{subject}; Zeroscale does not read it, so it has no effect"),
            );
            let mut is_reported = findings.add(&target, [problem.clone()]);
            if target.kind == Kind::Gateway {
                for (id, route) in table.routes() {
                    if route.parents.iter().any(|(parent, _)| parent.name_from(&id.name) == target.name) {
                        is_reported |= findings.add(id, [problem.clone()]);
                    }
                }
            }
            if !is_reported {
                findings.of_others.push(problem);
            }
        }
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
