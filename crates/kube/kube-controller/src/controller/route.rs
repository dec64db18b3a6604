//! Plans where a workload's Services lead. No I/O.

use super::phase::Steady;
use super::plan::{PROXY_DELAY, Plan, Write};
use super::slices::Destination;
use super::stop;
use super::{adopt, endpoints, saved_selector, slices};
use kube_api::resource::status::RequestPath;
use kube_checks::inputs::{BoundService, Inputs};
use kube_checks::objects::listed_key;
use kube_checks::progress::Latest;
use kube_watch::cluster::pod::PodInfo;
use model::service::Path;
use std::sync::Arc;

/// How far the routing has come.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Routing {
    NoService,
    /// The status must first say which pods the Service selects.
    AwaitsStatus,
    /// A probe must first reach the activators on a new port.
    AwaitsProbe,
    /// Our slices are written, but are not in force alone yet.
    TakingOver,
    Routed(RequestPath),
}

impl Routing {
    /// Returns the next `status.path`.
    pub(super) fn path(self, stored: Option<RequestPath>) -> Option<RequestPath> {
        match self {
            Routing::NoService | Routing::TakingOver => None,
            Routing::AwaitsStatus | Routing::AwaitsProbe => stored,
            Routing::Routed(path) => Some(path),
        }
    }
}

/// Points the Services at the activators or the pods. `probe_passed` says whether a probe has just reached every
/// activator.
pub(super) fn plan(inputs: &Inputs<'_>, latest: &Latest, phase: Steady<'_>, probe_passed: bool) -> Plan<Routing> {
    let scaled = inputs.scaled;
    let mut plan = Plan::default();
    let is_routed = match phase {
        Steady::NotAdopted | Steady::Worker => return plan.ends_in(Routing::NoService),
        Steady::TakingOver(_) => false,
        Steady::Routed => true,
    };
    plan.remember(|progress, _| {
        // The time on the activator path starts over, unless this plan gets far enough to restore `proxied_since`.
        progress.proxied_since = None;
        // A handover that was called off must not shorten the waits of the next one.
        progress.releasing_since = None;
        progress.released_since = None;
    });

    // The activators learn from the status which pods they may use, so the first takeover waits for that status.
    let awaits_status = !is_routed && inputs.narrow_selector() != scaled.status.service_selector.as_ref();
    // A new port is closed until the activators listen on it and its NetworkPolicy is in force.
    let ports: Vec<_> = scaled.routes().map(|route| route.activator_port).collect();
    let known_ports = open_ports(inputs, latest);
    let awaits_probe = !probe_passed && ports.iter().any(|port| !known_ports.contains(port));
    if awaits_status || awaits_probe {
        plan.writes.extend(upkeep(inputs, latest));
        return plan.ends_in(if awaits_status { Routing::AwaitsStatus } else { Routing::AwaitsProbe });
    }

    let destination = destination(inputs, latest, ports.clone());
    plan.remember(|progress, _| progress.ports = ports);
    let mut takeover = Vec::new();
    for service in &inputs.services.bound {
        // The callers of a headless Service connect at a port that we cannot change, so it is not taken over. But if it
        // already lacks a selector, it depends on our slices.
        if service.info.has_cluster_ip() || service.info.lacks_selector() {
            plan.writes.extend(point(inputs, service, &destination));
            takeover.extend(take_over(inputs, service));
        } else {
            plan.writes.extend(slices::delete(&service.slices));
        }
    }

    let path = destination.path;
    // `remember` has only queued the reset above, so this is still the value from before this plan.
    let proxied_since = latest.progress.proxied_since;
    let is_taken_over = takeover.is_empty() && inputs.main_service().is_some();
    if is_taken_over && path == RequestPath::Activator {
        plan.remember(move |progress, now| progress.proxied_since = Some(proxied_since.unwrap_or(now)));
    }
    // The first path makes the service `Ready`, and a client that has waited for that expects it to work at once.
    let is_in_force =
        path == RequestPath::Direct || proxied_since.is_some_and(|since| latest.now - since >= PROXY_DELAY);
    let routing = if is_routed || (is_taken_over && is_in_force) { Routing::Routed(path) } else { Routing::TakingOver };
    plan.writes.extend(takeover);
    plan.writes.extend(saved_selector::writes(inputs));
    plan.ends_in(routing)
}

