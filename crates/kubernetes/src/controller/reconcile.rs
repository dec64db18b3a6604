//! One pass over one ScaledService: reads the inputs of its plans, and carries out their writes.
//!
//! A plan writes only what differs, and every write triggers the next pass.

use super::context::Context;
use super::plan::{self, Inputs, Plan, Routed, SLOW_POLL, Write};
use super::progress::Progress;
use super::{bind, endpoints, events, fallback, handover, network, nodes, probes, replicas, scale, status};
use crate::api::Invalid;
use crate::api::spec::ScaledService;
use crate::cluster::cache::Entry;
use crate::cluster::calls::{code, found, patch_params, post_params};
use crate::cluster::errors::message;
use crate::cluster::name_of;
use crate::cluster::pod::DELETION_COST;
use crate::cluster::scaled::Scaled;
use k8s_openapi::api::core::v1::{Endpoints, Event, Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::jiff::Timestamp;
use kube::api::{DeleteParams, ListParams, Patch, Preconditions};
use kube::{Resource, ResourceExt};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Instant;

/// Kubernetes' default. Injection has extended the pod's own for requests, and this pod gets none.
const UNUSED_POD_GRACE_SECONDS: u32 = 30;

/// Returns the last plan that it has carried out.
pub(super) async fn reconcile(object: &ScaledService, context: &Context) -> kube::Result<Plan> {
    let scaled = &Scaled::new(name_of(object), object.clone(), None);
    let resolved = if scaled.deleting { None } else { Some(bind::resolve(context, scaled).await) };
    let (resolved, invalid) = match resolved {
        Some(Err(bind::Error::Api(error))) => return Err(error),
        Some(Err(bind::Error::Invalid(invalid))) => (None, Some(invalid)),
        resolved => (resolved.and_then(Result::ok), None),
    };
    let inputs = &mut read_caches(context, object, scaled, invalid);
    let target = scaled.status.binding.as_ref().map(|binding| &binding.target);
    inputs.replicas = resolved.as_ref().filter(|(new, _)| Some(&new.binding.target) == target).map(|(_, count)| *count);
    inputs.resolved = resolved.map(|(resolved, _)| resolved);
    if handover::is_due(inputs) {
        return hand_over(context, inputs).await;
    }
    // After a bad edit the last valid binding keeps the service running.
    let routing = run(context, inputs, plan::route).await;
    // A failure to route must not keep held requests from getting their pods.
    let scaling = match read_replicas(context, inputs, !scaled.spec.is_scaled_by_keda()).await {
        Ok(()) => run(context, inputs, replicas::plan).await,
        Err(error) => Err(error),
    };
    inputs.replica_failure = replica_failure(context, inputs).await;
    inputs.listening = probes::listening(inputs).await;
    let replacing = run(context, inputs, fallback::plan).await.and(run(context, inputs, nodes::plan).await);
    let plan = execute(context, inputs, status::plan(inputs, routing, replacing.and(scaling))?).await?;
    // Neither serves requests, so a failure must not hold up anything.
    try_each(context, inputs, endpoints::writes(inputs)).await;
    if let Some(patch) = plan::profile(inputs)
        && let Err(error) = context.patch::<ScaledService>(&scaled.name, patch).await
    {
        tracing::warn!(service = %scaled.name, error = message(&error), "cannot store the profile");
    }
    Ok(plan)
}

/// Rewrites only the slices, and reads nothing from the API server. Returns false if a pass is needed.
pub(super) async fn sweep(object: &ScaledService, context: &Context) -> kube::Result<bool> {
    let scaled = &Scaled::new(name_of(object), object.clone(), None);
    let is_observed = object.status.as_ref().is_some_and(|it| it.observed_generation == scaled.generation);
    let inputs = &mut read_caches(context, object, scaled, bind::check(context, scaled).err());
    if !is_observed || handover::is_due(inputs) || scaled.route().is_some() != scaled.status.path.is_some() {
        return Ok(false);
    }
    Ok(run(context, inputs, plan::route).await?.path == scaled.status.path)
}

fn read_caches<'a>(
    context: &Context,
    object: &'a ScaledService,
    scaled: &'a Scaled,
    invalid: Option<Invalid>,
) -> Inputs<'a> {
    let target = scaled.status.binding.as_ref().map(|binding| &binding.target);
    let pods = context.cluster.pods_of(scaled);
    let workload = target.and_then(|it| context.caches.workload(&scaled.name, it));
    let names: BTreeSet<&str> = scaled.routes().map(|route| route.service.as_str()).collect();
    let services = names.iter().filter_map(|name| context.caches.service(&scaled.name, name)).map(|info| Routed {
        slices: context.caches.slices.find(info.key()),
        endpoints: context.caches.endpoints.get(&info.name),
        info,
    });
    let labels = workload.as_ref().map(|workload| &workload.labels).or(pods.first().map(|pod| &pod.labels));
    let mut other_services = context.caches.services_selecting(&scaled.name, labels.unwrap_or(&scaled.match_labels()));
    other_services.retain(|service| !names.is_empty() && !names.contains(&*service.name.name));
    let main = scaled.route().and_then(|route| context.caches.service(&scaled.name, &route.service));
    let behind = main.map(|service| context.pods_behind(&service)).unwrap_or_default();
    let activators = context.activators();
    let denied = context.findings.denied_copies.lock().get(&scaled.name.namespace).cloned();
    Inputs {
        object,
        scaled,
        resolved: None,
        invalid,
        health: context.findings.signals.health(&scaled.name),
        stranded: nodes::stranded(context, &pods),
        activators: activators.of_service(scaled),
        all_activators: activators.all().cloned().collect(),
        access: network::access(context, scaled, &pods),
        copies_policies: denied.map_or(Ok(context.setup.options.callers.is_some()), Err),
        sets_deletion_cost: !context.setup.options.omits_deletion_cost,
        services: services.collect(),
        other_services,
        shares_service: behind.iter().any(|pod| pod.is_serving() && !scaled.owns(pod)),
        workload,
        replica_failure: None,
        unreachable: pods
            .iter()
            .map(|pod| pod.name.clone())
            .filter(|pod| context.findings.unreachable.lock().contains(pod))
            .collect(),
        pods,
        listening: None,
        injection_hash: context.injection_hash(scaled),
        has_hpa: target.is_some_and(|target| !context.caches.hpas.find(scaled.target_key(target)).is_empty()),
        replicas: None,
        probe_passed: false,
        progress: Progress::default(),
        now: Instant::now(),
        time: Timestamp::now(),
    }
}

