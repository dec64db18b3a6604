//! What keeps a ScaledService awake, although it has no demand of its own and the autoscaler knows of no dependant.

use crate::cluster::Cluster;
use crate::cluster::pod::PodInfo;
use crate::cluster::scaled::Scaled;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube_api::cache::Key;
use kube_api::name::Name;
use std::sync::Arc;

/// A failed pod still holds for this long. A Job's next three attempts come after 10, 20 and 40 s, and each would
/// otherwise find its database asleep again.
const AFTER_FAILURE: SignedDuration = SignedDuration::from_secs(60);

#[derive(Debug, PartialEq, Eq)]
pub struct Hold {
    /// Completes "needed by".
    pub by: Arc<str>,
    /// It ends without any event.
    pub(crate) may_expire: bool,
}

/// `is_scaled` tells the ScaledServices whose needs the autoscaler follows itself.
pub fn of(cluster: &Cluster, scaled: &Scaled, is_scaled: impl Fn(&Name) -> bool, now: Timestamp) -> Option<Hold> {
    let links = cluster.links(&scaled.name);
    let unscaled = links.dependants.iter().filter(|name| !is_scaled(name));
    if let Some(dependant) = unscaled.filter_map(|name| cluster.scaled.get(name)).find(|scaled| runs(cluster, scaled)) {
        return Some(Hold { by: dependant.name.name.clone(), may_expire: false });
    }
    let pods = cluster.pods.find(Key::needing(&scaled.name.namespace, &scaled.name.name));
    if let Some(pod) = pods.iter().find(|pod| !scaled.owns(pod) && is_holding(pod, now)) {
        return Some(Hold { by: format!("pod {}", pod.name.name).into(), may_expire: pod.finished });
    }
    if scaled.awake_until > Some(now) {
        return Some(Hold { by: "`zeroscale wake`".into(), may_expire: true });
    }
    Some(Hold { by: scaled.status.awake_for.as_deref()?.into(), may_expire: false })
}

/// The status covers the moments between two pods, and workloads whose pods do not name them.
fn runs(cluster: &Cluster, dependant: &Scaled) -> bool {
    let target = Some(dependant.target_key(&dependant.spec.scale_target_ref));
    let pods = || cluster.pods.find(Key::label(&dependant.name.namespace, None));
    dependant.status.kept_awake || pods().iter().any(|pod| !pod.finished && pod.workload_key() == target)
}

fn is_holding(pod: &PodInfo, now: Timestamp) -> bool {
    let has_just_failed = pod.has_failed && pod.exited.is_some_and(|exit| now.duration_since(exit) < AFTER_FAILURE);
    !pod.finished || has_just_failed
}
