//! What a ScaledService's dependencies mean for the start of its first pod.

use crate::cluster::Cluster;
use crate::cluster::pod::PodInfo;
use crate::cluster::scaled::Scaled;
use crate::view;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube_api::name::Name;
use model::service::StartFailureKind;
use policy::scaling::needs::start::{self, Progress};
use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// How long a ready pod may take to be reachable through its Service and DNS.
const NAME_DELAY: SignedDuration = SignedDuration::from_secs(5);

#[derive(Clone, Debug, Default)]
pub struct Startup {
    /// The dependencies that it waits for.
    pub waiting_for: Vec<Arc<str>>,
    /// Why it has no ready pod, in words that name its dependencies. Callers may read them.
    pub failure: Option<(StartFailureKind, String)>,
    /// A dependency has a starting pod, which may time out without any event.
    pub(crate) may_expire: bool,
    /// A dependency has no ready pod.
    pub lacks_dependency: bool,
    /// When the last of the dependencies became ready.
    pub(crate) complete_since: Option<Timestamp>,
    /// Why its next wake-up will fail: something that it waits for has a template that does not start.
    pub broken_dependency: Option<String>,
}

impl Startup {
    /// `is_removed` tells the pods of a service that are about to terminate, although the cache does not show it yet.
    pub fn of(
        cluster: &Cluster,
        scaled: &Scaled,
        pods: &[Arc<PodInfo>],
        is_removed: impl Fn(&Name, &PodInfo) -> bool,
    ) -> Startup {
        let links = cluster.links(&scaled.name);
        if links.needs.is_empty() {
            return Startup::default();
        }
        // Both walks below visit the same dependencies, so each one's progress is computed once.
        let visited = RefCell::new(HashMap::new());
        let find = |name: &Name| {
            let mut visited = visited.borrow_mut();
            visited.entry(name.clone()).or_insert_with(|| dependency_progress(cluster, name, &is_removed)).clone()
        };
        let dependencies = links.needs.iter().filter_map(|need| adopted(cluster, &need.revision));
        let ready_times: Option<Vec<_>> = dependencies.map(|dependency| ready_since(cluster, &dependency)).collect();
        let own = progress(cluster, scaled, pods);
        let is_paused = scaled.is_paused_at_zero(pods);
        let waiting_for = start::waiting_for(&own, find);
        let failure = if is_paused { None } else { start::failure(&own, find) };
        Startup {
            waiting_for,
            failure,
            may_expire: visited.take().values().flatten().any(|progress| progress.has_started && !progress.is_ready),
            lacks_dependency: ready_times.is_none(),
            complete_since: ready_times.into_iter().flatten().max(),
            broken_dependency: broken_dependency(cluster, &scaled.name),
        }
    }

    /// Whether the pod's last exit may be for want of a dependency.
    pub fn explains_crash(&self, pod: &PodInfo) -> bool {
        let is_early = |(exit, complete): (Timestamp, Timestamp)| exit.duration_since(complete) < NAME_DELAY;
        self.lacks_dependency || pod.exited.zip(self.complete_since).is_some_and(is_early)
    }

    /// Whether the replicas must stay at zero for now.
    pub fn is_held(&self) -> bool {
        !self.waiting_for.is_empty()
    }
}

fn adopted(cluster: &Cluster, name: &Name) -> Option<Arc<Scaled>> {
    cluster.scaled.get(name).filter(|scaled| scaled.status.binding.is_some())
}

/// `None` without a ready pod.
fn ready_since(cluster: &Cluster, scaled: &Scaled) -> Option<Timestamp> {
    let pods = cluster.pods_of(scaled);
    pods.iter().filter(|pod| pod.is_serving()).map(|pod| pod.resources.ready_since().unwrap_or_default()).min()
}

fn broken_dependency(cluster: &Cluster, name: &Name) -> Option<String> {
    let mut seen = HashSet::new();
    let mut dependants = vec![name.clone()];
    while let Some(dependant) = dependants.pop() {
        let links = cluster.links(&dependant);
        let awaited = links.needs.iter().filter(|need| need.is_awaited && seen.insert(need.revision.clone()));
        for dependency in awaited.filter_map(|need| adopted(cluster, &need.revision)) {
            if let Some(failure) = dependency.status.template.as_ref().and_then(|tried| tried.failure.as_ref()) {
                return Some(format!("it needs {}, which cannot start: {failure}", dependency.name.name));
            }
            dependants.push(dependency.name.clone());
        }
    }
    None
}

fn dependency_progress(
    cluster: &Cluster,
    name: &Name,
    is_removed: impl Fn(&Name, &PodInfo) -> bool,
) -> Option<Progress> {
    let dependency = adopted(cluster, name)?;
    let mut pods = cluster.pods_of(&dependency);
    pods.retain(|pod| !is_removed(name, pod));
    Some(progress(cluster, &dependency, &pods))
}

fn progress(cluster: &Cluster, scaled: &Scaled, pods: &[Arc<PodInfo>]) -> Progress {
    let stall = scaled.stall(pods, Timestamp::now());
    let paused = scaled.is_paused_at_zero(pods).then(|| (StartFailureKind::StartFailed, "it is paused".to_owned()));
    Progress {
        name: scaled.name.name.clone(),
        needs: cluster.links(&scaled.name).needs.clone(),
        has_started: pods.iter().any(|pod| !pod.terminating),
        is_ready: pods.iter().any(|pod| pod.is_serving()),
        failure: paused.or_else(|| view::rejection(scaled, pods, stall)),
    }
}
