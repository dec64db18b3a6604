//! The controller's cache entries. Each keeps only those parts of a watched object that the controller reads.

use k8s_openapi::api::autoscaling::v2::{HorizontalPodAutoscaler, HorizontalPodAutoscalerSpec};
use k8s_openapi::api::core::v1::{Endpoints, Node, Service, ServicePort, ServiceSpec};
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointSlice};
use k8s_openapi::api::networking::v1::{IngressClass, NetworkPolicy};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::ResourceExt;
use kube_api::annotations::short_annotations;
use kube_api::cache::{Entry, Key};
use kube_api::client::appliers;
use kube_api::hash::hash;
use kube_api::name::Name;
use kube_api::names::{self, MANAGER_LABEL, SERVICE_LABEL};
use kube_api::resource::{Labels, thousandths};
use kube_api::selector;
use kube_ingress::annotations::own;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The label that marks an Endpoints object as ours. Its value is the hash of the object's contents.
pub const HASH_LABEL: &str = "zeroscale.dev/endpoints";
/// The label of a copied NetworkPolicy. Its value is the namespace whose callers the copy admits.
pub const COPY_LABEL: &str = "zeroscale.dev/callers-of";
/// The labels that commonly hold an app's name.
const NAME_LABELS: [&str; 6] =
    ["app", "app.kubernetes.io/name", "app.kubernetes.io/instance", "k8s-app", "name", "run"];

#[derive(Debug, PartialEq)]
pub struct ServiceInfo {
    pub name: Name,
    pub uid: String,
    pub version: Option<String>,
    pub labels: Labels,
    pub spec: ServiceSpec,
    /// The selector that the Service had before its adoption, which is saved in an annotation.
    pub saved_selector: Option<Labels>,
    /// The selector that the user intends: the live one, the saved one, or the saved one with a live patch.
    pub meant_selector: Option<Labels>,
    pub(crate) is_of_argo_rollouts: bool,
    pub(crate) annotations: Labels,
    /// An annotation that asks for guards, which only routes can have.
    pub(crate) misplaced_guards: Option<Box<str>>,
}

impl Entry for ServiceInfo {
    type Object = Service;

    fn new(name: Name, service: Service, _: Option<&ServiceInfo>) -> ServiceInfo {
        let annotations = service.annotations();
        let spec = service.spec.clone().unwrap_or_default();
        let saved =
            annotations.get(names::SELECTOR_ANNOTATION).and_then(|json| serde_json::from_str::<Labels>(json).ok());
        let meant = match (saved.clone(), spec.selector.clone().filter(|selector| !selector.is_empty())) {
            (Some(saved), Some(live)) if is_patch(&service, &live, &saved) => {
                Some(saved.into_iter().chain(live).collect())
            }
            (saved, live) => live.or(saved),
        };
        ServiceInfo {
            name,
            misplaced_guards: own::of_zeroscale(annotations).map(Box::from),
            saved_selector: saved,
            is_of_argo_rollouts: annotations.contains_key("argo-rollouts.argoproj.io/managed-by-rollouts")
                || meant.as_ref().is_some_and(|selector| selector.contains_key("rollouts-pod-template-hash")),
            meant_selector: meant,
            annotations: short_annotations(&service.metadata),
            uid: service.metadata.uid.unwrap_or_default(),
            version: service.metadata.resource_version,
            labels: service.metadata.labels.unwrap_or_default(),
            spec,
        }
    }

    fn keys(&self) -> Vec<Key> {
        self.pod_key().into_iter().chain(self.saved_selector.as_ref().map(|_| adopted_key())).collect()
    }
}

/// Returns the index key of the Services with a saved selector.
pub fn adopted_key() -> Key {
    Key::new(names::SELECTOR_ANNOTATION)
}

/// Returns whether the `live` selector of an adopted Service is a patch of the `saved` one, and does not replace it.
///
/// Adoption removes the selector. A later patch of one key, such as a blue-green switch, then has nothing to merge
/// into, and appears as a selector with only that key.
fn is_patch(service: &Service, live: &Labels, saved: &Labels) -> bool {
    let last_applied = service
        .annotations()
        .get(names::LAST_APPLIED_ANNOTATION)
        .and_then(|json| serde_json::from_str::<Value>(json).ok());
    let is_applied = appliers::of(&service.metadata, appliers::SELECTOR).is_some()
        || last_applied.is_some_and(|applied| applied["spec"]["selector"] == json!(live));
    // A selector that only repeats the app's saved name would be a patch without effect. It is rather a selector that the
    // user has shortened, as Helm 3 and `kubectl replace` send it.
    let is_shortened =
        live.iter().all(|(key, value)| NAME_LABELS.contains(&key.as_str()) && saved.get(key) == Some(value));
    live.len() == 1 && !is_applied && !is_shortened
}

