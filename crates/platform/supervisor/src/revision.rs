//! The reconciler's state for one revision, and its view in a snapshot.

use crate::config::App;
use crate::control::{Limit, Reply};
use crate::drain::Desired;
use crate::pod::{Failure, PodEvent, Serving};
use model::moment::Moment;
use model::service::{Embedded, Path, Pod, PodName, PodState, ServiceView, StartFailure, StartFailureKind};
use policy::scaling::needs::start::Progress;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The address of a pod whose sidecar is not known yet.
pub(super) const NO_ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

pub(super) struct Revision {
    pub(super) app: Arc<App>,
    pub(super) ordered: u32,
    /// False while `ordered` is still the app's initial count.
    pub(super) has_had_order: bool,
    /// The autoscaler's count, which applies unless the revision is paused or kept.
    pub(super) last_order: u32,
    /// It has at least one pod, whatever is ordered.
    pub(super) is_kept: bool,
    /// As ordered, but at most one pod once the app has listened on its container's port.
    wanted: u32,
    /// When it last began to want a pod.
    pub(super) wanted_since: Moment,
    /// That port.
    pinned: Option<u16>,
    /// Another revision [`Revision::blocks`] it.
    pub(super) is_blocked: bool,
    /// Its first pod waits for a dependency.
    pub(super) is_waiting: bool,
    /// Why it has no ready pod, in words that name its dependencies. It replaces `start_failure` in the view.
    pub(super) failure_with_needs: Option<(StartFailureKind, String)>,
    /// Its app has exited with 0, so the missing pod waits for a request.
    pub(super) is_resting: bool,
    /// Orders cannot start pods.
    pub(super) paused: bool,
    /// Its service is suspended, which has the same effect.
    pub(super) is_suspended: bool,
    /// Its requests are refused instead of held.
    pub(super) refuses: bool,
    /// Like `paused`, and the revision is dropped with its last pod.
    pub(super) removed: bool,
    /// Whether its pod is ordered to doze.
    pub(super) doze: watch::Sender<bool>,
    /// The callers that wait for the restart in progress.
    restarts: Vec<Reply>,
    path: Path,
    path_since: Moment,
    start_failure: Option<StartFailure>,
    pods: Vec<Entry>,
    view: Arc<ServiceView>,
}

/// One pod: its published state, and the channel that stops its task.
struct Entry {
    pod: Pod,
    desired: watch::Sender<Desired>,
    /// Cancelled once something waits for its place.
    is_awaited: CancellationToken,
    /// A restart is replacing it.
    stale: bool,
    /// When it last reported a failed start, unless it has been ready since.
    failed_at: Option<Moment>,
}

impl Revision {
    pub(super) fn new(app: Arc<App>, now: Moment) -> Revision {
        let initial = if app.standby || app.failure.is_some() { 0 } else { app.initial };
        Revision {
            ordered: initial,
            has_had_order: false,
            last_order: initial,
            is_kept: false,
            wanted: initial,
            wanted_since: now,
            pinned: None,
            is_blocked: false,
            is_waiting: false,
            failure_with_needs: None,
            is_resting: false,
            paused: false,
            is_suspended: false,
            refuses: false,
            removed: false,
            doze: watch::Sender::new(false),
            restarts: Vec::new(),
            path: Path::Activator,
            path_since: now,
            start_failure: None,
            pods: Vec::new(),
            view: Arc::new(ServiceView::new(app.spec.clone(), now)),
            app,
        }
    }

    /// Whether orders can start pods.
    pub(super) fn takes_orders(&self) -> bool {
        !(self.paused || self.is_suspended || self.removed || self.app.standby || self.app.failure.is_some())
    }

    /// Applies a change that may decide whether it [`Revision::takes_orders`]. It does not wait for the next order to
    /// start again, because requests may be held for it.
    pub(super) fn change(&mut self, now: Moment, change: impl FnOnce(&mut Revision)) {
        let took_orders = self.takes_orders();
        change(self);
        if took_orders && !self.takes_orders() {
            let last_order = self.last_order;
            self.stop(now);
            self.last_order = last_order;
        } else if !took_orders && self.takes_orders() {
            self.last_order = self.last_order.max(self.app.spec.bounds.min_scale.unsigned_abs());
            self.want(self.desired_pods(), now);
        }
    }

    pub(super) fn desired_pods(&self) -> u32 {
        if self.takes_orders() { self.last_order.max(u32::from(self.is_kept)) } else { 0 }
    }

    pub(super) fn is_called_for(&self) -> bool {
        self.last_order > 0 || self.is_kept
    }

