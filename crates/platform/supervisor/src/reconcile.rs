//! The reconciler: one task that receives orders and pod events, starts and stops pods, and
//! publishes snapshots.

use crate::config::App;
use crate::control::{Command, Control, Limit, Reply};
use crate::drain::{Desired, Urgency};
use crate::names::Names;
use crate::pod::{PodEvent, PodTask, Report};
use crate::revision::Revision;
use crate::{HARD_MAX_PODS, Shared, doze, needs, program, release};
use model::revision::RevisionId;
use model::service::{Order, PodName, Snapshot};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tokio::task::{Id, JoinError, JoinHandle, JoinSet};
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

/// The capacity of the report queue. Pods wait when it is full.
const REPORTS_MAX: usize = 1024;

pub(super) struct Reconciler {
    shared: Arc<Shared>,
    revisions: BTreeMap<RevisionId, Revision>,
    max_pods: usize,
    names: Names,
    tasks: JoinSet<()>,
    owners: HashMap<Id, (RevisionId, PodName)>,
    report_sender: mpsc::Sender<Report>,
    reports: mpsc::Receiver<Report>,
    snapshots: watch::Sender<Arc<Snapshot>>,
    limits: watch::Sender<BTreeMap<RevisionId, Limit>>,
    called_for: watch::Sender<BTreeSet<RevisionId>>,
    /// See [`Control::suspend`].
    suspended: watch::Receiver<BTreeSet<Arc<str>>>,
    /// Sent after the next snapshot.
    replies: Vec<Reply>,
    version: u64,
    stopping: bool,
}

impl Reconciler {
    /// Starts the initial pods and publishes the first snapshot.
    pub(super) fn new(apps: Vec<App>, shared: Arc<Shared>, control: &Control) -> Reconciler {
        let config = &shared.config;
        let limit = if config.max_pods == 0 { HARD_MAX_PODS } else { config.max_pods };
        let (report_sender, reports) = mpsc::channel(REPORTS_MAX);
        let mut reconciler = Reconciler {
            shared,
            revisions: BTreeMap::new(),
            max_pods: limit.min(HARD_MAX_PODS) as usize,
            names: Names::new(),
            tasks: JoinSet::new(),
            owners: HashMap::new(),
            report_sender,
            reports,
            snapshots: watch::channel(Arc::default()).0,
            limits: control.limits.clone(),
            called_for: control.called_for.clone(),
            suspended: control.suspended.subscribe(),
            replies: Vec::new(),
            version: 0,
            stopping: false,
        };
        apps.into_iter().for_each(|app| reconciler.put(app));
        reconciler.settle();
        reconciler
    }

    pub(super) fn snapshots(&self) -> watch::Receiver<Arc<Snapshot>> {
        self.snapshots.subscribe()
    }

    /// Serves until `shutdown`, then until every pod and the reaper are gone.
    pub(super) async fn run(
        mut self,
        mut orders: mpsc::Receiver<Order>,
        mut commands: mpsc::Receiver<Command>,
        shutdown: CancellationToken,
        reaper: JoinHandle<()>,
    ) {
        while !(self.stopping && self.tasks.is_empty()) {
            tokio::select! {
                biased;
                () = shutdown.cancelled(), if !self.stopping => self.stopping = true,
                Ok(()) = self.suspended.changed(), if !self.stopping => self.apply_suspensions(),
                Some(report) = self.reports.recv() => {
                    let now = self.now();
                    if let PodEvent::Pinned(_) = report.event {
                        self.shared.registry.lock().pinned.insert(report.revision.clone());
                    }
                    if let Some(revision) = self.revisions.get_mut(&report.revision) {
                        revision.apply_event(&report.pod, report.event, now);
                    }
                }
                Some(ended) = self.tasks.join_next_with_id() => {
                    self.forget(ended.map(|(id, ())| id));
                }
                Some(order) = orders.recv(), if !self.stopping => {
                    // Each tick repeats every revision's order, and settling visits all revisions.
                    if !self.apply_order(order) {
                        continue;
                    }
                }
                // After the orders, so that none from before a pause takes effect after it.
                Some(command) = commands.recv(), if !self.stopping => self.apply_command(command, &shutdown),
            }
            self.settle();
        }
        // The reaper exits once its last handle is dropped.
        let Reconciler { shared, snapshots, .. } = self;
        drop(shared);
        if let Err(error) = reaper.await {
            error!(%error, "the reaper's task failed");
        }
        drop(snapshots);
        info!("all pods stopped");
    }

