//! What an adoption would do to callers: cut some off, or admit others. No I/O.
//!
//! Each risk refuses a Service until its owner acknowledges it. One that is adopted already gets a warning instead,
//! because it may have no pod to fall back on.

use crate::Warning;
use crate::context::Context;
use crate::network::Access;
use crate::objects::ServiceInfo;
use kube_api::resource::Invalid;
use kube_api::resource::condition::Reason;
use kube_api::resource::spec::Spec;
use kube_api::resource::status::ScaledPort;
use kube_watch::cluster::scaled::Scaled;

const LOCAL_TRAFFIC: &str = "local-traffic-policy";
const NOT_READY: &str = "not-ready-addresses";
const SHARED_SERVICE: &str = "shared-service";
const BLOCKED_CALLERS: &str = "blocked-callers";
pub(crate) const POLICY_BYPASSED: &str = "policy-bypassed";
pub(crate) const NODE_CALLERS: &str = "node-callers";
pub const CLEAR_HTTP: &str = "clear-http";
/// Those of `spec.acknowledge`.
pub(crate) const ENTRIES: [&str; 7] =
    [LOCAL_TRAFFIC, NOT_READY, SHARED_SERVICE, BLOCKED_CALLERS, POLICY_BYPASSED, NODE_CALLERS, CLEAR_HTTP];

pub(crate) struct Risk {
    reason: Reason,
    entry: &'static str,
    /// With the alternative to acknowledging it.
    problem: String,
}

pub(crate) fn warnings(spec: &Spec, risks: impl IntoIterator<Item = Risk>) -> Vec<Warning> {
    let open = risks.into_iter().filter(|risk| !spec.acknowledges(risk.entry));
    let warning =
        |risk: Risk| (risk.reason, format!("{}, or else set {}", risk.problem, spec.acknowledging(risk.entry)));
    open.map(warning).collect()
}

pub(crate) fn refusals(spec: &Spec, risks: impl IntoIterator<Item = Risk>) -> Vec<Invalid> {
    warnings(spec, risks).into_iter().map(|(reason, text)| Invalid::new(reason, "spec.service", text)).collect()
}

pub(crate) fn of_service(context: &Context, scaled: &Scaled, service: &ServiceInfo) -> Vec<Risk> {
    let (name, spec) = (&service.name.name, &service.spec);
    let mut risks = Vec::new();
    let policies = [
        ("externalTrafficPolicy", &spec.external_traffic_policy, "the app would see an activator as each client"),
        ("internalTrafficPolicy", &spec.internal_traffic_policy, "callers would reach pods on other nodes"),
    ];
    for (field, _, effect) in policies.into_iter().filter(|(_, policy, _)| policy.as_deref() == Some("Local")) {
        let problem = format!(
            "Service {name} has {field}: Local, but only nodes with an activator would respond, and {effect}; set it \
             to Cluster"
        );
        risks.push(Risk { reason: Reason::LocalTrafficPolicy, entry: LOCAL_TRAFFIC, problem });
    }
    if spec.publish_not_ready_addresses == Some(true) && service.has_cluster_ip() {
        let problem = format!(
            "Service {name} has publishNotReadyAddresses, but only ready pods would get requests; remove that field"
        );
        risks.push(Risk { reason: Reason::NotReadyAddresses, entry: NOT_READY, problem });
    }
    if let Some(other) = foreign_pod(context, scaled, service) {
        let problem = format!(
            "Service {name} also selects the pods of {other}, which would get no requests; narrow its selector"
        );
        risks.push(Risk { reason: Reason::SharedService, entry: SHARED_SERVICE, problem });
    }
    risks
}

/// Names the owner of a pod that the Service sends requests to, and that is not the workload's.
pub(crate) fn foreign_pod(context: &Context, scaled: &Scaled, service: &ServiceInfo) -> Option<String> {
    let target = &scaled.spec.scale_target_ref;
    let is_bound = scaled.status.binding.as_ref().is_some_and(|binding| binding.target == *target);
    // Before the binding, only these kinds can be told by their pods.
    if !is_bound && !target.is_named_by_pods() {
        return None;
    }
    let mut pods = context.pods_behind(service);
    pods.retain(|pod| pod.is_serving() && !scaled.owns(pod) && pod.workload_key() != Some(scaled.target_key(target)));
    // Kubernetes skips a pod that lacks the named ports.
    pods.retain(|pod| service.ports().any(|port| pod.app_port(&ScaledPort::from(port).target_port).is_some()));
    let owners = pods.iter().map(|pod| match &pod.workload {
        Some((kind, name)) => format!("{kind} {name}"),
        None => "another owner".to_owned(),
    });
    owners.min()
}

/// `copies_policies` says whether the chart has NetworkPolicies copied onto the activators.
pub(crate) fn of_policies(access: &Access, copies_policies: bool) -> Vec<Risk> {
    let bypassed = (access.is_restricted() && !copies_policies).then(|| Risk {
        reason: Reason::PolicyBypassed,
        entry: POLICY_BYPASSED,
        problem: "a NetworkPolicy restricts the callers, but the activators would admit all of theirs; set the chart \
                  values networkPolicy.enabled and networkPolicy.perService"
            .to_owned(),
    });
    let blocked = access.blocked_egress.clone();
    let blocked = blocked.map(|problem| Risk { reason: Reason::PolicyBlocksCallers, entry: BLOCKED_CALLERS, problem });
    bypassed.into_iter().chain(blocked).collect()
}
