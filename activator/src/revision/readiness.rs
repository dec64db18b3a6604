//! Which of a revision's pods are ready and belong to this activator's share. [`policy::discovery::probing`]
//! decides; the prober task sends the probes.
//!
//! Locks are taken in this order: this one, the pods', the limiter's. None is held across an await.

use crate::config::Cluster;
use crate::revision::condition::Condition;
use crate::revision::pods::Pod;
use crate::revision::probe_budget::{Member, ProbeBudget, ProbePermit};
use crate::revision::share::{self, KnownPods, Share};
use http::HeaderMap;
use model::compat::Compat;
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::ServiceView;
use model::world::PodName;
use parking_lot::Mutex;
use policy::admission::eject::{self, FailureKind};
use policy::discovery::backends::{Backends, Destination};
use policy::discovery::endpoints::{Listed, Place, Seat};
use policy::discovery::mesh::MeshMode;
use policy::discovery::names::private_service;
use policy::discovery::probing::{Answer, Probe, Settings, Subject, Watch};
use runtime::clock;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::Notify;

/// Failed probes in a row after which a ready pod is reported.
const WARN_AFTER_FAILURES: u32 = 10;
/// Failed probes in a row after which a ready pod counts as unreachable. A probe that is dropped takes its whole timeout.
const UNREACHABLE_AFTER_FAILURES: u32 = 2;

/// Receives the pods to send requests to, whenever they change. It is called
/// under the lock, so that changes apply in order.
pub(crate) trait Select: FnOnce(Share, &ServiceView) {}

impl<F: FnOnce(Share, &ServiceView)> Select for F {}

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

pub(crate) struct Readiness {
    id: RevisionId,
    pub(crate) settings: Settings,
    compat: Compat,
    /// The name for all pods behind the private Service's address.
    service: PodName,
    pub(crate) budget: Member,
    state: Mutex<State>,
    /// Wakes the prober task.
    pub(crate) changed: Notify,
}

struct State {
    watch: Watch,
    seat: Seat,
    view: Option<Arc<ServiceView>>,
    listed: Listed,
    known: KnownPods,
    backends: Backends,
    place: Place,
    /// Something beside `backends` and `place` has changed.
    stale: bool,
    /// Pods that have been probed to learn whose sidecar they have.
    identified: BTreeSet<Destination>,
    /// Consecutive failures of pods that the platform lists as ready.
    failed_probes: BTreeMap<Destination, u32>,
    /// The platform says which pods have our sidecar.
    sidecars_known: bool,
    ended: bool,
}

/// The probes to send now, and when to check again.
#[derive(Default)]
pub(crate) struct Due {
    pub(crate) probes: Vec<(Probe, ProbePermit)>,
    pub(crate) unidentified: Vec<(Arc<Pod>, ProbePermit)>,
    pub(crate) next: Option<Moment>,
    /// More probes are due than the budget allows.
    pub(crate) starved: bool,
}

impl Readiness {
    pub(crate) fn new(cluster: &Cluster, compat: Compat, id: &RevisionId, budget: &Arc<ProbeBudget>) -> Readiness {
        let now = clock::now();
        let state = State {
            watch: Watch::new(cluster.probing, compat, fastrand::u64(..), now),
            seat: Seat::new(cluster.address.clone(), compat),
            view: None,
            listed: Listed::default(),
            known: KnownPods::new(),
            backends: Backends::default(),
            place: Place::default(),
            stale: false,
            identified: BTreeSet::new(),
            failed_probes: BTreeMap::new(),
            sidecars_known: false,
            ended: false,
        };
        Readiness {
            settings: cluster.probing,
            compat,
            service: format!("{}/{}", id.namespace, private_service(&id.name)).into(),
            budget: budget.member(),
            id: id.clone(),
            state: Mutex::new(state),
            changed: Notify::new(),
        }
    }

    pub(crate) fn pod_at(&self, address: &Destination) -> Option<Arc<Pod>> {
        self.state.lock().known.get(address).cloned()
    }

