//! Routes the Services that a refused spec names and that have no selector. No I/O.
//!
//! They lead straight to the pods, and nothing is scaled. The status lists them first, so that none is forgotten.
//! Apart from that, a spec that has never been valid changes neither its workload nor its Services.

use super::handover::{has_finalizer, set_finalizer};
use super::plan::{FAST_POLL, Plan, Write};
use super::{adopt, endpoints, slices};
use kube_api::resource::condition::Reason;
use kube_api::resource::status::{Status, Unbound};
use kube_state::inputs::{BoundService, Inputs};
use kube_state::objects::Manager;
use kube_state::resolution::Resolution;
use kube_watch::cluster::pod_filter::PodFilter;

/// The plan has a `recheck_after` if it changes the ScaledService, which must end the pass.
pub(super) fn plan(inputs: &Inputs<'_>, resolution: &Resolution) -> Plan {
    let Inputs { object, scaled, .. } = *inputs;
    let stored = scaled.status.unbound.as_ref();
    let is_leaving = scaled.deleting || resolution.is_refused_for(&Reason::Uninstalling);
    let mut plan = Plan::default();
    let mut services = Vec::new();
    for service in &inputs.services.unbound {
        let name = service.info.name.name.to_string();
        let is_named = !is_leaving && scaled.wanted_ports.iter().any(|wanted| wanted.name == name);
        match stored.filter(|stored| stored.services.contains(&name)) {
            Some(_) if is_named && service.info.lacks_selector() => {
                plan.writes.extend(route(inputs, service));
                services.push(name);
            }
            Some(stored) => {
                let writes = hand_back(inputs, service, stored);
                services.extend(writes.is_some().then_some(name));
                plan.writes.extend(writes.into_iter().flatten());
            }
            None if is_named && resolution.refused_scale().is_some() && is_orphan(service) => services.push(name),
            None => {}
        }
    }
    let read = resolution.refused_scale().map(|scale| (&scale.target, &scale.selector));
    let workload = read.or(stored.map(|stored| (&stored.target, &stored.selector)));
    let next = match workload {
        Some((target, selector)) if !services.is_empty() => {
            Some(Unbound { services, target: target.clone(), selector: selector.clone() })
        }
        _ => None,
    };
    if next.as_ref() != stored {
        plan.writes.push(Write::Status(Status { unbound: next, ..inputs.stored_status() }.into()));
        plan.recheck_after = Some(FAST_POLL);
    } else if stored.is_some() && !is_leaving && !has_finalizer(object) {
        plan.writes.insert(0, set_finalizer(object, true));
        plan.recheck_after = Some(FAST_POLL);
    }
    plan
}

/// Whether nobody maintains its endpoints. Those that somebody else writes are left alone.
fn is_orphan(service: &BoundService) -> bool {
    let managers = || service.slices.iter().map(|slice| slice.manager);
    // Kubernetes leaves its slices behind when a selector is removed, and mirrors its stale Endpoints.
    let had_selector = managers().any(|manager| manager == Manager::Selector);
    let is_maintained = managers().any(|it| it == Manager::Other || (it == Manager::Mirror && !had_selector));
    service.info.lacks_selector() && !is_maintained
}

fn route(inputs: &Inputs<'_>, service: &BoundService) -> Vec<Write> {
    let mut pods = inputs.pods.unbound.clone();
    pods.retain(|pod| pod.is_routed_by(service.info.meant_selector.as_ref()));
    let mut writes = slices::plain(inputs, service, &pods);
    let stale = adopt::take_over(&service.info, &service.slices);
    if stale.is_empty() {
        writes.extend(endpoints::to_pods(service, &pods));
    }
    writes.extend(stale);
    writes
}

/// The next step in leaving the Service to Kubernetes, or `None` once that is done.
fn hand_back(inputs: &Inputs<'_>, service: &BoundService, stored: &Unbound) -> Option<Vec<Write>> {
    let of_workload = PodFilter::new(&inputs.scaled.name, &stored.target, &stored.selector).match_labels();
    let selector = service.info.meant_selector.as_ref().unwrap_or(&of_workload);
    if service.info.lacks_selector() && !selector.is_empty() {
        return Some(vec![adopt::restore(&service.info, selector)]);
    }
    let is_expected = inputs.pods.unbound.iter().any(|pod| pod.is_serving() && service.info.selects(&pod.labels));
    if is_expected && !service.is_listed_by_kubernetes() {
        return Some(Vec::new());
    }
    Some(slices::delete(&service.slices)).filter(|deletions| !deletions.is_empty())
}