impl ServiceInfo {
    /// Returns the selector that the adoption has yet to move into the annotation.
    pub fn selector_to_save(&self) -> Option<&Labels> {
        self.selector().and(self.meant_selector.as_ref())
    }

    pub fn key(&self) -> Key {
        Key::service(&self.name.namespace, &self.name.name)
    }

    /// Returns an index key that every pod has which the Service's intended selector matches.
    pub(crate) fn pod_key(&self) -> Option<Key> {
        Some(Key::label(&self.name.namespace, selector::rarest(self.meant_selector.as_ref()?, &self.name.name)))
    }

    pub fn selects(&self, labels: &Labels) -> bool {
        self.meant_selector.as_ref().is_some_and(|meant| selector::selects(meant, labels))
    }

    pub fn ports(&self) -> impl Iterator<Item = &ServicePort> {
        self.spec.ports.iter().flatten()
    }

    pub fn as_owner(&self) -> OwnerReference {
        let name = self.name.name.to_string();
        let uid = self.uid.clone();
        OwnerReference { api_version: "v1".to_owned(), kind: "Service".to_owned(), name, uid, ..Default::default() }
    }

    pub fn selector(&self) -> Option<&Labels> {
        self.spec.selector.as_ref().filter(|selector| !selector.is_empty())
    }

    pub fn has_client_affinity(&self) -> bool {
        self.spec.session_affinity.as_deref() == Some("ClientIP")
    }

    /// Returns whether the Service needs endpoints that Kubernetes does not write.
    pub fn lacks_selector(&self) -> bool {
        self.selector().is_none() && self.spec.type_.as_deref() != Some("ExternalName")
    }

    /// Without a cluster IP, callers connect straight to the endpoints, at a port that we cannot change.
    pub fn has_cluster_ip(&self) -> bool {
        !matches!(self.spec.cluster_ip.as_deref(), None | Some("" | "None"))
    }
}

/// Who writes an EndpointSlice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manager {
    /// Zeroscale, with the [`fingerprint`] of the slice's contents.
    Zeroscale(Key),
    /// Kubernetes, from the Service's selector.
    Selector,
    /// Kubernetes, from the Service's Endpoints object.
    Mirror,
    Other,
}

#[derive(Debug, PartialEq)]
pub struct SliceInfo {
    pub name: Name,
    pub service: Key,
    pub manager: Manager,
    pub(crate) has_ready: bool,
    /// The number of the slice's first port.
    pub port: Option<u16>,
    /// For a slice of ours, whether each pod is ready (true) or terminating (false), by its [`listed_key`]. Pods that
    /// are listed only for Prometheus are left out.
    pub pods: BTreeMap<Key, bool>,
    /// The ready endpoints of a slice that also has terminating ones. Withdrawing a terminating endpoint rewrites the
    /// slice, and the ready endpoints' pods may have left the cache by then.
    pub ready_beside_terminating: Vec<Endpoint>,
}

/// Returns the index key of the slices that send new connections to the activator with this UID.
pub fn listed_key(uid: &str) -> Key {
    Key::new(("listed", uid))
}

/// Returns the index key of our own slices.
pub fn own_key() -> Key {
    Key::new(names::MANAGER)
}

pub fn is_ready(endpoint: &Endpoint) -> bool {
    endpoint.conditions.as_ref().is_some_and(|conditions| conditions.ready == Some(true))
}

impl Entry for SliceInfo {
    type Object = EndpointSlice;

    fn new(name: Name, slice: EndpointSlice, _: Option<&SliceInfo>) -> SliceInfo {
        let label = |key| slice.labels().get(key).map_or("", String::as_str);
        let is_ours = label(MANAGER_LABEL) == names::MANAGER;
        let ours = if is_ours { &slice.endpoints[..] } else { &[] };
        let pods = ours.iter().filter_map(|endpoint| {
            let conditions = endpoint.conditions.as_ref()?;
            let is_ready = conditions.ready?;
            let key = listed_key(endpoint.target_ref.as_ref()?.uid.as_ref()?);
            (is_ready || conditions.terminating == Some(true)).then_some((key, is_ready))
        });
        let pods: BTreeMap<Key, bool> = pods.collect();
        let has_terminating = pods.values().any(|is_ready| !is_ready);
        let ready = ours.iter().filter(|endpoint| is_ready(endpoint));
        SliceInfo {
            port: slice.ports.iter().flatten().find_map(|port| port.port?.try_into().ok()),
            pods,
            ready_beside_terminating: if has_terminating { ready.cloned().collect() } else { Vec::new() },
            service: Key::service(&name.namespace, label(SERVICE_LABEL)),
            name,
            manager: match label(MANAGER_LABEL) {
                names::MANAGER => Manager::Zeroscale(fingerprint(&slice)),
                "endpointslice-controller.k8s.io" => Manager::Selector,
                "endpointslicemirroring-controller.k8s.io" => Manager::Mirror,
                _ => Manager::Other,
            },
            has_ready: slice.endpoints.iter().any(is_ready),
        }
    }