    fn now(&self) -> model::moment::Moment {
        (self.shared.links.now)()
    }

    /// Returns whether the order changes anything.
    fn apply_order(&mut self, order: Order) -> bool {
        let now = self.now();
        let Order { revision: id, wanted, path, reason, go_first, doze, .. } = order;
        let Some(revision) = self.revisions.get_mut(&id) else {
            warn!(revision = %id, "order for an unknown revision");
            return false;
        };
        // No pod is started only to doze.
        let was_called_for = revision.is_called_for();
        revision.last_order = if doze && revision.ordered == 0 { 0 } else { wanted };
        let wanted = revision.desired_pods();
        revision.doze.send_if_modified(|dozes| std::mem::replace(dozes, doze) != doze);
        let is_first = !std::mem::replace(&mut revision.has_had_order, true);
        let scaled = revision.ordered != wanted;
        if scaled {
            info!(revision = %id, from = revision.ordered, to = wanted, %reason, "pods wanted");
            revision.want(wanted, now);
            revision.shrink(&go_first, now);
        }
        let switched = revision.set_path(path, now);
        if switched {
            info!(revision = %id, ?path, %reason, "path switched");
        }
        scaled || switched || (is_first && revision.is_waiting) || revision.is_called_for() != was_called_for
    }

    fn apply_suspensions(&mut self) {
        let now = self.now();
        let suspended = self.suspended.borrow();
        for revision in self.revisions.values_mut() {
            revision.change(now, |revision| revision.is_suspended = suspended.contains(&revision.app.spec.service));
        }
    }

    fn apply_command(&mut self, command: Command, shutdown: &CancellationToken) {
        let now = self.now();
        match command {
            Command::Update(put, remove, reply) => {
                put.into_iter().for_each(|app| self.put(app));
                for id in remove {
                    if let Some(revision) = self.revisions.get_mut(&id) {
                        revision.removed = true;
                        revision.stop(now);
                    }
                }
                self.replies.push(reply);
            }
            Command::Pause(id, _, reply) | Command::Restart(id, reply) if !self.revisions.contains_key(&id) => {
                let _ = reply.send(Err(format!("the revision {} was removed", id.name)));
            }
            Command::Pause(id, paused, reply) => {
                self.revisions.entry(id).and_modify(|revision| {
                    revision.paused = paused;
                    if paused {
                        revision.stop(now);
                    }
                });
                self.replies.push(reply);
            }
            Command::Refuse(id, refuses, reply) => {
                self.revisions.entry(id).and_modify(|revision| revision.refuses = refuses);
                self.replies.push(reply);
            }
            Command::Keep(id, is_kept, reply) => {
                self.revisions.entry(id).and_modify(|revision| {
                    revision.is_kept = is_kept;
                    revision.want(revision.desired_pods(), now);
                    revision.shrink(&[], now);
                });
                self.replies.push(reply);
            }
            Command::Restart(id, reply) => {
                self.revisions.entry(id).and_modify(|revision| revision.restart(reply, now));
            }
            Command::Resume(id, reply) => {
                self.revisions.entry(id).and_modify(|revision| revision.is_resting = false);
                self.replies.push(reply);
            }
            Command::Shed(id, pod, reply) => {
                self.revisions.entry(id).and_modify(|revision| {
                    revision.want(revision.staying().saturating_sub(1), now);
                    revision.shrink(&[pod], now);
                });
                self.replies.push(reply);
            }
            Command::Hurry(id, urgency, reply) => {
                if let Some(revision) = self.revisions.get(&id) {
                    revision.signal_terminating(Desired::Drain(self.version, urgency));
                    revision.await_terminating();
                }
                self.replies.push(reply);
            }
            Command::Abort(id, reply) => {
                self.revisions
                    .get(&id)
                    .into_iter()
                    .for_each(|revision| self.hurry_blockers(revision, Urgency::Overdue));
                self.replies.push(reply);
            }
            Command::Release(app, release, reply) => {
                let shared = self.shared.clone();
                let shutdown = shutdown.clone();
                self.tasks
                    .spawn(async move { drop(reply.send(release::run(&shared, &app, release, &shutdown).await)) });
            }
        }
    }

