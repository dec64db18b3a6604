//! Tracks which of a revision's pods are ready, and which of those belong to this activator's [`Share`].
//!
//! The platform's views and the results of probes go into a [`Watch`], which decides when to probe and which pods are
//! healthy. The prober task asks [`Readiness::due_probes`] what to send. Whenever the healthy pods or this activator's
//! [`Place`] among the activators change, the share is computed again and passed to the caller's [`ShareCallback`].
//!
//! Locks are taken in this order: the readiness state, the pods, the limiter. No lock is held across an await.

use crate::config::Cluster;
use crate::revision::condition::Condition;
use crate::revision::pods::Pod;
use crate::revision::probe_budget::{Member, ProbeBudget, ProbePermit};
use crate::revision::share::{self, KnownPods, Share};
use crate::revision::sticky::Tag;
use http::HeaderMap;
use http_proxy::message::headers;
use model::compat::Compat;
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::{PodName, ServiceView};
use parking_lot::Mutex;
use policy::admission::eject::{self, FailureKind};
use policy::discovery::backends::{Backends, Destination};
use policy::discovery::endpoints::{Listed, Place, Seat};
use policy::discovery::mesh::MeshMode;
use policy::discovery::names::private_service;
use policy::discovery::probing::{Answer, Probe, Settings, Subject, Watch};
use runtime::clock;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// The number of consecutive failed probes after which a warning names a pod that the platform lists as ready.
const WARN_AFTER_FAILURES: u32 = 10;
/// The number of consecutive failed probes after which such a pod counts as unreachable. It is low, because a probe
/// that the network drops takes its whole timeout.
const UNREACHABLE_AFTER_FAILURES: u32 = 2;
/// How long the results of probes collect after a share has been computed, for each pod in it. A share takes time for
/// each pod, so one share for each result would make the arrival of many pods quadratic.
const PAUSE_PER_POD: Duration = Duration::from_micros(100);
/// A shorter pause is not worth a timer, so the first pods are used at once.
const PAUSE_MIN: Duration = Duration::from_millis(2);

/// Receives the pods to send requests to, whenever they may have changed. It is called under the readiness lock, so
/// that changes apply in order.
pub(crate) trait ShareCallback: FnOnce(Share, &ServiceView) {}

impl<F: FnOnce(Share, &ServiceView)> ShareCallback for F {}

/// The outcome of a probe, and the response's headers.
pub(crate) struct ProbeResult {
    pub(crate) outcome: Answer,
    pub(crate) headers: HeaderMap,
}

impl ProbeResult {
    pub(crate) fn failed() -> ProbeResult {
        ProbeResult { outcome: Answer::Failed, headers: HeaderMap::new() }
    }
}

/// The readiness of one revision's pods.
pub(crate) struct Readiness {
    id: RevisionId,
    pub(crate) settings: Settings,
    compat: Compat,
    /// The name of the private Service, which serves as the pod name while requests go to its cluster IP.
    service_name: PodName,
    /// This revision's use of the process's budget of probes.
    pub(crate) budget: Member,
    state: Mutex<State>,
    /// Wakes the prober task.
    pub(crate) changed: Notify,
}

struct State {
    /// Schedules the probes, and decides which pods are healthy.
    watch: Watch,
    /// Tracks this activator's place among the revision's activators.
    place_tracker: Seat,
    /// The platform's latest view.
    view: Option<Arc<ServiceView>>,
    /// The addresses of the pods in that view, by their readiness according to the platform.
    listed: Listed,
    /// The pods in that view, by address.
    known: KnownPods,
    /// The pods in that view that drain. Only a last resort is also among the `known`, and only while no pod is ready.
    leaving: Vec<Arc<Pod>>,
    /// The known and the leaving pods by their tags, built when a sticky session first needs it.
    by_tag: OnceCell<BTreeMap<Tag, Tagged>>,
    /// The healthy backends from which the current share was computed.
    backends: Backends,
    /// The place from which the current share was computed.
    place: Place,
    /// Whether the share must be computed again even if `backends` and `place` are unchanged.
    is_stale: bool,
    /// Until when the results of probes wait for the next share.
    paused_until: Moment,
    /// Whether something may have changed during that pause.
    has_unpublished: bool,
    /// The pods that have been probed to identify their sidecar.
    identified: BTreeSet<Destination>,
    /// The healthy pods that still need such a probe.
    to_identify: VecDeque<Destination>,
    /// The number of consecutive failed probes of each pod that the platform lists as ready.
    failed_probes: BTreeMap<Destination, u32>,
    /// Whether the platform says which pods have Zeroscale's sidecar, so that no probe needs to identify it.
    sidecars_known: bool,
    is_stopped: bool,
}

