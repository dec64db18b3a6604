//! Default mode: probes each pod on its own schedule and applies each result immediately.
//!
//! Differences from Knative's rounds:
//! - a pod is added or removed without waiting for the others;
//! - probes back off per pod, and the number in flight is bounded;
//! - a pod that turns unready is checked once, and unchanged state is not reported again;
//! - the cluster IP is used only if a ready pod is unreachable and no sidecar responds directly;
//!   pods are retried periodically, so the fallback can end;
//! - with mesh pod addressability, pods are probed even in mesh mode, because there is no other
//!   route to them.

use super::backoff::shared_step;
use super::in_flight::InFlight;
use super::{Answer, ProbeId, Settings, Subject};
use crate::backends::{Backends, Destination};
use crate::endpoints::Listed;
use crate::mesh::MeshMode;
use model::moment::Moment;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Most probes in flight per revision.
pub(super) const PROBES_MAX: usize = 64;
/// How often a pod is probed directly while the cluster IP is in use.
pub(super) const RETRY_PODS_EVERY: Duration = Duration::from_secs(5);

#[derive(Debug)]
struct Pod {
    /// Kubernetes marks the pod ready.
    ready: bool,
    /// The pod may receive requests.
    healthy: bool,
    /// When the next probe is due.
    due: Option<Moment>,
    /// The probe in flight.
    open: Option<ProbeId>,
    /// The time of the first failure since the last pass.
    failing_since: Option<Moment>,
    last: Option<Answer>,
}

#[derive(Debug, Default)]
struct ClusterIp {
    address: Option<Destination>,
    in_use: bool,
    open: Option<ProbeId>,
    /// The earliest time for the next probe.
    due: Option<Moment>,
    /// The time of the first failure since the last pass.
    failing_since: Option<Moment>,
    /// When to probe a pod directly, while the cluster IP is in use.
    try_pod: Option<Moment>,
    tries: usize,
    /// Pods whose results are awaited before switching back to direct routing.
    leaving: BTreeSet<Destination>,
}

#[derive(Debug)]
pub(super) struct PerPod {
    pub(super) settings: Settings,
    pub(super) in_flight: InFlight,
    pods: BTreeMap<Destination, Pod>,
    cluster_ip: ClusterIp,
    published: Backends,
    random: u64,
    /// Pods that the whole process is polling.
    pub(super) polled: usize,
}

impl PerPod {
    pub(super) fn new(settings: Settings, seed: u64) -> PerPod {
        PerPod {
            settings,
            in_flight: InFlight::default(),
            pods: BTreeMap::new(),
            cluster_ip: ClusterIp::default(),
            published: Backends::default(),
            random: seed,
            polled: 0,
        }
    }

    pub(super) fn set_service(&mut self, address: Option<Destination>, now: Moment) {
        if self.cluster_ip.address != address {
            self.cluster_ip.address = address;
            self.stop_cluster_ip(now);
        }
        self.settle(now);
    }

    pub(super) fn endpoints(&mut self, listed: &Listed, now: Moment) {
        let all = listed.all();
        self.pods.retain(|name, _| all.contains(name));
        self.cluster_ip.leaving.retain(|name| all.contains(name));
        let trusted = self.settings.mesh == MeshMode::Disabled;
        let probes = self.probes_pods();
        for name in all {
            let ready = listed.ready.contains(&name);
            let awaited = self.cluster_ip.leaving.contains(&name);
            let new = Pod { ready, healthy: false, due: None, open: None, failing_since: None, last: None };
            let is_new = !self.pods.contains_key(&name);
            let pod = self.pods.entry(name).or_insert(new);
            if pod.ready && !ready {
                // A probe in flight may predate the change.
                pod.open = None;
                pod.due = Some(now);
                pod.healthy &= self.settings.trust_probe && probes;
            } else if ready && (is_new || !pod.ready) {
                pod.failing_since = None;
                if trusted {
                    pod.healthy = true;
                    pod.due = None;
                    pod.open = None;
                }
            }
            pod.ready = ready;
            if !pod.healthy {
                pod.due = Some(now);
            }
            if !probes && !awaited {
                pod.due = None;
            }
        }
        if self.pods.is_empty() {
            self.stop_cluster_ip(now);
        }
        self.leave_cluster_ip(now);
        self.settle(now);
    }

    pub(super) fn end(&mut self) {
        self.in_flight.clear();
        self.pods.clear();
        self.cluster_ip = ClusterIp { address: self.cluster_ip.address.take(), ..ClusterIp::default() };
    }

    pub(super) fn check_now(&mut self, now: Moment) {
        if self.probes_pods() {
            for pod in self.pods.values_mut().filter(|pod| !pod.healthy) {
                pod.due = Some(now);
            }
        }
        self.cluster_ip.due = None;
        self.settle(now);
    }

