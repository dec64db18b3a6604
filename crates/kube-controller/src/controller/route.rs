//! Plans where a workload's Services lead. No I/O.

use super::plan::{PROXY_DELAY, Plan, Write};
use super::{adopt, endpoints, saved_selector, slices};
use kube_api::resource::Pause;
use kube_api::resource::status::RequestPath;
use kube_state::inputs::{BoundService, Inputs};
use kube_state::progress::Latest;
use kube_watch::cluster::pod::PodInfo;
use model::world::Path;
use std::sync::Arc;

/// Points the Services at the activators or the pods. `probe_passed`: a probe has just reached every activator.
pub(super) fn plan(inputs: &Inputs<'_>, latest: &Latest, probe_passed: bool) -> Plan {
    let scaled = inputs.scaled;
    let progress = &latest.progress;
    let mut plan = Plan::default();
    if scaled.route().is_none() {
        return plan;
    }
    // The grace period starts over unless all of this plan succeeds.
    plan.remember(|progress, _| progress.proxied_since = None);
    // A release that was called off must not shorten the waits of the next.
    plan.remember(|progress, _| {
        progress.releasing_since = None;
        progress.released_since = None;
    });
    let since = progress.proxied_since;
    // The activators learn from the status which pods they may use.
    let awaits_status =
        scaled.status.path.is_none() && inputs.narrow_selector() != scaled.status.service_selector.as_ref();
    // A new port is closed until the activators listen on it and its NetworkPolicy is in force.
    let ports: Vec<_> = scaled.routes().map(|route| route.activator_port).collect();
    let open = open_ports(inputs, latest);
    let awaits_probe = ports.iter().any(|port| !open.contains(port)) && !probe_passed;
    if awaits_status || awaits_probe {
        plan.writes.extend(upkeep(inputs, latest));
        return Plan { needs_probe: !awaits_status, path: scaled.status.path, ..plan };
    }
    let pods = inputs.routed_pods();
    let path = slices::path(wanted_path(inputs, latest), inputs, &pods);
    let open = ports.clone();
    plan.remember(|progress, _| progress.ports = ports);
    let mut takeover = Vec::new();
    for service in &inputs.services.bound {
        if service.info.has_cluster_ip() || service.info.lacks_selector() {
            plan.writes.extend(point(inputs, service, (path, &open), &pods));
            takeover.extend(take_over(inputs, service));
        } else {
            plan.writes.extend(slices::delete(&service.slices));
        }
    }
    let is_taken_over = takeover.is_empty() && inputs.main_service().is_some();
    if is_taken_over && path == RequestPath::Activator {
        plan.remember(move |progress, now| progress.proxied_since = since.or(Some(now)));
    }
    // A client that has waited for `Ready` expects the Service to work at once.
    let is_in_force = path == RequestPath::Direct || since.is_some_and(|since| latest.now - since >= PROXY_DELAY);
    plan.path = (scaled.status.path.is_some() || (is_taken_over && is_in_force)).then_some(path);
    plan.writes.extend(takeover);
    plan.writes.extend(saved_selector::writes(inputs));
    plan
}

/// Keeps the slices of the Services that have no selector current, and leaves the other Services alone.
/// It is for the times when [`plan`] must wait, and when a handover does.
pub(super) fn upkeep(inputs: &Inputs<'_>, latest: &Latest) -> Vec<Write> {
    let pods = inputs.routed_pods();
    let path = slices::path(wanted_path(inputs, latest), inputs, &pods);
    let open = open_ports(inputs, latest);
    let mut writes = Vec::new();
    for service in inputs.services.bound.iter().filter(|service| service.info.lacks_selector()) {
        writes.extend(point(inputs, service, (path, &open), &pods));
        writes.extend(take_over(inputs, service));
    }
    writes
}

/// Writes what callers find the Service by.
fn point(
    inputs: &Inputs<'_>,
    service: &BoundService,
    (path, open): (RequestPath, &[u16]),
    pods: &[Arc<PodInfo>],
) -> Vec<Write> {
    let mut writes = slices::route(inputs, service, (path, open), pods);
    if service.info.lacks_selector() && endpoints::lead_to_activators(inputs, service) {
        writes.extend(endpoints::for_callers(inputs, service, open, pods));
    }
    writes
}

/// An Endpoints object that has callers is overwritten by [`point`], because they would fail while it is missing.
fn take_over(inputs: &Inputs<'_>, service: &BoundService) -> Vec<Write> {
    let mut writes = adopt::take_over(&service.info, &service.slices);
    if endpoints::lead_to_activators(inputs, service) {
        writes.retain(|write| !matches!(write, Write::DeleteEndpoints(_)));
    }
    writes
}

/// The activator ports that are known to accept connections.
fn open_ports(inputs: &Inputs<'_>, latest: &Latest) -> Vec<u16> {
    let known = &latest.progress.ports;
    // A new leader relies on the probes of the one before.
    if known.is_empty() && inputs.scaled.status.path.is_some() {
        return inputs.scaled.routes().map(|route| route.activator_port).collect();
    }
    known.clone()
}

fn wanted_path(inputs: &Inputs<'_>, latest: &Latest) -> Path {
    let scaled = inputs.scaled;
    // Not left to the next order: KEDA, a pause or a user who scales by hand may already be removing the pods.
    if scaled.spec.is_scaled_by_keda() || matches!(scaled.pause, Some(Pause::Current | Pause::At(0))) {
        return Path::Activator;
    }
    let unchanged = if scaled.status.path == Some(RequestPath::Direct) { Path::Direct } else { Path::Activator };
    latest.progress.order.as_ref().map_or(unchanged, |order| order.path)
}