struct Tagged {
    pod: Arc<Pod>,
    /// Whether the platform lists the pod as neither ready nor leaving.
    is_unready: bool,
}

/// How soon a change must reach the share.
#[derive(PartialEq)]
enum Urgency {
    AtOnce,
    AfterPause,
}

/// The probes to send now, and when to check again.
#[derive(Default)]
pub(crate) struct DueProbes {
    /// The readiness probes.
    pub(crate) probes: Vec<(Probe, ProbePermit)>,
    /// The pods to probe only to identify their sidecar.
    pub(crate) unidentified: Vec<(Arc<Pod>, ProbePermit)>,
    pub(crate) next_check: Option<Moment>,
    /// Whether more probes are due than the budget allows. The caller must then wait for a permit, and pass that permit
    /// to the next call of [`Readiness::due_probes`].
    pub(crate) needs_permit: bool,
}

impl Readiness {
    pub(crate) fn new(cluster: &Cluster, compat: Compat, id: &RevisionId, budget: &Arc<ProbeBudget>) -> Readiness {
        let now = clock::now();
        let state = State {
            watch: Watch::new(cluster.probing, compat, fastrand::u64(..), now),
            place_tracker: Seat::new(cluster.address.clone(), compat),
            view: None,
            listed: Listed::default(),
            known: KnownPods::new(),
            leaving: Vec::new(),
            by_tag: OnceCell::new(),
            backends: Backends::default(),
            place: Place::default(),
            is_stale: false,
            paused_until: now,
            has_unpublished: false,
            identified: BTreeSet::new(),
            to_identify: VecDeque::new(),
            failed_probes: BTreeMap::new(),
            sidecars_known: false,
            is_stopped: false,
        };
        Readiness {
            settings: cluster.probing,
            compat,
            service_name: format!("{}/{}", id.namespace, private_service(&id.name)).into(),
            budget: budget.member(),
            id: id.clone(),
            state: Mutex::new(state),
            changed: Notify::new(),
        }
    }

    pub(crate) fn pod_at(&self, address: &Destination) -> Option<Arc<Pod>> {
        self.state.lock().known.get(address).cloned()
    }

    /// Returns the listed pod with this tag, unless it is unreachable or has stopped being ready.
    pub(crate) fn pod_with(&self, tag: Tag) -> Option<Arc<Pod>> {
        let state = self.state.lock();
        let Tagged { pod, is_unready } = state.by_tag.get_or_init(|| state.tagged_pods()).get(&tag)?;
        if *is_unready && pod.has_been_active() {
            return None;
        }
        (!state.is_stopped && pod.condition.failures() < UNREACHABLE_AFTER_FAILURES).then(|| pod.clone())
    }

    /// Returns the pods that the platform lists as ready, but that keep failing their probes.
    pub(crate) fn unreachable(&self) -> Vec<PodName> {
        let state = self.state.lock();
        let failing = state.failed_probes.iter().filter(|(_, failures)| **failures >= UNREACHABLE_AFTER_FAILURES);
        failing.filter_map(|(address, _)| state.known.get(address)).map(|pod| pod.name.clone()).collect()
    }

    /// Applies the platform's latest view.
    pub(crate) fn apply(&self, view: &Arc<ServiceView>, on_share: impl ShareCallback) {
        self.update(Urgency::AtOnce, on_share, |state, now| {
            state.view = Some(view.clone());
            state.is_stale = true;
            // Only Zeroscale's own platform gives a revision its own port, and that platform lists each pod's sidecar.
            state.sidecars_known = view.port.is_some();
            state.place_tracker.listed(view.network.activators.iter().map(|address| &**address), now);
            state.watch.set_trust_probe(view.network.trust_probe);
            let service = view.network.private_service.map(|address| Destination::from(address.to_string()));
            state.watch.service(service, now);
            state.set_pods(view, self.compat, now);
        });
    }

