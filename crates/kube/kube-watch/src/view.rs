//! From a ScaledService and its pods to a revision's view. No I/O.

use crate::cluster::pod::PodInfo;
use crate::cluster::scaled::Scaled;
use crate::doze::Dozing;
use crate::signals::usage::moment;
use k8s_openapi::jiff::Timestamp;
use kube_api::resource;
use kube_api::resource::condition::{ConditionStatus, Reason};
use kube_api::resource::spec::ForwardedFor;
use kube_api::resource::status::{RequestPath, Route};
use model::doze::Doze;
use model::duration;
use model::moment::Moment;
use model::service::{
    AdditionalPort, Dependency, Network, OwnPort, Path, Pod, PodState, ServiceView, StartFailure, StartFailureKind,
};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

/// The address of a pod that must get neither requests nor probes.
pub const NO_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// No pod can have this name.
const MISSING_POD: &str = "(replacement)";

/// Why a service that has pods has no ready one.
#[derive(Debug, PartialEq, Eq)]
pub enum Stall {
    /// Held requests are rejected.
    Failed(StartFailureKind, String),
    /// Held requests keep waiting, since a node may be booting.
    Unschedulable(String),
}

/// `None` while any pod may still become ready by itself.
pub fn stall(pods: &[Arc<PodInfo>], start_timeout: Duration, is_sidecar_proven: bool, now: Timestamp) -> Option<Stall> {
    let of_pod = |pod: &Arc<PodInfo>| {
        // Adding the timeout to the start time would panic for one near the end of the range.
        let age = pod.started.and_then(|started| Duration::try_from(now.duration_since(started)).ok());
        let overdue = age > Some(start_timeout);
        // Such a pod is about to be replaced by one without a sidecar.
        let is_suspect = pod.sidecar.as_ref().is_some_and(|sidecar| sidecar.is_suspect(is_sidecar_proven));
        if let Some(message) = &pod.unschedulable {
            Some(Stall::Unschedulable(format!("pod {} is unschedulable, requests wait: {message}", pod.name.name)))
        } else if !pod.ready
            && !is_suspect
            && let Some(failure) = &pod.failure
        {
            Some(Stall::Failed(StartFailureKind::StartFailed, failure.clone()))
        } else {
            let text = || format!("no pod became ready within {}", duration::text(start_timeout));
            (overdue && !pod.was_ready).then(|| Stall::Failed(StartFailureKind::StartTimeout, text()))
        }
    };
    let stalls: Vec<Stall> = pods.iter().filter(|pod| !pod.terminating).map(of_pod).collect::<Option<_>>()?;
    stalls.into_iter().min_by_key(|stall| matches!(stall, Stall::Unschedulable(_)))
}

/// What `why` and the dashboard show of a service that does not serve.
pub(crate) fn diagnosis(
    scaled: &Scaled,
    pods: &[Arc<PodInfo>],
    stall: Option<Stall>,
) -> Option<(StartFailureKind, String)> {
    match stall {
        _ if scaled.is_paused_at_zero(pods) => {
            let text = if scaled.status.stopped { "somebody has scaled it to zero" } else { "the service is paused" };
            Some((StartFailureKind::StartFailed, text.to_owned()))
        }
        Some(Stall::Failed(kind, text)) => Some((kind, text)),
        Some(Stall::Unschedulable(text)) => Some((StartFailureKind::StartTimeout, text)),
        None => scaled.failure.as_ref().map(|failure| (StartFailureKind::StartFailed, failure.message.clone())),
    }
}

/// Why an activator rejects held requests. Callers read the text, so it leaves out the API server's messages.
pub(crate) fn rejection(
    scaled: &Scaled,
    pods: &[Arc<PodInfo>],
    stall: Option<Stall>,
) -> Option<(StartFailureKind, String)> {
    if let Some(Stall::Failed(kind, text)) = stall {
        return Some((kind, text));
    }
    let is_final = scaled.failure.as_ref().is_some_and(|condition| {
        condition.reason == Reason::ReplicaFailure && condition.status == ConditionStatus::False
    });
    (is_final && pods.iter().all(|pod| pod.terminating)).then(|| {
        (StartFailureKind::StartFailed, "no pod can be created; the ScaledService's status says why".to_owned())
    })
}

/// What a view is made from.
pub struct Inputs<'a> {
    pub scaled: &'a Scaled,
    /// Oldest first.
    pub pods: &'a [Arc<PodInfo>],
    pub activators: &'a [Arc<PodInfo>],
    /// The address from which a pod has announced its readiness.
    pub announced: &'a dyn Fn(&PodInfo) -> Option<IpAddr>,
    pub start_failure: Option<(StartFailureKind, String)>,
    pub paused: bool,
    pub needs: Arc<[Dependency]>,
    pub held_by: Option<Arc<str>>,
    /// The reader probes pods, as an activator does.
    pub probes: bool,
}

