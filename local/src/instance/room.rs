//! Makes room for a service that has no pod and cannot start one: another pod gives up its place, and a
//! terminating one does not keep held requests waiting until they are refused.

use super::actions::{Action, Actions};
use super::turns::{self, Candidate, Cost, Waiter};
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::{DEFAULT_REQUEST_TIMEOUT, Pod, ServiceSpec, ServiceView, Snapshot};
use policy::signal::State;
use runtime::clock;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use supervisor::control::Limit;

const CHECK_EVERY: Duration = Duration::from_millis(100);
/// A service's wait goes on through a gap this long between its held requests, as when a waiting page reloads.
const GAP_MAX: Duration = Duration::from_secs(10);

/// How long a revision's requests have been waiting for a place.
struct Wait {
    since: Moment,
    last_seen: Moment,
}

/// What wants the revisions' pods, apart from the load that the autoscaler remembers.
struct Demand<'a> {
    actions: &'a Actions,
    asked_for: BTreeSet<RevisionId>,
    triggered: BTreeSet<String>,
}

impl Demand<'_> {
    fn of(actions: &Actions) -> Demand<'_> {
        Demand { actions, asked_for: actions.asked_for(), triggered: triggered(actions) }
    }

    /// Whether a trigger or another service keeps all of this revision's pods.
    fn keeps(&self, id: &RevisionId) -> bool {
        self.actions.autoscaler.needed_by(id).is_some() || self.triggered.contains(&id.to_string())
    }

    /// Whether anything waits for this revision to start: also a request, a command, an edit or its minimum.
    fn wants(&self, id: &RevisionId, view: &ServiceView) -> bool {
        let is_kept = self.keeps(id) || view.is_kept_awake || view.spec.bounds.min_scale > 0;
        let overview = self.actions.overview.borrow();
        let route = overview.services.get(&*view.spec.service);
        let is_edited = route.is_some_and(|route| route.waiting_for.iter().any(|awaited| *awaited == *id.name));
        is_kept || is_edited || self.asked_for.contains(id)
    }
}

/// Sleeps while no revision lacks a pod.
pub(crate) async fn run(actions: Actions) {
    let mut limits = actions.pods.limits();
    let mut waits = BTreeMap::new();
    while limits.wait_for(|limits| !limits.is_empty()).await.is_ok() {
        let limited = limits.borrow().clone();
        check(&actions, limited, &mut waits).await;
        tokio::time::sleep(CHECK_EVERY).await;
    }
}

async fn check(actions: &Actions, limited: BTreeMap<RevisionId, Limit>, waits: &mut BTreeMap<RevisionId, Wait>) {
    let snapshot = actions.snapshots.borrow().clone();
    let now = clock::now();
    let without_pod = |id: &RevisionId| snapshot.revisions.get(id).filter(|view| staying(view) == 0);
    waits.retain(|id, wait| without_pod(id).is_some() && now.since(wait.last_seen) <= GAP_MAX);
    let stalled: Vec<_> = limited.iter().filter_map(|(id, limit)| Some((id, *limit, without_pod(id)?))).collect();
    if stalled.is_empty() {
        return;
    }
    let oldest_held = oldest_held(actions, &snapshot);
    let mut waiters = Vec::new();
    for (id, limit, view) in &stalled {
        let at_dependant = actions.autoscaler.needed_by(id).and_then(|dependant| oldest_held.get(&dependant));
        let Some(&held_since) = oldest_held.get(&view.spec.service).or(at_dependant) else { continue };
        if now.since(held_since) >= patience(&view.spec) {
            let _ = actions.pods.abort_blockers(id).await;
        }
        if *limit == Limit::MaxPods {
            let wait = waits.entry((*id).clone()).or_insert(Wait { since: now, last_seen: now });
            wait.last_seen = now;
            waiters.push(Waiter { since: wait.since, wait_limit: wait_limit(&view.spec) });
        }
    }
    if stalled.iter().filter(|(_, limit, _)| *limit == Limit::MaxPods).count() > leaving(actions) {
        let demand = Demand::of(actions);
        let mut candidates = candidates(actions, &demand);
        let mut at_max_pods = stalled.iter().filter(|(_, limit, _)| *limit == Limit::MaxPods);
        // The autoscaler still asks for the pod of a service whose clients have left. No start is given up for that.
        if !at_max_pods.any(|(id, _, view)| demand.wants(id, view)) {
            candidates.retain(|pod| pod.is_failing || !pod.is_starting);
        }
        evict(actions, &candidates, waiters.into_iter().min_by_key(|waiter| waiter.since)).await;
    }
}

