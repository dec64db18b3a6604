//! Default mode: probes each pod on its own schedule and applies each result immediately.
//!
//! Every event only sets when probes are due, and then starts the due probes. An event that may concern any pod calls
//! `reschedule` for that. The result of a probe concerns one pod, and takes no time for the others.
//!
//! A mesh may block direct access to the pods. Requests then fall back to the cluster IP, in these steps:
//! 1. If the ready pods are unreachable and no sidecar responds directly, the cluster IP is probed.
//! 2. Once the cluster IP passes, requests use it. One pod at a time is still probed now and then.
//! 3. If that pod passes, the other ready pods are probed too. With their results, direct routing resumes.
//!
//! Knative's rounds never end the fallback. The other differences from Knative are:
//! - a pod is added or removed without waiting for the others;
//! - probes back off per pod, and the number in flight is bounded;
//! - a pod that turns unready is checked once, and unchanged state is not reported again;
//! - if the mesh routes to individual pods (`passthrough`), pods are probed even in mesh mode,
//!   because the cluster IP is then never used.

use super::backoff::shared_step;
use super::in_flight::InFlight;
use super::{Answer, ProbeId, Settings, Subject};
use crate::discovery::backends::{Backends, Destination};
use crate::discovery::endpoints::Listed;
use crate::discovery::mesh::MeshMode;
use model::moment::Moment;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The most probes in flight per revision.
pub(super) const PROBES_MAX: usize = 64;
/// How often a pod is probed directly while the cluster IP is in use.
pub(super) const RETRY_PODS_EVERY: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
struct Pod {
    /// Whether Kubernetes marks the pod ready.
    ready: bool,
    /// Whether the pod may receive requests.
    healthy: bool,
    /// When the next probe is due; `None` if no probe is planned.
    due: Option<Moment>,
    /// The probe in flight. The result of any other probe is ignored.
    probe: Option<ProbeId>,
    /// The time of the first failure since the last pass.
    failing_since: Option<Moment>,
    last_result: Option<Answer>,
}

impl Pod {
    /// Returns whether the last probe got a response from the pod itself, rather than from a mesh or none at all.
    fn responded_directly(&self) -> bool {
        matches!(self.last_result, Some(Answer::Passed | Answer::Unready | Answer::Odd))
    }
}

/// The state of the fallback to the cluster IP.
#[derive(Debug, Default)]
struct ClusterIp {
    address: Option<Destination>,
    /// Whether requests go through the cluster IP.
    in_use: bool,
    /// The probe in flight. The result of any other probe is ignored.
    probe: Option<ProbeId>,
    /// The earliest time for the next probe, after one has failed.
    backoff_until: Option<Moment>,
    /// The time of the first failure since the last pass.
    failing_since: Option<Moment>,
    /// When to probe a pod directly, while the cluster IP is in use.
    retry_pod_at: Option<Moment>,
    /// The index, among the ready pods, of the pod to probe at `retry_pod_at`.
    retry_pod_index: usize,
    /// The pods that were probed in step 3 of the fallback and have no result yet.
    awaited_pods: BTreeSet<Destination>,
}

impl ClusterIp {
    /// Forgets everything but the address.
    fn reset(&mut self) {
        *self = ClusterIp { address: self.address.take(), ..ClusterIp::default() };
    }
}

#[derive(Debug)]
pub(super) struct PerPod {
    pub(super) settings: Settings,
    pub(super) in_flight: InFlight,
    pods: BTreeMap<Destination, Pod>,
    /// The pods that have a probe planned and none in flight, by when it is due.
    schedule: BTreeSet<(Moment, Destination)>,
    /// The number of pods that have a probe in flight.
    probed_pods: usize,
    cluster_ip: ClusterIp,
    /// The backends that [`PerPod::take_update`] last returned.
    published: Backends,
    /// The state of the random generator for jitter.
    random: u64,
    /// The number of pods that have a probe planned or in flight, across all revisions.
    pub(super) polled_by_process: usize,
}

impl PerPod {
    pub(super) fn new(settings: Settings, seed: u64) -> PerPod {
        PerPod {
            settings,
            in_flight: InFlight::default(),
            pods: BTreeMap::new(),
            schedule: BTreeSet::new(),
            probed_pods: 0,
            cluster_ip: ClusterIp::default(),
            published: Backends::default(),
            random: seed,
            polled_by_process: 0,
        }
    }

    pub(super) fn set_service(&mut self, address: Option<Destination>, now: Moment) {
        if self.cluster_ip.address != address {
            self.cluster_ip.address = address;
            self.end_fallback(now);
        }
        self.reschedule(now);
    }

