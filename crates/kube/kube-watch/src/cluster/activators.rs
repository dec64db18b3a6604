//! Which activators take requests, and when one may stop.

use super::Cluster;
use super::pod::PodInfo;
use super::scaled::Scaled;
use kube_api::name::Name;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How far the watch may be behind the kubelet's TERM.
const WATCH_LAG_MAX: Duration = Duration::from_secs(5);
/// How long an activator waits for a leader to unlist it. The chart's grace period includes it.
const UNLISTED_WAIT_MAX: Duration = Duration::from_secs(300);

/// The activators that slices may list.
#[derive(Clone, Debug, Default)]
pub struct Activators {
    /// They get new connections.
    pub ready: Vec<Arc<PodInfo>>,
    /// They are terminating, and serve the connections that they have.
    pub departing: Vec<Arc<PodInfo>>,
}

/// Other changes of their pods must not cause work for every service.
impl PartialEq for Activators {
    fn eq(&self, other: &Activators) -> bool {
        let same = |one: &[Arc<PodInfo>], other: &[Arc<PodInfo>]| {
            let key = |pod: &Arc<PodInfo>| (pod.uid.clone(), pod.ips.clone(), pod.is_serving());
            one.iter().map(key).eq(other.iter().map(key))
        };
        same(&self.ready, &other.ready) && same(&self.departing, &other.departing)
    }
}

impl Activators {
    /// With none serving, those that are terminating or restarting still hold
    /// connections, which is better than an empty Service.
    pub fn of(pods: &[Arc<PodInfo>]) -> Activators {
        let choices: [fn(&PodInfo) -> bool; 4] = [
            PodInfo::is_serving,
            |pod| pod.ready && !pod.is_out_of_service() && !pod.unlisted,
            |pod| pod.was_ready && !pod.is_out_of_service(),
            |pod| pod.was_ready,
        ];
        let choice = choices.into_iter().find(|choice| pods.iter().any(|pod| choice(pod)));
        let (ready, mut departing): (_, Vec<_>) =
            pods.iter().cloned().partition(|pod| choice.is_some_and(|choice| choice(pod)));
        departing.retain(|pod| pod.terminating && pod.ready && !pod.is_out_of_service());
        Activators { ready, departing }
    }

    /// Those of a service. There are never more than its concurrency limit,
    /// so that they can divide the limit of a pod without a sidecar.
    pub fn of_service(&self, scaled: &Scaled) -> Vec<Arc<PodInfo>> {
        let limit = scaled.settings.revision.container_concurrency as usize;
        let chosen = policy::sharding::subset::choose(self.ready.iter().map(|pod| &*pod.name.name), &scaled.uid, limit);
        self.ready.iter().filter(|pod| chosen.contains(&*pod.name.name)).cloned().collect()
    }

    pub fn all(&self) -> impl Iterator<Item = &Arc<PodInfo>> {
        self.ready.iter().chain(&self.departing)
    }
}

/// After TERM, waits until the leader has taken this activator out of all slices. Returns
/// false if there is nothing to wait for, as when only its container is restarted.
pub async fn await_unlisted(cluster: Arc<Cluster>, pod: String) -> bool {
    let name = Name::new(cluster.namespace.as_str(), pod);
    let mut changes = cluster.own_objects.subscribe();
    let is = |state: fn(&PodInfo) -> bool| cluster.pods.get(&name).is_some_and(|pod| state(&pod));
    let is_routed = |name: &Name| cluster.scaled.get(name).is_some_and(|scaled| scaled.route().is_some());
    // After an uninstall there is no leader.
    if !(is(|pod| pod.has_gate && pod.was_ready) && cluster.scaled.names().iter().any(is_routed)) {
        return false;
    }
    if timeout(WATCH_LAG_MAX, changes.wait_for(|()| is(|pod| pod.terminating))).await.is_err() {
        return false;
    }
    if timeout(UNLISTED_WAIT_MAX, changes.wait_for(|()| !is(|pod| !pod.unlisted))).await.is_err() {
        tracing::warn!("no leader has confirmed that the EndpointSlices are rewritten; draining anyway");
    }
    true
}
