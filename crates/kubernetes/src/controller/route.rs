//! Plans where a workload's Services lead. No I/O.

use super::inputs::{BoundService, Inputs};
use super::objects::ServiceInfo;
use super::plan::{PROXY_DELAY, Plan};
use super::progress::Latest;
use super::{adopt, slices};
use crate::api::Pause;
use crate::api::status::RequestPath;
use policy::world::Path;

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
    if !inputs.main_service().is_some_and(ServiceInfo::has_cluster_ip) {
        return plan;
    }
    // The activators learn from the status which pods they may use.
    if scaled.status.path.is_none() && inputs.narrow_selector() != scaled.status.service_selector.as_ref() {
        return plan;
    }
    // A new port is closed until the activators listen on it and its NetworkPolicy is in force.
    let ports: Vec<_> = scaled.routes().map(|route| route.activator_port).collect();
    let has_new_port = !progress.ports.is_empty() && ports.iter().any(|port| !progress.ports.contains(port));
    if ((scaled.status.path.is_none() && since.is_none()) || has_new_port) && !probe_passed {
        return Plan { needs_probe: true, ..plan };
    }
    plan.remember(|progress, _| progress.ports = ports);
    let unchanged = if scaled.status.path == Some(RequestPath::Direct) { Path::Direct } else { Path::Activator };
    let ordered = progress.order.as_ref().map_or(unchanged, |order| order.path);
    // Not left to the next order: KEDA, a pause or a user who scales by hand may already be removing the pods.
    let is_pinned = scaled.spec.is_scaled_by_keda() || matches!(scaled.pause, Some(Pause::Current | Pause::At(0)));
    let pods = inputs.routed_pods();
    let mut takeover = Vec::new();
    let path = slices::path(if is_pinned { Path::Activator } else { ordered }, inputs, &pods);
    for service @ BoundService { info, slices, .. } in
        inputs.services.bound.iter().filter(|service| service.info.has_cluster_ip())
    {
        plan.writes.extend(slices::writes(slices, slices::desired(inputs, service, path, &pods)));
        takeover.extend(adopt::take_over(info, slices));
    }
    if takeover.is_empty() && path == RequestPath::Activator {
        plan.remember(move |progress, now| progress.proxied_since = since.or(Some(now)));
    }
    // A client that has waited for `Ready` expects the Service to work at once.
    let is_in_force = path == RequestPath::Direct || since.is_some_and(|since| latest.now - since >= PROXY_DELAY);
    plan.path = (scaled.status.path.is_some() || (takeover.is_empty() && is_in_force)).then_some(path);
    plan.writes.extend(takeover);
    plan
}