    fn put(&mut self, app: App) {
        let now = self.now();
        let id = app.revision.clone();
        let app = Arc::new(app);
        let old = self.shared.registry.lock().apps.insert(id.clone(), app.clone());
        let begins_to_doze = !app.spec.doze.is_zero() && old.is_none_or(|old| old.spec.doze.is_zero());
        if let Some(obstacle) = begins_to_doze.then(|| doze::obstacle_for(&app)).flatten() {
            warn!(revision = %id, "doze: {obstacle}");
        }
        if let Some(revision) = self.revisions.get_mut(&id) {
            revision.change(now, |revision| {
                revision.app = app;
                revision.removed = false;
            });
        } else {
            program::warn_if_missing(&app);
            let is_suspended = self.suspended.borrow().contains(&app.spec.service);
            let mut revision = Revision::new(app, now);
            revision.change(now, |revision| revision.is_suspended = is_suspended);
            self.revisions.insert(id, revision);
        }
    }

    fn stop_in_order(&mut self) {
        let now = self.now();
        for id in needs::due_to_stop(&self.revisions) {
            self.revisions.entry(id).and_modify(|revision| revision.stop(now));
        }
    }

    fn forget(&mut self, ended: Result<Id, JoinError>) {
        let id = ended.unwrap_or_else(|error| {
            error!(%error, "a pod's task failed");
            error.id()
        });
        if let Some((revision, pod)) = self.owners.remove(&id)
            && let Some(revision) = self.revisions.get_mut(&revision)
        {
            revision.remove(&pod);
            self.shared.registry.lock().started.remove(&pod);
        }
    }

    /// Starts missing pods, publishes a snapshot, and then signals the terminating pods.
    fn settle(&mut self) {
        self.drop_removed();
        if self.stopping {
            self.stop_in_order();
        } else {
            self.mark_blocked();
            needs::mark(&mut self.revisions);
            self.grow();
        }
        let now = self.now();
        self.replies.extend(self.revisions.values_mut().flat_map(|revision| revision.advance_restart(now)));
        self.publish();
        for reply in self.replies.drain(..) {
            let _ = reply.send(Ok(()));
        }
        let desired = if self.stopping { Desired::StopNow } else { Desired::Drain(self.version, Urgency::None) };
        for revision in self.revisions.values() {
            revision.signal_terminating(desired);
            if self.stopping || revision.paused {
                revision.await_terminating();
            }
            if revision.is_suspended {
                // Requests are held meanwhile, as they are for a pod that another one replaces.
                revision.signal_terminating(Desired::Drain(self.version, Urgency::Awaited));
                revision.await_terminating();
            }
            if revision.has_only_quiet_connections() {
                revision.signal_terminating(Desired::Drain(self.version, Urgency::Blocking));
            }
            self.hurry_blockers(revision, Urgency::Awaited);
        }
    }

    fn drop_removed(&mut self) {
        let now = self.now();
        let gone: BTreeMap<_, _> =
            self.revisions.extract_if(.., |_, revision| revision.removed && revision.len() == 0).collect();
        for (id, mut revision) in gone {
            self.replies.extend(revision.advance_restart(now));
            let mut registry = self.shared.registry.lock();
            registry.apps.remove(&id);
            registry.pinned.remove(&id);
            registry.histories.remove(&id);
        }
    }

    /// Notes which revisions must wait for the pods of another.
    fn mark_blocked(&mut self) {
        let outgoing: Vec<_> = self.revisions.values().filter(|revision| revision.is_outgoing()).collect();
        let is_blocked = |revision: &Revision| outgoing.iter().any(|old| old.blocks(revision));
        let blocked: Vec<bool> = self.revisions.values().map(is_blocked).collect();
        for (revision, is_blocked) in self.revisions.values_mut().zip(blocked) {
            revision.is_blocked = is_blocked;
        }
    }

    /// Shortens the drain of the terminating pods that keep a stalled revision from starting one.
    fn hurry_blockers(&self, revision: &Revision, urgency: Urgency) {
        if !revision.is_stalled() {
            return;
        }
        let blockers: Vec<&Revision> = match revision.limit() {
            None | Some(Limit::Exited | Limit::Needs) => return,
            Some(Limit::MaxScale | Limit::ContainerPort(_) | Limit::PreviousPod) => vec![revision],
            Some(Limit::Predecessor) => self.revisions.values().filter(|old| old.blocks(revision)).collect(),
            Some(Limit::MaxPods) => {
                let leaving =
                    self.revisions.values().filter_map(|revision| Some((revision.leaving_since()?, revision)));
                leaving.min_by_key(|(since, _)| *since).map(|(_, revision)| revision).into_iter().collect()
            }
        };
        for blocker in blockers {
            // A service does not wait for the event streams of another.
            let is_foreign = blocker.app.spec.service != revision.app.spec.service;
            let urgency = if is_foreign { urgency.max(Urgency::Blocking) } else { urgency };
            blocker.signal_terminating(Desired::Drain(self.version, urgency));
            // The next job in a queue is no reason to cut the one that a worker is finishing.
            if !(std::ptr::eq(blocker, revision) && revision.waits_only_for_jobs()) {
                blocker.await_terminating();
            }
        }
    }