    fn is_exclusive(&self) -> bool {
        self.pinned.is_some() || self.app.is_exclusive()
    }

    /// Whether it is being replaced, and still has a pod.
    pub(super) fn is_outgoing(&self) -> bool {
        (self.removed || self.app.standby) && !self.pods.is_empty()
    }

    /// Whether its last pod must be gone before `other` starts one, as both may use the same files or port.
    pub(super) fn blocks(&self, other: &Revision) -> bool {
        self.is_outgoing()
            && self.app.spec.service == other.app.spec.service
            && (self.app.standby || self.is_exclusive() || other.is_exclusive())
    }

    /// Whether the autoscaler has found it idle, so that any connections that remain have gone quiet.
    pub(super) fn has_only_quiet_connections(&self) -> bool {
        self.app.spec.quiet_after.is_some() && self.ordered == 0 && self.takes_orders()
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failure().is_some()
    }

    /// Why it does not start.
    fn failure(&self) -> Option<(StartFailureKind, String)> {
        match &self.app.failure {
            Some(text) => Some((StartFailureKind::StartFailed, text.clone())),
            None => self.start_failure.as_ref().map(|failure| (failure.kind, failure.text.to_string())),
        }
    }

    pub(super) fn progress(&self) -> Progress {
        Progress {
            name: self.app.spec.service.clone(),
            needs: self.app.needs.clone(),
            has_started: self.pods.iter().any(|entry| !entry.pod.is_leaving()),
            is_ready: self.pods.iter().any(|entry| entry.pod.takes_requests()),
            failure: self.failure(),
        }
    }

    /// All pods, terminating ones included.
    pub(super) fn len(&self) -> usize {
        self.pods.len()
    }

    /// Pods that are neither terminating nor being replaced.
    pub(super) fn staying(&self) -> u32 {
        self.count(|entry| !entry.pod.is_leaving() && !entry.stale)
    }

    pub(super) fn leaving(&self) -> u32 {
        self.count(|entry| entry.pod.is_leaving())
    }

    /// Set while its pod dozes, and no request has been reported.
    pub(super) fn dozing_since(&self) -> Option<Moment> {
        let mut staying = self.pods.iter().filter(|entry| !entry.pod.is_leaving() && *self.doze.borrow());
        staying.find_map(|entry| Some(entry.pod.doze.as_ref()?.since))
    }

    fn count(&self, is: impl Fn(&Entry) -> bool) -> u32 {
        u32::try_from(self.pods.iter().filter(|entry| is(entry)).count()).unwrap_or(u32::MAX)
    }

    /// Desired pods that only `max_pods` keeps from starting. Call it after starting pods.
    pub(super) fn over_limit(&self) -> u32 {
        if self.may_grow() { self.wanted.saturating_sub(self.count(|entry| !entry.pod.is_leaving())) } else { 0 }
    }

    /// Whether a missing pod may start now. Terminating pods count toward
    /// `max_scale`, because they may still hold a port, a lock or a GPU.
    pub(super) fn may_grow(&self) -> bool {
        // A worker that others need is usually a database, whose files one process must have let go of first.
        let has_no_spare = self.pinned.is_some() || (self.app.worker && self.app.is_dependency);
        let max_scale = if has_no_spare { 1 } else { self.app.spec.bounds.max_scale.max(0).unsigned_abs() };
        self.staying() < self.wanted
            && !self.is_blocked
            && !self.is_resting
            && !self.is_waiting
            && (max_scale == 0 || self.len() < max_scale.max(self.wanted) as usize)
    }

    /// Whether it is a worker whose next pod only its triggers or its minimum ask for.
    pub(super) fn waits_only_for_jobs(&self) -> bool {
        self.app.worker && !self.app.is_dependency && self.restarts.is_empty()
    }

    /// Tells the terminating pods that something waits for their places.
    pub(super) fn await_terminating(&self) {
        self.pods.iter().filter(|entry| entry.pod.is_leaving()).for_each(|entry| entry.is_awaited.cancel());
    }

    /// What keeps an ordered pod from starting. Call it after starting pods.
    pub(super) fn limit(&self) -> Option<Limit> {
        (self.staying() < self.ordered).then(|| match self.pinned {
            _ if self.may_grow() => Limit::MaxPods,
            _ if self.is_resting => Limit::Exited,
            _ if self.is_blocked => Limit::Predecessor,
            _ if self.is_waiting => Limit::Needs,
            Some(port) => Limit::ContainerPort(port),
            None if self.staying() == 0 => Limit::PreviousPod,
            None => Limit::MaxScale,
        })
    }

