//! Keeps a Service without a selector working while its ScaledService is refused. No I/O.
//!
//! Kubernetes writes no endpoints for such an *unbound* Service, so we point it straight at the pods and scale nothing.
//! A Service is first listed in the status, so that none is forgotten. It is routed from the next pass on, and is
//! handed back when the spec no longer names it or it gets a selector.
//!
//! Apart from that, a spec that has never been valid changes neither its workload nor its Services.

use super::finalizer::{has_finalizer, set_finalizer_and_record};
use super::plan::{Plan, Write};
use super::{adopt, endpoints, slices};
use kube_api::resource::Labels;
use kube_api::resource::condition::Reason;
use kube_api::resource::status::{Status, Unbound};
use kube_checks::inputs::{BoundService, Inputs};
use kube_checks::objects::Manager;
use kube_checks::resolution::Resolution;
use kube_watch::cluster::pod_filter::PodFilter;

/// What a plan does to the ScaledService itself.
#[derive(PartialEq)]
pub(super) enum Object {
    Unchanged,
    /// Its status or its finalizers are written, so the pass's inputs are out of date.
    Changed,
}

/// Where one unbound Service stands.
enum State {
    /// The status does not list it, and need not.
    Ignored,
    /// It needs our endpoints, so this pass lists it.
    Discovered,
    /// It is listed, and our slices lead to the pods.
    Routed,
    /// The hand-back begins with giving it this selector.
    RestoringSelector(Labels),
    /// Our slices stay until Kubernetes lists the pods.
    AwaitingKubernetes,
    DeletingSlices,
    /// This pass takes it off the list.
    HandedBack,
}

/// Plans the next step for each unbound Service.
pub(super) fn plan(inputs: &Inputs<'_>, resolution: &Resolution) -> Plan<Object> {
    let Inputs { object, scaled, .. } = *inputs;
    let mut plan = Plan::default();
    // The Services that the next status lists.
    let mut listed = Vec::new();
    for service in &inputs.services.unbound {
        match state(inputs, resolution, service) {
            State::Ignored | State::HandedBack => continue,
            State::Discovered | State::AwaitingKubernetes => {}
            State::Routed => plan.writes.extend(route(inputs, service)),
            State::RestoringSelector(selector) => plan.writes.push(adopt::restore(&service.info, &selector)),
            State::DeletingSlices => plan.writes.extend(slices::delete(&service.slices)),
        }
        listed.push(service.info.name.name.to_string());
    }

    let stored = scaled.status.unbound.as_ref();
    let next = next_status(listed, resolution, stored);
    if next.as_ref() != stored {
        plan.writes.push(Write::Status(Status { unbound: next, ..inputs.stored_status() }.into()));
        return plan.ends_in(Object::Changed);
    }
    if stored.is_some() && !is_leaving(inputs, resolution) && !has_finalizer(object) {
        // The finalizer precedes the first slice, so that a deletion hands the Services back.
        plan.writes.insert(0, set_finalizer_and_record(object, true, &inputs.scaled.record));
        return plan.ends_in(Object::Changed);
    }
    plan.ends_in(Object::Unchanged)
}

fn state(inputs: &Inputs<'_>, resolution: &Resolution, service: &BoundService) -> State {
    let scaled = inputs.scaled;
    let name = service.info.name.name.to_string();
    let is_wanted = !is_leaving(inputs, resolution) && scaled.wanted_ports.iter().any(|wanted| wanted.name == name);
    let is_workload_known = resolution.refused_scale().is_some();
    let listing = scaled.status.unbound.as_ref().filter(|stored| stored.services.contains(&name));
    match listing {
        None if is_wanted && is_workload_known && is_unmaintained(service) => State::Discovered,
        None => State::Ignored,
        Some(_) if is_wanted && service.info.lacks_selector() => State::Routed,
        Some(stored) => hand_back_state(inputs, service, stored),
    }
}

fn hand_back_state(inputs: &Inputs<'_>, service: &BoundService, stored: &Unbound) -> State {
    let workload_selector = PodFilter::new(&inputs.scaled.name, &stored.target, &stored.selector).match_labels();
    let selector = service.info.meant_selector.clone().unwrap_or(workload_selector);
    if service.info.lacks_selector() && !selector.is_empty() {
        return State::RestoringSelector(selector);
    }
    let selects_a_pod = inputs.pods.unbound.iter().any(|pod| pod.is_serving() && service.info.selects(&pod.labels));
    if selects_a_pod && !service.is_listed_by_kubernetes() {
        return State::AwaitingKubernetes;
    }
    let has_our_slices = !slices::delete(&service.slices).is_empty();
    if has_our_slices { State::DeletingSlices } else { State::HandedBack }
}

fn is_leaving(inputs: &Inputs<'_>, resolution: &Resolution) -> bool {
    inputs.scaled.deleting || resolution.is_refused_for(&Reason::Uninstalling)
}

/// Returns the next `status.unbound`. If the refused spec's workload is not known, the stored workload stays.
fn next_status(services: Vec<String>, resolution: &Resolution, stored: Option<&Unbound>) -> Option<Unbound> {
    if services.is_empty() {
        return None;
    }
    match resolution.refused_scale() {
        Some(scale) => Some(Unbound { services, target: scale.target.clone(), selector: scale.selector.clone() }),
        None => Some(Unbound { services, ..stored?.clone() }),
    }
}

/// Whether nobody writes the Service's endpoints.
fn is_unmaintained(service: &BoundService) -> bool {
    let has_slice_from = |manager| service.slices.iter().any(|slice| slice.manager == manager);
    // A mirrored slice usually means that somebody writes the Endpoints object. But when a selector is removed,
    // Kubernetes leaves its slices behind and mirrors its own stale Endpoints.
    let has_manual_endpoints = has_slice_from(Manager::Mirror) && !has_slice_from(Manager::Selector);
    service.info.lacks_selector() && !has_manual_endpoints && !has_slice_from(Manager::Other)
}

/// Returns the writes that point the Service straight at the pods.
fn route(inputs: &Inputs<'_>, service: &BoundService) -> Vec<Write> {
    let mut pods = inputs.pods.unbound.clone();
    pods.retain(|pod| pod.is_routed_by(service.info.meant_selector.as_ref()));
    let mut writes = slices::to_app(inputs, service, &pods);
    let takeover = adopt::take_over(&service.info, &service.slices);
    // We write our Endpoints object only in a later pass, once the takeover has deleted that of Kubernetes.
    if takeover.is_empty() {
        writes.extend(endpoints::to_pods(service, &pods));
    } else {
        writes.extend(takeover);
    }
    writes
}
