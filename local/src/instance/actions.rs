//! Wakes, stops and restarts revisions on request, without losing their requests.

use super::logs::Logs;
use super::overview::Overview;
use super::room;
use activator::Activator;
use autoscaler::Autoscaler;
use parking_lot::Mutex;
use platform::internal::process::Control;
use plumbing::runtime::clock;
use plumbing::telemetry::stats::StatSink;
use policy::internal::{ServiceView, Snapshot};
use policy::revision::RevisionId;
use policy::stat::{Stat, StatBatch};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// The load that a wake-up reports: enough for one pod, whatever the target and the window.
const WAKE_LOAD: f64 = 0.005;
/// Less than the shortest window.
const POKE_EVERY: Duration = Duration::from_millis(500);
/// The activator reports a request up to a second after its end, which would wake the revision again.
const LAST_REPORT: Duration = Duration::from_millis(1200);
/// How often a revision that is being put to sleep is checked for new requests.
const CHECK_EVERY: Duration = Duration::from_millis(20);

/// What a user can do to a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Wake,
    Sleep,
    Restart,
}

impl Action {
    pub(crate) const ALL: [Action; 3] = [Action::Wake, Action::Sleep, Action::Restart];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Action::Wake => "wake",
            Action::Sleep => "sleep",
            Action::Restart => "restart",
        }
    }
}

/// Handles to the components that actions need. Clones share them.
#[derive(Clone)]
pub(crate) struct Actions {
    pub(crate) activator: Activator,
    pub(crate) autoscaler: Autoscaler,
    pub(crate) world: watch::Receiver<Arc<Snapshot>>,
    pub(crate) overview: watch::Receiver<Overview>,
    pub(crate) pods: Control,
    pub(crate) stats: StatSink,
    pub(crate) logs: Arc<Mutex<Logs>>,
}

impl Actions {
    /// The revisions of the service with this name, or else the revision with this name.
    pub(crate) fn named(&self, name: &str) -> Vec<RevisionId> {
        let snapshot = self.world.borrow().clone();
        let own: Vec<_> = snapshot.revisions.iter().filter(|(_, view)| *view.spec.service == *name).collect();
        let single = snapshot.revisions.keys().filter(|id| own.is_empty() && *id.name == *name);
        own.iter().map(|(id, _)| *id).chain(single).cloned().collect()
    }

    /// Applies an action to [`Actions::named`] and waits for its effect. It continues if the caller leaves.
    pub(crate) async fn perform(&self, action: Action, name: &str) -> Result<(), String> {
        let mut revisions = self.named(name);
        if action == Action::Wake
            && let Some(route) = self.overview.borrow().services.get(name)
        {
            revisions.retain(|id| route.traffic.iter().any(|share| share.percent > 0 && share.revision == *id.name));
        }
        let this = self.clone();
        let performed = tokio::spawn(async move {
            tokio::select! {
                done = this.each(action, revisions.clone()) => done,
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
                match action {
                    Action::Restart => this.pods.restart(&id).await,
                    _ if this.pods.app(&id).is_some_and(|app| app.worker) => {
                        Err("it is a worker, which only its triggers scale".into())
                    }
                    Action::Wake => this.wake(&id).await,
                    Action::Sleep => this.sleep(&id).await,
                }
            });
        }
        tasks.join_all().await.into_iter().collect()
    }

    /// Tells the autoscaler that these new revisions have no pod to retain. It would otherwise
    /// report no decision until their retention period has passed.
    pub(crate) fn begin_asleep(&self, revisions: &[RevisionId]) {
        let snapshot = self.world.borrow().clone();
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
        let any = |world: &Arc<Snapshot>| revisions.iter().filter_map(|id| world.revisions.get(id)).any(is_blocked);
        while self.world.clone().wait_for(any).await.is_ok() {
            if !room::is_expected(self) {
                return true;
            }
            sleep(POKE_EVERY).await;
        }
        false
    }

    fn view(&self, id: &RevisionId) -> Result<Arc<ServiceView>, String> {
        self.world.borrow().revisions.get(id).cloned().ok_or_else(|| format!("the revision {} was removed", id.name))
    }

    /// Reports a little load until a pod is ready, so that the autoscaler keeps the pod as after a request.
    async fn wake(&self, id: &RevisionId) -> Result<(), String> {
        let mut world = self.world.clone();
        let is_settled = |view: &Arc<ServiceView>| view.trouble.is_some() || view.ready_pods().next().is_some();
        loop {
            self.poke(id);
            match timeout(POKE_EVERY, world.wait_for(|world| world.revisions.get(id).is_none_or(is_settled))).await {
                Ok(Ok(_)) => break,
                Ok(Err(_)) => return Err("zeroscale is shutting down".into()),
                Err(_) => {}
            }
        }
        self.view(id)?.trouble.as_ref().map_or(Ok(()), |trouble| Err(trouble.text.to_string()))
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

    /// Drains all pods and makes the autoscaler forget their load. A new request cancels that.
    async fn sleep(&self, id: &RevisionId) -> Result<(), String> {
        let least = self.view(id)?.spec.bounds.min_scale;
        if least > 0 {
            return Err(format!("its min-scale is {least}"));
        }
        self.pods.pause(id, true).await?;
        let drained = self.drained(id).await;
        if drained.is_ok() {
            self.autoscaler.reset(id, clock::now());
        }
        self.pods.pause(id, false).await.and(drained)
    }

    async fn drained(&self, id: &RevisionId) -> Result<(), String> {
        let mut last_busy = Instant::now();
        loop {
            let load = self.activator.load().into_iter().find(|load| load.revision == *id);
            match load.map(|load| (load.held, load.in_flight)) {
                Some((1.., _)) => return Err("a new request keeps it awake".into()),
                Some((_, 1..)) => last_busy = Instant::now(),
                _ if last_busy.elapsed() >= LAST_REPORT && self.view(id)?.pods.is_empty() => return Ok(()),
                _ => {}
            }
            sleep(CHECK_EVERY).await;
        }
    }
}