    /// Takes an unreachable pod out of the share until it passes a probe again.
    pub(crate) fn eject(&self, pod: &Pod, on_share: impl ShareCallback) {
        let failures = pod.condition.record_failure();
        let backoff = eject::backoff(FailureKind::Unreachable, failures);
        tracing::debug!(revision = %self.id, pod = %pod.name, rest = ?backoff, "ejected a pod");
        let address = Destination::from(pod.address.to_string());
        self.update(Urgency::AtOnce, on_share, |state, now| state.watch.doubt(&address, backoff, now));
    }

    /// Stops all probing.
    pub(crate) fn stop(&self) {
        let mut state = self.state.lock();
        state.is_stopped = true;
        state.watch.end();
        self.budget.set_pods(0);
        drop(state);
        self.changed.notify_one();
    }

    /// Records the result of a probe that was sent only to identify the pod's sidecar.
    pub(crate) fn record_sidecar(&self, pod: &Pod, result: &ProbeResult, on_share: impl ShareCallback) {
        let address = Destination::from(pod.address.to_string());
        self.update(Urgency::AfterPause, on_share, |state, _| state.identify_sidecar(&address, result));
    }

    /// Records the result of a readiness probe.
    pub(crate) fn record_probe(&self, probe: &Probe, result: &ProbeResult, on_share: impl ShareCallback) {
        self.update(Urgency::AfterPause, on_share, |state, now| {
            let outcome = if state.is_unwilling(&probe.to, result) { Answer::Unready } else { result.outcome };
            if probe.subject == Subject::Pod && outcome == Answer::Passed {
                state.identify_sidecar(&probe.to, result);
                state.failed_probes.remove(&probe.to);
            } else if state.listed.ready.contains(&probe.to) {
                state.count_failed_probe(&self.id, &probe.to, outcome);
            }
            state.watch.answered(probe.id, outcome, now);
        });
    }

    /// Changes the state, publishes the share and wakes the prober task. It does nothing once probing has stopped.
    fn update(&self, urgency: Urgency, on_share: impl ShareCallback, change: impl FnOnce(&mut State, Moment)) {
        let mut state = self.state.lock();
        if state.is_stopped {
            return;
        }
        let now = clock::now();
        change(&mut state, now);
        self.publish_share(urgency, on_share, &mut state, now);
        drop(state);
        self.changed.notify_one();
    }

    /// Computes the share and passes it to `on_share`, if it may have changed.
    fn publish_share(&self, urgency: Urgency, on_share: impl ShareCallback, state: &mut State, now: Moment) {
        state.has_unpublished = urgency == Urgency::AfterPause && now < state.paused_until;
        if state.has_unpublished {
            return;
        }
        if let Some(backends) = state.watch.update() {
            state.backends = backends;
            state.is_stale = true;
        }
        state.paused_until = now + state.pause();
        let place = state.place_tracker.place(now);
        if place == state.place && !state.is_stale {
            return;
        }
        if place != state.place {
            let Place { activators, index, left } = place;
            tracing::debug!(revision = %self.id, activators, index, left, "the activator subset changed");
        }
        // With the mesh disabled, ready pods get requests without a readiness probe. A separate probe must then
        // identify their sidecar.
        let skips_readiness_probes = self.settings.mesh == MeshMode::Disabled;
        if self.compat == Compat::Better && skips_readiness_probes && !state.sidecars_known {
            state.to_identify = state.unidentified_pods();
        }
        state.place = place;
        state.is_stale = false;
        let Some(view) = &state.view else { return };
        let limit = view.spec.container_concurrency;
        let share = share::compute(limit, &state.backends, place, self.compat, &state.known, &self.service_name);
        on_share(share, view);
    }

