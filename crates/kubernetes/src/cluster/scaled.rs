//! A ScaledService, parsed once per change.

use super::cache::{Entry, Key};
use super::pod::PodInfo;
use super::{Name, selector};
use crate::api::{Binding, RequestPath, Route, ScaledServiceSpec, Settings, Stored, TargetRef};
use crate::names::PROFILE_ANNOTATION;
use kube::core::{Expression, SelectorExt};
use policy::internal::backlog::Profile;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Scaled {
    pub(crate) name: Name,
    pub(crate) uid: Arc<str>,
    pub(crate) deleting: bool,
    pub(crate) spec: ScaledServiceSpec,
    pub(crate) settings: Settings,
    pub(crate) binding: Option<Binding>,
    pub(crate) path: Option<RequestPath>,
    pub(crate) profile: Profile,
    selector: Vec<Expression>,
}

impl Entry for Scaled {
    type Object = Stored;

    fn new(name: Name, object: Stored, _: Option<&Scaled>) -> Scaled {
        let status = object.status.unwrap_or_default();
        let profile = object.metadata.annotations.as_ref().and_then(|all| all.get(PROFILE_ANNOTATION));
        Scaled {
            profile: profile.map(|text| Profile::parse(text)).unwrap_or_default(),
            name,
            uid: object.metadata.uid.unwrap_or_default().into(),
            deleting: object.metadata.deletion_timestamp.is_some(),
            settings: Settings::new(&object.spec),
            spec: object.spec.fields,
            selector: status.binding.as_ref().map(|binding| selector::parse(&binding.selector)).unwrap_or_default(),
            binding: status.binding,
            path: status.path,
        }
    }

    fn keys(&self) -> Vec<Key> {
        let service = self.spec.service_name().map(|name| self.service_key(name));
        service
            .into_iter()
            .chain([self.target_key(&self.spec.scale_target_ref)])
            .chain(self.held_keys())
            .chain(self.pod_key())
            .collect()
    }
}

impl Scaled {
    pub(crate) fn service_key(&self, service: &str) -> Key {
        Key::service(&self.name.namespace, service)
    }

    pub(crate) fn target_key(&self, target: &TargetRef) -> Key {
        Key::workload(&self.name.namespace, &target.kind, &target.name)
    }

    /// The Service, workload and activator port that it has taken over.
    pub(crate) fn held_keys(&self) -> impl Iterator<Item = Key> {
        let routed = self.route().map(|route| [self.service_key(&route.service), Key::new(route.activator_port)]);
        self.binding.iter().map(|binding| self.target_key(&binding.target)).chain(routed.into_iter().flatten())
    }

    /// `None` for a worker, and before the first binding.
    pub(crate) fn route(&self) -> Option<&Route> {
        self.binding.as_ref()?.route.as_ref()
    }

    /// A key that all its pods have. A label whose value is part of the
    /// workload's name is the likeliest to match few other pods.
    pub(super) fn pod_key(&self) -> Option<Key> {
        let target = &self.binding.as_ref()?.target;
        let labels = self.selector.iter().filter_map(|expression| match expression {
            Expression::Equal(key, value) => Some((key.as_str(), value.as_str())),
            _ => None,
        });
        let label = labels.max_by_key(|(_, value)| (target.name.contains(value), value.len()));
        Some(Key::label(&self.name.namespace, label))
    }

    /// Whether the pod is one of the target's. Selectors overlap in practice:
    /// canaries and migration Jobs often carry the labels of the main workload.
    pub(crate) fn owns(&self, pod: &PodInfo) -> bool {
        let Some(Binding { target, .. }) = &self.binding else { return false };
        let is_foreign = pod.workload.as_ref().is_some_and(|(kind, name)| {
            matches!(target.kind.as_str(), "Deployment" | "StatefulSet") && (kind, name) != (&target.kind, &target.name)
        });
        pod.name.namespace == self.name.namespace
            && !pod.finished
            && !is_foreign
            && self.selector.iter().all(|expression| expression.matches(&pod.labels))
    }
}
