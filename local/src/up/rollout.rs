//! Applies each new manifest to the running instance.
//!
//! A service's traffic moves once every revision that gains a share has had a ready pod. A revision
//! that no route names stays until its last request has ended, so the autoscaler still serves its queue.
//! Where two revisions cannot run together, the traffic moves first and is held.

use super::guards::{self, Checks};
use super::ledger::{self, Ledger, Traffic};
use super::manifest::{Edit, Manifest};
use super::ports::Ports;
use super::revision::{self, Defaults};
use super::triggers::Triggers;
use crate::assemble::Components;
use crate::instance::actions::{Action, Actions};
use crate::instance::overview::{Overview, ServiceRoute, Share};
use crate::instance::state::State;
use crate::signals;
use activator::RevisionLoad;
use platform::internal::process::App;
use policy::revision::RevisionId;
use routes::internal::RouteConfig;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, Id, JoinSet};
use tokio::time::{Instant, sleep_until};
use tracing::{error, info, warn};

/// How often revisions without a route are checked for requests. The first check comes this long
/// after the routes changed, for requests that were routed but not yet counted.
const RETIRE_EVERY: Duration = Duration::from_millis(500);
const SAVE_AGAIN: Duration = Duration::from_secs(1);

pub(super) struct Rollout {
    actions: Actions,
    defaults: Defaults,
    state: State,
    ports: Ports,
    manifest: Manifest,
    ledger: Ledger,
    /// What the routes say.
    serving: Traffic,
    /// By service.
    pending: BTreeMap<String, Pending>,
    starts: JoinSet<Result<(), String>>,
    /// The revisions that the platform has.
    running: BTreeSet<String>,
    /// The triggers of each, and what polls them or samples its usage.
    signals: BTreeMap<String, (Option<Arc<Triggers>>, Option<signals::Running>)>,
    links: signals::Links,
    /// When to check for revisions to remove.
    retire_at: Option<Instant>,
    /// Why the ledger is not saved, and when to try again.
    unsaved: Option<(String, Instant)>,
    /// Why the files were last rejected.
    rejected: Vec<String>,
    /// Why a service's traffic has not moved.
    failed: BTreeMap<String, String>,
    routes: watch::Sender<Arc<RouteConfig>>,
    overview: watch::Sender<Overview>,
}

/// Traffic that waits for revisions to start.
struct Pending {
    shares: Vec<Share>,
    waiting_for: Vec<String>,
    /// Set if the traffic has moved already: where it goes back to if they fail.
    previous: Option<Vec<Share>>,
    start: AbortHandle,
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.start.abort();
    }
}

impl Rollout {
    /// `routes` is the channel that the activator follows.
    pub(super) fn new(
        components: &Components,
        defaults: Defaults,
        state: State,
        ledger: Ledger,
        ports: Ports,
        routes: watch::Sender<Arc<RouteConfig>>,
    ) -> Rollout {
        Rollout {
            actions: components.actions.clone(),
            defaults,
            state,
            ports,
            manifest: Manifest::default(),
            ledger,
            serving: Traffic::new(),
            pending: BTreeMap::new(),
            starts: JoinSet::new(),
            running: BTreeSet::new(),
            signals: BTreeMap::new(),
            links: signals::Links::new(components),
            retire_at: None,
            unsaved: None,
            rejected: Vec::new(),
            failed: BTreeMap::new(),
            routes,
            overview: components.overview.clone(),
        }
    }

    pub(super) async fn run(mut self, mut edits: mpsc::Receiver<Edit>) {
        loop {
            tokio::select! {
                Some(edit) = edits.recv() => {
                    let applied = match edit.manifest {
                        Ok(manifest) => self.apply(manifest).await,
                        Err(errors) => Err(errors),
                    };
                    self.rejected = applied.err().unwrap_or_default();
                    self.rejected.iter().for_each(|error| error!("{error}; the running services are unchanged"));
                    if !self.rejected.is_empty() {
                        self.restrict(edit.guards).await;
                    }
                    self.describe();
                }
                Some(ended) = self.starts.join_next_with_id() => {
                    // An aborted start has been superseded.
                    if let Ok((task, started)) = ended {
                        self.conclude(task, started).await;
                    }
                }
                () = sleep_until(self.retire_at.unwrap_or_else(Instant::now)), if self.retire_at.is_some() => {
                    self.retire().await;
                }
                () = sleep_until(self.unsaved.as_ref().map_or_else(Instant::now, |it| it.1)), if self.unsaved.is_some() => {
                    self.save().await;
                    self.describe();
                }
                else => return,
            }
        }
    }

