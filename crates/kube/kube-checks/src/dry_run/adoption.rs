//! The refusals, warnings and changes that one ScaledService would get.

use super::files::Files;
use super::{ADVICE, REFUSED, Section, WARNING};
use crate::context::Context;
use crate::inputs::Inputs;
use crate::progress::Latest;
use crate::resolution::{Resolution, Resolved};
use crate::{bind, checks, members, one_copy, read, record, sleep};
use kube::ResourceExt;
use kube_api::cache::{Entry, Key};
use kube_api::client::errors::message;
use kube_api::inject::extended_grace_seconds;
use kube_api::name::{Name, name_of};
use kube_api::names::{self, INJECT_LABEL, LAST_APPLIED_ANNOTATION, RECORD_ANNOTATION, SELECTOR_ANNOTATION};
use kube_api::resource::condition::Reason;
use kube_api::resource::spec::{ScaledService, Spec};
use kube_api::resource::status::Status;
use kube_api::workload::WorkloadInfo;
use kube_watch::cluster::scaled::Scaled;
use serde_json::json;
use std::time::Duration;

const CHANGE: &str = "change";

/// The files' ScaledServices, in their order.
pub(super) async fn of_files(context: &Context, files: &Files) -> Result<Vec<Section>, String> {
    files.assume(context)?;
    let objects = Vec::from_iter(
        files.scaled_services().map(|(name, parsed)| (name, parsed.map(|object| as_applied(context, object)))),
    );
    if objects.is_empty() {
        return Err("the files have no ScaledService; without files, the namespace's workloads are checked".to_owned());
    }
    // One may need another that comes later.
    objects.iter().flat_map(|(_, object)| object).for_each(|object| drop(assume(context, object)));
    let mut sections = Vec::new();
    for (name, object) in objects {
        let lines = match object {
            Ok(object) => check(context, files, object).await?,
            Err(error) => vec![(REFUSED, error)],
        };
        sections.push(Section { heading: format!("ScaledService {name}"), lines });
    }
    Ok(sections)
}

/// Each Deployment and StatefulSet with its ScaledService, or else with the shortest one.
pub(super) async fn of_namespace(context: &Context, namespace: &str) -> Result<Vec<Section>, String> {
    let no_files = Files::new(Vec::new(), namespace);
    let mut sections = Vec::new();
    for (resource, cache) in &context.caches.workloads {
        let mut names = cache.names();
        names.retain(|name| *name.namespace == *namespace);
        names.sort();
        for workload in names.iter().filter_map(|name| cache.get(name)) {
            let heading = format!("{} {}", resource.kind, workload.name);
            let targeting = context.cluster.scaled.find(Key::workload(namespace, &resource.kind, &workload.name.name));
            let existing = targeting.first().and_then(|scaled| context.caches.objects.get(&scaled.name));
            let (heading, lines) = if let Some(object) = existing {
                let heading = format!("{heading}, with ScaledService {}", name_of(&*object).name);
                (heading, check(context, &no_files, ScaledService::clone(&object)).await?)
            } else if let Some(object) = propose(context, &resource.kind, &workload) {
                let heading = format!("{heading}, with Service {}", object.spec.service_name().unwrap_or_default());
                let name = name_of(&object);
                let lines = check(context, &no_files, object).await?;
                // Each proposal stands alone.
                context.cluster.assume(&name, None);
                (heading, lines)
            } else {
                (heading, vec![("skipped", "no Service selects its pods, so only triggers could scale it".to_owned())])
            };
            sections.push(Section { heading, lines });
        }
    }
    if sections.is_empty() {
        let lines = vec![("skipped", "it has no Deployment or StatefulSet that you may read".to_owned())];
        sections.push(Section { heading: format!("Namespace {namespace}"), lines });
    }
    Ok(sections)
}

/// Of several Services it takes one that has an address, and then the one with the workload's name.
fn propose(context: &Context, kind: &str, workload: &WorkloadInfo) -> Option<ScaledService> {
    let Name { namespace, name } = &workload.name;
    let services = context.caches.services_selecting(&workload.name, &workload.labels);
    let service = services
        .iter()
        .min_by_key(|service| (service.spec.cluster_ip.as_deref() == Some("None"), service.name.name != *name))?;
    let spec = json!({"scaleTargetRef": {"kind": kind, "name": name}, "service": {"name": service.name.name}});
    let is_taken = context.cluster.scaled.get(&workload.name).is_some();
    let name = if is_taken { format!("{name}-{}", kind.to_ascii_lowercase()) } else { name.to_string() };
    let mut object = ScaledService::new(&name, serde_json::from_value(spec).ok()?);
    object.metadata.namespace = Some(namespace.to_string());
    Some(object)
}

