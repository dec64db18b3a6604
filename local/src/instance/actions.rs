//! Wakes, stops and restarts revisions on request, without losing their requests.

use super::activities::Activities;
use super::demand::Commands;
use super::holds::{Holder, Holds};
use super::logs::Logs;
use super::room;
use activator::Activator;
use autoscaler::Autoscaler;
use model::revision::RevisionId;
use model::service::{ServiceView, Snapshot};
use model::stat::{Stat, StatBatch};
use parking_lot::Mutex;
use runtime::clock;
use runtime::telemetry::stats::StatSink;
use status::Overview;
use std::sync::Arc;
use std::time::Duration;
use supervisor::control::Control;
use supervisor::drain::{Urgency, drain_limit};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

/// The load that a wake-up reports: enough for one pod, whatever the target and the window.
const WAKE_LOAD: f64 = 0.005;
/// Less than the shortest window.
const POKE_EVERY: Duration = Duration::from_millis(500);
/// The activator reports a request up to a second after its end, which would wake the revision again.
const LAST_REPORT: Duration = Duration::from_millis(1200);
/// How often a revision that is being put to sleep is checked for new requests.
pub(super) const CHECK_EVERY: Duration = Duration::from_millis(20);
/// The time that a forced sleep gives WebSockets for their closing handshake.
const FORCE_AFTER: Duration = Duration::from_secs(1);
/// The default of `wake --for`, for a worker and in a cluster.
pub(crate) const AWAKE_FOR: Duration = Duration::from_secs(15 * 60);

/// What a user can do to a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Wake,
    Sleep,
    /// `Sleep` without waiting for requests, connections or a busy lease. It refuses the held requests.
    ForceSleep,
    Restart,
}

impl Action {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Action::Wake => "wake",
            Action::Sleep | Action::ForceSleep => "sleep",
            Action::Restart => "restart",
        }
    }
}

/// Handles to the components that actions need. Clones share them.
#[derive(Clone)]
pub(crate) struct Actions {
    pub(crate) activator: Activator,
    pub(crate) autoscaler: Autoscaler,
    pub(crate) snapshots: watch::Receiver<Arc<Snapshot>>,
    pub(crate) overview: watch::Receiver<Overview>,
    pub(crate) pods: Control,
    pub(crate) activities: Activities,
    pub(crate) stats: StatSink,
    pub(crate) logs: Arc<Mutex<Logs>>,
    pub(crate) commands: Commands,
    pub(crate) holds: Holds,
    /// Cancelled when the platform begins to stop all pods.
    pub(crate) shutdown: CancellationToken,
}

impl Actions {
    /// The revisions of the service with this name, or else the revision with this name.
    pub(crate) fn named(&self, name: &str) -> Vec<RevisionId> {
        let snapshot = self.snapshots.borrow().clone();
        let own: Vec<_> = snapshot.revisions.iter().filter(|(_, view)| *view.spec.service == *name).collect();
        let single = snapshot.revisions.keys().filter(|id| own.is_empty() && *id.name == *name);
        own.iter().map(|(id, _)| *id).chain(single).cloned().collect()
    }

    /// The service of [`Actions::named`].
    pub(crate) fn service_of(&self, name: &str) -> Option<Arc<str>> {
        Some(self.view(self.named(name).first()?).ok()?.spec.service.clone())
    }

    pub(crate) fn is_releasing(&self, name: &str) -> bool {
        self.named(name).iter().any(|id| self.pods.is_releasing(id))
    }

    /// Those of [`Actions::named`] that get requests, or will as soon as they are ready.
    pub(crate) fn serving(&self, name: &str) -> Vec<RevisionId> {
        let mut revisions = self.named(name);
        if let Some(route) = self.overview.borrow().services.get(name) {
            let has_traffic =
                |id: &RevisionId| route.traffic.iter().any(|target| target.percent > 0 && target.revision == *id.name);
            revisions.retain(|id| has_traffic(id) || route.waiting_for.iter().any(|awaited| *awaited == *id.name));
        }
        revisions.retain(|id| self.pods.app(id).is_some_and(|app| !app.standby));
        revisions
    }

    /// Keeps the service of [`Actions::named`] awake for that time. Without one, only a worker is held, which has no
    /// idle time. Returns the time.
    pub(crate) fn hold(&self, name: &str, time: Option<Duration>) -> Option<Duration> {
        let app = self.pods.app(self.named(name).first()?)?;
        let time = time.or(app.worker.then_some(AWAKE_FOR))?;
        self.holds.set(&app.spec.service, Holder::Wake, time);
        Some(time)
    }