    /// Changes nothing if it fails.
    pub(super) async fn apply(&mut self, manifest: Manifest) -> Result<(), Vec<String>> {
        let (ledger, traffic) = self.ledger.with(&manifest, &self.running)?;
        self.ports.open(&manifest, &self.actions.activator)?;
        self.actions.pods.set_environment(self.ports.variables(&manifest));
        manifest.notes.iter().for_each(|note| warn!("{}", input::printable(note)));
        self.manifest = manifest;
        // A name is saved before anybody sees it.
        if std::mem::replace(&mut self.ledger, ledger) != self.ledger {
            self.save().await;
        }
        self.add_revisions(&traffic).await;
        for removed in self.serving.extract_if(.., |service, _| !traffic.contains_key(service)) {
            info!(service = removed.0, "service removed");
        }
        self.pending.retain(|service, pending| traffic.get(service) == Some(&pending.shares));
        self.failed.clear();
        traffic.into_iter().for_each(|(service, shares)| self.shift(service, shares));
        self.publish();
        Ok(())
    }

    /// Applies the access checks of a refused edit, and the password files as they are now.
    async fn restrict(&mut self, refused: Checks) {
        let running = self.manifest.guards();
        let checks = tokio::task::spawn_blocking(|| guards::after_refusal(running, refused)).await.unwrap_or_default();
        for (name, guards) in checks {
            let Some(service) = self.manifest.services.get_mut(&name) else { continue };
            if service.guards.as_ref() == Some(&guards) {
                continue;
            }
            if guards.refuses_all() {
                error!(service = name, "its guards cannot be carried out, so its requests get 503");
            } else {
                warn!(service = name, "its guards have changed, although the rest of the edit is refused");
            }
            service.guards = Some(guards);
        }
        self.publish();
    }

    async fn save(&mut self) {
        let ledger = self.ledger.clone();
        let error = self.state.write(ledger::FILE, move |to| Ok(serde_json::to_writer(to, &ledger)?)).await.err();
        match (&error, &self.unsaved) {
            (Some(error), None) => error!("{error}; trying again"),
            (None, Some(_)) => info!("the revisions are saved"),
            _ => {}
        }
        self.unsaved = error.map(|error| (error, Instant::now() + SAVE_AGAIN));
    }

    /// Also starts the signals of these revisions, and restarts those whose triggers have changed.
    async fn add_revisions(&mut self, traffic: &Traffic) {
        let mut added = Vec::new();
        for (name, shares) in traffic {
            let replaces = self.replaced(name, shares);
            let served = with_traffic(shares);
            let triggers = self.manifest.services.get(name).and_then(|service| service.triggers.clone());
            for Share { revision, .. } in shares {
                let Some(template) = self.ledger.template(name, revision) else { continue };
                let triggers = if served.contains(revision) { triggers.clone() } else { None };
                if self.signals.get(revision).is_some_and(|(known, _)| *known == triggers) {
                    continue;
                }
                let app = revision::resolve(name, revision, template, &self.defaults);
                // Dropping the old signals removes the revision's, so it must come first.
                self.signals.remove(revision);
                let signals = revision::signals(template, triggers.as_deref(), &app.spec, &self.defaults);
                let running = signals.map(|signals| signals.start(app.revision.clone(), self.links.clone()));
                self.signals.insert(revision.clone(), (triggers, running));
                if self.running.insert(revision.clone()) {
                    added.push(App { replaces: replaces.clone(), ..app });
                }
            }
        }
        let ids: Vec<_> = added.iter().map(|service| service.revision.clone()).collect();
        // This fails only during the shutdown.
        let _ = self.actions.pods.update(added, Vec::new()).await;
        self.actions.begin_asleep(&ids);
    }

    /// The revisions that must stop before those of `shares` start: a worker's, and those of an app that
    /// needs its container's port.
    fn replaced(&self, service: &str, shares: &[Share]) -> Vec<RevisionId> {
        let running = self.ledger.names(service).filter(|name| self.running.contains(*name));
        let mut ids: Vec<_> = running.map(|name| revision::id(name)).collect();
        let is_exclusive = self.is_worker(service) || ids.iter().any(|id| self.actions.pods.is_exclusive(id));
        ids.retain(|id| is_exclusive && shares.iter().all(|share| *share.revision != *id.name));
        ids
    }

    fn is_worker(&self, service: &str) -> bool {
        self.manifest.services.get(service).is_some_and(|service| service.worker)
    }

    /// Empty for a worker.
    fn url(&self, service: &str) -> String {
        if self.is_worker(service) { String::new() } else { self.ports.url(service) }
    }

