//! Resolves a spec to the objects that it takes over, or says why it cannot.

use super::context::Context;
use super::objects::ServiceInfo;
use super::resolution::{Resolution, Resolved};
use super::selection::Selection;
use super::{checks, network, scale};
use crate::api::condition::Reason;
use crate::api::spec::{ServiceRef, TargetRef};
use crate::api::status::{Binding, Route, ScaledPort};
use crate::api::{self, Invalid};
use crate::cluster::cache::Key;
use crate::cluster::calls::{code, found};
use crate::cluster::scaled::Scaled;
use crate::names::SERVICE_PORTS;
use policy::compat::Compat;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

const TARGET: &str = "spec.scaleTargetRef";
const SERVICE: &str = "spec.service.name";
/// Far longer than a status write takes to come back through the watch.
const CLAIM_LIFETIME: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Invalid(#[from] Invalid),
    #[error(transparent)]
    Api(#[from] kube::Error),
}

/// What the caches can tell. Returns the name and port of each Service that the spec asks for, the main one first.
pub(super) fn check(context: &Context, scaled: &Scaled) -> Result<Vec<(String, ScaledPort)>, Invalid> {
    if context.cluster.is_uninstalling() {
        return Err(Invalid::new(
            Reason::Uninstalling,
            "spec",
            "Zeroscale is being uninstalled, and has restored the workload",
        ));
    }
    if let Some(invalid) = &scaled.settings.invalid {
        return Err(invalid.clone());
    }
    if context.setup.compat == Compat::Strict && scaled.settings.signals != Ok(None) {
        let problem = "triggers, CPU and memory need an autoscaler without ZEROSCALE_COMPAT=strict";
        return Err(Invalid::new(Reason::InvalidSpec, "spec", problem));
    }
    let target = &scaled.spec.scale_target_ref;
    let mut ports = Vec::new();
    for (index, wanted) in scaled.wanted_ports.iter().enumerate() {
        let port = check_port(context, scaled, wanted, index).map_err(|invalid| match index.checked_sub(1) {
            Some(index) => Invalid { field: format!("spec.additionalPorts[{index}]"), ..invalid },
            None => invalid,
        })?;
        if !ports.contains(&(wanted.name.clone(), port.clone())) {
            ports.push((wanted.name.clone(), port));
        }
    }
    if !scaled.spec.is_scaled_by_keda()
        && let Some(hpa) = context.caches.hpas.find(scaled.target_key(target)).first()
    {
        let hint =
            if hpa.name.name.starts_with("keda-hpa-") { "; to leave it to KEDA, set spec.scaledBy: keda" } else { "" };
        let problem =
            format!("{target} is already scaled by the HorizontalPodAutoscaler (HPA) {}{hint}", hpa.name.name);
        return Err(Invalid::new(Reason::TargetHasHPA, TARGET, problem));
    }
    let main = ports.first().and_then(|(name, _)| context.caches.service(&scaled.name, name));
    if scaled.route().is_none()
        && let Some(service) = main
    {
        network::check(context, scaled, &service, &ports.iter().map(|(_, it)| &it.target_port).collect::<Vec<_>>())?;
    }
    Ok(ports)
}

fn check_port(context: &Context, scaled: &Scaled, wanted: &ServiceRef, index: usize) -> Result<ScaledPort, Invalid> {
    let missing = || Invalid::new(Reason::ServiceNotFound, SERVICE, format!("Service {} does not exist", wanted.name));
    let service = context.caches.service(&scaled.name, &wanted.name).ok_or_else(missing)?;
    let port = api::scaled_port(wanted, &service.spec)?;
    let is_bound = scaled.routes().any(|route| route.service == wanted.name && route.port.name == port.name);
    if !is_bound && let Some(obstacle) = checks::obstacle(&service, &port, "spec.service") {
        return Err(obstacle);
    }
    let is_main = scaled.spec.service_name() == Some(&wanted.name);
    // A conflict with another ScaledService is the more exact reason.
    let is_taken = |key: Key| context.cluster.holders(key).any(|other| other.name != scaled.name);
    let conflicts = is_taken(service.key()) || is_taken(scaled.target_key(&scaled.spec.scale_target_ref));
    if (index == 0 || !is_main) && !conflicts {
        check_selector(context, scaled, &service, (is_main, is_bound))?;
    }
    Ok(port)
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

/// Reads what the spec asks for, and claims it. Fails if the API server has not decided that.
pub(super) async fn resolve(context: &Context, scaled: &Scaled) -> kube::Result<Resolution> {
    if scaled.deleting {
        return Ok(Resolution::Deleting);
    }
    match resolve_spec(context, scaled).await {
        Ok(resolved) => Ok(Resolution::Valid(resolved.into())),
        Err(Error::Invalid(invalid)) => Ok(Resolution::Invalid(invalid)),
        Err(Error::Api(error)) => Err(error),
    }
}

async fn resolve_spec(context: &Context, scaled: &Scaled) -> Result<Resolved, Error> {
    let ports = check(context, scaled)?;
    let target = &scaled.spec.scale_target_ref;
    let previous = scaled.status.binding.as_ref().filter(|binding| binding.target == *target);
    let resource = match previous {
        Some(binding) => binding.resource.clone(),
        None => discover(context, target).await?,
    };
    let (replicas, selector) = read_target(context, scaled, &resource).await?;
    let mut routes = claim(context, scaled, ports)?.into_iter();
    let binding = Binding {
        target: target.clone(),
        resource,
        selector,
        original_replicas: previous.map_or(replicas, |binding| binding.original_replicas),
        route: routes.next(),
    };
    Ok(Resolved { binding, additional_routes: routes.collect(), replicas })
}

/// The name of the target's kind in API paths.
async fn discover(context: &Context, target: &TargetRef) -> Result<String, Error> {
    let client = &context.cluster.client;
    let TargetRef { api_version, kind, .. } = target;
    let listed = match api_version.contains('/') {
        true => client.list_api_group_resources(api_version).await,
        false => client.list_core_api_resources(api_version).await,
    };
    let resources = match found(listed) {
        Ok(listed) => listed.unwrap_or_default().resources,
        Err(error) if code(&error) == Some(429) => return Err(error.into()),
        Err(_) => return Err(unavailable(target).into()),
    };
    let scalable = |name: &str| resources.iter().any(|resource| resource.name.strip_suffix("/scale") == Some(name));
    let resource = resources.iter().find(|resource| resource.kind == *kind && scalable(&resource.name));
    let problem = format!("{api_version} has no kind {kind} with a scale subresource");
    Ok(resource.ok_or(Invalid::new(Reason::TargetNotScalable, "spec.scaleTargetRef.kind", problem))?.name.clone())
}

async fn read_target(context: &Context, scaled: &Scaled, resource: &str) -> Result<(i64, String), Error> {
    let target = &scaled.spec.scale_target_ref;
    let invalid = match scale::read(context, &scaled.name, target, resource).await {
        Ok(Some((replicas, selector))) if !selector.is_empty() => return Ok((replicas, selector)),
        Ok(Some(_)) => {
            Invalid::new(Reason::TargetNotScalable, TARGET, format!("the scale of {target} has no selector"))
        }
        Ok(None) => {
            Invalid::new(Reason::TargetNotFound, "spec.scaleTargetRef.name", format!("{target} does not exist"))
        }
        Err(error) if code(&error) == Some(403) => {
            let problem = format!("no permission to scale {resource}; add it to the chart value scaleTargets");
            Invalid::new(Reason::TargetForbidden, TARGET, problem)
        }
        Err(error) if code(&error) == Some(503) => unavailable(target),
        Err(error) => return Err(error.into()),
    };
    Err(invalid.into())
}

/// Leaves out the error's text. That can differ each time, and each new status causes another pass.
fn unavailable(target: &TargetRef) -> Invalid {
    let problem = format!("the API {} is unavailable; see `kubectl get apiservices`", target.api_version);
    Invalid::new(Reason::TargetUnavailable, "spec.scaleTargetRef.apiVersion", problem)
}

/// Reserves the Services, the workload, and an activator port for each port of the app.
fn claim(context: &Context, scaled: &Scaled, wanted: Vec<(String, ScaledPort)>) -> Result<Vec<Route>, Invalid> {
    let mut claims = context.claims.lock();
    let rival = |key: Key| {
        let bound = context.cluster.holders(key);
        let claimed = claims
            .get(&key)
            .filter(|(name, at)| at.elapsed() < CLAIM_LIFETIME && context.cluster.scaled.get(name).is_some());
        let mut holders = bound.map(|other| other.name.clone()).chain(claimed.map(|(name, _)| name.clone()));
        // Two can hold one key after a restore from a backup: the first by name keeps it.
        holders.find(|other| if scaled.holds(key) { *other < scaled.name } else { *other != scaled.name })
    };
    let target = (scaled.target_key(&scaled.spec.scale_target_ref), TARGET);
    let field = |name: &str| if scaled.spec.service_name() == Some(name) { SERVICE } else { "spec.additionalPorts" };
    let keys: Vec<_> = wanted.iter().map(|(name, _)| (scaled.service_key(name), field(name))).chain([target]).collect();
    if let Some((other, field)) = keys.iter().find_map(|(key, field)| rival(*key).zip(Some(*field))) {
        return Err(Invalid::new(Reason::Conflict, field, format!("already used by ScaledService {}", other.name)));
    }
    // A random start makes it unlikely that a port is reused while a stale
    // proxy still sends another service's requests to it.
    let start = RandomState::new().hash_one(&scaled.uid) as usize % SERVICE_PORTS.len();
    let mut routes = Vec::<Route>::new();
    for (service, port) in wanted {
        let leads_there = |route: &&Route| route.port.target_port == port.target_port;
        // The main route keeps its port whatever it leads to.
        let kept = if routes.is_empty() { scaled.route() } else { scaled.other_ports().find(leads_there) };
        let unheld = SERVICE_PORTS.skip(start).chain(SERVICE_PORTS).filter(|number| !scaled.holds(Key::new(number)));
        let is_free =
            |number: &u16| rival(Key::new(number)).is_none() && routes.iter().all(|it| it.activator_port != *number);
        let new = || kept.map(|route| route.activator_port).into_iter().chain(unheld).find(is_free);
        let full = || format!("all {} activator ports are in use", SERVICE_PORTS.len());
        let number = routes.iter().find(leads_there).map(|route| route.activator_port).or_else(new);
        let activator_port = number.ok_or_else(|| Invalid::new(Reason::TooManyServices, SERVICE, full()))?;
        routes.push(Route { service, port, activator_port });
    }
    let now = Instant::now();
    let ports = routes.iter().map(|route| Key::new(route.activator_port));
    for key in keys.into_iter().map(|(key, _)| key).chain(ports).filter(|key| !scaled.holds(*key)) {
        claims.retain(|_, (_, at)| now - *at < CLAIM_LIFETIME);
        claims.insert(key, (scaled.name.clone(), now));
    }
    Ok(routes)
}