    pub(super) fn eject(&mut self, destination: &Destination, rest: Duration, now: Moment) {
        if let Some(pod) = self.pods.get_mut(destination).filter(|pod| pod.healthy) {
            pod.healthy = false;
            pod.failing_since = None;
            pod.open = None;
            pod.due = Some(now + rest);
        } else if self.cluster_ip.in_use && self.cluster_ip.address.as_ref() == Some(destination) {
            self.stop_cluster_ip(now);
        }
        self.settle(now);
    }

    pub(super) fn wake(&mut self, now: Moment) {
        for probe in self.in_flight.expired(now) {
            self.on_result(probe, Answer::Failed, now);
        }
        if self.cluster_ip.try_pod.is_some_and(|at| at <= now) {
            self.try_pod(now);
        }
        self.settle(now);
    }

    pub(super) fn wake_at(&self) -> Option<Moment> {
        let times = self.pods.values().filter(|pod| pod.open.is_none()).filter_map(|pod| pod.due);
        // At the probe limit, the next probe waits for a result instead of a timer.
        let next_pod = if self.in_flight.len() < PROBES_MAX { times.min() } else { None };
        let cluster_ip = if self.wants_cluster_ip() { self.cluster_ip.due } else { None };
        [self.in_flight.first_deadline(), next_pod, cluster_ip, self.cluster_ip.try_pod].into_iter().flatten().min()
    }

    pub(super) fn on_result(&mut self, id: ProbeId, result: Answer, now: Moment) {
        let Some((to, subject)) = self.in_flight.take(id) else { return };
        match subject {
            Subject::Pod => self.on_pod_result(&to, id, result, now),
            Subject::ClusterIp if self.cluster_ip.open == Some(id) => self.on_cluster_ip_result(result, now),
            Subject::ClusterIp => {}
        }
        self.settle(now);
    }

    /// The healthy backends, if they changed since the last call.
    pub(super) fn update(&mut self) -> Option<Backends> {
        // Detects the common case, no change, without allocating.
        if let (Backends::Pods(published), false) = (&self.published, self.cluster_ip.in_use)
            && published.iter().eq(self.pods.iter().filter(|(_, pod)| pod.healthy).map(|(name, _)| name))
        {
            return None;
        }
        let backends = match &self.cluster_ip.address {
            Some(address) if self.cluster_ip.in_use => {
                let ready = self.pods.iter().filter(|(_, pod)| pod.ready).map(|(name, _)| name.clone()).collect();
                Backends::ClusterIp { address: address.clone(), ready }
            }
            _ => Backends::Pods(self.healthy()),
        };
        if backends == self.published {
            return None;
        }
        self.published = backends.clone();
        Some(backends)
    }

    pub(super) fn healthy(&self) -> BTreeSet<Destination> {
        if self.cluster_ip.in_use {
            return BTreeSet::new();
        }
        self.pods.iter().filter(|(_, pod)| pod.healthy).map(|(name, _)| name.clone()).collect()
    }

    pub(super) fn by_cluster_ip(&self) -> bool {
        self.cluster_ip.in_use
    }

    fn on_pod_result(&mut self, name: &Destination, id: ProbeId, result: Answer, now: Moment) {
        let by_cluster_ip = self.cluster_ip.in_use;
        let trust_probe = self.settings.trust_probe;
        let Some(pod) = self.pods.get_mut(name).filter(|pod| pod.open == Some(id)) else { return };
        pod.open = None;
        pod.due = None;
        pod.last = Some(result);
        pod.healthy = result == Answer::Passed && (pod.ready || trust_probe);
        pod.failing_since = if pod.healthy { None } else { pod.failing_since.or(Some(now)) };
        if by_cluster_ip {
            let awaited = self.cluster_ip.leaving.remove(name);
            if pod.healthy && !awaited && self.cluster_ip.leaving.is_empty() {
                self.probe_remaining_pods(now);
            }
            self.leave_cluster_ip(now);
        } else if !pod.healthy {
            let failing_since = pod.failing_since;
            let mut again = now + self.pause(failing_since, now);
            if result == Answer::Odd {
                // No sidecar responds this strategy, so each probe costs an app a request.
                again = again.max(now + crate::probe::backoff(now.since(failing_since.unwrap_or(now))));
            }
            if let Some(pod) = self.pods.get_mut(name) {
                pod.due = Some(again);
            }
        }
    }

    fn on_cluster_ip_result(&mut self, result: Answer, now: Moment) {
        self.cluster_ip.open = None;
        if result != Answer::Passed {
            self.cluster_ip.failing_since = self.cluster_ip.failing_since.or(Some(now));
            self.cluster_ip.due = Some(now + self.pause(self.cluster_ip.failing_since, now));
            return;
        }
        // A pod may have passed meanwhile, and direct routing is preferred.
        if !self.wants_cluster_ip() {
            return;
        }
        self.cluster_ip.in_use = true;
        self.cluster_ip.failing_since = None;
        self.cluster_ip.try_pod = self.may_probe_pods().then(|| now + RETRY_PODS_EVERY);
        for pod in self.pods.values_mut() {
            pod.healthy = false;
            pod.due = None;
        }
    }

