//! One pass over one ScaledService: reads the inputs of its plans, and carries out their writes.
//!
//! A plan writes only what differs, and every write triggers the next pass.

use super::plan::{self, Inputs, Plan, Write};
use super::{Context, Progress, bind, handover, patch_params, post_params, scale, status};
use crate::api::Stored;
use crate::cluster::cache::Entry;
use crate::cluster::errors::message;
use crate::cluster::name_of;
use crate::cluster::pod::DELETION_COST;
use crate::cluster::scaled::Scaled;
use k8s_openapi::api::core::v1::{Endpoints, Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::jiff::Timestamp;
use kube::api::Patch;
use kube::{Resource, ResourceExt};
use serde_json::json;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the last plan that it has carried out.
pub(super) async fn reconcile(object: &Stored, context: &Context) -> kube::Result<Plan> {
    let scaled = &Scaled::new(name_of(object), object.clone(), None);
    let resolved = if scaled.deleting { None } else { Some(bind::resolve(context, scaled).await) };
    let (resolved, invalid) = match resolved {
        Some(Err(bind::Error::Api(error))) => return Err(error),
        Some(Err(bind::Error::Invalid(invalid))) => (None, Some(invalid)),
        resolved => (resolved.and_then(Result::ok), None),
    };
    let target = scaled.binding.as_ref().map(|binding| &binding.target);
    let service = scaled.route().and_then(|route| context.service(&scaled.name, &route.service));
    let inputs = &mut Inputs {
        object,
        scaled,
        replicas: resolved.as_ref().filter(|(new, _)| Some(&new.target) == target).map(|(_, replicas)| *replicas),
        resolved: resolved.map(|(binding, _)| binding),
        invalid,
        health: context.signals.health(&scaled.name),
        pods: context.cluster.pods_of(scaled),
        activators: context.cluster.activators_of(scaled),
        slices: service.iter().flat_map(|service| context.slices.find(service.key())).collect(),
        service,
        has_hpa: target.is_some_and(|target| !context.hpas.find(scaled.target_key(target)).is_empty()),
        probe_passed: false,
        progress: Progress::default(),
        now: Instant::now(),
        time: Timestamp::now(),
    };
    if handover::is_due(inputs) {
        read_replicas(context, inputs, handover::has_finalizer(object)).await?;
        return run(context, inputs, handover::plan).await;
    }
    // After a bad edit the last valid binding keeps the service running.
    let routing = run(context, inputs, plan::route).await;
    // A failure to route must not keep held requests from getting their pods.
    let scaling = match read_replicas(context, inputs, !scaled.spec.is_scaled_by_keda()).await {
        Ok(()) => run(context, inputs, plan::scale).await,
        Err(error) => Err(error),
    };
    let plan = execute(context, inputs, status::plan(inputs, routing, scaling)?).await?;
    // A profile is only a first guess, so a failure must not hold up anything.
    if let Some(patch) = plan::profile(inputs)
        && let Err(error) = context.patch::<Stored>(&scaled.name, patch).await
    {
        tracing::warn!(service = %scaled.name, error = message(&error), "cannot store the profile");
    }
    Ok(plan)
}

/// Reads the bound workload's replicas, unless resolving the spec already has.
async fn read_replicas(context: &Context, inputs: &mut Inputs<'_>, is_needed: bool) -> kube::Result<()> {
    if let Some(binding) = inputs.scaled.binding.as_ref().filter(|_| is_needed && inputs.replicas.is_none()) {
        let scale = scale::read(context, &inputs.scaled.name, &binding.target, &binding.resource).await?;
        inputs.replicas = scale.map(|(replicas, _)| replicas);
    }
    Ok(())
}

/// Plans from the latest progress, again if the plan needs a probe and that passes, and carries out the writes.
async fn run(context: &Context, inputs: &mut Inputs<'_>, planner: fn(&Inputs<'_>) -> Plan) -> kube::Result<Plan> {
    let replan = |inputs: &mut Inputs<'_>, probe_passed| {
        inputs.progress = context.progress(&inputs.scaled.name, |progress| progress.clone());
        (inputs.probe_passed, inputs.now, inputs.time) = (probe_passed, Instant::now(), Timestamp::now());
        planner(inputs)
    };
    let mut plan = replan(inputs, false);
    if plan.needs_probe && probe(inputs).await {
        plan = replan(inputs, true);
    }
    execute(context, inputs, plan).await
}

/// Whether each of the service's activators has opened its port.
async fn probe(inputs: &Inputs<'_>) -> bool {
    let Some(route) = inputs.scaled.route() else { return false };
    let addresses = inputs.activators.iter().filter_map(|pod| pod.ips.first());
    let probes: Vec<_> = addresses.map(|ip| TcpStream::connect((*ip, route.activator_port))).collect();
    let connected = tokio::time::timeout(PROBE_TIMEOUT, futures::future::try_join_all(probes)).await;
    matches!(connected, Ok(Ok(all)) if !all.is_empty())
}

/// Stops at the first failure, except that of an Event or a deletion cost.
async fn execute(context: &Context, inputs: &Inputs<'_>, mut plan: Plan) -> kube::Result<Plan> {
    let Inputs { object, scaled, .. } = *inputs;
    let name = &scaled.name;
    for write in std::mem::take(&mut plan.writes) {
        match write {
            Write::Finalizers(patch) => context.patch::<Stored>(name, patch).await?,
            Write::Status(status) => {
                // The cached resource version makes a stale write a conflict.
                let object = Stored { status: Some(*status), ..object.clone() };
                context.api::<Stored>(name).replace_status(&name.name, &post_params(), &object).await?;
            }
            Write::Event(event) => status::record(context, &object.object_ref(&()), &event).await,
            Write::Service(service, patch) => context.patch::<Service>(&service, patch).await?,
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
            Write::Replicas(replicas) => scale::write(context, scaled, replicas).await?,
            Write::Progress(update) => context.progress(name, |progress| update(progress, Instant::now())),
        }
    }
    Ok(plan)
}
