//! Which pods belong to a workload.

use super::pod::PodInfo;
use kube::core::{Expression, SelectorExt};
use kube_api::cache::Key;
use kube_api::name::Name;
use kube_api::resource::Labels;
use kube_api::resource::spec::TargetRef;
use kube_api::selector;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq)]
pub struct PodFilter {
    namespace: Arc<str>,
    target: TargetRef,
    selector: Vec<Expression>,
}

impl PodFilter {
    /// `selector` is that of the workload's scale.
    pub fn new(beside: &Name, target: &TargetRef, selector: &str) -> PodFilter {
        PodFilter { namespace: beside.namespace.clone(), target: target.clone(), selector: selector::parse(selector) }
    }

    /// The labels that the selector fixes.
    pub fn match_labels(&self) -> Labels {
        let pairs = self.selector.iter().filter_map(|expression| match expression {
            Expression::Equal(key, value) => Some((key.clone(), value.clone())),
            _ => None,
        });
        pairs.collect()
    }

    /// A key that all the pods have.
    pub(super) fn key(&self) -> Key {
        Key::label(&self.namespace, selector::rarest(&self.match_labels(), &self.target.name))
    }

    /// Selectors overlap in practice: canaries, Jobs and test pods often carry the labels of the main workload.
    pub(super) fn matches(&self, pod: &PodInfo) -> bool {
        let target = &self.target;
        let is_foreign = pod
            .workload
            .as_ref()
            .is_some_and(|(kind, name)| target.is_named_by_pods() && (kind, name) != (&target.kind, &target.name));
        pod.name.namespace == self.namespace
            && !pod.finished
            && !pod.runs_once
            && !is_foreign
            && self.selector.iter().all(|expression| expression.matches(&pod.labels))
    }
}
