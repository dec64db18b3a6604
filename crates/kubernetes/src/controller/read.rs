//! Reads the inputs of a pass from the caches.

use super::context::Context;
use super::inputs::{BoundService, Inputs, ListedActivators, Network, Pods, Services, Workload, selection};
use super::{network, nodes};
use crate::api::spec::ScaledService;
use crate::cluster::scaled::Scaled;
use crate::view;
use k8s_openapi::jiff::Timestamp;
use std::collections::BTreeSet;

pub(super) fn inputs<'a>(context: &Context, object: &'a ScaledService, scaled: &'a Scaled) -> Inputs<'a> {
    let pods = pods(context, scaled);
    let workload = workload(context, scaled);
    let denied = context.findings.denied_copies.lock().get(&scaled.name.namespace).cloned();
    Inputs {
        object,
        scaled,
        services: services(context, scaled, &workload, &pods),
        activators: ListedActivators::new(&context.activators(), scaled),
        network: Network {
            access: network::access(context, scaled, &pods.all),
            copies_policies: denied.map_or(Ok(context.setup.options.callers.is_some()), Err),
        },
        health: context.findings.signals.health(&scaled.name),
        workload,
        pods,
    }
}

fn pods(context: &Context, scaled: &Scaled) -> Pods {
    let all = context.cluster.pods_of(scaled);
    let names = all.iter().map(|pod| &pod.name);
    Pods {
        stranded: nodes::stranded(context, &all),
        unreachable: names.filter(|name| context.findings.unreachable.lock().contains(name)).cloned().collect(),
        stall: view::stall(&all, scaled.settings.revision.bounds.progress_deadline, Timestamp::now()),
        all,
    }
}

fn workload(context: &Context, scaled: &Scaled) -> Workload {
    let binding = scaled.status.binding.as_ref();
    Workload {
        info: binding.and_then(|binding| context.caches.workload(&scaled.name, &binding.target)),
        has_hpa: context.caches.has_hpa(scaled),
        injection_hash: context.injection_hash(scaled),
        sets_deletion_cost: !context.setup.options.omits_deletion_cost,
    }
}

fn services(context: &Context, scaled: &Scaled, workload: &Workload, pods: &Pods) -> Services {
    let caches = &context.caches;
    let names: BTreeSet<&str> = scaled.routes().map(|route| route.service.as_str()).collect();
    let existing = names.iter().filter_map(|name| caches.service(&scaled.name, name));
    let bound: Vec<_> = existing
        .map(|info| BoundService {
            slices: caches.slices.find(info.key()),
            endpoints: caches.endpoints.get(&info.name),
            info,
        })
        .collect();
    let labels = workload.info.as_ref().map(|info| &info.labels).or(pods.all.first().map(|pod| &pod.labels));
    let mut others = caches.services_selecting(&scaled.name, labels.unwrap_or(&scaled.match_labels()));
    others.retain(|service| !names.is_empty() && !names.contains(&*service.name.name));
    let main = scaled.route().and_then(|route| caches.service(&scaled.name, &route.service));
    let behind = main.map(|service| context.pods_behind(&service)).unwrap_or_default();
    Services {
        selection: selection(scaled, &bound, workload, pods),
        is_shared: behind.iter().any(|pod| pod.is_serving() && !scaled.owns(pod)),
        bound,
        others,
    }
}
