//! Every cause to refuse a spec that the caches can tell.

use crate::context::Context;
use crate::objects::ServiceInfo;
use crate::selection::Selection;
use crate::{checks, network, protocols, risks, routers, sleep};
use kube_api::cache::Key;
use kube_api::resource::condition::Reason;
use kube_api::resource::spec::{SHARED_CLAIM, ServiceRef};
use kube_api::resource::status::ScaledPort;
use kube_api::resource::{self, Invalid, Pause};
use kube_api::vendors;
use kube_api::workload::target_number;
use kube_watch::cluster::scaled::Scaled;
use model::compat::Compat;
use std::collections::BTreeSet;

pub(crate) const TARGET: &str = "spec.scaleTargetRef";
pub(crate) const SERVICE: &str = "spec.service.name";

/// The name and port of each Service that a spec asks for, the main one first.
pub type Ports = Vec<(String, ScaledPort)>;

pub fn check(context: &Context, scaled: &Scaled) -> Result<Ports, Vec<Invalid>> {
    if context.cluster.is_uninstalling() {
        let problem = "Zeroscale is being uninstalled, and has restored the workload";
        return Err(vec![Invalid::new(Reason::Uninstalling, "spec", problem)]);
    }
    let mut causes = scaled.settings.invalid.clone();
    if context.config.compat == Compat::Strict && scaled.settings.signals != Ok(None) {
        let problem = "triggers, CPU and memory need an autoscaler without ZEROSCALE_COMPAT=strict";
        causes.push(Invalid::new(Reason::InvalidSpec, "spec", problem));
    }
    causes.extend(check_needs(context, scaled));
    let mut ports = Ports::new();
    for (index, wanted) in scaled.wanted_ports.iter().enumerate() {
        let (port, own_causes) = check_service(context, scaled, wanted, index);
        causes.extend(own_causes.into_iter().map(|invalid| match index.checked_sub(1) {
            Some(index) => Invalid { field: format!("spec.additionalPorts[{index}]"), ..invalid },
            None => invalid,
        }));
        ports.extend(port.map(|port| (wanted.name.clone(), port)).filter(|port| !ports.contains(port)));
    }
    causes.extend(check_acknowledged(scaled));
    causes.extend(check_vendors(context, scaled, &ports));
    causes.extend(check_hpa(context, scaled));
    causes.extend(check_policies(context, scaled, &ports));
    if causes.is_empty() { Ok(ports) } else { Err(causes) }
}

/// Checks `wanted` as the entry of `wanted_ports` at `index`.
pub(crate) fn check_service(
    context: &Context,
    scaled: &Scaled,
    wanted: &ServiceRef,
    index: usize,
) -> (Option<ScaledPort>, Vec<Invalid>) {
    let Some(service) = context.caches.service(&scaled.name, &wanted.name) else {
        let problem = format!("Service {} does not exist", wanted.name);
        return (None, vec![Invalid::new(Reason::ServiceNotFound, SERVICE, problem)]);
    };
    let routes = || scaled.routes().filter(|route| route.service == wanted.name);
    let earlier = routes().nth(scaled.wanted_ports[..index].iter().filter(|other| other.name == wanted.name).count());
    let judge = |port: &_| protocols::evidence(context, scaled, &service, port);
    let remedy = || match index {
        0 => resource::how_to_choose(&wanted.name, &service.spec, judge),
        _ => resource::how_to_choose_entry(&wanted.name, &service.spec, judge),
    };
    let port = resource::scaled_port(wanted, &service.spec, earlier.map(|route| &route.port), remedy);
    let mut causes = Vec::from_iter(port.clone().err());
    let port = port.ok();
    if routes().next().is_none() {
        causes.extend(checks::foreign_manager(&service));
    }
    // A port of the app that has been proxied so far stays so, whatever the Service calls it now.
    if let Some(port) = &port
        && !routes().any(|route| has_same_target(context, scaled, &route.port, port))
        && let Some(port) = resource::followed_port(port, &service.spec)
    {
        let by_manifest = protocols::refusal(wanted, &service, port, &judge(port));
        causes.extend(by_manifest.or_else(|| protocols::refusal_by_greeting(context, scaled, &service, port)));
    }
    let is_main = scaled.spec.service_name() == Some(&wanted.name);
    // A conflict with another ScaledService is the more exact reason.
    let is_taken = |key: Key| context.cluster.holders(key).any(|other| other.name != scaled.name);
    let conflicts = is_taken(service.key()) || is_taken(scaled.target_key(&scaled.spec.scale_target_ref));
    if (index == 0 || !is_main) && !conflicts {
        causes.extend(check_selector(context, scaled, &service, (is_main, routes().next().is_some())).err());
    }
    let is_first_port = scaled.wanted_ports[..index].iter().all(|other| other.name != wanted.name);
    let is_mismatched = causes.iter().any(|cause| cause.reason == Reason::SelectorMismatch);
    if routes().next().is_none() && is_first_port && !conflicts && !is_mismatched {
        causes.extend(risks::refusals(&scaled.spec, risks::of_service(context, scaled, &service)));
    }
    (port, causes)
}

