//! Resolves a spec to the objects that it takes over, or says why it cannot.

use super::{Context, code, found, scale};
use crate::api::{self, Binding, Invalid, Route, TargetRef};
use crate::cluster::Name;
use crate::cluster::cache::Key;
use crate::cluster::scaled::Scaled;
use crate::names::SERVICE_PORTS;
use parking_lot::Mutex;
use policy::compat::Compat;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

pub(super) const UNAVAILABLE: &str = "TargetUnavailable";
const TARGET: &str = "spec.scaleTargetRef";
const SERVICE: &str = "spec.service.name";
/// Far longer than a status write takes to come back through the watch.
const CLAIM_LIFETIME: Duration = Duration::from_secs(30);

/// Bindings that were made but may not be in the cache yet.
pub(super) type Claims = Mutex<HashMap<Key, (Name, Instant)>>;

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(transparent)]
    Invalid(#[from] Invalid),
    #[error(transparent)]
    Api(#[from] kube::Error),
}

/// The binding that the spec asks for, and the workload's current replicas.
pub(super) async fn resolve(context: &Context, scaled: &Scaled) -> Result<(Binding, i64), Error> {
    if let Some(invalid) = &scaled.settings.invalid {
        return Err(invalid.clone().into());
    }
    if context.compat == Compat::Strict && scaled.settings.signals != Ok(None) {
        let problem = "triggers, CPU and memory need an autoscaler without ZEROSCALE_COMPAT=strict";
        return Err(Invalid::new("InvalidSpec", "spec", problem).into());
    }
    let target = &scaled.spec.scale_target_ref;
    let service = scaled.spec.service.as_ref().map(|wanted| {
        let missing = || Invalid::new("ServiceNotFound", SERVICE, format!("Service {} does not exist", wanted.name));
        let port = api::scaled_port(wanted, &context.service(&scaled.name, &wanted.name).ok_or_else(missing)?.spec)?;
        Ok::<_, Invalid>((wanted.name.clone(), port))
    });
    let service = service.transpose()?;
    if let Some(hpa) = context.hpas.find(scaled.target_key(target)).first().filter(|_| !scaled.spec.is_scaled_by_keda())
    {
        let hint =
            if hpa.name.name.starts_with("keda-hpa-") { "; to leave it to KEDA, set spec.scaledBy: keda" } else { "" };
        let problem =
            format!("{target} is already scaled by the HorizontalPodAutoscaler (HPA) {}{hint}", hpa.name.name);
        return Err(Invalid::new("TargetHasHPA", TARGET, problem).into());
    }
    let previous = scaled.binding.as_ref().filter(|binding| binding.target == *target);
    let resource = match previous {
        Some(binding) => binding.resource.clone(),
        None => discover(context, target).await?,
    };
    let (replicas, selector) = read_target(context, scaled, &resource).await?;
    let binding = Binding {
        target: target.clone(),
        resource,
        selector,
        original_replicas: previous.map_or(replicas, |binding| binding.original_replicas),
        route: claim(context, scaled)?.zip(service).map(|(activator_port, (service, port))| Route {
            service,
            port,
            activator_port,
        }),
    };
    Ok((binding, replicas))
}

/// The name of the target's kind in API paths.
async fn discover(context: &Context, target: &TargetRef) -> Result<String, Error> {
    let (client, TargetRef { api_version, kind, .. }) = (&context.cluster.client, target);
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
    Ok(resource.ok_or(Invalid::new("TargetNotScalable", "spec.scaleTargetRef.kind", problem))?.name.clone())
}

async fn read_target(context: &Context, scaled: &Scaled, resource: &str) -> Result<(i64, String), Error> {
    let target = &scaled.spec.scale_target_ref;
    let invalid = match scale::read(context, &scaled.name, target, resource).await {
        Ok(Some((replicas, selector))) if !selector.is_empty() => return Ok((replicas, selector)),
        Ok(Some(_)) => Invalid::new("TargetNotScalable", TARGET, format!("the scale of {target} has no selector")),
        Ok(None) => Invalid::new("TargetNotFound", "spec.scaleTargetRef.name", format!("{target} does not exist")),
        Err(error) if code(&error) == Some(403) => {
            let problem = format!("no permission to scale {resource}; add it to the chart value scaleTargets");
            Invalid::new("TargetForbidden", TARGET, problem)
        }
        Err(error) if code(&error) == Some(503) => unavailable(target),
        Err(error) => return Err(error.into()),
    };
    Err(invalid.into())
}

/// Leaves out the error's text. That can differ each time, and each new status causes another pass.
fn unavailable(target: &TargetRef) -> Invalid {
    let problem = format!("the API {} is unavailable; see `kubectl get apiservices`", target.api_version);
    Invalid::new(UNAVAILABLE, "spec.scaleTargetRef.apiVersion", problem)
}

/// Reserves the Service, the workload and an activator port, which it returns. A worker needs no port.
fn claim(context: &Context, scaled: &Scaled) -> Result<Option<u16>, Invalid> {
    let mut claims = context.claims.lock();
    let holds = |who: &Scaled, key| who.held_keys().any(|held| held == key);
    let rival = |key: Key| {
        let bound = context.cluster.scaled.find(key).into_iter().filter(|other| holds(other, key));
        let claimed = claims
            .get(&key)
            .filter(|(name, at)| at.elapsed() < CLAIM_LIFETIME && context.cluster.scaled.get(name).is_some());
        let mut holders = bound.map(|other| other.name.clone()).chain(claimed.map(|(name, _)| name.clone()));
        // Two can hold one key after a restore from a backup: the first by name keeps it.
        holders.find(|other| if holds(scaled, key) { *other < scaled.name } else { *other != scaled.name })
    };
    let service = scaled.spec.service_name().map(|name| scaled.service_key(name));
    let target = scaled.target_key(&scaled.spec.scale_target_ref);
    for (key, field) in [(service, SERVICE), (Some(target), TARGET)] {
        if let Some(other) = key.and_then(rival) {
            return Err(Invalid::new("Conflict", field, format!("already used by ScaledService {}", other.name)));
        }
    }
    // A random start makes it unlikely that a port is reused while a stale
    // proxy still sends another service's requests to it.
    let start = RandomState::new().hash_one(&scaled.uid) as usize % SERVICE_PORTS.len();
    let current = scaled.route().into_iter().map(|route| route.activator_port);
    let mut ports = current.chain(SERVICE_PORTS.skip(start)).chain(SERVICE_PORTS);
    let full =
        || Invalid::new("TooManyServices", SERVICE, format!("all {} activator ports are in use", SERVICE_PORTS.len()));
    let port = service.map(|_| ports.find(|port| rival(Key::new(port)).is_none()).ok_or_else(full)).transpose()?;
    let now = Instant::now();
    for key in [service, Some(target), port.map(Key::new)].into_iter().flatten().filter(|key| !holds(scaled, *key)) {
        claims.retain(|_, (_, at)| now - *at < CLAIM_LIFETIME);
        claims.insert(key, (scaled.name.clone(), now));
    }
    Ok(port)
}
