//! Keeps a Service without a selector working while its ScaledService is refused. No I/O.
//!
//! Kubernetes writes no endpoints for such an *unbound* Service, so we point it straight at the pods and scale nothing.
//! A Service is first listed in the status, so that none is forgotten. It is routed from the next pass on, and is
//! handed back when the spec no longer names it or it gets a selector.
//!
//! Apart from that, a spec that has never been valid changes neither its workload nor its Services.

use super::finalizer::{has_finalizer, set_finalizer};
use super::plan::{Plan, Write};
use super::{adopt, endpoints, slices};
use kube_api::resource::condition::Reason;
use kube_api::resource::status::{Status, Unbound};
use kube_state::inputs::{BoundService, Inputs};
use kube_state::objects::Manager;
use kube_state::resolution::Resolution;
use kube_watch::cluster::pod_filter::PodFilter;

/// What a plan does to the ScaledService itself.
#[derive(PartialEq)]
pub(super) enum Object {
    Unchanged,
    /// Its status or its finalizers are written, so the pass's inputs are out of date.
    Changed,
}

/// Plans the next step for each unbound Service.
pub(super) fn plan(inputs: &Inputs<'_>, resolution: &Resolution) -> Plan<Object> {
    let Inputs { object, scaled, .. } = *inputs;
    let stored = scaled.status.unbound.as_ref();
    let is_leaving = scaled.deleting || resolution.is_refused_for(&Reason::Uninstalling);
    let mut plan = Plan::default();
    // The Services that the next status lists.
    let mut listed = Vec::new();
    for service in &inputs.services.unbound {
        let name = service.info.name.name.to_string();
        let is_wanted = !is_leaving && scaled.wanted_ports.iter().any(|wanted| wanted.name == name);
        let Some(listing) = stored.filter(|stored| stored.services.contains(&name)) else {
            // The status does not list this Service yet, so this pass at most lists it.
            let is_workload_known = resolution.refused_scale().is_some();
            if is_wanted && is_workload_known && is_unmaintained(service) {
                listed.push(name);
            }
            continue;
        };
        if is_wanted && service.info.lacks_selector() {
            plan.writes.extend(route(inputs, service));
            listed.push(name);
        } else if let HandBack::InProgress(writes) = hand_back(inputs, service, listing) {
            plan.writes.extend(writes);
            listed.push(name);
        }
    }

    let next = next_status(listed, resolution, stored);
    if next.as_ref() != stored {
        plan.writes.push(Write::Status(Status { unbound: next, ..inputs.stored_status() }.into()));
        return plan.ends_in(Object::Changed);
    }
    if stored.is_some() && !is_leaving && !has_finalizer(object) {
        // The finalizer precedes the first slice, so that a deletion hands the Services back.
        plan.writes.insert(0, set_finalizer(object, true));
        return plan.ends_in(Object::Changed);
    }
    plan.ends_in(Object::Unchanged)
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

/// The progress of handing a Service back to Kubernetes.
enum HandBack {
    /// The writes of the next step. A step that only waits has none.
    InProgress(Vec<Write>),
    Done,
}

/// Restores the selector, waits until Kubernetes lists the pods, and then deletes our slices.
fn hand_back(inputs: &Inputs<'_>, service: &BoundService, stored: &Unbound) -> HandBack {
    let workload_selector = PodFilter::new(&inputs.scaled.name, &stored.target, &stored.selector).match_labels();
    let selector = service.info.meant_selector.as_ref().unwrap_or(&workload_selector);
    if service.info.lacks_selector() && !selector.is_empty() {
        return HandBack::InProgress(vec![adopt::restore(&service.info, selector)]);
    }
    let selects_a_pod = inputs.pods.unbound.iter().any(|pod| pod.is_serving() && service.info.selects(&pod.labels));
    if selects_a_pod && !service.is_listed_by_kubernetes() {
        return HandBack::InProgress(Vec::new());
    }
    let deletions = slices::delete(&service.slices);
    if deletions.is_empty() { HandBack::Done } else { HandBack::InProgress(deletions) }
}