/// An object that exists keeps what the controller has stored in it.
fn as_applied(context: &Context, mut object: ScaledService) -> ScaledService {
    let live = context.caches.objects.get(&name_of(&object));
    object.status = live.as_ref().and_then(|live| live.status.clone());
    object.metadata.uid = live.as_ref().and_then(|live| live.metadata.uid.clone());
    object.metadata.finalizers = live.as_ref().and_then(|live| live.metadata.finalizers.clone());
    if let Some(record) = live.as_ref().and_then(|live| live.annotations().get(RECORD_ANNOTATION)) {
        object.annotations_mut().insert(RECORD_ANNOTATION.to_owned(), record.clone());
    }
    let manifest = json!({"spec": object.spec}).to_string();
    object.annotations_mut().insert(LAST_APPLIED_ANNOTATION.to_owned(), manifest);
    object
}

fn assume(context: &Context, object: &ScaledService) -> Scaled {
    let scaled = Scaled::new(name_of(object), object.clone(), None);
    context.cluster.assume(&scaled.name, Some(scaled.clone()));
    scaled
}

async fn check(
    context: &Context,
    files: &Files,
    mut object: ScaledService,
) -> Result<Vec<(&'static str, String)>, String> {
    let before = assume(context, &object);
    let resolution = match files.scale(context, &before) {
        Some(scale) => bind::resolve_with(context, &before, Ok(scale)),
        None => bind::resolve(context, &before).await.map_err(|error| message(&error))?,
    };
    if resolution.is_refused_for(&Reason::TargetForbidden) {
        return Err(format!("you may not read the scale of {}", object.spec.scale_target_ref));
    }
    let resolved = match resolution {
        Resolution::Valid(resolved) => resolved,
        Resolution::Deleting => return Ok(vec![("skipped", "it is being deleted".to_owned())]),
        Resolution::Refused(refused) => {
            return Ok(refused.causes.iter().map(|cause| (REFUSED, format!("{}: {cause}", cause.reason))).collect());
        }
    };
    // The record and the status as the first passes store them.
    let first = read::inputs(context, &object, &before);
    let record = record::next(&first, Some(&resolved.binding), resolved.replicas);
    let additional_routes = resolved.additional_routes.clone();
    let mut status = Status { binding: Some(resolved.binding.clone()), additional_routes, ..first.stored_status() };
    object.annotations_mut().insert(RECORD_ANNOTATION.to_owned(), json!(record).to_string());
    object.status = Some(status.clone());
    let bound = assume(context, &object);
    let inputs = read::inputs(context, &object, &bound);
    status.members = members::count(&inputs, &context.latest(&bound.name), resolved.replicas);
    status.shared_claim = one_copy::limiting_claim(&inputs).map(str::to_owned);
    object.status = Some(status.clone());
    let after = assume(context, &object);
    let inputs = read::inputs(context, &object, &after);
    let warnings = checks::warnings(&inputs, &status).into_iter().map(|(reason, text)| format!("{reason}: {text}"));
    let mut lines = Vec::from_iter(warnings.chain(missing_label(context, &inputs)).map(|text| (WARNING, text)));
    let changes = changes(&before, &inputs, &context.latest(&after.name), &resolved);
    lines.extend(changes.into_iter().map(|text| (CHANGE, text)));
    lines.extend(after.how_to_add_pods().map(|line| (ADVICE, line)));
    // An HPA's maximum is not the owner's to remove.
    lines.extend(added_members(&object.spec).and(added_members(&after.spec)).map(|line| (ADVICE, line.to_owned())));
    lines.extend(probe_delay(&inputs));
    lines.insert(
        0,
        ("ok", format!("it {} accepted", if before.status.binding.is_some() { "stays" } else { "would be" })),
    );
    Ok(lines)
}

/// A `maxScale` of 10 is the usual default, so it may have been copied without a thought of members.
pub(super) fn added_members(spec: &Spec) -> Option<&'static str> {
    let may_add = spec.scale_target_ref.is_stateful() && spec.scaling.max_scale == Some(10);
    (may_add && !spec.is_scaled_by_keda())
        .then_some("`maxScale: 10` lets load add members to the StatefulSet; remove it to keep their number")
}

