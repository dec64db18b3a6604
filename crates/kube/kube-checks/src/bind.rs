//! Resolves a spec to the objects that it takes over, or says why it cannot.

use crate::context::Context;
use crate::refusals::{self, TARGET};
use crate::resolution::{Refused, Resolution, Resolved, Scale};
use crate::{claims, one_copy, subresource};
use kube_api::client::calls::{code, found};
use kube_api::resource::Invalid;
use kube_api::resource::condition::Reason;
use kube_api::resource::spec::TargetRef;
use kube_api::resource::status::Binding;
use kube_watch::cluster::scaled::Scaled;

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Invalid(#[from] Invalid),
    #[error(transparent)]
    Api(#[from] kube::Error),
}

/// Reads what the spec asks for, and claims it. Fails if the API server has not decided that.
pub async fn resolve(context: &Context, scaled: &Scaled) -> kube::Result<Resolution> {
    if scaled.deleting {
        return Ok(Resolution::Deleting);
    }
    match read_scale(context, scaled).await {
        Ok(scale) => Ok(resolve_with(context, scaled, Ok(scale))),
        Err(Error::Invalid(invalid)) => Ok(resolve_with(context, scaled, Err(invalid))),
        Err(Error::Api(error)) => Err(error),
    }
}

/// The part of [`resolve`] that needs only the caches.
pub fn resolve_with(context: &Context, scaled: &Scaled, scale: Result<Scale, Invalid>) -> Resolution {
    let mut checked = refusals::check(context, scaled);
    if let Some(cause) = scale.as_ref().ok().and_then(|scale| check_copies(context, scaled, scale)) {
        let mut causes = checked.err().unwrap_or_default();
        causes.push(cause);
        checked = Err(causes);
    }
    let (ports, scale) = match (checked, scale) {
        (Ok(ports), Ok(scale)) => (ports, scale),
        (checked, scale) => {
            let mut causes = checked.err().unwrap_or_default();
            if causes.iter().all(|cause| cause.reason != Reason::Uninstalling) {
                causes.extend(scale.as_ref().err().cloned());
                causes.extend(claims::conflicts(context, scaled));
            }
            return Resolution::Refused(Refused { causes, scale: scale.ok() });
        }
    };
    let mut routes = match claims::claim(context, scaled, ports) {
        Ok(routes) => routes.into_iter(),
        Err(causes) => return Resolution::Refused(Refused { causes, scale: Some(scale) }),
    };
    let original_replicas = original_replicas(context, scaled, &scale);
    let Scale { target, resource, replicas, selector } = scale;
    let binding = Binding { target, resource, selector, original_replicas, route: routes.next() };
    Resolution::Valid(Resolved { binding, additional_routes: routes.collect(), replicas }.into())
}

/// A restored workload has the replicas of the moment of its backup. Its record or else its manifest has the original ones.
fn original_replicas(context: &Context, scaled: &Scaled, scale: &Scale) -> i64 {
    if let Some(binding) = stored_binding(scaled) {
        return binding.original_replicas;
    }
    match scale.replicas.max(scaled.record.replicas_of(&scale.target)) {
        0 => context
            .caches
            .workload(&scaled.name, &scale.target)
            .and_then(|info| info.last_applied_replicas)
            .unwrap_or(0),
        replicas => replicas,
    }
}

fn check_copies(context: &Context, scaled: &Scaled, scale: &Scale) -> Option<Invalid> {
    let workload = context.caches.workload(&scaled.name, &scale.target)?;
    let is_single = match stored_binding(scaled) {
        Some(_) => scaled.status.shared_claim.is_some(),
        None => original_replicas(context, scaled, scale) <= 1,
    };
    one_copy::refusal(scaled, &workload, is_single)
}

/// `None` unless it is for the workload that the spec names.
fn stored_binding(scaled: &Scaled) -> Option<&Binding> {
    scaled.status.binding.as_ref().filter(|binding| binding.target == scaled.spec.scale_target_ref)
}

async fn read_scale(context: &Context, scaled: &Scaled) -> Result<Scale, Error> {
    let target = &scaled.spec.scale_target_ref;
    let resource = match stored_binding(scaled) {
        Some(binding) => binding.resource.clone(),
        None => discover(context, target).await?,
    };
    let (replicas, selector) = read_target(context, scaled, &resource).await?;
    Ok(Scale { target: target.clone(), resource, replicas, selector })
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
    let invalid = match subresource::read(context, &scaled.name, target, resource).await {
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