    /// Probes one ready pod, in rotation, while the cluster IP is in use.
    fn try_pod(&mut self, now: Moment) {
        self.cluster_ip.try_pod = Some(now + RETRY_PODS_EVERY);
        let ready = self.pods.values().filter(|pod| pod.ready).count();
        let turn = self.cluster_ip.tries % ready.max(1);
        self.cluster_ip.tries = turn + 1;
        if let Some(pod) = self.pods.values_mut().filter(|pod| pod.ready).nth(turn) {
            pod.due = Some(now);
        }
    }

    /// Probes the remaining ready pods once one has been reached directly.
    fn probe_remaining_pods(&mut self, now: Moment) {
        for (name, pod) in self.pods.iter_mut().filter(|(_, pod)| pod.ready && !pod.healthy) {
            pod.due = Some(now);
            self.cluster_ip.leaving.insert(name.clone());
        }
    }

    /// Returns to direct routing once a pod has passed and all awaited results are in.
    fn leave_cluster_ip(&mut self, now: Moment) {
        let reached = self.pods.values().any(|pod| pod.healthy);
        if self.cluster_ip.in_use && reached && self.cluster_ip.leaving.is_empty() {
            self.stop_cluster_ip(now);
        }
    }

    fn stop_cluster_ip(&mut self, now: Moment) {
        self.cluster_ip = ClusterIp { address: self.cluster_ip.address.take(), ..ClusterIp::default() };
        if self.may_probe_pods() {
            for pod in self.pods.values_mut().filter(|pod| !pod.healthy) {
                // Results from before the switch are stale.
                pod.due = Some(now);
                pod.last = None;
            }
        }
    }

    /// The number of pods with a probe in flight or scheduled.
    pub(super) fn missing(&self) -> usize {
        self.pods.values().filter(|pod| pod.open.is_some() || pod.due.is_some()).count()
    }

    /// Starts the probes that are due.
    fn settle(&mut self, now: Moment) {
        let mut due: Vec<(Moment, Destination)> = self
            .pods
            .iter()
            .filter(|(_, pod)| pod.open.is_none())
            .filter_map(|(name, pod)| Some((pod.due.filter(|&at| at <= now)?, name.clone())))
            .collect();
        // Most overdue first, so that dead pods do not starve the others.
        due.sort();
        for (_, name) in due.into_iter().take(PROBES_MAX.saturating_sub(self.in_flight.len())) {
            let id = self.in_flight.start(name.clone(), Subject::Pod);
            if let Some(pod) = self.pods.get_mut(&name) {
                pod.open = Some(id);
            }
        }
        let time = self.cluster_ip.due.is_none_or(|at| at <= now);
        if time
            && self.cluster_ip.open.is_none()
            && self.wants_cluster_ip()
            && let Some(address) = self.cluster_ip.address.clone()
        {
            self.cluster_ip.open = Some(self.in_flight.start(address, Subject::ClusterIp));
            self.cluster_ip.due = None;
        }
    }

    /// Whether the mesh settings allow direct probes.
    fn may_probe_pods(&self) -> bool {
        self.settings.mesh != MeshMode::Enabled || self.settings.passthrough
    }

    /// Whether every pod is currently probed directly.
    fn probes_pods(&self) -> bool {
        self.may_probe_pods() && !self.cluster_ip.in_use
    }

    fn wants_cluster_ip(&self) -> bool {
        let ip = &self.cluster_ip;
        if ip.in_use || ip.address.is_none() || self.settings.passthrough || self.pods.is_empty() {
            return false;
        }
        match self.settings.mesh {
            MeshMode::Enabled => true,
            MeshMode::Disabled => false,
            MeshMode::Auto => {
                let direct = |pod: &Pod| matches!(pod.last, Some(Answer::Passed | Answer::Unready | Answer::Odd));
                // Every ready pod has a result.
                let ready = || self.pods.values().filter(|pod| pod.ready);
                self.pods.values().all(|pod| !pod.healthy && !direct(pod))
                    && ready().count() > 0
                    && ready().all(|pod| pod.last.is_some())
            }
        }
    }

    /// The delay before the next probe, with up to 25 % jitter to desynchronize activators.
    fn pause(&mut self, failing_since: Option<Moment>, now: Moment) -> Duration {
        let polled = self.polled.max(self.missing());
        let step = shared_step(now.since(failing_since.unwrap_or(now)), polled, self.settings.every);
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let quarter = step / 4;
        step - quarter.mul_f64((self.random >> 40) as f64 / f64::from(1 << 24))
    }
}