/// Keeps the slices of the Services that have no selector current, and leaves the other Services alone.
/// It runs while [`plan`] or a handover has to wait.
pub(super) fn upkeep(inputs: &Inputs<'_>, latest: &Latest) -> Vec<Write> {
    let destination = destination(inputs, latest, open_ports(inputs, latest));
    let mut writes = Vec::new();
    for service in inputs.services.bound.iter().filter(|service| service.info.lacks_selector()) {
        writes.extend(point(inputs, service, &destination));
        writes.extend(take_over(inputs, service));
    }
    writes
}

/// For a standby: points the Services at the activators, if they send connections to a pod that is terminating.
/// The activators watch the pods themselves, so that holds through a whole rollout without a leader.
///
/// A listed pod that is unknown or not ready does not count, because the slices may be newer than the cache of pods.
pub(super) fn without_leader(inputs: &Inputs<'_>) -> Vec<Write> {
    let scaled = inputs.scaled;
    let is_routed = scaled.status.path.is_some() && !scaled.deleting;
    if !is_routed || !inputs.activators.chosen.iter().any(|activator| activator.is_serving()) {
        return Vec::new();
    }
    let open_ports = scaled.routes().map(|route| route.activator_port).collect();
    let destination = Destination { path: RequestPath::Activator, pods: inputs.routed_pods(), open_ports };
    let terminating = inputs.pods.all.iter().filter(|pod| pod.terminating);
    let terminating = Vec::from_iter(terminating.map(|pod| listed_key(&pod.uid)));
    let lists_terminating = |service: &&BoundService| {
        let mut listed = service.slices.iter().flat_map(|slice| &slice.pods);
        service.info.lacks_selector() && listed.any(|(pod, is_ready)| *is_ready && terminating.contains(pod))
    };
    let stale = inputs.services.bound.iter().filter(lists_terminating);
    stale.flat_map(|service| slices::route(inputs, service, &destination)).collect()
}

/// Writes the Service's slices, and its Endpoints object if an ingress reads that.
fn point(inputs: &Inputs<'_>, service: &BoundService, destination: &Destination) -> Vec<Write> {
    let mut writes = slices::route(inputs, service, destination);
    if service.info.lacks_selector() && endpoints::lead_to_activators(inputs, service) {
        writes.extend(endpoints::for_callers(inputs, service, &destination.open_ports, &destination.pods));
    }
    writes
}

/// Removes the selector and what Kubernetes has written for it. An Endpoints object that an ingress reads stays for
/// [`point`] to overwrite, because requests would fail while it is missing.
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

fn destination(inputs: &Inputs<'_>, latest: &Latest, open_ports: Vec<u16>) -> Destination {
    let pods = inputs.routed_pods();
    let path = if bypasses_activators(inputs, latest, &pods) { RequestPath::Direct } else { RequestPath::Activator };
    Destination { path, pods, open_ports }
}

/// Whether the Services lead straight to the pods: because that is wanted, or because no activator can serve.
fn bypasses_activators(inputs: &Inputs<'_>, latest: &Latest, pods: &[Arc<PodInfo>]) -> bool {
    let serving: Vec<_> = pods.iter().filter(|pod| pod.is_serving()).collect();
    let activators = &inputs.activators.chosen;
    if serving.is_empty() || inputs.misplaced_guards().is_some() {
        return false;
    }
    if activators.is_empty() {
        return true;
    }
    // Only an activator can limit and count the requests of a pod without a sidecar.
    if inputs.pins_path() || !serving.iter().all(|pod| has_counting_sidecar(inputs, pod)) {
        return false;
    }
    wants_direct_path(inputs, latest) || !activators.iter().any(|activator| activator.is_serving())
}

fn has_counting_sidecar(inputs: &Inputs<'_>, pod: &PodInfo) -> bool {
    let sidecar = inputs.scaled.route().and_then(|route| pod.sidecar_for(&route.port.target_port));
    sidecar.is_some_and(|sidecar| sidecar.reports_for(&inputs.scaled.name.name))
}

fn wants_direct_path(inputs: &Inputs<'_>, latest: &Latest) -> bool {
    let scaled = inputs.scaled;
    // KEDA, a pause or a user who scales by hand may remove the pods before the next order could end the direct path.
    if stop::is_expected(inputs) || scaled.status.stopped {
        return false;
    }
    let is_direct = scaled.status.path == Some(RequestPath::Direct);
    let Some(order) = &latest.progress.order else { return is_direct };
    order.path == Path::Direct && order.silent_pod.as_ref().is_none_or(|pod| pod.is_awaited && is_direct)
}
