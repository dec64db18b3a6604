//! Keeps a workload's NetworkPolicies in force, by copying them onto its activator ports.
//!
//! The network plugin enforces the copies, so there is no second policy engine to disagree with it.
//! `rules` reads a policy, `access` decides who may call, `wanted` makes policies of that, and the controller writes
//! them. `egress` finds the callers whose own policies keep them from the activators.

mod access;
pub mod copies;
mod egress;
pub mod ranges;
mod rules;
#[cfg(test)]
mod tests;
pub mod wanted;

pub use access::{Access, ClosedPorts};
pub use rules::PolicyInfo;
pub use wanted::Ledger;

use super::context::Context;
use super::objects::ServiceInfo;
use super::risks::POLICY_BYPASSED;
use access::Workload;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube_api::cache::Key;
use kube_api::name::Name;
use kube_api::names;
use kube_api::resource::Labels;
use kube_api::resource::spec::PortRef;
use kube_api::resource::status::PodTraits;
use kube_watch::cluster::pod::PodInfo;
use kube_watch::cluster::scaled::Scaled;
use rules::Subject;
use std::sync::Arc;
use std::time::Instant;

/// What the policies mean for a bound service.
pub fn access(context: &Context, scaled: &Scaled, pods: &[Arc<PodInfo>]) -> Access {
    let targets: Vec<_> = scaled.routes().map(|route| &route.port.target_port).collect();
    evaluate(context, scaled, pods, &targets, || scaled.match_labels())
}

/// Whether the activators could reach the pods of a bound service on this further port.
pub(crate) fn admits_further(context: &Context, scaled: &Scaled, target: &PortRef) -> bool {
    let targets: Vec<_> = scaled.routes().map(|route| &route.port.target_port).chain([target]).collect();
    evaluate(context, scaled, &context.cluster.pods_of(scaled), &targets, || scaled.match_labels()).blocked.is_none()
}

/// For the webhook: what keeps the activators from the sidecar of this `injected` pod, although they can reach its app.
pub fn blocked_sidecar(context: &Context, scaled: &Scaled, injected: PodInfo, target: &PortRef) -> Option<ClosedPorts> {
    evaluate(context, scaled, &[Arc::new(injected)], &[target], Labels::new).blocked_sidecar
}

/// The activator ports that new routes to these targets may get, in the order in which to try them.
pub(crate) fn usable_ports(context: &Context, scaled: &Scaled, targets: &[&PortRef]) -> Vec<u16> {
    let main = scaled.spec.service_name().and_then(|name| context.caches.service(&scaled.name, name));
    let access = main.map(|service| before_binding(context, scaled, &service, targets)).unwrap_or_default();
    let may_be_restricted = access.is_restricted() || access.needs_pod || !context.caches.policies.is_synced();
    let ledger = context.findings.ports.lock();
    let mut ports = match may_be_restricted && context.config.callers.is_some() {
        true => ranges::for_callers(scaled, &access.callers, &ledger.foreign_to(&scaled.name.namespace)),
        false => ranges::for_everybody(scaled),
    };
    let now = Instant::now();
    ports.retain(|port| !ledger.is_retired(*port, now));
    ports
}

/// What the policies would mean for a Service that is not taken over yet. The main target comes first.
pub(crate) fn before_binding(
    context: &Context,
    scaled: &Scaled,
    service: &ServiceInfo,
    targets: &[&PortRef],
) -> Access {
    let mut pods = context.pods_behind(service);
    let target = &scaled.spec.scale_target_ref;
    pods.retain(|pod| {
        context.caches.workload(&scaled.name, target).is_none() || pod.workload_key() == Some(scaled.target_key(target))
    });
    evaluate(context, scaled, &pods, targets, || service.meant_selector.clone().unwrap_or_default())
}

