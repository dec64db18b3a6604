//! Reads the inputs of a pass from the caches.

use crate::context::Context;
use crate::inputs::{BoundService, Inputs, ListedActivators, Network, Pods, Services, Workload, selection};
use crate::objects::ServiceInfo;
use crate::{network, other_ports, protocols, risks, routers, stranded};
use k8s_openapi::jiff::Timestamp;
use kube_api::cache::Key;
use kube_api::name::Name;
use kube_api::resource::Labels;
use kube_api::resource::spec::ScaledService;
use kube_watch::cluster::pod_filter::PodFilter;
use kube_watch::cluster::scaled::Scaled;
use std::collections::BTreeSet;
use std::sync::Arc;

pub fn inputs<'a>(context: &Context, object: &'a ScaledService, scaled: &'a Scaled) -> Inputs<'a> {
    let pods = pods(context, scaled);
    let workload = workload(context, scaled);
    let links = context.cluster.links(&scaled.name);
    let denied = network::copies::denial(context, &scaled.name.namespace);
    Inputs {
        object,
        scaled,
        services: services(context, scaled, &workload, &pods),
        activators: ListedActivators::new(&context.activators(), scaled),
        network: Network {
            access: network::access(context, scaled, &pods.all),
            copies_policies: denied.map_or(Ok(context.config.callers.is_some()), Err),
            gets_handshakes: context.findings.handshakes.lock().contains(&scaled.name),
        },
        startup: context.startup(scaled, &pods.all),
        is_dependency: links.is_dependency(),
        needs: links.resolved(),
        health: context.findings.signals.health(&scaled.name),
        workload,
        pods,
    }
}

fn pods(context: &Context, scaled: &Scaled) -> Pods {
    let all = context.cluster.pods_of(scaled);
    let unbound =
        scaled.status.unbound.as_ref().map(|unbound| PodFilter::new(&scaled.name, &unbound.target, &unbound.selector));
    let names = all.iter().map(|pod| &pod.name);
    Pods {
        stranded: stranded::among(context, &all),
        unreachable: names.filter(|name| context.findings.unreachable.lock().contains(name)).cloned().collect(),
        stall: scaled.stall(&all, Timestamp::now()),
        unbound: unbound.map(|filter| context.cluster.pods_matching(&filter)).unwrap_or_default(),
        all,
    }
}

fn workload(context: &Context, scaled: &Scaled) -> Workload {
    let binding = scaled.status.binding.as_ref();
    let info = binding.and_then(|binding| context.caches.workload(&scaled.name, &binding.target));
    let namespace = context.caches.namespaces.get(&Name::new("", scaled.name.namespace.clone()));
    let labels = info.as_ref().map_or_else(|| scaled.match_labels(), |info| info.labels.clone());
    let rivals =
        binding.map(|binding| context.cluster.scaled.find(scaled.target_key(&binding.target))).unwrap_or_default();
    let hpas = binding.map(|binding| context.caches.hpas.find(scaled.target_key(&binding.target))).unwrap_or_default();
    Workload {
        info,
        pinning_budgets: pinning_budgets(context, scaled, &labels),
        namespace_is_terminating: namespace.is_some_and(|namespace| namespace.is_terminating),
        hpa_maximum: hpas.first().map(|hpa| hpa.max_replicas),
        has_successor: rivals.iter().any(|other| other.name != scaled.name && !other.deleting),
        injection_hash: context.injection_hash(scaled),
        sets_deletion_cost: !context.config.omits_deletion_cost,
    }
}

fn pinning_budgets(context: &Context, scaled: &Scaled, labels: &Labels) -> Vec<Name> {
    let revision = &scaled.settings.revision;
    // The activation scale covers a StatefulSet's members.
    let least = i64::from(revision.bounds.min_scale.max(revision.scale.activation_scale));
    let mut budgets = context.caches.budgets.find(Key::namespace(&scaled.name.namespace));
    budgets.retain(|budget| budget.selects(labels) && budget.pins(least));
    // A budget may cover other workloads too.
    budgets.retain(|budget| {
        let pods = context.cluster.pods.find(Key::label(&scaled.name.namespace, None));
        let others = pods.iter().filter(|pod| pod.is_serving() && budget.selects(&pod.labels) && !scaled.owns(pod));
        budget.pins(least + others.count() as i64)
    });
    budgets.iter().map(|budget| budget.name.clone()).collect()
}

/// Those of `names` that exist.
fn existing(context: &Context, scaled: &Scaled, names: &BTreeSet<&str>) -> Vec<BoundService> {
    let caches = &context.caches;
    let with_slices = |info: Arc<ServiceInfo>| BoundService {
        slices: caches.slices.find(info.key()),
        endpoints: caches.endpoints.get(&info.name),
        findings: Vec::new(),
        info,
    };
    names.iter().filter_map(|name| caches.service(&scaled.name, name)).map(with_slices).collect()
}

fn unbound_services(context: &Context, scaled: &Scaled) -> Vec<BoundService> {
    let stored = scaled.status.unbound.iter().flat_map(|unbound| &unbound.services);
    let named = scaled.wanted_ports.iter().map(|wanted| &wanted.name).chain(stored);
    let is_free = |name: &&str| {
        let key = scaled.service_key(name);
        let routes = |holder: &Scaled| {
            holder.status.unbound.iter().any(|unbound| unbound.services.iter().any(|own| own == name))
        };
        // Of two refused ScaledServices, the one that routes it keeps it, or else the first by name.
        let is_ahead = |other: &Scaled| routes(other) && (!routes(scaled) || other.name < scaled.name);
        !scaled.holds(key) && !context.cluster.scaled.find(key).iter().any(|other| other.holds(key) || is_ahead(other))
    };
    existing(context, scaled, &named.map(String::as_str).filter(is_free).collect())
}

fn services(context: &Context, scaled: &Scaled, workload: &Workload, pods: &Pods) -> Services {
    let caches = &context.caches;
    let names: BTreeSet<&str> = scaled.routes().map(|route| route.service.as_str()).collect();
    let mut bound = existing(context, scaled, &names);
    for service in &mut bound {
        let own = scaled.routes().filter(|route| *route.service == *service.info.name.name);
        service.findings = routers::find(context, scaled, &service.info, own.map(|route| &route.port), &pods.all);
    }
    let labels = workload.info.as_ref().map(|info| &info.labels).or(pods.all.first().map(|pod| &pod.labels));
    let mut others = caches.services_selecting(&scaled.name, labels.unwrap_or(&scaled.match_labels()));
    others.retain(|service| !names.is_empty() && !names.contains(&*service.name.name));
    let main = scaled.route().and_then(|route| caches.service(&scaled.name, &route.service));
    let infos = || bound.iter().map(|service| &*service.info);
    let mut warnings = risks::warnings(&scaled.spec, infos().flat_map(|info| risks::of_service(context, scaled, info)));
    warnings.extend(infos().flat_map(|info| protocols::warnings(context, scaled, info)));
    let all = infos().chain(others.iter().map(Arc::as_ref));
    Services {
        warnings,
        is_shared: main.is_some_and(|service| risks::foreign_pod(context, scaled, &service).is_some()),
        other_ways: other_ports::find(context, scaled, all, workload.info.as_deref()),
        selection: selection(scaled, &bound, workload, pods),
        bound,
        unbound: unbound_services(context, scaled),
    }
}