    /// Whether requests or a restart depend on a pod that cannot start.
    pub(super) fn is_stalled(&self) -> bool {
        self.staying() < self.wanted && (self.staying() == 0 || !self.restarts.is_empty())
    }

    /// When its first terminating pod began to leave.
    pub(super) fn leaving_since(&self) -> Option<Moment> {
        self.pods.iter().filter(|entry| entry.pod.is_leaving()).map(|entry| entry.pod.since).min()
    }

    pub(super) fn want(&mut self, ordered: u32, now: Moment) {
        if self.ordered == 0 {
            self.wanted_since = now;
        }
        self.ordered = ordered;
        self.wanted = if self.pinned.is_some() { ordered.min(1) } else { ordered };
        if ordered == 0 {
            self.start_failure = None;
            self.is_resting = false;
        }
    }

    /// Drains all pods.
    pub(super) fn stop(&mut self, now: Moment) {
        self.last_order = 0;
        self.is_kept = false;
        self.want(0, now);
        self.shrink(&[], now);
    }

    /// Sets the request path for the next snapshot, and returns whether it changed.
    pub(super) fn set_path(&mut self, path: Path, now: Moment) -> bool {
        let changed = self.path != path;
        if changed {
            self.path = path;
            self.path_since = now;
        }
        changed
    }

    /// Adds a starting pod, and returns the channel and the token for its task.
    pub(super) fn add(&mut self, name: PodName, now: Moment) -> (watch::Receiver<Desired>, CancellationToken) {
        let (desired, receiver) = watch::channel(Desired::Run);
        let pod = Pod::new(name, NO_ADDRESS, PodState::Starting, now);
        let is_awaited = CancellationToken::new();
        self.pods.push(Entry { pod, desired, is_awaited: is_awaited.clone(), stale: false, failed_at: None });
        (receiver, is_awaited)
    }

    pub(super) fn remove(&mut self, name: &PodName) {
        self.pods.retain(|entry| entry.pod.name != *name);
    }

    /// Terminates surplus pods: failing ones first, then the named ones, then unready ones, then the youngest.
    pub(super) fn shrink(&mut self, go_first: &[PodName], now: Moment) {
        let excess = self.staying().saturating_sub(self.wanted);
        let mut leaving: Vec<usize> =
            (0..self.pods.len()).filter(|index| !self.pods[*index].pod.is_leaving()).collect();
        leaving.retain(|index| !self.pods[*index].stale);
        leaving.sort_by_key(|index| {
            let Entry { pod, failed_at, .. } = &self.pods[*index];
            let named = go_first.contains(&pod.name);
            (failed_at.is_none(), !named, pod.takes_requests(), std::cmp::Reverse(*index))
        });
        for index in leaving.into_iter().take(excess as usize) {
            self.pods[index].enter(PodState::Terminating, now);
        }
    }

    /// Marks all pods for replacement.
    pub(super) fn restart(&mut self, reply: Reply, now: Moment) {
        self.restarts.retain(|reply| !reply.is_closed());
        self.restarts.push(reply);
        self.is_resting = false;
        for entry in &mut self.pods {
            entry.stale = entry.pod.takes_requests();
            if !entry.stale {
                entry.enter(PodState::Terminating, now);
            }
        }
    }

    /// Drains the stale pods that are replaced or block a replacement. Call it after starting pods.
    /// Returns the callers to notify if the restart is complete.
    pub(super) fn advance_restart(&mut self, now: Moment) -> Vec<Reply> {
        if self.restarts.is_empty() {
            return Vec::new();
        }
        let fresh = self.count(|entry| !entry.stale && entry.pod.takes_requests());
        let mut needed = self.wanted.saturating_sub(fresh) as usize;
        let stale = self.count(|entry| entry.stale) as usize;
        // No pod is starting or terminating, so only an old pod can free capacity.
        if needed > 0 && fresh as usize + stale == self.len() {
            needed = needed.min(stale.saturating_sub(1));
        }
        for entry in self.pods.iter_mut().filter(|entry| entry.stale).skip(needed) {
            entry.enter(PodState::Terminating, now);
        }
        let complete = self.count(|entry| entry.stale) == 0 && (fresh > 0 || self.wanted == 0);
        if complete { std::mem::take(&mut self.restarts) } else { Vec::new() }
    }

    /// Keeps the old pods, because a new one has failed.
    fn abandon_restart(&mut self, failure: &Failure, now: Moment) {
        for reply in self.restarts.drain(..) {
            let _ = reply.send(Err(failure.text.clone()));
        }
        self.pods.iter_mut().for_each(|entry| entry.stale = false);
        self.shrink(&[], now);
    }