/// By service, because during an edit the requests wait at the revision that is being replaced.
fn oldest_held(actions: &Actions, snapshot: &Snapshot) -> BTreeMap<Arc<str>, Moment> {
    let mut oldest = BTreeMap::new();
    for load in actions.activator.load() {
        if let Some((since, view)) = load.oldest_held_since.zip(snapshot.revisions.get(&load.revision)) {
            let known: &mut Moment = oldest.entry(view.spec.service.clone()).or_insert(since);
            *known = since.min(*known);
        }
    }
    oldest
}

fn wait_limit(spec: &ServiceSpec) -> Duration {
    spec.wait_limit.unwrap_or(DEFAULT_REQUEST_TIMEOUT)
}

/// How long a held request waits for the requests of a terminating pod: as long as leaves it time for that
/// pod's stop and the next one's start, and at least half of its wait limit.
fn patience(spec: &ServiceSpec) -> Duration {
    let limit = wait_limit(spec);
    limit - spec.stop_timeout.saturating_add(spec.bounds.progress_deadline).min(limit / 2)
}

/// Whether a place is about to be free, even if no request waits for it.
pub(super) fn is_expected(actions: &Actions) -> bool {
    let is_unused = |pod: &Candidate| pod.is_failing || pod.unused_since.is_some();
    leaving(actions) > 0 || candidates(actions, &Demand::of(actions)).iter().any(is_unused)
}

fn staying(view: &ServiceView) -> u32 {
    view.count(|pod| !pod.is_leaving())
}

fn leaving(actions: &Actions) -> usize {
    actions.snapshots.borrow().revisions.values().map(|view| view.count(Pod::is_leaving) as usize).sum()
}

async fn evict(actions: &Actions, candidates: &[Candidate], waiter: Option<Waiter>) {
    let Some((candidate, cost)) = turns::choose(candidates, waiter, clock::now()) else { return };
    let Candidate { revision, pod, is_last_pod, is_starting, .. } = candidate;
    match cost {
        Cost::Idle if *is_starting => {
            tracing::info!(%revision, "stopping a start that nobody waits for, because --max-pods is reached");
        }
        Cost::Failing | Cost::Idle => tracing::info!(%revision, "stopping an idle pod, because --max-pods is reached"),
        Cost::InUse | Cost::Connected => {
            tracing::info!(%revision, "draining a pod, because another service has waited for its turn at --max-pods");
        }
    }
    if *is_last_pod {
        // The autoscaler must forget its load too, or it would ask for the place back.
        actions.spawn(Action::Sleep, revision.clone());
    } else {
        let _ = actions.pods.shed(revision, pod).await;
    }
}

/// The pods that may be stopped for another service.
fn candidates(actions: &Actions, demand: &Demand<'_>) -> Vec<Candidate> {
    let snapshot = actions.snapshots.borrow().clone();
    let last_used = actions.activator.last_used();
    let quiet = actions.activator.quiet_revisions();
    let mut candidates = Vec::new();
    for load in actions.activator.load() {
        let id = &load.revision;
        let Some(view) = snapshot.revisions.get(id) else { continue };
        let is_failing = view.start_failure.is_some();
        let counts = |pod: &Pod| if is_failing { !pod.is_leaving() } else { pod.takes_requests() };
        // Nothing shows whether a worker has a job.
        let is_worker = actions.pods.app(id).is_none_or(|app| app.worker);
        if is_worker || demand.keeps(id) {
            continue;
        }
        let is_above_minimum = view.count(counts) > view.spec.bounds.min_scale.unsigned_abs();
        let may_go =
            |pod: &&Pod| if counts(pod) { is_above_minimum } else { pod.is_starting() && !demand.wants(id, view) };
        let is_unused = load.held == 0 && (load.in_flight == 0 || quiet.contains(id));
        let requested = last_used.get(id).copied();
        let used = view.pods.iter().map(|pod| pod.since).min().max(requested);
        for pod in view.pods.iter().filter(may_go) {
            let activity = actions.activities.of(&pod.name).unwrap_or_default();
            if !is_failing && activity.is_busy() {
                continue;
            }
            // A start may get its place long after its clients have left.
            let unused_since = if pod.is_starting() { requested } else { used };
            candidates.push(Candidate {
                revision: id.clone(),
                pod: pod.name.clone(),
                is_last_pod: staying(view) == 1,
                is_failing,
                is_starting: pod.is_starting(),
                ready_since: pod.since,
                start_took: pod.start_took.unwrap_or_default(),
                unused_since: unused_since.filter(|_| is_unused && activity.awake.cause().is_none()),
                oldest_request: activity.oldest_request(),
                has_endless: activity.endless() > 0,
            });
        }
    }
    candidates
}

/// The revisions that have an active trigger, as `namespace/name`.
fn triggered(actions: &Actions) -> BTreeSet<String> {
    let reports = actions.autoscaler.report("brief").into_iter();
    let active = reports.filter(|report| {
        report.signals.iter().flat_map(|signals| &signals.sources).any(|source| source.state == State::Active.as_str())
    });
    active.map(|report| report.status.revision).collect()
}