/// `selector` gives the labels that are known of a workload that has shown neither a pod nor a template.
fn evaluate(
    context: &Context,
    scaled: &Scaled,
    pods: &[Arc<PodInfo>],
    targets: &[&PortRef],
    selector: impl FnOnce() -> Labels,
) -> Access {
    let (cache, namespace) = (&context.caches.policies, &scaled.name.namespace);
    let has_own = cache.has(Key::namespace(namespace));
    if !(has_own || cache.has(rules::outward_key())) || targets.is_empty() {
        return Access { callers: vec![None; targets.len()], ..Access::default() };
    }
    let traits = |pod: &Arc<PodInfo>| PodTraits {
        labels: pod.labels.clone(),
        ports: pod.named_ports.iter().map(|(name, number)| (name.clone(), i64::from(*number))).collect(),
    };
    let mut known: Vec<_> = pods.iter().filter(|pod| !pod.terminating).map(traits).collect();
    known.dedup();
    let is_running = !known.is_empty();
    let last_pod = known.first().or(scaled.status.last_pod.as_ref()).cloned();
    let template = context.caches.workload(&scaled.name, &scaled.spec.scale_target_ref);
    let template =
        template.map(|template| PodTraits { labels: template.labels.clone(), ports: template.ports.clone() });
    let needs_pod = last_pod.is_none() && template.is_none();
    if !is_running {
        known.push(
            last_pod.clone().or(template).unwrap_or_else(|| PodTraits { labels: selector(), ..Default::default() }),
        );
    }
    let tenant = in_namespace(context, &scaled.name.namespace);
    let injects = names::injects(&tenant.namespace_labels);
    let workload = Workload {
        tenant: &tenant,
        pods: &known,
        is_running,
        uses_sidecar: !scaled.limits_several_ports(),
        wants_sidecar: scaled.wants_sidecar(),
        gets_sidecar: scaled.wants_sidecar() && injects,
        may_delegate: context.config.callers.as_ref().is_some_and(|callers| !callers.is_empty())
            || scaled.spec.acknowledges(POLICY_BYPASSED),
        targets,
    };
    let [activator, autoscaler] =
        [("activator", names::ACTIVATOR), ("autoscaler", names::AUTOSCALER)].map(|(component, account)| {
            let replicas = context.cluster.replicas(account);
            Subject {
                labels: replicas.first().map_or_else(|| labels_of(component), |pod| pod.labels.clone()),
                ips: replicas.iter().filter_map(|pod| pod.ips.first().copied()).collect(),
                ..in_namespace(context, &context.cluster.namespace)
            }
        });
    let labels = known.iter().map(|pod| &pod.labels).chain([&activator.labels]);
    let policies = rules::concerning(cache, namespace, labels);
    let access = access::decide(&policies, &workload, &activator, &autoscaler);

    let mut callers = cache.find(rules::outward_key());
    callers.retain(|policy| policy.name.namespace != *namespace);
    callers.sort_by(|a, b| a.name.cmp(&b.name));
    callers.splice(..0, policies.into_iter().filter(|policy| !is_only_for_workload(context, scaled, policy, &known)));
    let beside =
        |policy: &PolicyInfo| rules::concerning(cache, &policy.name.namespace, [&activator.labels].into_iter());
    let egress = egress::decide(&callers, beside, &workload, &activator);
    Access {
        last_pod: last_pod.filter(|_| has_own),
        needs_pod: needs_pod && has_own,
        pins_path: access.pins_path || egress.pins_path,
        blocked_egress: egress.blocked,
        ..access
    }
}

/// Whether the policy is for the workload's own pods. Charts let those call each other, by their own addresses.
fn is_only_for_workload(context: &Context, scaled: &Scaled, policy: &PolicyInfo, known: &[PodTraits]) -> bool {
    if policy.egress.is_none() || !known.iter().any(|pod| rules::selects(&policy.pods, &pod.labels)) {
        return false;
    }
    let own = Some(scaled.target_key(&scaled.spec.scale_target_ref));
    let pods = context.cluster.pods.find(Key::label(&scaled.name.namespace, None));
    let mut others = pods.iter().filter(|pod| !scaled.owns(pod) && pod.workload_key() != own);
    policy.pods != LabelSelector::default() && !others.any(|pod| rules::selects(&policy.pods, &pod.labels))
}

fn in_namespace(context: &Context, namespace: &str) -> Subject {
    let known = context.caches.namespaces.get(&Name::new("", namespace)).map(|info| info.labels.clone());
    let mut namespace_labels = known.unwrap_or_default();
    namespace_labels.insert(rules::NAMESPACE_LABEL.to_owned(), namespace.to_owned());
    Subject { namespace: namespace.to_owned(), namespace_labels, ..Subject::default() }
}

/// The labels that select one of our programs.
fn labels_of(component: &str) -> Labels {
    [names::NAME_LABEL, (names::COMPONENT_LABEL, component)].map(|(key, value)| (key.into(), value.into())).into()
}