impl Inputs<'_> {
    pub fn view(&self, previous: Option<&ServiceView>, now: Moment) -> ServiceView {
        let mut spec = self.scaled.settings.revision.clone();
        // A new autoscaler has no stats yet. An initial scale makes it keep the
        // pods that it finds for a whole window, and not take them for idle.
        let running = i32::from(self.pods.iter().any(|pod| !pod.terminating));
        spec.scale.initial_scale = previous.map_or(running, |previous| previous.spec.scale.initial_scale);
        let route = self.scaled.route();
        spec.protocol = route.and_then(|route| resource::protocol(&route.port));
        let is_worker = route.is_none();
        let path = if is_worker || self.scaled.status.path == Some(RequestPath::Activator) {
            Path::Activator
        } else {
            Path::Direct
        };
        let known = previous.and_then(|previous| previous.start_failure.as_ref());
        let start_failure =
            self.start_failure.as_ref().map(|(kind, text)| StartFailure::after(known, *kind, text.as_str(), now));
        let activators = self.activators.iter().filter_map(|pod| Some(pod.ips.first()?.to_string().into())).collect();
        ServiceView {
            spec: previous.map(|view| view.spec.clone()).filter(|old| **old == spec).unwrap_or_else(|| Arc::new(spec)),
            pods: self.pods.iter().map(|pod| self.pod(pod, previous, now)).chain(self.missing(previous, now)).collect(),
            path,
            path_since: previous.filter(|previous| previous.path == path).map_or(now, |previous| previous.path_since),
            start_failure,
            failed_start: self.scaled.failed_start.clone().filter(|_| !self.probes),
            over_limit: 0,
            profile: self.scaled.profile,
            network: Network { activators, ..Network::default() },
            port: Some(OwnPort { uid: self.scaled.uid.clone(), number: route.map_or(0, |route| route.activator_port) }),
            additional_ports: self.additional_ports(),
            passes_forwarded_for: self.scaled.settings.forwarded_for == ForwardedFor::Pass,
            paused: self.paused,
            needs: self.needs.clone(),
            // A deletion restores the replicas, and waits for a ready pod.
            is_kept_awake: self.scaled.status.kept_awake
                || self.scaled.deleting
                || self.held_by.is_some() && !self.paused,
            held_by: self.held_by.clone(),
            advice: if self.probes { Vec::new() } else { self.advice() },
        }
    }

    fn advice(&self) -> Vec<String> {
        self.scaled.why_awake.iter().cloned().chain(self.scaled.how_to_add_pods()).collect()
    }

    /// Stands for a pod that is gone and that the workload has yet to create again. A moment without any would end a doze.
    fn missing(&self, previous: Option<&ServiceView>, now: Moment) -> Option<Pod> {
        if self.probes || !self.scaled.keeps_a_pod || self.pods.iter().any(|pod| !pod.terminating && !pod.node_is_down)
        {
            return None;
        }
        let last = previous?.pods.iter().find(|pod| !pod.is_leaving())?;
        let since = if *last.name == *MISSING_POD { last.since } else { now };
        Some(Pod::new(MISSING_POD.into(), NO_ADDRESS, PodState::Starting, since))
    }

    fn additional_ports(&self) -> Vec<AdditionalPort> {
        let port = |Route { port, activator_port, .. }: &Route| {
            let target = |pod: &Arc<PodInfo>| Some((pod.name.name.clone(), pod.app_port(&port.target_port)?));
            let targets = self.pods.iter().filter_map(target).collect();
            AdditionalPort { number: *activator_port, protocol: resource::protocol(port), targets }
        };
        let mut ports: Vec<_> = self.scaled.other_ports().map(port).collect();
        ports.sort_by_key(|port| port.number);
        ports.dedup_by_key(|port| port.number);
        ports
    }

    fn pod(&self, pod: &PodInfo, previous: Option<&ServiceView>, now: Moment) -> Pod {
        let route = self.scaled.route();
        let fitting = route.and_then(|route| pod.sidecar_for(&route.port.target_port));
        let early = fitting.is_some() && pod.may_serve_early();
        let announced = (self.announced)(pod).filter(|ip| early && (pod.ips.is_empty() || pod.ips.contains(ip)));
        let ip = pod.ips.first().copied().or(announced);
        let uses_sidecar = !self.scaled.bypasses_sidecar();
        let sidecar = if uses_sidecar { fitting } else { None };
        let port = route.and_then(|Route { port, .. }| {
            if uses_sidecar { pod.serving_port(&port.target_port) } else { pod.app_port(&port.target_port) }
        });
        let address = ip.zip(port).map(SocketAddr::from);
        let (state, address) = match address {
            _ if pod.terminating => (PodState::Terminating, address.unwrap_or(NO_ADDRESS)),
            Some(address) if self.probes && self.scaled.stops_undrained(pod) => (PodState::Terminating, address),
            // The node may be cut off from the API server alone.
            Some(address) if pod.node_is_down && self.probes => (PodState::Starting, address),
            _ if pod.node_is_down => (PodState::Terminating, address.unwrap_or(NO_ADDRESS)),
            _ if route.is_none() && pod.ready => (PodState::Ready, NO_ADDRESS),
            Some(address) if pod.ready || announced.is_some() => (PodState::Ready, address),
            // Activators probe a starting pod that has an address.
            Some(address) if early => (PodState::Starting, address),
            _ => (PodState::Starting, NO_ADDRESS),
        };
        let name = pod.name.name.clone();
        let same = previous.and_then(|view| view.pods.iter().find(|known| known.name == name && known.state == state));
        let since = same.map_or(now, |known| known.since);
        let secret = sidecar.and_then(|sidecar| sidecar.secret.clone());
        // To an activator a dozing pod is like any other.
        let dozing = if self.probes { None } else { pod.dozing() };
        let doze = dozing.map(|Dozing { record, .. }| {
            Arc::new(Doze { since: moment(record.since.0), memory: record.memory, problems: record.problems.clone() })
        });
        // A sidecar says in its probes whether it still serves. An app without one gets SIGTERM at once, unless its own
        // hook delays that.
        let may_still_run = sidecar.is_some() || (pod.sidecar.is_none() && pod.has_pre_stop_hook);
        let is_last_resort = self.probes && pod.terminating && pod.ready && may_still_run;
        Pod {
            has_sidecar: Some(sidecar.is_some()),
            secret,
            doze,
            is_last_resort,
            ..Pod::new(name, address, state, since)
        }
    }
}

#[cfg(test)]
mod tests;