    /// Moves a service's traffic now, or starts the revisions that it must wait for.
    fn shift(&mut self, service: String, shares: Vec<Share>) {
        // A new service has nothing to lose, and starts with its first request.
        let Some(serving) = self.serving.get(&service).cloned() else {
            let url = Some(self.url(&service)).filter(|url| !url.is_empty());
            info!(service, url, "service added");
            self.serving.insert(service, shares);
            return;
        };
        if serving == shares || self.pending.contains_key(&service) {
            return;
        }
        let waiting_for: Vec<String> = with_traffic(&shares).difference(&with_traffic(&serving)).cloned().collect();
        if waiting_for.is_empty() || self.is_worker(&service) {
            return self.switch(service, shares);
        }
        let previous = (!self.replaced(&service, &shares).is_empty()).then_some(serving);
        match previous {
            Some(_) => self.switch(service.clone(), shares.clone()),
            None => info!(service, revisions = waiting_for.join(", "), "traffic will move once these are ready"),
        }
        let actions = self.actions.clone();
        let ids = waiting_for.iter().map(|name| revision::id(name)).collect();
        let start = self.starts.spawn(async move { actions.each(Action::Wake, ids).await });
        self.pending.insert(service, Pending { shares, waiting_for, previous, start });
    }

    async fn conclude(&mut self, task: Id, started: Result<(), String>) {
        let found = self.pending.extract_if(.., |_, pending| pending.start.id() == task).next();
        let Some((service, mut pending)) = found else { return };
        match (started, pending.previous.take()) {
            (Ok(()), None) => self.switch(service, pending.shares.clone()),
            (Ok(()), Some(_)) => {}
            (Err(why), previous) => {
                let revisions = pending.waiting_for.join(" or ");
                let error = input::printable(&format!("{revisions} did not become ready: {why}"));
                error!(
                    service,
                    "{error}; the traffic {}",
                    if previous.is_some() { "goes back" } else { "stays where it is" }
                );
                if let Some(previous) = previous {
                    self.add_revisions(&[(service.clone(), previous.clone())].into()).await;
                    self.switch(service.clone(), previous);
                }
                self.failed.insert(service, error);
            }
        }
        self.publish();
    }

    fn switch(&mut self, service: String, shares: Vec<Share>) {
        let to: Vec<String> = shares.iter().map(|share| format!("{} {}%", share.revision, share.percent)).collect();
        info!(service, to = to.join(", "), "traffic moved");
        self.serving.insert(service, shares);
    }

    fn publish(&mut self) {
        let version = self.routes.borrow().version + 1;
        self.routes.send_replace(Arc::new(self.ports.routes(&self.manifest, &self.serving, version)));
        let urls = self.manifest.servers().map(|(name, _)| (name.clone(), self.ports.url(name)));
        self.actions.activator.list_services(urls.collect());
        self.retire_at = Some(Instant::now() + RETIRE_EVERY);
        self.describe();
    }

    fn describe(&self) {
        let services = self.serving.iter().map(|(service, shares)| {
            let waiting_for = self.pending.get(service).map(|pending| pending.waiting_for.clone()).unwrap_or_default();
            (service.clone(), ServiceRoute { url: self.url(service), traffic: shares.clone(), waiting_for })
        });
        let unsaved = self.unsaved.iter().map(|(error, _)| error);
        let errors = self.rejected.iter().chain(self.failed.values()).chain(unsaved).cloned().collect();
        self.overview.send_replace(Overview { errors, services: services.collect() });
    }

    /// Removes the revisions that have neither a route nor a request.
    async fn retire(&mut self) {
        let shares = self.serving.values().chain(self.pending.values().map(|pending| &pending.shares)).flatten();
        let mut unused = self.running.clone();
        shares.for_each(|share| _ = unused.remove(&share.revision));
        // A successor may be waiting for an exclusive one, whose drain is then kept short.
        let is_busy = |load: &RevisionLoad| {
            load.held > 0 || load.in_flight > 0 && !self.actions.pods.is_exclusive(&load.revision)
        };
        let busy = self.actions.activator.load().into_iter().filter(is_busy);
        let draining = busy.filter(|load| unused.remove(&*load.revision.name)).count();
        self.retire_at = (draining > 0).then(|| Instant::now() + RETIRE_EVERY);
        self.running.retain(|name| !unused.contains(name));
        self.signals.retain(|name, _| !unused.contains(name));
        let _ = self.actions.pods.update(Vec::new(), unused.iter().map(|name| revision::id(name)).collect()).await;
    }
}

fn with_traffic(shares: &[Share]) -> BTreeSet<String> {
    shares.iter().filter(|share| share.percent > 0).map(|share| share.revision.clone()).collect()
}