async fn hand_over(context: &Context, inputs: &mut Inputs<'_>) -> kube::Result<Plan> {
    let result = match read_replicas(context, inputs, handover::has_finalizer(inputs.object)).await {
        Ok(()) => run(context, inputs, handover::plan).await,
        Err(error) => Err(error),
    };
    // A conflict, an overloaded API server and a lost connection pass by themselves.
    if let Err(error) = &result
        && let Some(code) = code(error).filter(|code| !matches!(code, 404 | 409 | 429))
    {
        // The text of a server error can differ each time, and each new status causes another pass.
        let text = if code < 500 { message(error) } else { format!("the API server responds with status {code}") };
        inputs.progress = context.progress(&inputs.scaled.name, |progress| progress.clone());
        try_each(context, inputs, handover::after_failure(inputs, &text)).await;
    }
    result
}

/// Only a Deployment has a condition for it. Other controllers publish an Event.
async fn replica_failure(context: &Context, inputs: &Inputs<'_>) -> Option<String> {
    let name = &inputs.scaled.name;
    let target = &inputs.scaled.status.binding.as_ref()?.target;
    let of_deployment = inputs.workload.as_ref().and_then(|workload| workload.replica_failure.clone());
    let of_deployment = of_deployment.filter(|_| inputs.replicas != Some(0));
    let since = context.progress(name, |progress| {
        let is_lacking = inputs.lacks_pods() || of_deployment.is_some();
        progress.lacking_since = progress.lacking_since.or(Some(inputs.time)).filter(|_| is_lacking);
        progress.lacking_since
    });
    if target.kind == "Deployment" || inputs.age(since) < SLOW_POLL {
        return of_deployment;
    }
    let events = context.api::<Event>(name).list(&ListParams::default().fields("reason=FailedCreate")).await.ok()?;
    let is_ours = |event: &Event| {
        let rest = event.involved_object.name.as_deref().and_then(|name| name.strip_prefix(&target.name));
        // A Rollout's pods belong to ReplicaSets whose names begin with its own.
        let is_replica_set = event.involved_object.kind.as_deref() == Some("ReplicaSet");
        rest.is_some_and(|rest| rest.is_empty() || (is_replica_set && rest.rfind('-') == Some(0)))
    };
    let last = events.into_iter().filter(is_ours).max_by_key(|event| event.last_timestamp.clone())?;
    let is_recent = inputs.age(last.last_timestamp.map(|time| time.0)) <= inputs.age(since) + SLOW_POLL * 2;
    last.message.filter(|_| is_recent)
}

/// Reads the bound workload's replicas, unless resolving the spec already has.
async fn read_replicas(context: &Context, inputs: &mut Inputs<'_>, is_needed: bool) -> kube::Result<()> {
    if let Some(binding) = inputs.scaled.status.binding.as_ref().filter(|_| is_needed && inputs.replicas.is_none()) {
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
    if plan.needs_probe && probes::activators_listen(inputs).await {
        plan = replan(inputs, true);
    }
    execute(context, inputs, plan).await
}

/// Carries out each write whatever became of the one before.
async fn try_each(context: &Context, inputs: &Inputs<'_>, writes: Vec<Write>) {
    for write in writes {
        if let Err(error) = execute(context, inputs, Plan { writes: vec![write], ..Plan::default() }).await
            && code(&error) != Some(409)
        {
            tracing::warn!(service = %inputs.scaled.name, error = message(&error), "a write failed and is skipped");
        }
    }
}

/// Stops at the first failure, except that of an Event or a deletion cost.
async fn execute(context: &Context, inputs: &Inputs<'_>, mut plan: Plan) -> kube::Result<Plan> {
    let Inputs { object, scaled, .. } = *inputs;
    let name = &scaled.name;
    for write in std::mem::take(&mut plan.writes) {
        match write {
            Write::Finalizers(patch) => context.patch::<ScaledService>(name, patch).await?,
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
                let only =
                    DeleteParams::default().preconditions(Preconditions { uid: Some(uid), resource_version: None });
                found(context.api::<Pod>(&pod).delete(&pod.name, &only.grace_period(UNUSED_POD_GRACE_SECONDS)).await)?;
            }
            Write::Replicas(replicas) => scale::write(context, scaled, replicas).await?,
            Write::Progress(update) => context.progress(name, |progress| update(progress, Instant::now())),
        }
    }
    Ok(plan)
}