/// Whether both lead to one port of the app, by its name or by its number.
fn has_same_target(context: &Context, scaled: &Scaled, one: &ScaledPort, other: &ScaledPort) -> bool {
    let workload = context.caches.workload(&scaled.name, &scaled.spec.scale_target_ref);
    let number = |port: &ScaledPort| target_number(workload.as_deref(), &port.target_port);
    one.target_port == other.target_port || (number(one).is_some() && number(one) == number(other))
}

fn check_needs(context: &Context, scaled: &Scaled) -> Vec<Invalid> {
    let links = context.cluster.links(&scaled.name);
    let mut causes = links.invalid.clone();
    if context.config.compat == Compat::Strict && !scaled.spec.needs.is_empty() {
        let problem = "requires an autoscaler without ZEROSCALE_COMPAT=strict";
        causes.push(Invalid::new(Reason::InvalidSpec, "spec.needs", problem));
    }
    // Other errors of the signals are among those of the settings.
    if scaled.settings.signals.is_ok() {
        causes.extend(links.signals_of(scaled).err());
    }
    causes
}

fn check_acknowledged(scaled: &Scaled) -> Option<Invalid> {
    let mut known = vendors::names();
    known.extend(sleep::KINDS.map(|kind| kind.entry).into_iter().chain([SHARED_CLAIM]).chain(risks::ENTRIES));
    let index = scaled.spec.acknowledge.iter().position(|name| !known.contains(name.as_str()))?;
    let problem = format!("must be one of {}", Vec::from_iter(known).join(", "));
    Some(Invalid::new(Reason::InvalidSpec, format!("spec.acknowledge[{index}]"), problem))
}

/// A Service that has been taken over already gets a warning instead.
fn check_vendors(context: &Context, scaled: &Scaled, ports: &Ports) -> Vec<Invalid> {
    let mut names: BTreeSet<_> = scaled.wanted_ports.iter().map(|wanted| &wanted.name).collect();
    names.retain(|name| scaled.routes().all(|route| route.service != **name));
    let mut findings = Vec::new();
    for service in names.into_iter().filter_map(|name| context.caches.service(&scaled.name, name)) {
        let own = ports.iter().filter(|(name, _)| **name == *service.name.name).map(|(_, port)| port);
        findings.extend(routers::find(context, scaled, &service, own, &context.pods_behind(&service)));
    }
    vendors::conflicts(&findings).into_iter().map(|(reason, text)| Invalid::new(reason, "spec.service", text)).collect()
}

fn check_hpa(context: &Context, scaled: &Scaled) -> Option<Invalid> {
    // A paused object writes no replicas, so it can become ready before the HPA is removed.
    if scaled.spec.is_scaled_by_keda() || scaled.pause == Some(Pause::Current) {
        return None;
    }
    let target = &scaled.spec.scale_target_ref;
    let hpa = context.caches.hpas.find(scaled.target_key(target)).into_iter().next()?;
    let hint =
        if hpa.name.name.starts_with("keda-hpa-") { "; to leave it to KEDA, set spec.scaledBy: keda" } else { "" };
    let problem = format!("{target} is already scaled by the HorizontalPodAutoscaler (HPA) {}{hint}", hpa.name.name);
    Some(Invalid::new(Reason::TargetHasHPA, TARGET, problem))
}

fn check_policies(context: &Context, scaled: &Scaled, ports: &Ports) -> Vec<Invalid> {
    let main = scaled.spec.service_name().and_then(|name| context.caches.service(&scaled.name, name));
    let Some(main) = main.filter(|_| scaled.route().is_none()) else { return Vec::new() };
    let targets: Vec<_> = ports.iter().map(|(_, port)| &port.target_port).collect();
    let access = network::before_binding(context, scaled, &main, &targets);
    let mut causes = risks::refusals(&scaled.spec, risks::of_policies(&access, context.config.callers.is_some()));
    let blocked = access.blocked.map(|problem| Invalid::new(Reason::PolicyBlocksActivators, "spec.service", problem));
    causes.splice(..0, blocked);
    causes
}

/// Refuses a Service that leads to other pods than those that the activators would choose.
fn check_selector(
    context: &Context,
    scaled: &Scaled,
    service: &ServiceInfo,
    (is_main, is_bound): (bool, bool),
) -> Result<(), Invalid> {
    let target = &scaled.spec.scale_target_ref;
    let name = &service.name.name;
    let Some((selector, workload)) = service.meant_selector.as_ref().zip(context.caches.workload(&scaled.name, target))
    else {
        return Ok(());
    };
    let (own, others): (Vec<_>, Vec<_>) =
        context.pods_behind(service).into_iter().partition(|pod| pod.workload_key() == Some(scaled.target_key(target)));
    let leads_elsewhere = own.is_empty() && others.iter().any(|pod| pod.is_serving());
    match Selection::of(selector, &workload.labels, &own) {
        Selection::All => Ok(()),
        _ if !is_main => {
            Err(Invalid::new(Reason::InvalidSpec, SERVICE, format!("Service {name} must select all pods of {target}")))
        }
        selection if leads_elsewhere || (selection == Selection::None && !is_bound) => Err(Invalid::new(
            Reason::SelectorMismatch,
            SERVICE,
            format!("Service {name} does not select the pods of {target}"),
        )),
        _ => Ok(()),
    }
}
