//! Gives a pod to each container that runs without one: after a crash of `zeroscale`, after `docker compose up`,
//! or when the engine has restarted it. The container then stops when it is idle, like any other.

use super::container::Container;
use super::listing::{Listing, Shared};
use crate::instance::actions::{Action, Actions};
use model::revision::RevisionId;
use model::settings::idle_time;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use supervisor::config::App;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};
use tracing::info;

/// How often the kept pods are checked while the engine is away.
const CHECK_EVERY: Duration = Duration::from_secs(2);

struct Adopter {
    shared: Arc<Shared>,
    actions: Actions,
    /// The revisions that keep a pod, and until when.
    kept: BTreeMap<RevisionId, Instant>,
    wakes: BTreeMap<RevisionId, JoinHandle<Result<(), String>>>,
}

pub(super) async fn run(shared: Arc<Shared>, actions: Actions) {
    let mut listings = shared.listing.subscribe();
    let mut adopter = Adopter { shared, actions, kept: BTreeMap::new(), wakes: BTreeMap::new() };
    loop {
        if timeout(CHECK_EVERY, listings.changed()).await.is_ok() {
            let listing = listings.borrow_and_update().clone();
            adopter.adopt(&listing).await;
        }
        adopter.release().await;
    }
}

impl Adopter {
    async fn adopt(&mut self, listing: &Listing) {
        self.wakes.retain(|_, wake| !wake.is_finished());
        for listed in listing.all.iter().filter(|listed| listed.is_running) {
            let Container { project, service, depends_on, is_one_off, .. } = &*listed.container;
            if !is_one_off && !self.shared.claims.is_free_since(project, service, listing.at) {
                continue;
            }
            let app = self.app(project, service);
            let is_job = app.as_ref().and_then(|app| app.container.as_ref()).is_some_and(|it| it.is_job);
            if *is_one_off || is_job {
                // It ends by itself, and a pod might run it a second time. It only keeps its dependencies.
                for dependency in depends_on.keys() {
                    self.keep(self.app(project, dependency)).await;
                }
            } else if let Some(server) = app.as_ref().filter(|app| !app.worker) {
                self.wake(server.revision.clone());
            } else {
                self.keep(app).await;
            }
        }
    }

    /// The revision that runs a service's container.
    fn app(&self, project: &str, service: &str) -> Option<Arc<App>> {
        let snapshot = self.actions.world.borrow().clone();
        let mut apps = snapshot.revisions.keys().rev().filter_map(|id| self.actions.pods.app(id));
        apps.find(|app| {
            !app.standby && app.container.as_ref().is_some_and(|it| it.project == project && it.service == service)
        })
    }

    fn wake(&mut self, id: RevisionId) {
        let actions = self.actions.clone();
        self.wakes.entry(id.clone()).or_insert_with(|| {
            info!(revision = %id, "adopting its container, which runs already");
            actions.autoscaler.name_waker(&id, "its container, which was running".to_owned());
            tokio::spawn(async move { actions.each(Action::Wake, vec![id]).await })
        });
    }

    /// A worker has no load that would keep it, so it is kept for the idle time. Its dependants may be about to start.
    async fn keep(&mut self, app: Option<Arc<App>>) {
        let Some(app) = app.filter(|app| app.container.as_ref().is_some_and(|it| !it.is_job)) else { return };
        let time = idle_time(&app.spec).max(CHECK_EVERY);
        if self.kept.insert(app.revision.clone(), Instant::now() + time).is_none() {
            info!(revision = %app.revision, "keeping a pod for {time:?}, for a container that zeroscale did not start");
        }
        let _ = self.actions.pods.keep(&app.revision, true).await;
    }

    async fn release(&mut self) {
        let now = Instant::now();
        let due = Vec::from_iter(self.kept.extract_if(.., |_, until| *until <= now));
        for (id, _) in due {
            let _ = self.actions.pods.keep(&id, false).await;
        }
    }
}