/// Whether new pods get a sidecar, once their namespace has the label.
fn gets_sidecar(inputs: &Inputs<'_>) -> bool {
    let scaled = inputs.scaled;
    scaled.wants_sidecar() && scaled.route().is_some() && inputs.network.access.blocked_sidecar.is_none()
}

fn missing_label(context: &Context, inputs: &Inputs<'_>) -> Option<String> {
    let name = &inputs.scaled.name.namespace;
    let namespace = context.caches.namespaces.get(&Name::new("", name.clone()))?;
    (gets_sidecar(inputs) && !names::injects(&namespace.labels))
        .then(|| format!("new pods get no sidecar until namespace {name} has the label {INJECT_LABEL}=enabled"))
}

fn changes(before: &Scaled, inputs: &Inputs<'_>, latest: &Latest, resolved: &Resolved) -> Vec<String> {
    let scaled = inputs.scaled;
    let mut changes = Vec::new();
    for service in inputs.services.bound.iter().map(|service| &service.info) {
        let name = &service.name.name;
        if service.selector_to_save().is_some() && before.routes().all(|route| *route.service != **name) {
            let slices = "and Zeroscale writes its EndpointSlices";
            changes.push(format!(
                "the selector of Service {name} moves to the annotation {SELECTOR_ANNOTATION}, {slices}"
            ));
        }
    }
    if before.status.binding.as_ref().is_some_and(|old| old.target == resolved.binding.target) {
        return changes;
    }
    if !scaled.spec.is_scaled_by_keda() && scaled.pause.is_none() {
        changes.push(range_of_replicas(inputs, latest, resolved));
    }
    if let Some(closed) = &inputs.network.access.blocked_sidecar {
        changes.push(format!("new pods get no sidecar, because {}", closed.how_to_allow_sidecar()));
    } else if gets_sidecar(inputs) {
        changes.push("new pods get the sidecar queue-proxy, and no running pod is restarted for that".to_owned());
        changes.extend(longer_grace(inputs));
    }
    changes.extend(checks::adaptations(inputs));
    changes
}

fn range_of_replicas(inputs: &Inputs<'_>, latest: &Latest, resolved: &Resolved) -> String {
    let Resolved { binding, replicas: now, .. } = resolved;
    let bounds = &inputs.scaled.settings.revision.bounds;
    let with_members = |wanted: i64| members::round(inputs, latest, wanted, *now);
    let most = match bounds.max_scale {
        0 => "any number".to_owned(),
        maximum => with_members(maximum.into()).to_string(),
    };
    let least = with_members(sleep::least_replicas(inputs, (*now).max(1)).max(bounds.min_scale.into()));
    let proviso = match with_members(1) {
        members @ 2.. if !members::are_fixed(inputs) => format!("; its {members} members run all or none"),
        _ => String::new(),
    };
    format!("the replicas of {}, now {now}, follow the load from {least} to {most}{proviso}", binding.target)
}

/// Says how long the probes make each wake-up wait. It is a warning if held requests give up sooner.
fn probe_delay(inputs: &Inputs<'_>) -> Option<(&'static str, String)> {
    let delay = inputs.workload.info.as_ref()?.probes.delay;
    let settings = &inputs.scaled.settings.revision;
    if delay.is_zero() || settings.bounds.min_scale > 0 {
        return None;
    }
    let text = format!("each wake-up waits at least {}s, for the probes' initialDelaySeconds", delay.as_secs());
    let wait_limit = inputs.scaled.route().and(settings.wait_limit).unwrap_or(Duration::MAX);
    if delay < wait_limit.min(settings.bounds.progress_deadline) {
        return Some((CHANGE, text));
    }
    // The app still has the usual time to start after the delay.
    let needed = delay.as_secs().saturating_add(settings.bounds.progress_deadline.as_secs());
    let remedy = format!("lower that, or set `timeouts: {{wait: {needed}s, start: {needed}s}}`");
    Some((WARNING, format!("{text}, and times out before that; {remedy}")))
}

fn longer_grace(inputs: &Inputs<'_>) -> Option<String> {
    let workload = inputs.workload.info.as_deref()?;
    let before = workload.grace_seconds?;
    let is_awaited = one_copy::is_awaited(inputs.scaled, Some(workload));
    let after = extended_grace_seconds(before, &inputs.scaled.settings, is_awaited);
    let effect = "and a container that ignores SIGTERM stays for all of it";
    Some(format!("their termination grace period grows from {before}s to {after}s, {effect}"))
}