    /// Applies an action to [`Actions::named`] and waits for its effect. It continues if the caller leaves.
    pub(crate) async fn perform(&self, action: Action, name: &str) -> Result<(), String> {
        // Nothing may start before a new service's release command has passed.
        while action == Action::Wake && self.serving(name).is_empty() {
            if self.named(name).is_empty() {
                return Err("an edit has removed it".into());
            }
            sleep(CHECK_EVERY).await;
        }
        let revisions = if action == Action::Wake { self.serving(name) } else { self.named(name) };
        if action == Action::Wake {
            revisions.iter().for_each(|id| self.autoscaler.name_waker(id, "`zeroscale wake`".to_owned()));
        }
        let this = self.clone();
        let performed = tokio::spawn(async move {
            let command = this.commands.begin(action, revisions.clone());
            tokio::select! {
                done = this.each(action, revisions.clone()) => done,
                () = command.overruled.cancelled() => Err("`zeroscale sleep --force` has stopped it".into()),
                true = this.blocked(&revisions), if action == Action::Wake => {
                    Err("--max-pods is reached; it starts when another pod is idle or stops".into())
                }
            }
        });
        performed.await.unwrap_or_else(|error| Err(error.to_string()))
    }

    /// Applies an action to several revisions at once. The error is the first one.
    pub(crate) async fn each(&self, action: Action, revisions: Vec<RevisionId>) -> Result<(), String> {
        let mut tasks = JoinSet::new();
        for id in revisions {
            let this = self.clone();
            tasks.spawn(async move {
                let done = match action {
                    Action::Restart => this.pods.restart(&id).await,
                    Action::Wake => this.wake(&id).await,
                    _ if this.is_worker(&id) => {
                        Err("it is a worker, which its triggers and its dependants scale; `wake --for 0s` ends a hold"
                            .into())
                    }
                    Action::Sleep => this.sleep(&id, false).await,
                    Action::ForceSleep => this.sleep(&id, true).await,
                };
                // A revision that an edit has removed meanwhile has no pod to stop or replace.
                let is_moot = action != Action::Wake && this.view(&id).is_err();
                if is_moot { Ok(()) } else { done }
            });
        }
        tasks.join_all().await.into_iter().collect()
    }

    /// Applies an action in the background.
    pub(super) fn spawn(&self, action: Action, revision: RevisionId) {
        let this = self.clone();
        tokio::spawn(async move { this.each(action, vec![revision]).await });
    }

    /// What a command for [`Actions::named`] may wait for, in words; `None` if nothing is in its way.
    pub(crate) fn waits_for(&self, name: &str) -> Option<String> {
        if self.is_releasing(name) {
            return Some("waiting for the release command to end".to_owned());
        }
        let has_pods = self.named(name).iter().flat_map(|id| self.view(id)).any(|view| !view.pods.is_empty());
        match self.holds.asleep_for(&self.service_of(name)?) {
            Some((_, named)) if !has_pods => Some(format!("waiting for the end of `zeroscale sleep {named} --for`")),
            _ => self.drain_waits_for(name),
        }
    }

    /// What keeps the terminating pods of [`Actions::named`] from stopping.
    fn drain_waits_for(&self, name: &str) -> Option<String> {
        let now = clock::now();
        let mut requests = 0;
        let mut endless = 0;
        let mut leases = 0;
        let mut left = Duration::ZERO;
        for view in self.named(name).iter().flat_map(|id| self.view(id)) {
            for pod in view.pods.iter().filter(|pod| pod.is_leaving()) {
                let activity = self.activities.of(&pod.name).unwrap_or_default();
                requests += activity.requests();
                endless += activity.endless();
                leases += u32::from(activity.has_lease());
                left = left.max(drain_limit(&view.spec).saturating_sub(now.since(pod.since)));
            }
        }
        let kinds = [
            (requests, "request", "requests"),
            (endless, "WebSocket or event stream", "WebSockets or event streams"),
            (leases, "busy lease", "busy leases"),
        ];
        let present = kinds.into_iter().filter(|(count, ..)| *count > 0);
        let parts: Vec<_> =
            present.map(|(count, one, many)| format!("{count} {}", if count == 1 { one } else { many })).collect();
        let limit = if requests + endless > 0 { format!(", for at most {} s", left.as_secs()) } else { String::new() };
        (!parts.is_empty()).then(|| format!("waiting for {} to end{limit}", parts.join(" and ")))
    }

    /// Tells the autoscaler that these new revisions have no pod to retain. It would otherwise
    /// report no decision until their retention period has passed.
    pub(crate) fn begin_asleep(&self, revisions: &[RevisionId]) {
        let snapshot = self.snapshots.borrow().clone();
        let now = clock::now();
        self.autoscaler.apply(&snapshot, now);
        for (id, service) in revisions.iter().filter_map(|id| Some((id, self.pods.app(id)?))) {
            if service.initial == 0 && !service.spec.bounds.retention.is_zero() {
                self.autoscaler.reset(id, now);
            }
        }
    }

