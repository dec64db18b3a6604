//! What adoption would break: causes to refuse a Service, and causes for a warning. No I/O.

use crate::inputs::{Inputs, Network};
use crate::objects::ServiceInfo;
use crate::selection::Selection;
use crate::{Warning, one_copy, risks, sleep};
use kube_api::resource::Invalid;
use kube_api::resource::condition::Reason;
use kube_api::resource::spec::TargetRef;
use kube_api::resource::status::{Binding, Status};
use kube_api::vendors;
use kube_api::vendors::row::Setting;
use kube_watch::cluster::scaled::Scaled;

/// Refuses a Service whose selector another controller keeps writing.
pub(crate) fn foreign_manager(service: &ServiceInfo) -> Option<Invalid> {
    let problem = || format!("Argo Rollouts manages the selector of Service {}", service.name.name);
    service.is_of_argo_rollouts.then(|| Invalid::new(Reason::ManagedService, "spec.service", problem()))
}

/// What does not work as it did without Zeroscale. `next` is the status that is about to be written.
pub fn warnings(inputs: &Inputs<'_>, next: &Status) -> Vec<Warning> {
    let mut warnings = vendors::conflicts(inputs.services.bound.iter().flat_map(|service| &service.findings));
    for service in inputs.services.bound.iter().map(|service| &*service.info) {
        // A binding that is older than this check, or than its cause, stays.
        warnings.extend(foreign_manager(service).map(|invalid| (invalid.reason, invalid.problem)));
        warnings.extend(of_service(inputs.scaled, service));
    }
    let name = inputs.scaled.route().map_or("", |route| &route.service);
    match inputs.services.selection {
        Selection::All | Selection::Ordinal(_) => {}
        Selection::Labelled => warnings.push((
            Reason::NarrowSelector,
            format!("Service {name} selects by a label that new pods lack, so the workload is not scaled in"),
        )),
        Selection::None => warnings.push((
            Reason::SelectorMismatch,
            format!("the selector of Service {name} picks no pod and is ignored; requests go to the workload"),
        )),
    }
    if !inputs.scaled.settings.revision.doze.is_zero() && !inputs.workload.sets_deletion_cost {
        let problem = "the last pod is kept but does not doze, because the chart value deletionCost.enabled is false";
        warnings.push((Reason::CannotDoze, problem.to_owned()));
    }
    for key in &inputs.scaled.ignored_annotations {
        warnings.push((Reason::AnnotationIgnored, format!("the annotation {key} has no effect")));
    }
    warnings.extend(of_workload(inputs, next));
    warnings.dedup();
    // The first warning names the condition's reason, and data matters most.
    let of_data = sleep::warnings(inputs).into_iter().chain(one_copy::warning(inputs));
    let of_requests = of_policies(inputs).chain(handshakes(inputs)).chain(inputs.services.warnings.iter().cloned());
    let closed = inputs.misplaced_guards().map(|text| (Reason::RouteClosed, text));
    closed.into_iter().chain(of_data).chain(of_requests).chain(warnings).collect()
}

/// What is done differently because of other objects.
pub fn adaptations(inputs: &Inputs<'_>) -> Vec<String> {
    let cause = |setting| inputs.services.bound.iter().find_map(|service| service.cause_of(setting));
    let policy = inputs.network.access.pins_path.then_some("a NetworkPolicy");
    let pinned = policy.or(cause(Setting::PinnedPath)).map(|cause| format!("{cause} keeps the activators in the path"));
    let reader = if inputs.scaled.spec.endpoints.is_none() { cause(Setting::EndpointsLeadToActivators) } else { None };
    let endpoints = reader.map(|reader| format!("the Endpoints object leads to the activators, for {reader}"));
    let unnamed = cause(Setting::SlicesNameNoPods).map(|cause| format!("the EndpointSlices name no pods, for {cause}"));
    let closed = inputs.network.access.admits_nobody.then(|| {
        "a NetworkPolicy admits only the activators, so only Zeroscale's ingress can call it; add its callers"
            .to_owned()
    });
    [pinned, closed, endpoints, unnamed].into_iter().flatten().collect()
}