    fn keys(&self) -> Vec<Key> {
        let may_be_activators = self.port.is_some_and(|port| names::SERVICE_PORTS.contains(&port));
        let ready = self.pods.iter().filter(|(_, is_ready)| may_be_activators && **is_ready);
        let own = matches!(self.manager, Manager::Zeroscale(_)).then(own_key);
        ready.map(|(key, _)| *key).chain([self.service]).chain(own).collect()
    }
}

/// Returns a hash that is equal for slices that route alike and belong to the same Service object.
pub fn fingerprint(slice: &EndpointSlice) -> Key {
    let contents = (&slice.ports, &slice.endpoints, &slice.metadata.owner_references);
    Key::new((serde_json::to_vec(&contents).ok(), slice.labels().get(names::NO_BACKUP_LABEL)))
}

#[derive(Debug, PartialEq)]
pub struct HpaInfo {
    pub(crate) name: Name,
    pub(crate) target: Key,
    pub(crate) max_replicas: i32,
}

impl Entry for HpaInfo {
    type Object = HorizontalPodAutoscaler;

    fn new(name: Name, hpa: HorizontalPodAutoscaler, _: Option<&HpaInfo>) -> HpaInfo {
        let HorizontalPodAutoscalerSpec { scale_target_ref: target, max_replicas, .. } = hpa.spec.unwrap_or_default();
        HpaInfo { target: Key::workload(&name.namespace, &target.kind, &target.name), name, max_replicas }
    }

    fn keys(&self) -> Vec<Key> {
        vec![self.target]
    }
}

#[derive(PartialEq)]
pub struct NodeInfo {
    pub(crate) name: Name,
    /// The node's kubelet has stopped reporting.
    pub(crate) is_unreachable: bool,
    /// In bytes.
    pub allocatable_memory: u64,
}

impl Entry for NodeInfo {
    type Object = Node;

    fn new(name: Name, node: Node, _: Option<&NodeInfo>) -> NodeInfo {
        let memory =
            node.status.as_ref().and_then(|status| thousandths(&status.allocatable.as_ref()?.get("memory")?.0));
        let allocatable_memory = memory.unwrap_or(0).unsigned_abs() / 1000;
        let mut conditions = node.status.into_iter().flat_map(|status| status.conditions).flatten();
        let is_unreachable = conditions.any(|condition| condition.type_ == "Ready" && condition.status == "Unknown");
        NodeInfo { name, is_unreachable, allocatable_memory }
    }

    fn keys(&self) -> Vec<Key> {
        self.is_unreachable.then(unreachable_key).into_iter().collect()
    }
}

/// Returns the index key of the unreachable nodes.
pub(crate) fn unreachable_key() -> Key {
    Key::new(())
}

#[derive(Debug, PartialEq)]
pub struct EndpointsInfo {
    pub(crate) name: Name,
    pub hash: Option<String>,
}

impl Entry for EndpointsInfo {
    type Object = Endpoints;
    const OPTIONAL: bool = true;
    const LABELS: Option<&'static str> = Some(HASH_LABEL);

    fn new(name: Name, endpoints: Endpoints, _: Option<&EndpointsInfo>) -> EndpointsInfo {
        EndpointsInfo { name, hash: endpoints.labels().get(HASH_LABEL).cloned() }
    }
}

#[derive(PartialEq)]
pub(crate) struct IngressClassInfo {
    pub(crate) controller: Option<String>,
}

impl Entry for IngressClassInfo {
    type Object = IngressClass;

    fn new(_: Name, class: IngressClass, _: Option<&IngressClassInfo>) -> IngressClassInfo {
        IngressClassInfo { controller: class.spec.and_then(|spec| spec.controller) }
    }
}

/// The [`hash`] of the spec and owner of a NetworkPolicy that `network::copies` has written.
#[derive(PartialEq)]
pub struct CopyInfo(pub String);

impl Entry for CopyInfo {
    type Object = NetworkPolicy;
    const LABELS: Option<&'static str> = Some(COPY_LABEL);

    fn new(_: Name, policy: NetworkPolicy, _: Option<&CopyInfo>) -> CopyInfo {
        let owner = policy.owner_references().first().map(|owner| &owner.uid);
        CopyInfo(hash(&(json!(policy.spec), owner)))
    }
}
