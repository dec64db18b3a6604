//! What adoption would break: causes to refuse a Service, and causes for a warning. No I/O.

use super::inputs::Inputs;
use super::objects::ServiceInfo;
use super::selection::Selection;
use crate::api::condition::Reason;
use crate::api::status::{Route, ScaledPort};
use crate::api::{self, Invalid};
use crate::ingress::annotations::own;
use crate::names::GUARDS_ANNOTATION;

/// A reason and a message.
pub(super) type Warning = (Reason, String);

/// Why this port of the Service should not be taken over. `field` is where the spec names it.
pub(super) fn obstacle(service: &ServiceInfo, port: &ScaledPort, field: &str) -> Option<Invalid> {
    let name = &service.name.name;
    if service.is_of_argo_rollouts {
        let problem = format!("Argo Rollouts manages the selector of Service {name}");
        return Some(Invalid::new(Reason::ManagedService, field, problem));
    }
    let port = service.ports().find(|own| own.name.as_deref().unwrap_or_default() == port.name)?;
    let problem = format!(
        "port {} of Service {name} {}; only clear-text HTTP can be counted, so set `appProtocol: http` if it is that",
        port.port,
        api::other_protocol(port)?
    );
    Some(Invalid::new(Reason::InvalidPort, format!("{field}.port"), problem))
}

/// What does not work as it did without Zeroscale.
pub(super) fn warnings(inputs: &Inputs<'_>) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for service in inputs.services.bound.iter().map(|service| &*service.info) {
        let routes: Vec<_> = inputs.scaled.routes().filter(|route| *route.service == *service.name.name).collect();
        // A binding that is older than these checks, or than the cause, stays.
        let obstacles = routes.iter().filter_map(|route| obstacle(service, &route.port, "spec.service"));
        warnings.extend(obstacles.map(|invalid| (invalid.reason, invalid.problem)));
        warnings.extend(of_service(service, &routes, inputs.scaled.settings.revision.bounds.min_scale == 0));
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
    if inputs.services.is_shared {
        warnings
            .push((Reason::SharedService, format!("Service {name} also selects other pods, which get no requests")));
    }
    warnings.extend(inputs.services.others.iter().map(|other| {
        let problem = "also selects the pods, but wakes nothing and is not counted; list it in spec.additionalPorts";
        (Reason::OtherService, format!("Service {} {problem}", other.name.name))
    }));
    warnings.extend(misplaced_guards(inputs));
    warnings.dedup();
    of_policies(inputs).chain(warnings).collect()
}

fn misplaced_guards(inputs: &Inputs<'_>) -> impl Iterator<Item = Warning> {
    let own = inputs.scaled.has_guards.then(|| own::ignored_on("the ScaledService", GUARDS_ANNOTATION));
    let of_services = inputs.services.bound.iter().filter_map(|service| {
        Some(own::ignored_on(
            format_args!("Service {}", service.info.name.name),
            service.info.misplaced_guards.as_ref()?,
        ))
    });
    own.into_iter().chain(of_services).map(|problem| (Reason::GuardsIgnored, problem.message))
}

fn of_policies(inputs: &Inputs<'_>) -> impl Iterator<Item = Warning> {
    let access = &inputs.network.access;
    let bypassed = "a NetworkPolicy restricts the callers, but the activators admit all of theirs; \
                    set the chart values networkPolicy.enabled and networkPolicy.perService";
    let egress = access.blocked_egress.as_ref().zip(inputs.scaled.route()).map(|(policy, route)| {
        let name = &policy.name;
        let port = route.activator_port;
        format!("NetworkPolicy {name} lets its pods call this workload, but not the activators on port {port}")
    });
    let is_bypassed = access.is_restricted() && inputs.network.copies_policies == Ok(false);
    let warnings = [
        (Reason::PolicyBlocksActivators, access.blocked.clone()),
        (Reason::PolicyBypassed, is_bypassed.then(|| bypassed.to_owned())),
        (Reason::PolicyBlocksCallers, egress),
    ];
    warnings.into_iter().filter_map(|(reason, text)| Some((reason, text?)))
}

fn of_service(service: &ServiceInfo, routes: &[&Route], may_sleep: bool) -> Vec<Warning> {
    let name = &service.name.name;
    let spec = &service.spec;
    let mut warnings = Vec::new();
    let policies = [
        ("externalTrafficPolicy", &spec.external_traffic_policy),
        ("internalTrafficPolicy", &spec.internal_traffic_policy),
    ];
    for (field, _) in policies.iter().filter(|(_, policy)| policy.as_deref() == Some("Local")) {
        let problem = "so only nodes with an activator respond while the activators are in the path";
        warnings.push((Reason::LocalTrafficPolicy, format!("Service {name} has {field}: Local, {problem}")));
    }
    if let Some(cause) = service.pod_targets {
        let problem = "which loses all its targets at each path switch; set scaling.targetBurstCapacity to -1";
        warnings.push((
            Reason::PodTargets,
            format!("Service {name} has a load balancer with pod targets ({cause}), {problem}"),
        ));
    }
    if spec.session_affinity.as_deref() == Some("ClientIP") {
        let problem = "which does not hold while the activators are in the path; see spec.affinity";
        warnings.push((Reason::SessionAffinity, format!("Service {name} has sessionAffinity: ClientIP, {problem}")));
    }
    let is_routed = |name: &str| routes.iter().any(|route| route.port.name == name);
    let others = service.ports().filter(|port| may_sleep && !is_routed(port.name.as_deref().unwrap_or_default()));
    let numbers: Vec<_> = others.map(|port| port.port.to_string()).collect();
    if !numbers.is_empty() {
        let problem = "list those that speak HTTP in spec.additionalPorts, or set scaling.minScale";
        let ports = numbers.join(", ");
        warnings.push((Reason::OtherPort, format!("Service {name} has ports that wake nothing ({ports}); {problem}")));
    }
    warnings
}
