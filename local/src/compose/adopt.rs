//! Gives a pod to each container that runs without one: after a crash of `zeroscale`, after `docker compose up`,
//! or when the engine has restarted it. The container then stops when it is idle, like any other.

use super::bystanders::Starter;
use super::container::{Condition, Container};
use super::lifecycle::Shared;
use super::listing::{Listed, Listing};
use crate::instance::actions::{Action, Actions};
use crate::instance::holds::Holder;
use model::revision::RevisionId;
use model::settings::idle_time;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tracing::info;

/// Longer than the time between two listings, each of which renews a hold.
const HOLD_MIN: Duration = Duration::from_secs(3);

struct Adopter {
    shared: Arc<Shared>,
    actions: Actions,
    starter: Starter,
    /// The IDs of the running containers that somebody else has started.
    adopted: BTreeSet<String>,
    wakes: BTreeMap<RevisionId, JoinHandle<Result<(), String>>>,
}

pub(super) async fn run(shared: Arc<Shared>, actions: Actions) {
    let mut listings = shared.listing.subscribe();
    let starter = Starter::new(&listings.borrow());
    let mut adopter = Adopter { shared, actions, starter, adopted: BTreeSet::new(), wakes: BTreeMap::new() };
    while listings.changed().await.is_ok() {
        let listing = listings.borrow_and_update().clone();
        adopter.adopt(&listing);
    }
}

impl Adopter {
    fn adopt(&mut self, listing: &Listing) {
        self.wakes.retain(|_, wake| !wake.is_finished());
        self.adopted.retain(|id| listing.find(id).is_some_and(Listed::is_up));
        let bystanders = self.shared.bystanders.borrow().clone();
        let coming_up = self.projects_coming_up(listing);
        let due = self.starter.due(listing, &bystanders);
        for listed in listing
            .all
            .iter()
            .filter(|listed| listed.is_up() || due.iter().any(|due| due.container == listed.container))
        {
            let Container { id, project, service, is_one_off, .. } = &*listed.container;
            let app = if *is_one_off { None } else { self.actions.container_app(project, service) };
            // A job ends by itself, and a pod might run it a second time.
            let Some(app) = app.filter(|app| app.container.as_ref().is_some_and(|container| !container.is_job)) else {
                if *is_one_off || self.shared.claims.is_free_since(project, service, listing.at) {
                    self.adopted.extend(listed.is_up().then(|| id.clone()));
                    for dependency in listed.keeps(&bystanders) {
                        self.keep(project, dependency, listed.is_up());
                    }
                }
                continue;
            };
            let is_free = self.shared.claims.is_free_since(project, service, listing.at);
            if is_free && !self.shared.claims.is_own_run(project, service, listed.state.started_at) {
                self.adopted.insert(id.clone());
            }
            if is_free && !app.worker {
                self.wake(app.revision.clone());
            } else if is_free || coming_up.contains(project) && self.adopted.contains(id) {
                self.keep(project, service, true);
            }
        }
        for listed in due.into_iter().filter(|listed| !coming_up.contains(&listed.container.project)) {
            self.starter.start_if_ready(listed, listing, &self.shared, &self.actions);
        }
    }

    /// The projects in which `docker compose up` may be waiting to start a container. It fails if one that it has
    /// started stops meanwhile.
    fn projects_coming_up(&self, listing: &Listing) -> BTreeSet<String> {
        let is_awaited = |started: &Listed| {
            let waiting = listing
                .all
                .iter()
                .filter(|listed| !listed.is_up() && listed.state.started_at < started.state.started_at);
            waiting.filter_map(|listed| listed.container.condition_on(&started.container)).any(|condition| {
                match condition {
                    Condition::Started => false,
                    Condition::Healthy => started.awaits_check(),
                    Condition::Completed => true,
                }
            })
        };
        let adopted = listing.all.iter().filter(|listed| self.adopted.contains(&listed.container.id));
        adopted.filter(|listed| is_awaited(listed)).map(|listed| listed.container.project.clone()).collect()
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
    /// With `spares_job`, a job is not run for a container that has started without it.
    fn keep(&self, project: &str, service: &str, spares_job: bool) {
        let Some(app) = self.actions.container_app(project, service) else { return };
        if spares_job && app.container.as_ref().is_some_and(|container| container.is_job) {
            return;
        }
        if self.actions.holds.set(&app.spec.service, Holder::Container, idle_time(&app.spec).max(HOLD_MIN)) {
            info!(revision = %app.revision, "keeping a pod, for a container that zeroscale did not start");
        }
    }
}
