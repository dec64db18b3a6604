//! Gathers what the table of vendors asks about a Service.

use crate::context::Context;
use crate::objects::ServiceInfo;
use kube_api::name::Name;
use kube_api::resource::spec::PortRef;
use kube_api::resource::status::ScaledPort;
use kube_api::vendors::facts::{Facts, Marks, PodFacts};
use kube_api::vendors::router::Port;
use kube_api::vendors::{self, Finding};
use kube_api::workload::target_number;
use kube_ingress::objects::NamespaceInfo;
use kube_watch::cluster::pod::{PodInfo, tracked_image_key};
use kube_watch::cluster::scaled::Scaled;
use std::sync::Arc;

/// `ports` are those of the Service that are taken over, and `pods` the workload's.
pub(crate) fn find<'a>(
    context: &Context,
    scaled: &Scaled,
    service: &ServiceInfo,
    ports: impl Iterator<Item = &'a ScaledPort>,
    pods: &[Arc<PodInfo>],
) -> Vec<Finding> {
    let caches = &context.caches;
    let target = &scaled.spec.scale_target_ref;
    let workload = caches.workload(&scaled.name, target);
    let ports = ports.map(|port| Port {
        number: port.number,
        name: port.name.clone(),
        target: target_number(workload.as_deref(), &port.target_port),
        has_named_target: matches!(port.target_port, PortRef::Name(_)),
    });
    let live = || pods.iter().filter(|pod| !pod.terminating && !pod.finished);
    // Of another kind of workload only the pods are known.
    let of_pod = |pod: &Arc<PodInfo>| PodFacts {
        marks: Marks { labels: pod.labels.clone(), ..Marks::default() },
        ..PodFacts::default()
    };
    let of_template = workload.as_ref().map(|workload| workload.pod_facts.clone());
    let mut pod_facts = of_template.or_else(|| live().next().map(of_pod)).unwrap_or_default();
    pod_facts.meshes.extend(live().filter_map(|pod| pod.mesh));
    let namespace = caches.namespaces.get(&Name::new("", scaled.name.namespace.clone()));
    let namespace = namespace.map(|info| Marks { labels: info.labels.clone(), annotations: info.annotations.clone() });
    let controllers = context.cluster.pods.find(tracked_image_key());
    let facts = Facts {
        service: &service.name,
        spec: &service.spec,
        annotations: &service.annotations,
        ports: ports.collect(),
        workload: target.to_string(),
        pods: &pod_facts,
        namespace: &namespace.unwrap_or_default(),
        any_namespace: &|key, value| !caches.namespaces.find(NamespaceInfo::label_key(key, value)).is_empty(),
        controller_of: &|class| caches.ingress_classes.get(&Name::new("", class))?.controller.clone(),
        images: &Vec::from_iter(controllers.iter().filter_map(|pod| pod.tracked_image.clone())),
    };
    let routers: Vec<_> = caches.routers.iter().flat_map(|(_, cache)| cache.find(service.key())).collect();
    vendors::find(&facts, &routers, &scaled.spec.acknowledge)
}
