//! What is kept of ScaledServices, Services, EndpointSlices and HorizontalPodAutoscalers.

use crate::api::Stored;
use crate::cluster::Name;
use crate::cluster::cache::{Entry, Key};
use crate::names;
use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use k8s_openapi::api::core::v1::{Service, ServiceSpec};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::ResourceExt;
use std::collections::BTreeMap;

pub(crate) const SERVICE_LABEL: &str = "kubernetes.io/service-name";
pub(crate) const MANAGER_LABEL: &str = "endpointslice.kubernetes.io/managed-by";

pub(super) type Labels = BTreeMap<String, String>;

impl Entry for Stored {
    type Object = Stored;

    fn new(_: Name, object: Stored, _: Option<&Stored>) -> Stored {
        object
    }
}

#[derive(Debug, PartialEq)]
pub(crate) struct ServiceInfo {
    pub(crate) name: Name,
    pub(super) uid: String,
    pub(super) version: Option<String>,
    pub(super) labels: Labels,
    pub(crate) spec: ServiceSpec,
    /// The selector that it had before it was adopted.
    pub(super) saved_selector: Option<Labels>,
}

impl Entry for ServiceInfo {
    type Object = Service;

    fn new(name: Name, service: Service, _: Option<&ServiceInfo>) -> ServiceInfo {
        let saved = service.annotations().get(names::SELECTOR_ANNOTATION);
        ServiceInfo {
            name,
            saved_selector: saved.and_then(|json| serde_json::from_str(json).ok()),
            uid: service.metadata.uid.unwrap_or_default(),
            version: service.metadata.resource_version,
            labels: service.metadata.labels.unwrap_or_default(),
            spec: service.spec.unwrap_or_default(),
        }
    }
}

impl ServiceInfo {
    pub(crate) fn key(&self) -> Key {
        Key::service(&self.name.namespace, &self.name.name)
    }

    pub(super) fn selector(&self) -> Option<&Labels> {
        self.spec.selector.as_ref().filter(|selector| !selector.is_empty())
    }

    /// Callers of a Service without one dial endpoints at a port that we cannot change.
    pub(crate) fn has_cluster_ip(&self) -> bool {
        !matches!(self.spec.cluster_ip.as_deref(), None | Some("" | "None"))
    }
}

/// Who writes an EndpointSlice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Manager {
    /// With the [`fingerprint`] of its contents.
    Zeroscale(Key),
    /// Kubernetes, from the Service's selector.
    Selector,
    /// Kubernetes, from the Service's Endpoints object.
    Mirror,
    Other,
}

#[derive(Debug, PartialEq)]
pub(super) struct SliceInfo {
    pub(super) name: Name,
    pub(super) service: Key,
    pub(super) manager: Manager,
    pub(super) has_ready: bool,
}

impl Entry for SliceInfo {
    type Object = EndpointSlice;

    fn new(name: Name, slice: EndpointSlice, _: Option<&SliceInfo>) -> SliceInfo {
        let label = |key| slice.labels().get(key).map_or("", String::as_str);
        let mut conditions = slice.endpoints.iter().filter_map(|endpoint| endpoint.conditions.as_ref());
        SliceInfo {
            service: Key::service(&name.namespace, label(SERVICE_LABEL)),
            name,
            manager: match label(MANAGER_LABEL) {
                names::MANAGER => Manager::Zeroscale(fingerprint(&slice)),
                "endpointslice-controller.k8s.io" => Manager::Selector,
                "endpointslicemirroring-controller.k8s.io" => Manager::Mirror,
                _ => Manager::Other,
            },
            has_ready: conditions.any(|conditions| conditions.ready == Some(true)),
        }
    }

    fn keys(&self) -> Vec<Key> {
        vec![self.service]
    }
}

/// Equal for slices that route alike and belong to the same Service object.
pub(super) fn fingerprint(slice: &EndpointSlice) -> Key {
    Key::new(serde_json::to_vec(&(&slice.ports, &slice.endpoints, &slice.metadata.owner_references)).ok())
}

#[derive(Debug, PartialEq)]
pub(crate) struct HpaInfo {
    pub(super) name: Name,
    pub(super) target: Key,
}

impl Entry for HpaInfo {
    type Object = HorizontalPodAutoscaler;

    fn new(name: Name, hpa: HorizontalPodAutoscaler, _: Option<&HpaInfo>) -> HpaInfo {
        let target = hpa.spec.unwrap_or_default().scale_target_ref;
        HpaInfo { target: Key::workload(&name.namespace, &target.kind, &target.name), name }
    }

    fn keys(&self) -> Vec<Key> {
        vec![self.target]
    }
}
