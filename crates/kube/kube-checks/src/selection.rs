//! Which of a workload's pods its Service selects. No I/O.

use crate::objects::ServiceInfo;
use kube_api::resource::Labels;
use kube_api::selector::selects;
use kube_api::workload::WorkloadInfo;
use kube_watch::cluster::pod::PodInfo;
use kube_watch::cluster::scaled::Scaled;
use std::sync::Arc;

/// Labels that a StatefulSet gives to each pod, which end in its ordinal.
const ORDINAL_LABELS: [&str; 2] = ["statefulset.kubernetes.io/pod-name", "apps.kubernetes.io/pod-index"];

/// Which of a workload's pods a Service's selector picks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selection {
    All,
    /// One pod of a StatefulSet, which needs this many replicas.
    Ordinal(i64),
    /// Those with a label that the template lacks, so that new pods may never get it.
    Labelled,
    /// It contradicts the template, and picks none of the pods.
    None,
}

impl Selection {
    /// `labels` are those that every new pod has.
    pub(crate) fn of(selector: &Labels, labels: &Labels, pods: &[Arc<PodInfo>]) -> Selection {
        let further: Vec<_> = selector.iter().filter(|(key, value)| labels.get(*key) != Some(value)).collect();
        let ordinal = |value: &str| value.rsplit('-').next()?.parse::<u32>().ok();
        match further[..] {
            [] => Selection::All,
            [(key, value)] if ORDINAL_LABELS.contains(&key.as_str()) => {
                ordinal(value).map_or(Selection::None, |ordinal| Selection::Ordinal(i64::from(ordinal) + 1))
            }
            _ if pods.iter().any(|pod| !pod.terminating && selects(selector, &pod.labels)) => Selection::Labelled,
            _ if further.iter().any(|(key, _)| labels.contains_key(*key)) => Selection::None,
            _ => Selection::Labelled,
        }
    }

    /// For the main Service of a binding. `workload` is `None` for a kind that is not watched.
    pub(crate) fn of_bound(
        scaled: &Scaled,
        service: &ServiceInfo,
        workload: Option<&WorkloadInfo>,
        pods: &[Arc<PodInfo>],
    ) -> Selection {
        let Some(selector) = &service.meant_selector else { return Selection::All };
        // Argo Rollouts cannot keep the selector of an adopted Service current.
        if service.is_of_argo_rollouts {
            return Selection::All;
        }
        match workload {
            Some(workload) => Selection::of(selector, &workload.labels, pods),
            // Without the template, the pods show which labels it has.
            None if pods.iter().all(|pod| pod.terminating || service.selects(&pod.labels)) => Selection::All,
            None => Selection::of(selector, &scaled.match_labels(), pods),
        }
    }
}