    /// The pods that the platform lists as ready, but that keep failing their probes.
    pub(crate) fn unreachable(&self) -> Vec<PodName> {
        let state = self.state.lock();
        let failing = state.failed_probes.iter().filter(|(_, failures)| **failures >= UNREACHABLE_AFTER_FAILURES);
        failing.filter_map(|(address, _)| Some(state.known.get(address)?.name.clone())).collect()
    }

    /// Applies the platform's latest view.
    pub(crate) fn listed(&self, view: &Arc<ServiceView>, select: impl Select) {
        self.change(select, |state, now| {
            state.view = Some(view.clone());
            state.stale = true;
            state.sidecars_known = view.port.is_some();
            state.seat.listed(view.network.activators.iter().map(|address| &**address), now);
            state.watch.set_trust_probe(view.network.trust_probe);
            let service = view.network.private_service.map(|address| Destination::from(address.to_string()));
            state.watch.service(service, now);
            let (listed, known) = read(view, &state.known);
            // A new pod at a reused address must pass its own probe.
            let replaced = |pod: &Destination| {
                let names = state.known.get(pod).zip(known.get(pod));
                self.compat == Compat::Better && names.is_some_and(|(before, now)| before.name != now.name)
            };
            let replaced: BTreeSet<Destination> = known.keys().filter(|pod| replaced(pod)).cloned().collect();
            if !replaced.is_empty() {
                let of = |pods: &BTreeSet<Destination>| pods.difference(&replaced).cloned().collect();
                state.watch.endpoints(Listed { ready: of(&listed.ready), not_ready: of(&listed.not_ready) }, now);
            }
            if !replaced.is_empty() || listed != state.listed {
                state.watch.endpoints(listed.clone(), now);
            }
            state.identified.retain(|pod| known.contains_key(pod) && !replaced.contains(pod));
            state.failed_probes.retain(|pod, _| listed.ready.contains(pod));
            state.listed = listed;
            state.known = known;
        });
    }

    /// Takes an unreachable pod out until it passes a probe again.
    pub(crate) fn eject(&self, pod: &Pod, select: impl Select) {
        let rest = eject::backoff(FailureKind::Unreachable, pod.condition.failed());
        tracing::debug!(revision = %self.id, pod = %pod.name, ?rest, "ejected a pod");
        let destination = Destination::from(pod.address.to_string());
        self.change(select, |state, now| state.watch.doubt(&destination, rest, now));
    }

    /// Stops all probing.
    pub(crate) fn end(&self) {
        let mut state = self.state.lock();
        state.ended = true;
        state.watch.end();
        self.budget.set_pods(0);
        drop(state);
        self.changed.notify_one();
    }

    pub(crate) fn identified(&self, pod: &Pod, result: &ProbeResult, select: impl Select) {
        self.change(select, |state, _| state.identify(&Destination::from(pod.address.to_string()), result));
    }

    pub(crate) fn probed(&self, probe: &Probe, result: &ProbeResult, select: impl Select) {
        self.change(select, |state, now| {
            if probe.subject == Subject::Pod && result.outcome == Answer::Passed {
                state.identify(&probe.to, result);
                state.failed_probes.remove(&probe.to);
            } else if state.listed.ready.contains(&probe.to) {
                state.probe_failed(&self.id, &probe.to, result.outcome);
            }
            state.watch.answered(probe.id, result.outcome, now);
        });
    }

    fn change(&self, select: impl Select, with: impl FnOnce(&mut State, Moment)) {
        let mut state = self.state.lock();
        if state.ended {
            return;
        }
        let now = clock::now();
        with(&mut state, now);
        self.publish(select, &mut state, now);
        drop(state);
        self.changed.notify_one();
    }

