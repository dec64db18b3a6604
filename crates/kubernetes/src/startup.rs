//! What a ScaledService's dependencies mean for the start of its first pod.

use crate::cluster::pod::PodInfo;
use crate::cluster::scaled::Scaled;
use crate::cluster::{Cluster, Name};
use crate::view;
use k8s_openapi::jiff::Timestamp;
use policy::internal::needs::start::{self, Progress};
use policy::world::TroubleKind;
use std::cell::Cell;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub(crate) struct Startup {
    /// The dependencies that it waits for.
    pub(crate) waiting_for: Vec<Arc<str>>,
    /// A worker that others need is usually a database, whose files the old pod must have let go of first.
    pub(crate) old_pod: Option<Name>,
    /// Why it has no ready pod, in words that name its dependencies. Callers may read them.
    pub(crate) failure: Option<(TroubleKind, String)>,
    /// A dependency has a starting pod, which may time out without any event.
    pub(crate) may_expire: bool,
}

impl Startup {
    /// `is_removed` tells the pods of a service that are about to terminate, although the cache does not show it yet.
    pub(crate) fn of(
        cluster: &Cluster,
        scaled: &Scaled,
        pods: &[Arc<PodInfo>],
        is_removed: impl Fn(&Name, &PodInfo) -> bool,
    ) -> Startup {
        let links = cluster.links(&scaled.name);
        let has_no_spare = links.is_dependency && scaled.route().is_none();
        let is_leaving = |pod: &PodInfo| pod.terminating || is_removed(&scaled.name, pod);
        let old_pod = pods.iter().find(|pod| has_no_spare && is_leaving(pod) && !pod.node_is_down);
        let old_pod = old_pod.map(|pod| pod.name.clone());
        if links.needs.is_empty() {
            return Startup { old_pod, ..Startup::default() };
        }
        let may_expire = Cell::new(false);
        let find = |name: &Name| {
            let dependency = cluster.scaled.get(name).filter(|it| it.status.binding.is_some())?;
            let mut pods = cluster.pods_of(&dependency);
            pods.retain(|pod| !is_removed(name, pod));
            let progress = progress(cluster, &dependency, &pods);
            may_expire.set(may_expire.get() || (progress.has_started && !progress.is_ready));
            Some(progress)
        };
        let own = progress(cluster, scaled, pods);
        let is_paused = scaled.is_paused_at_zero(pods);
        Startup {
            waiting_for: start::waiting_for(&own, find),
            old_pod,
            failure: if is_paused { None } else { start::failure(&own, find) },
            may_expire: may_expire.get(),
        }
    }

    /// Whether the replicas must stay at zero for now.
    pub(crate) fn is_held(&self) -> bool {
        !self.waiting_for.is_empty() || self.old_pod.is_some()
    }
}

fn progress(cluster: &Cluster, scaled: &Scaled, pods: &[Arc<PodInfo>]) -> Progress {
    let stall = view::stall(pods, scaled.settings.revision.bounds.progress_deadline, Timestamp::now());
    let paused = scaled.is_paused_at_zero(pods).then(|| (TroubleKind::StartFailed, "it is paused".to_owned()));
    Progress {
        name: scaled.name.name.clone(),
        needs: cluster.links(&scaled.name).needs.clone(),
        has_started: pods.iter().any(|pod| !pod.terminating),
        is_ready: pods.iter().any(|pod| pod.is_serving()),
        failure: paused.or_else(|| view::rejection(scaled, pods, stall)),
    }
}