    /// Returns the probes to send now, or `None` once probing has stopped. This also applies a share that has
    /// changed with time.
    ///
    /// `awaited_permit` is a permit that the caller has waited for. The first probe uses it.
    pub(crate) fn due_probes(
        &self,
        mut awaited_permit: Option<ProbePermit>,
        on_share: impl ShareCallback,
    ) -> Option<DueProbes> {
        let mut state = self.state.lock();
        if state.is_stopped {
            return None;
        }
        let now = clock::now();
        // Probing slows down with the number of pods that the whole process is probing.
        let probed_in_revision = state.watch.asked();
        let probed_in_process = self.budget.set_pods(probed_in_revision);
        state.watch.set_crowd(probed_in_process);
        state.watch.wake(now);
        self.publish_share(Urgency::AfterPause, on_share, &mut state, now);

        let mut due = DueProbes::default();
        while state.watch.has_probe() {
            let Some(permit) = self.take_permit(&mut awaited_permit) else {
                due.needs_permit = true;
                break;
            };
            if let Some(probe) = state.watch.next_probe(now) {
                due.probes.push((probe, permit));
            }
        }
        self.add_unidentified(&mut state, &mut due, awaited_permit);
        // The share also changes when this activator gives up its place.
        let leaves_at = state.place_tracker.leaves_at().filter(|at| *at > now);
        let pause_ends = state.has_unpublished.then_some(state.paused_until);
        due.next_check = [state.watch.wake_at(), leaves_at, pause_ends].into_iter().flatten().min();
        Some(due)
    }

    /// Adds one probe for each healthy pod whose sidecar has not been identified yet.
    fn add_unidentified(&self, state: &mut State, due: &mut DueProbes, mut awaited_permit: Option<ProbePermit>) {
        while let Some(address) = state.to_identify.pop_front() {
            let Some(pod) = state.known.get(&address) else { continue };
            let Some(permit) = self.take_permit(&mut awaited_permit) else {
                state.to_identify.push_front(address);
                due.needs_permit = true;
                return;
            };
            state.identified.insert(address);
            due.unidentified.push((pod.clone(), permit));
        }
    }

    fn take_permit(&self, awaited_permit: &mut Option<ProbePermit>) -> Option<ProbePermit> {
        awaited_permit.take().or_else(|| self.budget.try_acquire())
    }
}

impl State {
    /// Replaces the listed pods with those of `view`.
    fn set_pods(&mut self, view: &ServiceView, compat: Compat, now: Moment) {
        let (listed, known) = list_pods(view, &self.known);
        let reused = match compat {
            Compat::Better => reused_addresses(&self.known, &known),
            Compat::Strict => BTreeSet::new(),
        };
        // A new pod at a reused address must pass its own probe, so `watch` first gets a list without that address.
        if !reused.is_empty() {
            let ready = listed.ready.difference(&reused).cloned().collect();
            let not_ready = listed.not_ready.difference(&reused).cloned().collect();
            self.watch.endpoints(Listed { ready, not_ready }, now);
        }
        if !reused.is_empty() || listed != self.listed {
            self.watch.endpoints(listed.clone(), now);
        }
        self.identified.retain(|address| known.contains_key(address) && !reused.contains(address));
        self.failed_probes.retain(|address, _| listed.ready.contains(address));
        let leaving = view.pods.iter().filter(|pod| pod.is_leaving() && pod.address.port() != 0);
        self.leaving = leaving.map(|pod| same_or_new(pod, self.known.values().chain(&self.leaving))).collect();
        self.listed = listed;
        self.known = known;
        self.by_tag.take();
    }

    fn tagged_pods(&self) -> BTreeMap<Tag, Tagged> {
        let known = self.known.iter().map(|(address, pod)| (pod, !self.listed.ready.contains(address)));
        let leaving = self.leaving.iter().map(|pod| (pod, false));
        // A last resort is in both, and its later entry counts.
        known.chain(leaving).map(|(pod, is_unready)| (pod.tag(), Tagged { pod: pod.clone(), is_unready })).collect()
    }

    fn unidentified_pods(&self) -> VecDeque<Destination> {
        let Backends::Pods(healthy) = &self.backends else { return VecDeque::new() };
        healthy.difference(&self.identified).cloned().collect()
    }

    /// See [`PAUSE_PER_POD`].
    fn pause(&self) -> Duration {
        let Backends::Pods(healthy) = &self.backends else { return Duration::ZERO };
        let pause = PAUSE_PER_POD.saturating_mul(u32::try_from(healthy.len()).unwrap_or(u32::MAX));
        if pause < PAUSE_MIN { Duration::ZERO } else { pause }
    }