    /// Applies a pod's event, unless the pod is already terminating.
    pub(super) fn apply_event(&mut self, name: &PodName, event: PodEvent, now: Moment) {
        let found = self.pods.iter_mut().find(|entry| entry.pod.name == *name);
        let Some(entry) = found.filter(|entry| !entry.pod.is_leaving()) else {
            return;
        };
        match event {
            PodEvent::Ready(Serving { address, sidecar, start_took }) => {
                entry.pod.address = address;
                entry.pod.embedded = sidecar.map(|callee| Embedded(callee));
                entry.pod.start_took = Some(start_took);
                entry.failed_at = None;
                entry.enter(PodState::Ready, now);
                self.start_failure = None;
            }
            PodEvent::Pinned(port) => self.pin(port, name, now),
            PodEvent::Doze(doze) => entry.pod.doze = doze,
            PodEvent::Unready => entry.enter(PodState::Starting, now),
            PodEvent::Replace => entry.enter(PodState::Terminating, now),
            PodEvent::Lost => {
                entry.pod.address = NO_ADDRESS;
                entry.pod.embedded = None;
                entry.pod.doze = None;
                entry.enter(PodState::Starting, now);
            }
            PodEvent::Exited => {
                entry.enter(PodState::Terminating, now);
                self.is_resting = self.restarts.is_empty();
            }
            PodEvent::Failed(failure) => {
                let previous = entry.failed_at.replace(now).unwrap_or(entry.pod.since);
                self.fail(failure, previous, now);
            }
        }
    }

    /// Keeps only the pod that has the port.
    fn pin(&mut self, port: u16, holder: &PodName, now: Moment) {
        if self.pinned.replace(port).is_none() {
            tracing::info!(revision = %self.app.revision, port, "the app ignores $PORT, so it is limited to one pod");
        }
        self.want(self.ordered, now);
        let others = self.pods.iter_mut().filter(|entry| entry.pod.name != *holder);
        others.for_each(|entry| entry.enter(PodState::Terminating, now));
    }

    /// Records the start failure of a pod that last failed, or began to start, at `previous`. The revision has
    /// failed only if each of its pods has failed since then: one that has not is ready, or may be about to be.
    fn fail(&mut self, failure: Failure, previous: Moment, now: Moment) {
        self.abandon_restart(&failure, now);
        let may_serve = |entry: &Entry| !entry.pod.is_leaving() && entry.failed_at.is_none_or(|at| at < previous);
        if self.pods.iter().any(may_serve) {
            return;
        }
        let Failure { kind, text, .. } = failure;
        self.start_failure = Some(StartFailure::after(self.start_failure.as_ref(), kind, &*text, now));
    }

    /// Returns the current view, and whether it changed.
    pub(super) fn refresh_view(&mut self, now: Moment) -> (&Arc<ServiceView>, bool) {
        let previous = self.view.start_failure.as_ref();
        let failure = self.failure_with_needs.clone().or_else(|| self.failure());
        // Whatever the autoscaler orders for a revision that is replaced or paused, it will not run.
        let may_run = self.takes_orders() || !self.pods.is_empty();
        let view = ServiceView {
            pods: self.pods.iter().map(|entry| entry.pod.clone()).collect(),
            path: self.path,
            start_failure: failure.map(|(kind, text)| StartFailure::after(previous, kind, text, now)),
            needs: if may_run { self.app.needs.clone() } else { Arc::default() },
            is_kept_awake: self.ordered > 0 && (self.is_kept || self.is_waiting && !self.has_had_order),
            held_by: None,
            failed_start: None,
            advice: Vec::new(),
            paused: self.refuses,
            over_limit: self.over_limit(),
            ..ServiceView::new(self.app.spec.clone(), self.path_since)
        };
        let changed = *self.view != view;
        if changed {
            self.view = Arc::new(view);
        }
        (&self.view, changed)
    }

    /// Signals the tasks of terminating pods. Call it after publishing their state.
    pub(super) fn signal_terminating(&self, desired: Desired) {
        let leaving = self.pods.iter().filter(|entry| entry.pod.is_leaving());
        for entry in leaving {
            entry.desired.send_if_modified(|current| std::mem::replace(current, current.advanced(desired)) != *current);
        }
    }
}

impl Entry {
    fn enter(&mut self, state: PodState, now: Moment) {
        self.stale &= state != PodState::Terminating;
        if self.pod.state != state {
            self.pod.state = state;
            self.pod.since = now;
        }
    }
}
