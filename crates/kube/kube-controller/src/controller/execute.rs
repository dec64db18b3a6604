//! Carries out the writes of a plan.

use super::plan::{Plan, Write};
use super::{events, scale};
use k8s_openapi::api::core::v1::{Endpoints, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{DeleteParams, Patch, Preconditions};
use kube::{Resource, ResourceExt};
use kube_api::client::calls::{code, found, patch_params, post_params};
use kube_api::client::errors::message;
use kube_api::pod::Pod;
use kube_api::resource::spec::ScaledService;
use kube_checks::context::Context;
use kube_checks::inputs::Inputs;
use kube_watch::cluster::pod::DELETION_COST;
use serde_json::json;
use std::time::Instant;

/// The grace period for a pod that we delete, which is Kubernetes' default. Injection has extended the pod's own period
/// so that requests can finish, but such a pod gets no requests.
const UNUSED_POD_GRACE_SECONDS: u32 = 30;

/// Carries out the writes in order, and returns the plan's outcome. Stops at the first failure, except that of an
/// Event or a deletion cost.
pub(super) async fn execute<T>(context: &Context, inputs: &Inputs<'_>, plan: Plan<T>) -> kube::Result<T> {
    let Inputs { object, scaled, .. } = *inputs;
    let name = &scaled.name;
    for write in plan.writes {
        match write {
            Write::Metadata(patch) => context.patch::<ScaledService>(name, patch).await?,
            Write::Status(status) => {
                // The cached resource version makes a stale write a conflict.
                let object = ScaledService { status: Some(*status), ..object.clone() };
                context.api::<ScaledService>(name).replace_status(&name.name, &post_params(), &object).await?;
            }
            Write::Event(event) => events::record(context, &object.object_ref(&()), &event).await,
            Write::Service(service, patch) => context.patch::<Service>(&service, patch).await?,
            Write::Endpoints(endpoints) => {
                // For this resource a PUT also creates.
                context.api::<Endpoints>(name).replace(&endpoints.name_any(), &post_params(), &endpoints).await?;
            }
            Write::DeleteEndpoints(service) => context.delete::<Endpoints>(&service).await?,
            Write::Slice(slice) => {
                let api = context.api::<EndpointSlice>(name);
                api.patch(&slice.name_any(), &patch_params().force(), &Patch::Apply(&slice)).await?;
            }
            Write::DeleteSlice(slice) => context.delete::<EndpointSlice>(&slice).await?,
            Write::DeletionCost(pod, cost) => {
                let patch = json!({"metadata": {"annotations": {DELETION_COST: cost}}});
                // Any pod drains before it goes, so a failure must not hold up scaling.
                if let Err(error) = context.patch::<Pod>(&pod, patch).await {
                    tracing::warn!(%pod, error = message(&error), "cannot set the deletion cost");
                }
            }
            Write::DeletePod(pod, uid) => {
                let by_uid =
                    DeleteParams::default().preconditions(Preconditions { uid: Some(uid), resource_version: None });
                let params = by_uid.grace_period(UNUSED_POD_GRACE_SECONDS);
                found(context.api::<Pod>(&pod).delete(&pod.name, &params).await)?;
            }
            Write::Replicas(replicas) => scale::write(context, scaled, replicas).await?,
            Write::ShareReplicas(replicas) => scale::share(context, scaled, replicas).await?,
            Write::Progress(update) => context.progress(name, |progress| update(progress, Instant::now())),
        }
    }
    Ok(plan.outcome)
}

/// Carries out each write whatever became of the one before.
pub(super) async fn try_each(context: &Context, inputs: &Inputs<'_>, writes: Vec<Write>) {
    for write in writes {
        if let Err(error) = execute(context, inputs, Plan::of(vec![write])).await
            && code(&error) != Some(409)
        {
            tracing::warn!(service = %inputs.scaled.name, error = message(&error), "a write failed and is skipped");
        }
    }
}