    fn is_leaving(&self, address: &Destination) -> bool {
        let Some(known) = self.known.get(address) else { return false };
        self.leaving.iter().any(|pod| pod.name == known.name && pod.address == known.address)
    }

    /// Whether a draining pod's sidecar has not said that it serves as a last resort. It may just not know of its drain.
    fn is_unwilling(&self, address: &Destination, result: &ProbeResult) -> bool {
        let has_sidecar = self.known.get(address).is_some_and(|pod| pod.condition.has_sidecar());
        has_sidecar && self.is_leaving(address) && !result.headers.contains_key(headers::REASON)
    }

    /// Counts a failed probe of a pod that the platform lists as ready. Repeated failures cause one warning, because
    /// requests would otherwise wait with no visible cause.
    fn count_failed_probe(&mut self, revision: &RevisionId, address: &Destination, outcome: Answer) {
        let failures = self.failed_probes.entry(address.clone()).or_default();
        *failures = failures.saturating_add(1);
        if *failures == WARN_AFTER_FAILURES {
            let pod = self.known.get(address).map(|pod| &*pod.name);
            tracing::warn!(
                %revision, pod, %address, ?outcome,
                "a pod listed as ready fails its probe and gets no requests; check that its queue-proxy is reachable there"
            );
        }
    }

    /// Learns from a probe whether a pod has Zeroscale's sidecar. The share depends on that.
    fn identify_sidecar(&mut self, address: &Destination, result: &ProbeResult) {
        self.identified.insert(address.clone());
        let Some(pod) = self.known.get(address) else { return };
        let has_changed = pod.condition.identify_sidecar(&result.headers);
        self.is_stale |= has_changed;
    }
}

/// Returns the pods to probe, by readiness and by address. A pod that is among the `previous` pods keeps its state.
fn list_pods(view: &ServiceView, previous: &KnownPods) -> (Listed, KnownPods) {
    let mut listed = Listed::default();
    let mut known = KnownPods::new();
    let has_ready_pod = view.ready_pods().next().is_some();
    for pod in &view.pods {
        let is_needed = !pod.is_leaving() || (pod.is_last_resort && !has_ready_pod);
        if !is_needed || pod.address.port() == 0 {
            continue;
        }
        let address = Destination::from(pod.address.to_string());
        known.insert(address.clone(), same_or_new(pod, previous.get(&address)));
        // An address that two pods share is ready if either pod is.
        if pod.takes_requests() {
            listed.not_ready.remove(&address);
            listed.ready.insert(address);
        } else if !listed.ready.contains(&address) {
            listed.not_ready.insert(address);
        }
    }
    (listed, known)
}

/// Returns the listed pod, with the state that it has among the `previous` pods.
fn same_or_new<'p>(listed: &model::service::Pod, previous: impl IntoIterator<Item = &'p Arc<Pod>>) -> Arc<Pod> {
    let secret = listed.secret.as_ref().and_then(|secret| secret.parse().ok());
    let is_same = |old: &&Arc<Pod>| old.address == listed.address && old.name == listed.name && old.secret == secret;
    match previous.into_iter().find(is_same) {
        Some(old) => old.clone(),
        None => Pod::listed(listed, initial_condition(listed.has_sidecar)),
    }
}

/// Returns the condition of a new pod. If the platform knows that the pod has a sidecar, the platform has injected
/// that sidecar itself, so it is Zeroscale's.
fn initial_condition(has_sidecar: Option<bool>) -> Condition {
    match has_sidecar {
        Some(true) => Condition::with_zeroscale_sidecar(),
        Some(false) => Condition::without_sidecar(),
        None => Condition::with_unknown_sidecar(),
    }
}

/// Returns the addresses that now belong to a pod with another name.
fn reused_addresses(previous: &KnownPods, current: &KnownPods) -> BTreeSet<Destination> {
    current
        .iter()
        .filter(|(address, pod)| previous.get(*address).is_some_and(|old| old.name != pod.name))
        .map(|(address, _)| address.clone())
        .collect()
}