    pub(super) fn endpoints(&mut self, listed: &Listed, now: Moment) {
        let all = listed.all();
        self.pods.retain(|address, _| all.contains(address));
        self.cluster_ip.awaited_pods.retain(|address| all.contains(address));
        for address in all {
            let ready = listed.ready.contains(&address);
            self.set_readiness(address, ready, now);
        }
        // Without pods, the cluster IP leads nowhere.
        if self.pods.is_empty() {
            self.end_fallback(now);
        }
        self.end_fallback_if_pods_pass(now);
        self.reschedule(now);
    }

    pub(super) fn end(&mut self) {
        self.in_flight.clear();
        self.pods.clear();
        self.schedule.clear();
        self.probed_pods = 0;
        self.cluster_ip.reset();
    }

    pub(super) fn check_now(&mut self, now: Moment) {
        if self.is_probing_all_pods() {
            for pod in self.pods.values_mut().filter(|pod| !pod.healthy) {
                pod.due = Some(now);
            }
        }
        self.cluster_ip.backoff_until = None;
        self.reschedule(now);
    }

    /// Stops routing to a pod, or to the cluster IP, until it passes a probe. Only a pod's probe waits for `backoff`.
    pub(super) fn eject(&mut self, destination: &Destination, backoff: Duration, now: Moment) {
        if let Some(pod) = self.pods.get_mut(destination).filter(|pod| pod.healthy) {
            pod.healthy = false;
            pod.failing_since = None;
            pod.probe = None;
            pod.due = Some(now + backoff);
        } else if self.cluster_ip.in_use && self.cluster_ip.address.as_ref() == Some(destination) {
            self.end_fallback(now);
        }
        self.reschedule(now);
    }

    pub(super) fn wake(&mut self, now: Moment) {
        for probe in self.in_flight.expired(now) {
            self.on_result(probe, Answer::Failed, now);
        }
        if self.cluster_ip.retry_pod_at.is_some_and(|at| at <= now) {
            self.retry_one_pod(now);
            self.reschedule(now);
        } else {
            self.start_due_probes(now);
        }
    }

    pub(super) fn wake_at(&self) -> Option<Moment> {
        // At the probe limit, the next probe waits for a result instead of a timer.
        let pod_due = if self.in_flight.len() < PROBES_MAX { self.schedule.first().map(|(due, _)| *due) } else { None };
        let cluster_ip_due = if self.needs_fallback() { self.cluster_ip.backoff_until } else { None };
        let timers = [self.in_flight.first_deadline(), pod_due, cluster_ip_due, self.cluster_ip.retry_pod_at];
        timers.into_iter().flatten().min()
    }

    pub(super) fn on_result(&mut self, id: ProbeId, result: Answer, now: Moment) {
        let Some((address, subject)) = self.in_flight.take(id) else { return };
        let concerns_fallback = subject == Subject::ClusterIp || self.cluster_ip.in_use;
        match subject {
            Subject::Pod => self.on_pod_result(&address, id, result, now),
            Subject::ClusterIp => self.on_cluster_ip_result(id, result, now),
        }
        if concerns_fallback { self.reschedule(now) } else { self.start_due_probes(now) }
    }