/// Anybody who reaches the Service can send a handshake, so that never refuses it.
fn handshakes(inputs: &Inputs<'_>) -> Option<Warning> {
    let problem = "callers have sent TLS handshakes, which fail because only clear-text HTTP can be proxied; if the app \
                   speaks TLS on this port, name another one, or delete the ScaledService";
    inputs.network.gets_handshakes.then(|| (Reason::TLSHandshakes, problem.to_owned()))
}

fn of_workload(inputs: &Inputs<'_>, next: &Status) -> Vec<Warning> {
    let mut warnings = Vec::new();
    let Some(Binding { target, .. }) = &inputs.scaled.status.binding else { return warnings };
    for budget in &inputs.workload.pinning_budgets {
        let problem =
            "allows no eviction at the lowest scale, which blocks node drains; give it maxUnavailable instead";
        warnings.push((Reason::DisruptionBudget, format!("PodDisruptionBudget {} {problem}", budget.name)));
    }
    if inputs.scaled.spec.is_scaled_by_keda() {
        return warnings;
    }
    if let Some(owner) = inputs.workload.info.as_ref().and_then(|info| info.controller.as_ref()) {
        let problem = "which cannot stay asleep if that sets its replicas; have the operator leave them unset";
        warnings.push((Reason::ControllingOwner, format!("{owner} controls {target}, {problem}")));
    }
    if let Some(applier) = inputs.workload.info.as_ref().and_then(|info| info.replicas_applier.as_ref()) {
        let manager = &applier.manager;
        let remedy = if manager == "helm" { "pass --force-conflicts" } else { "let it force conflicts" };
        let problem = format!("applies spec.replicas of {target} and conflicts with scaling; {remedy}");
        warnings.push((Reason::ReplicasApplied, format!("{manager} {problem}")));
    }
    if inputs.needs_restart(next.adopted_pods.as_ref()) {
        let problem = "pods from before the adoption may have connections that are not counted, so they are kept";
        let remedy = how_to_restart(inputs, target);
        warnings.push((Reason::UncountedPods, format!("{problem} until you replace them, as with {remedy}")));
    }
    warnings
}

fn how_to_restart(inputs: &Inputs<'_>, target: &TargetRef) -> String {
    if inputs.workload.info.as_ref().is_none_or(|info| info.held_by.is_some()) {
        return "`kubectl delete pod`".to_owned();
    }
    format!("`kubectl rollout restart {}/{}`", target.kind.to_ascii_lowercase(), target.name)
}

fn of_policies(inputs: &Inputs<'_>) -> impl Iterator<Item = Warning> {
    let Network { access, copies_policies, .. } = &inputs.network;
    let blocked = access.blocked.clone().map(|text| (Reason::PolicyBlocksActivators, text));
    let risks = risks::of_policies(access, *copies_policies != Ok(false));
    blocked.into_iter().chain(risks::warnings(&inputs.scaled.spec, risks))
}

/// Returns the field or the annotation by which a Service prefers nearby endpoints.
fn topology_setting(service: &ServiceInfo) -> Option<&'static str> {
    if service.spec.traffic_distribution.is_some() {
        return Some("trafficDistribution");
    }
    let keys = ["service.kubernetes.io/topology-mode", "service.kubernetes.io/topology-aware-hints"];
    keys.into_iter()
        .find(|&key| service.annotations.get(key).is_some_and(|mode| !mode.eq_ignore_ascii_case("disabled")))
}

fn of_service(scaled: &Scaled, service: &ServiceInfo) -> Vec<Warning> {
    let name = &service.name.name;
    let mut warnings = Vec::new();
    if let Some(setting) = topology_setting(service) {
        let problem = "which has no effect, so requests may cross zones";
        warnings.push((Reason::TopologyIgnored, format!("Service {name} has {setting}, {problem}")));
    }
    if service.has_client_affinity() && scaled.spec.affinity.is_some() {
        let problem = "but spec.affinity takes its place";
        warnings.push((Reason::SessionAffinity, format!("Service {name} has sessionAffinity: ClientIP, {problem}")));
    }
    warnings
}
