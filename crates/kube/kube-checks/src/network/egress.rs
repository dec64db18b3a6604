//! What the callers' egress policies mean for one scaled workload. No I/O.

use super::access::{Ports, Workload};
use super::labels_of;
use super::rules::{self, PolicyInfo, Rule, Subject};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube_api::names::SERVICE_PORTS;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Default)]
pub(super) struct Egress {
    /// Which policy lets its pods call the app but not the activators, and the rule to add.
    pub(super) blocked: Option<String>,
    /// A caller may not connect to the sidecar.
    pub(super) pins_path: bool,
}

/// `callers` are the policies that may let pods call the workload. `beside` returns a policy's neighbours that may admit
/// the activators.
pub(super) fn decide(
    callers: &[Arc<PolicyInfo>],
    beside: impl Fn(&PolicyInfo) -> Vec<Arc<PolicyInfo>>,
    workload: &Workload<'_>,
    activator: &Subject,
) -> Egress {
    let mut egress = Egress::default();
    let Some(pod) = workload.pods.first() else { return egress };
    let callee = Subject { labels: pod.labels.clone(), ..Subject::clone(workload.tenant) };
    for ports in workload.targets.iter().map(|target| Ports::new(workload, pod, target)) {
        let reaches = |policy: &PolicyInfo, port: Option<i64>| {
            port.is_some_and(|port| {
                rules_of(policy).any(|rule| rule.covers(port, &ports.named) && rule.admits(&callee))
            })
        };
        for calling in callers.iter().filter(|policy| reaches(policy, ports.app)) {
            let mut own = beside(calling);
            own.retain(|other| other.applies_wherever(calling));
            own.push(calling.clone());
            egress.pins_path |= ports.sidecar.is_some() && !own.iter().any(|policy| reaches(policy, ports.sidecar));
            if !own.iter().flat_map(|policy| rules_of(policy)).any(|rule| reaches_activators(rule, activator)) {
                egress.blocked.get_or_insert_with(|| advice(calling, activator));
            }
        }
    }
    egress
}

fn rules_of(policy: &PolicyInfo) -> impl Iterator<Item = &Rule> {
    policy.egress.iter().flatten()
}

fn reaches_activators(rule: &Rule, activator: &Subject) -> bool {
    let is_ours = |number: i32| u16::try_from(number).is_ok_and(|number| SERVICE_PORTS.contains(&number));
    let names_one =
        rule.ports.iter().any(|entry| matches!(entry.port, Some(IntOrString::Int(number)) if is_ours(number)));
    rule.admits(activator) && (names_one || rule.covers((*SERVICE_PORTS.start()).into(), &BTreeMap::new()))
}

fn advice(policy: &PolicyInfo, activator: &Subject) -> String {
    let namespace = rules::of_namespace(&activator.namespace);
    let to = json!({"namespaceSelector": namespace, "podSelector": rules::with_labels(labels_of("activator"))});
    let rule = json!({"to": [to], "ports": [{"port": SERVICE_PORTS.start(), "endPort": SERVICE_PORTS.end()}]});
    let name = &policy.name;
    format!("NetworkPolicy {name} lets its pods call this workload, but not the activators; add the egress rule {rule}")
}