    /// Adds each pod to the revision that has the fewest, so that a large revision cannot starve
    /// others. Among equals, the one that has waited longest is first.
    fn grow(&mut self) {
        let mut capacity = self.max_pods.saturating_sub(self.revisions.values().map(Revision::len).sum());
        while capacity > 0 {
            let lacking = self.revisions.iter().filter(|(_, revision)| revision.may_grow());
            let Some((id, _)) = lacking.min_by_key(|(_, revision)| (revision.staying(), revision.wanted_since)) else {
                break;
            };
            let id = id.clone();
            self.add_pod(&id);
            capacity -= 1;
        }
        self.make_room();
    }

    /// Stops the pods that have dozed longest, if `max_pods` keeps other pods from starting.
    fn make_room(&mut self) {
        let blocked: u32 = self.revisions.values().map(Revision::over_limit).sum();
        let leaving: u32 = self.revisions.values().map(Revision::leaving).sum();
        let now = self.now();
        for _ in leaving..blocked {
            let dozing =
                self.revisions.iter_mut().filter_map(|(id, revision)| Some((revision.dozing_since()?, id, revision)));
            let Some((_, id, revision)) = dozing.min_by_key(|(since, ..)| *since) else { break };
            info!(revision = %id, "ending a doze, because --max-pods is reached");
            revision.stop(now);
        }
    }

    fn add_pod(&mut self, id: &RevisionId) {
        let now = self.now();
        let Some(revision) = self.revisions.get_mut(id) else {
            return;
        };
        let name = self.names.next(&id.name);
        let (desired, is_awaited) = revision.add(Arc::clone(&name), now);
        let task = PodTask {
            name: Arc::clone(&name),
            app: Arc::clone(&revision.app),
            shared: Arc::clone(&self.shared),
            desired,
            is_awaited,
            doze: revision.doze.subscribe(),
            reports: self.report_sender.clone(),
            failures: 0,
            failed_starts: 0,
            previous_sidecar: None,
            hurry: CancellationToken::new(),
        };
        info!(pod = %name, "pod starting");
        let handle = self.tasks.spawn(task.run());
        self.owners.insert(handle.id(), (id.clone(), name));
    }

    fn publish_limits(&self) {
        let mut limits = BTreeMap::new();
        for (id, revision) in &self.revisions {
            let Some(limit) = revision.limit() else { continue };
            if self.limits.borrow().get(id) != Some(&limit) {
                info!(revision = %id, waiting = revision.ordered - revision.staying(), "pods blocked by {limit}");
            }
            limits.insert(id.clone(), limit);
        }
        self.limits.send_if_modified(|current| std::mem::replace(current, limits) != *current);
    }

    fn publish(&mut self) {
        self.publish_limits();
        let called_for = self.revisions.iter().filter(|(_, revision)| revision.is_called_for());
        let called_for = BTreeSet::from_iter(called_for.map(|(id, _)| id.clone()));
        self.called_for.send_if_modified(|current| std::mem::replace(current, called_for) != *current);
        let mut changed = self.version == 0 || !self.snapshots.borrow().revisions.keys().eq(self.revisions.keys());
        // A map is built much faster from a sorted list than entry by entry.
        let mut views = Vec::with_capacity(self.revisions.len());
        let now = self.now();
        for (id, revision) in &mut self.revisions {
            let (view, is_new) = revision.refresh_view(now);
            changed |= is_new;
            views.push((id, view));
        }
        if changed {
            self.version += 1;
            let routes = self.shared.config.routes.clone();
            let revisions = views.into_iter().map(|(id, view)| (id.clone(), Arc::clone(view))).collect();
            let snapshot = Snapshot { version: self.version, revisions, routes };
            self.snapshots.send_replace(Arc::new(snapshot));
        }
    }
}