    /// Waits until `--max-pods` keeps one of these revisions from having any pod, and no pod can make way.
    async fn blocked(&self, revisions: &[RevisionId]) -> bool {
        let is_blocked = |view: &Arc<ServiceView>| view.pods.is_empty() && view.over_limit > 0;
        let any =
            |snapshot: &Arc<Snapshot>| revisions.iter().filter_map(|id| snapshot.revisions.get(id)).any(is_blocked);
        while self.snapshots.clone().wait_for(any).await.is_ok() {
            if !room::is_expected(self) {
                return true;
            }
            sleep(POKE_EVERY).await;
        }
        false
    }

    pub(super) fn is_worker(&self, id: &RevisionId) -> bool {
        self.pods.app(id).is_some_and(|app| app.worker)
    }

    pub(crate) fn view(&self, id: &RevisionId) -> Result<Arc<ServiceView>, String> {
        self.snapshots
            .borrow()
            .revisions
            .get(id)
            .cloned()
            .ok_or_else(|| format!("the revision {} was removed", id.name))
    }

    /// Reports a little load until a pod is ready, so that the autoscaler keeps the pod as after a request.
    async fn wake(&self, id: &RevisionId) -> Result<(), String> {
        let mut snapshots = self.snapshots.clone();
        let is_settled = |view: &Arc<ServiceView>| view.start_failure.is_some() || view.ready_pods().next().is_some();
        self.pods.resume(id).await?;
        loop {
            // A worker has no load, and gets its pod from a hold.
            if !self.is_worker(id) {
                self.poke(id);
            }
            match timeout(POKE_EVERY, snapshots.wait_for(|snapshot| snapshot.revisions.get(id).is_none_or(is_settled)))
                .await
            {
                Ok(Ok(_)) => break,
                Ok(Err(_)) => return Err("zeroscale is shutting down".into()),
                Err(_) => {}
            }
        }
        self.view(id)?.start_failure.as_ref().map_or(Ok(()), |failure| Err(failure.text.to_string()))
    }

    fn poke(&self, id: &RevisionId) {
        let stat = |load| {
            let average_concurrency = load;
            let request_count = load;
            let pod_name = "wake".into();
            let average_proxied_concurrency = 0.0;
            let proxied_request_count = 0.0;
            let stat = Stat {
                pod_name,
                average_concurrency,
                average_proxied_concurrency,
                request_count,
                proxied_request_count,
            };
            (id.clone(), stat)
        };
        let at = clock::now();
        self.stats.send(StatBatch { at, stats: vec![stat(WAKE_LOAD)], poke: true });
        // The autoscaler carries a silent reporter's load forward, and counts a poke into its next report.
        self.stats.send(StatBatch { at, stats: vec![stat(0.0), stat(0.0)], poke: false });
    }

    /// Drains all pods and makes the autoscaler forget their load. A new request cancels that, unless it is refused.
    async fn sleep(&self, id: &RevisionId, is_forced: bool) -> Result<(), String> {
        let least = self.view(id)?.spec.bounds.min_scale;
        if least > 0 {
            return Err(format!("its min-scale is {least}"));
        }
        if let Some(dependant) = self.autoscaler.needed_by(id) {
            return Err(format!("it is needed by {dependant}"));
        }
        self.pods.pause(id, true).await?;
        if is_forced {
            tokio::spawn(end_drain(self.pods.clone(), id.clone()));
            self.commands.overrule_wakes(id);
        }
        // Held requests would start the pod again, and so would their clients' immediate retries.
        let refuses = is_forced && self.activator.load().iter().any(|load| load.revision == *id && load.held > 0);
        if refuses {
            self.pods.refuse(id, true).await?;
        }
        let drained = self.drained(id, refuses).await;
        if drained.is_ok() {
            self.autoscaler.reset(id, clock::now());
        }
        let resumed = self.pods.pause(id, false).await;
        if refuses {
            self.pods.refuse(id, false).await?;
        }
        resumed.and(drained)
    }

    /// With `refuses`, a request is held only until the activator has learned of that.
    async fn drained(&self, id: &RevisionId, refuses: bool) -> Result<(), String> {
        let mut last_busy = Instant::now();
        let has_pods = || self.view(id).is_ok_and(|view| !view.pods.is_empty());
        loop {
            let load = self.activator.load().into_iter().find(|load| load.revision == *id);
            match load.map(|load| (load.held, load.in_flight)) {
                Some((1.., _)) if !refuses || !self.view(id)?.paused => {
                    return Err("a new request keeps it awake".into());
                }
                Some((1.., _) | (_, 1..)) => last_busy = Instant::now(),
                _ if last_busy.elapsed() >= LAST_REPORT && !has_pods() => return Ok(()),
                _ => {}
            }
            sleep(CHECK_EVERY).await;
        }
    }
}

/// Closes the WebSockets of a revision's terminating pods, and then aborts their requests.
pub(super) async fn end_drain(pods: Control, id: RevisionId) -> Result<(), String> {
    pods.hurry(&id, Urgency::Blocking).await?;
    sleep(FORCE_AFTER).await;
    pods.hurry(&id, Urgency::Overdue).await
}