    /// Returns the healthy backends, if they changed since the last call.
    pub(super) fn take_update(&mut self) -> Option<Backends> {
        // Usually nothing has changed, and this test finds that out without allocating.
        if !self.cluster_ip.in_use
            && let Backends::Pods(published) = &self.published
            && published.iter().eq(self.healthy_pods())
        {
            return None;
        }
        let backends = match &self.cluster_ip.address {
            Some(address) if self.cluster_ip.in_use => {
                let ready = self.pods.iter().filter(|(_, pod)| pod.ready).map(|(key, _)| key.clone()).collect();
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

    /// Returns the healthy pods that are addressed directly.
    pub(super) fn healthy(&self) -> BTreeSet<Destination> {
        if self.cluster_ip.in_use {
            return BTreeSet::new();
        }
        self.healthy_pods().cloned().collect()
    }

    pub(super) fn uses_cluster_ip(&self) -> bool {
        self.cluster_ip.in_use
    }

    /// Counts the pods with a probe in flight or scheduled.
    pub(super) fn polled_pods(&self) -> usize {
        self.schedule.len() + self.probed_pods
    }

    fn healthy_pods(&self) -> impl Iterator<Item = &Destination> {
        self.pods.iter().filter(|(_, pod)| pod.healthy).map(|(address, _)| address)
    }

    /// Applies a pod's readiness in Kubernetes, and adds the pod if it is new.
    fn set_readiness(&mut self, address: Destination, ready: bool, now: Moment) {
        let is_probing_all_pods = self.is_probing_all_pods();
        let is_awaited = self.cluster_ip.awaited_pods.contains(&address);
        let pod = self.pods.entry(address).or_default();
        if pod.ready && !ready {
            // The pod is checked once more. A probe in flight may predate the change, so its result is ignored.
            pod.probe = None;
            pod.due = Some(now);
            // The pod keeps its requests for now only if a probe can overrule Kubernetes.
            pod.healthy &= self.settings.trust_probe && is_probing_all_pods;
        } else if ready && !pod.ready {
            pod.failing_since = None;
            // Without a mesh, a pod that Kubernetes marks ready needs no probe.
            if self.settings.mesh == MeshMode::Disabled {
                pod.healthy = true;
                pod.due = None;
                pod.probe = None;
            }
        }
        pod.ready = ready;
        if !pod.healthy {
            pod.due = Some(now);
        }
        // This cancels the probes planned above, unless the end of the fallback waits for this pod's result.
        if !is_probing_all_pods && !is_awaited {
            pod.due = None;
        }
    }

    fn on_pod_result(&mut self, address: &Destination, id: ProbeId, result: Answer, now: Moment) {
        let Some(pod) = self.pods.get_mut(address).filter(|pod| pod.probe == Some(id)) else { return };
        self.probed_pods -= 1;
        pod.probe = None;
        pod.due = None;
        pod.last_result = Some(result);
        pod.healthy = result == Answer::Passed && (pod.ready || self.settings.trust_probe);
        let failing_since = pod.failing_since.unwrap_or(now);
        pod.failing_since = if pod.healthy { None } else { Some(failing_since) };

        if self.cluster_ip.in_use {
            // This is step 3 of the fallback. A pod that fails here gets no new probe until its next turn.
            let was_awaited = self.cluster_ip.awaited_pods.remove(address);
            let is_first_to_pass = pod.healthy && !was_awaited && self.cluster_ip.awaited_pods.is_empty();
            if is_first_to_pass {
                self.probe_remaining_pods(now);
            }
            self.end_fallback_if_pods_pass(now);
        } else if !pod.healthy {
            self.schedule_next_probe(address, result, now.since(failing_since), now);
        }
    }

    /// Schedules another probe of a pod that has not been healthy for `failing_for`.
    fn schedule_next_probe(&mut self, address: &Destination, result: Answer, failing_for: Duration, now: Moment) {
        let mut delay = self.next_delay(failing_for);
        if result == Answer::Odd {
            // No sidecar responds this way, so the probes reach an app, and each one costs it a request.
            delay = delay.max(crate::sidecar::probe::backoff(failing_for));
        }
        if let Some(pod) = self.pods.get_mut(address) {
            pod.due = Some(now + delay);
            self.schedule.insert((now + delay, address.clone()));
        }
    }

    fn on_cluster_ip_result(&mut self, id: ProbeId, result: Answer, now: Moment) {
        if self.cluster_ip.probe != Some(id) {
            return;
        }
        self.cluster_ip.probe = None;
        if result != Answer::Passed {
            let failing_since = *self.cluster_ip.failing_since.get_or_insert(now);
            let delay = self.next_delay(now.since(failing_since));
            self.cluster_ip.backoff_until = Some(now + delay);
            return;
        }
        // A pod may have passed meanwhile, and direct routing is preferred.
        if !self.needs_fallback() {
            return;
        }
        // This is step 2 of the fallback.
        self.cluster_ip.in_use = true;
        self.cluster_ip.failing_since = None;
        self.cluster_ip.retry_pod_at = self.mesh_allows_pod_probes().then_some(now + RETRY_PODS_EVERY);
        for pod in self.pods.values_mut() {
            pod.healthy = false;
            pod.due = None;
        }
    }

    /// Probes one ready pod, in rotation, while the cluster IP is in use.
    fn retry_one_pod(&mut self, now: Moment) {
        self.cluster_ip.retry_pod_at = Some(now + RETRY_PODS_EVERY);
        let ready_pods = self.pods.values().filter(|pod| pod.ready).count();
        let index = self.cluster_ip.retry_pod_index % ready_pods.max(1);
        self.cluster_ip.retry_pod_index = index + 1;
        if let Some(pod) = self.pods.values_mut().filter(|pod| pod.ready).nth(index) {
            pod.due = Some(now);
        }
    }

    /// Probes the remaining ready pods, after one pod has been reached directly.
    fn probe_remaining_pods(&mut self, now: Moment) {
        for (address, pod) in self.pods.iter_mut().filter(|(_, pod)| pod.ready && !pod.healthy) {
            pod.due = Some(now);
            self.cluster_ip.awaited_pods.insert(address.clone());
        }
    }

    /// Resumes direct routing if a pod has passed and all awaited results are in.
    fn end_fallback_if_pods_pass(&mut self, now: Moment) {
        let has_healthy_pod = self.pods.values().any(|pod| pod.healthy);
        if self.cluster_ip.in_use && has_healthy_pod && self.cluster_ip.awaited_pods.is_empty() {
            self.end_fallback(now);
        }
    }

    /// Stops using the cluster IP, and probes the pods that are not healthy afresh.
    fn end_fallback(&mut self, now: Moment) {
        self.cluster_ip.reset();
        if self.mesh_allows_pod_probes() {
            for pod in self.pods.values_mut().filter(|pod| !pod.healthy) {
                pod.due = Some(now);
                // Results from before the switch are stale.
                pod.last_result = None;
            }
        }
    }

    /// Rebuilds the schedule from the pods, and starts the due probes.
    fn reschedule(&mut self, now: Moment) {
        let waiting = self.pods.iter().filter(|(_, pod)| pod.probe.is_none());
        self.schedule = waiting.filter_map(|(address, pod)| Some((pod.due?, address.clone()))).collect();
        self.probed_pods = self.pods.values().filter(|pod| pod.probe.is_some()).count();
        self.start_due_probes(now);
    }

    fn start_due_probes(&mut self, now: Moment) {
        self.start_pod_probes(now);
        self.start_cluster_ip_probe(now);
    }

    fn start_pod_probes(&mut self, now: Moment) {
        // The most overdue pods go first, so that dead pods do not starve the others.
        while self.in_flight.len() < PROBES_MAX
            && self.schedule.first().is_some_and(|(due, _)| *due <= now)
            && let Some((_, address)) = self.schedule.pop_first()
        {
            self.probed_pods += 1;
            let id = self.in_flight.start(address.clone(), Subject::Pod);
            if let Some(pod) = self.pods.get_mut(&address) {
                pod.probe = Some(id);
            }
        }
    }

    fn start_cluster_ip_probe(&mut self, now: Moment) {
        let is_due = self.cluster_ip.backoff_until.is_none_or(|at| at <= now);
        if !is_due || self.cluster_ip.probe.is_some() || !self.needs_fallback() {
            return;
        }
        let Some(address) = self.cluster_ip.address.clone() else { return };
        self.cluster_ip.probe = Some(self.in_flight.start(address, Subject::ClusterIp));
        self.cluster_ip.backoff_until = None;
    }

    fn mesh_allows_pod_probes(&self) -> bool {
        self.settings.mesh != MeshMode::Enabled || self.settings.passthrough
    }

    /// Returns whether every pod is probed on its own schedule. During the fallback, pods are probed only in turn.
    fn is_probing_all_pods(&self) -> bool {
        self.mesh_allows_pod_probes() && !self.cluster_ip.in_use
    }

    /// Returns whether requests should switch to the cluster IP, provided that it passes a probe.
    fn needs_fallback(&self) -> bool {
        let can_switch = !self.cluster_ip.in_use && self.cluster_ip.address.is_some() && !self.settings.passthrough;
        if !can_switch || self.pods.is_empty() {
            return false;
        }
        match self.settings.mesh {
            MeshMode::Enabled => true,
            MeshMode::Disabled => false,
            MeshMode::Auto => self.are_pods_unreachable(),
        }
    }

    /// Returns whether some pods are ready, and each of them has been probed, yet no pod responds directly.
    fn are_pods_unreachable(&self) -> bool {
        if self.pods.values().any(|pod| pod.healthy || pod.responded_directly()) {
            return false;
        }
        let has_ready_pod = self.pods.values().any(|pod| pod.ready);
        has_ready_pod && self.pods.values().filter(|pod| pod.ready).all(|pod| pod.last_result.is_some())
    }

    /// Returns the delay before the next probe of a target that has been failing for `failing_for`.
    ///
    /// Jitter shortens the delay by up to 25 %, so that the activators do not probe in step.
    fn next_delay(&mut self, failing_for: Duration) -> Duration {
        let polled_pods = self.polled_by_process.max(self.polled_pods());
        let interval = shared_step(failing_for, polled_pods, self.settings.every);
        let jitter = (interval / 4).mul_f64(self.next_random());
        interval - jitter
    }

    /// Returns a number in `0.0..1.0`, from the top 24 bits of a linear congruential generator.
    fn next_random(&mut self) -> f64 {
        // The constants are those of Knuth's MMIX.
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 40) as f64 / f64::from(1 << 24)
    }
}
