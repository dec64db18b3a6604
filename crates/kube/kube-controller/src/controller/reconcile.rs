//! One pass over one ScaledService.
//!
//! A pass first routes the Services that a refused spec would leave without endpoints (`unbound`). The rest depends on
//! the [`Phase`]: it is one step of a `handover`, or else `record`, `route`, `replicas`, `fallback`, `nodes` and
//! `report`. Each step is planned after the one before has been written or has failed, so that the replicas follow the latest order
//! and the real path. A plan writes only what differs, and every write triggers the next pass.
//!
//! A pass resolves the spec and reads its inputs from the caches once. A plan is a pure function that returns writes.
//! It gets the latest order and timers anew, and what it needs of an earlier step as an argument.

use super::conditions::Observed;
use super::execute::{execute, try_each};
use super::fallback::{self, Symptoms};
use super::finalizer::has_finalizer;
use super::handover::Handover;
use super::phase::{self, Change, Phase, Steady};
use super::plan::{Pass, Plan};
use super::replicas::{self, Scaling};
use super::report::{self, Steps};
use super::route::{self, Routing};
use super::unbound::{self, Object};
use super::{creation, endpoints, greeting, nodes, outside, probes, profile, record};
use k8s_openapi::api::core::v1::Event;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::ListParams;
use kube_api::cache::Entry;
use kube_api::client::calls::code;
use kube_api::client::errors::message;
use kube_api::name::name_of;
use kube_api::names::SERVICE_LABEL;
use kube_api::resource::spec::ScaledService;
use kube_checks::context::Context;
use kube_checks::inputs::Inputs;
use kube_checks::objects::SliceInfo;
use kube_checks::progress::Latest;
use kube_checks::resolution::Resolution;
use kube_checks::{bind, read, refusals, subresource};
use kube_watch::cluster::scaled::Scaled;

/// How a sweep has ended, unless it has failed.
pub(super) enum Sweep {
    Done,
    NeedsPass,
}

/// Runs one pass.
pub(super) async fn reconcile(object: &ScaledService, context: &Context) -> kube::Result<Pass> {
    let scaled = &Scaled::new(name_of(object), object.clone(), None);
    greeting::ask_new_ports(context, scaled).await;
    let resolution = &bind::resolve(context, scaled).await?;
    let inputs = &read::inputs(context, object, scaled);
    let unbound = match execute(context, inputs, unbound::plan(inputs, resolution)).await {
        Ok(Object::Changed) => return Ok(Pass::Continues),
        Ok(Object::Unchanged) => Ok(()),
        Err(error) => Err(error),
    };
    match Phase::of(object, scaled, resolution) {
        Phase::Changing(change) => hand_over(context, inputs, resolution, &change).await,
        Phase::Steady(phase) => {
            let recorded = match execute(context, inputs, record::plan(inputs, resolution)).await {
                Ok(Object::Changed) => return Ok(Pass::Continues),
                Ok(Object::Unchanged) => Ok(()),
                Err(error) => Err(error),
            };
            maintain(context, inputs, resolution, phase, unbound.and(recorded)).await
        }
    }
}

/// Rewrites only the routes, and reads nothing from the API server.
pub(super) async fn sweep(object: &ScaledService, context: &Context) -> kube::Result<Sweep> {
    let scaled = &Scaled::new(name_of(object), object.clone(), None);
    let is_observed = object.status.as_ref().is_some_and(|status| status.observed_generation == scaled.generation);
    let phase = Steady::of(&scaled.status);
    if !is_observed || matches!(phase, Steady::TakingOver(_)) || scaled.status.unbound.is_some() {
        return Ok(Sweep::NeedsPass);
    }
    let refusals = refusals::check(context, scaled).err().unwrap_or_default();
    if phase::release(object, scaled, &refusals).is_some() {
        return Ok(Sweep::NeedsPass);
    }
    let inputs = &read::inputs(context, object, scaled);
    let routing = route_services(context, inputs, phase).await?;
    let stored_path = scaled.status.path;
    Ok(if routing.path(stored_path) == stored_path { Sweep::Done } else { Sweep::NeedsPass })
}

/// A standby's pass. Returns whether the cached slices list a terminating pod, and mends that if `may_write`.
pub(super) async fn stand_in(object: &ScaledService, context: &Context, may_write: bool) -> bool {
    let Some(scaled) = context.cluster.scaled.get(&name_of(object)) else { return false };
    let inputs = read::inputs(context, object, &scaled);
    let is_stale = !route::without_leader(&inputs).is_empty();
    if is_stale
        && may_write
        && let Err(error) = list_activators(context, inputs).await
    {
        tracing::warn!(service = %scaled.name, error = message(&error), "cannot list the activators");
    }
    is_stale
}

/// Reads the slices from the API server first. Otherwise a standby that is behind would undo the leader's writes.
async fn list_activators(context: &Context, mut inputs: Inputs<'_>) -> kube::Result<()> {
    for service in &mut inputs.services.bound {
        let name = &service.info.name;
        let of_service = ListParams::default().labels(&format!("{SERVICE_LABEL}={}", name.name));
        let slices = context.api::<EndpointSlice>(name).list(&of_service).await?;
        service.slices = slices.into_iter().map(|slice| SliceInfo::new(name_of(&slice), slice, None).into()).collect();
    }
    let writes = route::without_leader(&inputs);
    if !writes.is_empty() {
        let service = &inputs.scaled.name;
        tracing::warn!(%service, "the leader has left a terminating pod in the slices; listing the activators");
    }
    execute(context, &inputs, Plan::of(writes)).await
}