    /// Passes the share on if it may have changed.
    fn publish(&self, select: impl Select, state: &mut State, now: Moment) {
        let update = state.watch.update();
        let place = state.seat.place(now);
        if update.is_none() && place == state.place && !state.stale {
            return;
        }
        if place != state.place {
            let Place { activators, index, left } = place;
            tracing::debug!(revision = %self.id, activators, index, left, "the activator subset changed");
        }
        state.backends = update.unwrap_or_else(|| std::mem::take(&mut state.backends));
        state.place = place;
        state.stale = false;
        let Some(view) = &state.view else { return };
        let limit = view.spec.container_concurrency;
        select(share::of(limit, &state.backends, place, self.compat, &state.known, &self.service), view);
    }

    /// Returns `None` once probing has ended. `spare` is used for the first probe.
    pub(crate) fn due(&self, mut spare: Option<ProbePermit>, select: impl Select) -> Option<Due> {
        let mut state = self.state.lock();
        if state.ended {
            return None;
        }
        let mut due = Due::default();
        let now = clock::now();
        let all_pods = self.budget.set_pods(state.watch.asked());
        state.watch.set_crowd(all_pods);
        state.watch.wake(now);
        self.publish(select, &mut state, now);
        while state.watch.has_probe() {
            let Some(permit) = spare.take().or_else(|| self.budget.try_acquire()) else {
                due.starved = true;
                break;
            };
            due.probes.extend(state.watch.next_probe(now).map(|probe| (probe, permit)));
        }
        if self.compat == Compat::Better && self.settings.mesh == MeshMode::Disabled && !state.sidecars_known {
            self.add_unidentified(&mut state, &mut due, spare);
        }
        let leaves = state.seat.leaves_at().filter(|at| *at > now);
        due.next = [state.watch.wake_at(), leaves].into_iter().flatten().min();
        Some(due)
    }

    /// Without a mesh, ready pods get requests unprobed. One probe still shows whose sidecar they have.
    fn add_unidentified(&self, state: &mut State, due: &mut Due, mut spare: Option<ProbePermit>) {
        let Backends::Pods(pods) = &state.backends else { return };
        let unidentified: Vec<Destination> = pods.difference(&state.identified).cloned().collect();
        for pod in unidentified {
            let Some(known) = state.known.get(&pod) else { continue };
            let Some(permit) = spare.take().or_else(|| self.budget.try_acquire()) else {
                due.starved = true;
                return;
            };
            state.identified.insert(pod);
            due.unidentified.push((known.clone(), permit));
        }
    }
}

impl State {
    /// Warns once, because requests would otherwise wait with no visible cause.
    fn probe_failed(&mut self, revision: &RevisionId, address: &Destination, outcome: Answer) {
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

    /// The share depends on which sidecars are ours.
    fn identify(&mut self, pod: &Destination, result: &ProbeResult) {
        self.identified.insert(pod.clone());
        self.stale |= self.known.get(pod).is_some_and(|pod| pod.condition.identify(&result.headers));
    }
}

/// The pods to probe, keeping the state of those seen `before`.
fn read(view: &ServiceView, before: &KnownPods) -> (Listed, KnownPods) {
    let mut listed = Listed::default();
    let mut known = KnownPods::new();
    let asked = view.pods.iter().filter(|pod| !pod.is_leaving() && pod.address.port() != 0);
    for pod in asked {
        let destination = Destination::from(pod.address.to_string());
        let secret = pod.secret.as_ref().and_then(|secret| secret.parse().ok());
        let same = before.get(&destination).filter(|before| before.name == pod.name && before.secret == secret);
        let condition = pod.has_sidecar.map_or(Condition::new(false), Condition::with_sidecar);
        let new = || Pod::with_secret(pod.name.clone(), pod.address, condition, secret);
        known.insert(destination.clone(), same.cloned().unwrap_or_else(new));
        if pod.takes_requests() {
            listed.not_ready.remove(&destination);
            listed.ready.insert(destination);
        } else if !listed.ready.contains(&destination) {
            listed.not_ready.insert(destination);
        }
    }
    (listed, known)
}