/// Runs the steps of a steady phase. `unbound` is the result of the steps before them.
async fn maintain(
    context: &Context,
    inputs: &Inputs<'_>,
    resolution: &Resolution,
    phase: Steady<'_>,
    unbound: kube::Result<()>,
) -> kube::Result<Pass> {
    let scaled = inputs.scaled;
    let name = &scaled.name;
    let routing = route_services(context, inputs, phase).await;
    // A failure to route must not keep held requests from getting their pods.
    let needs_replicas = !scaled.spec.is_scaled_by_keda();
    let (replicas, scaling) = match read_replicas(context, scaled, resolution, needs_replicas).await {
        Ok(replicas) => (replicas, scale_workload(context, inputs, replicas).await),
        Err(error) => (None, Err(error)),
    };
    let replica_failure = replica_failure(context, inputs, replicas).await;
    let listening = probes::listening(inputs, &context.latest(name)).await;
    let symptoms = &Symptoms { replica_failure, listening };
    let fallback = execute(context, inputs, fallback::plan(inputs, &context.latest(name), symptoms)).await;
    let latest = &context.latest(name);
    let nodes = execute(context, inputs, nodes::plan(inputs, latest)).await;

    let observed = Observed { inputs, latest, replicas, symptoms };
    let plan = report::plan(observed, resolution, Steps { unbound, routing, scaling, fallback, nodes })?;
    let pass = execute(context, inputs, plan).await?;
    // No request depends on the Endpoints or the profile, so their failures do not fail the pass.
    try_each(context, inputs, endpoints::writes(inputs)).await;
    if let Some(patch) = profile::patch(inputs, latest)
        && let Err(error) = context.patch::<ScaledService>(name, patch).await
    {
        tracing::warn!(service = %name, error = message(&error), "cannot store the profile");
    }
    Ok(pass)
}

async fn hand_over(
    context: &Context,
    inputs: &Inputs<'_>,
    resolution: &Resolution,
    change: &Change<'_>,
) -> kube::Result<Pass> {
    let name = &inputs.scaled.name;
    let needs_replicas = has_finalizer(inputs.object);
    let (replicas, result) = match read_replicas(context, inputs.scaled, resolution, needs_replicas).await {
        Ok(replicas) => {
            let plan = Handover { inputs, latest: &context.latest(name), resolution, replicas }.plan(change);
            (replicas, execute(context, inputs, plan).await)
        }
        Err(error) => (None, Err(error)),
    };
    // A missing object, a conflict, an overloaded API server and a lost connection are transient, and not reported.
    if let Err(error) = &result
        && let Some(code) = code(error).filter(|code| !matches!(code, 404 | 409 | 429))
    {
        // The text of a server error can differ each time, and each new status causes another pass.
        let text = if code < 500 { message(error) } else { format!("the API server responds with status {code}") };
        let writes = Handover { inputs, latest: &context.latest(name), resolution, replicas }.after_failure(&text);
        try_each(context, inputs, writes).await;
    }
    result
}

async fn route_services(context: &Context, inputs: &Inputs<'_>, phase: Steady<'_>) -> kube::Result<Routing> {
    let planner = |latest: &Latest, probe_passed| route::plan(inputs, latest, phase, probe_passed);
    run_with_probe(context, inputs, planner, Routing::AwaitsProbe).await
}

async fn scale_workload(context: &Context, inputs: &Inputs<'_>, replicas: Option<i64>) -> kube::Result<Scaling> {
    execute(context, inputs, outside::plan(inputs, &context.latest(&inputs.scaled.name), replicas)).await?;
    let planner = |latest: &Latest, probe_passed| replicas::plan(inputs, latest, replicas, probe_passed);
    run_with_probe(context, inputs, planner, Scaling::AwaitsProbe).await
}

/// Makes a plan and carries it out. If the plan ends in `awaits_probe` and a probe of the activators succeeds,
/// `planner` is called again with `true`, and its second plan is carried out instead.
async fn run_with_probe<T: PartialEq>(
    context: &Context,
    inputs: &Inputs<'_>,
    planner: impl Fn(&Latest, bool) -> Plan<T>,
    awaits_probe: T,
) -> kube::Result<T> {
    let name = &inputs.scaled.name;
    let mut plan = planner(&context.latest(name), false);
    if plan.outcome == awaits_probe && probes::activators_listen(inputs).await {
        plan = planner(&context.latest(name), true);
    }
    execute(context, inputs, plan).await
}

/// The bound workload's replicas. They are read only if they are needed and resolving the spec has not read them.
async fn read_replicas(
    context: &Context,
    scaled: &Scaled,
    resolution: &Resolution,
    is_needed: bool,
) -> kube::Result<Option<i64>> {
    let Some(binding) = &scaled.status.binding else { return Ok(None) };
    let known = resolution.replicas_of(binding);
    if known.is_some() || !is_needed {
        return Ok(known);
    }
    let scale = subresource::read(context, &scaled.name, &binding.target, &binding.resource).await?;
    Ok(scale.map(|(replicas, _)| replicas))
}

/// Returns why Kubernetes cannot create the workload's pods, if it cannot.
async fn replica_failure(context: &Context, inputs: &Inputs<'_>, replicas: Option<i64>) -> Option<String> {
    let name = &inputs.scaled.name;
    let target = &inputs.scaled.status.binding.as_ref()?.target;
    execute(context, inputs, creation::plan(inputs, &context.latest(name), replicas)).await.ok()?;
    let latest = &context.latest(name);
    if !creation::needs_events(target, latest) {
        return creation::deployment_failure(inputs, replicas);
    }
    let events = context.api::<Event>(name).list(&ListParams::default().fields("reason=FailedCreate")).await.ok()?;
    creation::failure_among(events.items, target, latest)
}
