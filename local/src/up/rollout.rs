//! Applies each new manifest to the running instance.
//!
//! A service's traffic moves once every revision that gains a share has had a ready pod. Where two
//! revisions cannot run together, the old one is on standby meanwhile: its pods drain and its requests
//! are held. They then move to the new revision, or if that fails, the old one starts again for them.
//! A sleeping service is treated so too, and its new revision starts at its next wake-up.

use super::access::{Access, Published, Reading};
use super::defaults::Defaults;
use super::ledger::{Ledger, Traffic};
use super::manifest::{Edit, Manifest};
use super::named_files::NamedFiles;
use super::ports::Ports;
use super::running::{Desired, Running};
use super::service::Service;
use super::yaml::Blame;
use super::{isolation, probe, revision, traffic};
use crate::assemble::Components;
use crate::compose::container::Bystander;
use crate::instance::actions::{Action, Actions};
use crate::instance::state::State;
use crate::signals;
use model::revision::RevisionId;
use model::service::{Dependency, Snapshot};
use routes::config::RouteConfig;
use status::{Overview, ServiceRoute, Share};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use supervisor::stop_order::{self, Member};
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, Id, JoinSet};
use tokio::time::{Instant, sleep_until};
use tracing::{error, info, warn};

/// How often revisions without a route are checked for requests. The first check comes this long
/// after the routes changed, for requests that were routed but not yet counted.
const RETIRE_EVERY: Duration = Duration::from_millis(500);

pub(super) struct Rollout {
    actions: Actions,
    state: State,
    ports: Ports,
    manifest: Manifest,
    /// False until the first manifest is in force.
    has_started: bool,
    /// See [`Edit::outages`].
    outages: Vec<String>,
    bystanders: watch::Sender<Vec<Bystander>>,
    /// What the latest edit publishes of the manifest's services, even if it was refused.
    latest: Access,
    /// What the routes publish.
    access: Access,
    ledger: Ledger,
    /// What the routes say.
    serving: Traffic,
    /// By service.
    pending: BTreeMap<String, Pending>,
    starts: JoinSet<Result<(), String>>,
    running: Running,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    /// When to check for revisions to remove.
    retire_at: Option<Instant>,
    /// Why the files were last rejected.
    rejected: Vec<String>,
    /// By service.
    failed: BTreeMap<String, Failed>,
    routes: watch::Sender<Arc<RouteConfig>>,
    overview: watch::Sender<Overview>,
}

/// Traffic that waits for revisions to start.
struct Pending {
    shares: Vec<Share>,
    waiting_for: Vec<String>,
    /// The revisions that it replaces are on standby.
    stops_first: bool,
    /// The service sleeps, so its revisions start only once a pod of it is called for.
    is_deferred: bool,
    /// `None` until the platform has the revisions.
    start: Option<AbortHandle>,
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.start.iter().for_each(AbortHandle::abort);
    }
}

/// An edit whose revisions did not start.
struct Failed {
    error: String,
    shares: Vec<Share>,
    /// The service has had a ready pod since, so the edit is tried again when it has none.
    was_awake: bool,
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
            state,
            ports,
            manifest: Manifest::default(),
            has_started: false,
            outages: Vec::new(),
            bystanders: watch::Sender::default(),
            latest: Access::default(),
            access: Access::default(),
            ledger,
            serving: Traffic::new(),
            pending: BTreeMap::new(),
            starts: JoinSet::new(),
            running: Running::new(components.actions.clone(), defaults, signals::Links::new(components)),
            snapshots: components.snapshots.clone(),
            retire_at: None,
            rejected: Vec::new(),
            failed: BTreeMap::new(),
            routes,
            overview: components.overview.clone(),
        }
    }

    /// The containers' services that get no pod.
    pub(super) fn bystanders(&self) -> watch::Receiver<Vec<Bystander>> {
        self.bystanders.subscribe()
    }

    pub(super) async fn run(mut self, mut edits: mpsc::Receiver<Edit>) {
        loop {
            tokio::select! {
                Some(edit) = edits.recv() => {
                    self.rejected = self.apply(edit).await.err().unwrap_or_default();
                    let is_restricted = self.access.services != self.manifest.access().services;
                    let outcome = if is_restricted { "the edit only takes access away" } else { "the running services are unchanged" };
                    self.rejected.iter().for_each(|error| error!("{error}; {outcome}"));
                    self.describe();
                }
                Some(ended) = self.starts.join_next_with_id() => {
                    // An aborted start has been superseded.
                    if let Ok((task, started)) = ended {
                        self.conclude(task, started).await;
                    }
                }
                Ok(()) = self.snapshots.changed(), if !self.failed.is_empty() => self.retry_after_sleep().await,
                () = sleep_until(self.retire_at.unwrap_or_else(Instant::now)), if self.retire_at.is_some() => {
                    self.retire().await;
                }
                else => return,
            }
        }
    }

    /// If it fails, the edit only takes access away.
    pub(super) async fn apply(
        &mut self,
        Edit { mut manifest, blame, reading, outages }: Edit,
    ) -> Result<(), Vec<String>> {
        outages.iter().filter(|outage| !self.outages.contains(outage)).for_each(|outage| error!("{outage}"));
        self.outages = outages;
        let (ledger, traffic) = match self.prepare(&mut manifest, blame) {
            Ok(prepared) => prepared,
            Err(errors) => {
                if self.has_started {
                    self.restrict(reading, |_| true).await;
                    self.publish();
                }
                return Err(errors);
            }
        };
        self.actions.pods.set_environment(self.ports.variables(&manifest));
        log_findings(&manifest, &self.manifest);
        let kept = BTreeSet::from_iter(
            manifest.broken.iter().filter(|(_, broken)| broken.is_kept).map(|(name, _)| name.clone()),
        );
        self.latest = manifest.access().with_services_of(&self.latest, &kept);
        self.access = manifest.access().with_services_of(&self.access, &kept);
        self.bystanders.send_replace(manifest.left_alone.values().map(|entry| entry.bystander.clone()).collect());
        self.manifest = manifest;
        self.has_started = true;
        if !kept.is_empty() {
            self.restrict(reading, |service| kept.contains(service)).await;
        }
        // A name is saved before anybody sees it.
        let is_changed = std::mem::replace(&mut self.ledger, ledger) != self.ledger;
        match serde_json::to_vec(&self.ledger) {
            Ok(content) => self.state.save_revisions(content, is_changed).await,
            Err(error) => error!(%error, "cannot save the revisions"),
        }
        for removed in self.serving.extract_if(.., |service, _| !traffic.contains_key(service)) {
            info!(service = removed.0, "service removed");
        }
        self.pending.retain(|service, pending| traffic.get(service) == Some(&pending.shares));
        self.failed.clear();
        traffic.into_iter().for_each(|(service, shares)| self.shift(service, shares, false));
        self.carry_out().await;
        Ok(())
    }

    /// Names the revisions and opens the ports, without the services whose errors can be confined.
    fn prepare(&mut self, manifest: &mut Manifest, mut blame: Option<Blame>) -> Result<(Ledger, Traffic), Vec<String>> {
        loop {
            if let Some(blame) = blame.take() {
                let errors = blame.errors.clone();
                isolation::confine(manifest, blame, self.has_started.then_some(&self.manifest))?;
                // A missing engine may be all that is wrong.
                if manifest.services.is_empty() && !self.has_started && self.outages.is_empty() {
                    return Err(errors);
                }
            }
            let named = self.ledger.with(manifest, &self.running.names());
            let named = named.and_then(|named| traffic::check_copies(manifest, named, self.running.defaults()));
            match named.and_then(|named| self.ports.open(manifest, &self.actions.activator).map(|()| named)) {
                Ok(named) => return Ok(named),
                Err(further) => blame = Some(further),
            }
        }
    }

    /// Leaves the chosen services only what both the manifest and a refused edit publish, with the password files as
    /// they are now.
    async fn restrict(&mut self, refused: Reading, is_chosen: impl Fn(&String) -> bool) {
        let mut accepted = self.manifest.access();
        let latest = self.latest.clone();
        let computed = tokio::task::spawn_blocking(move || {
            let mut latest = latest.after(&refused);
            let mut files = NamedFiles::default();
            accepted.update_users(&mut files);
            latest.update_users(&mut files);
            (accepted.and(&latest), latest)
        });
        // This fails only during the shutdown.
        let Ok((access, latest)) = computed.await else { return };
        let others = BTreeSet::from_iter(self.manifest.services.keys().filter(|name| !is_chosen(name)).cloned());
        let access = access.with_services_of(&self.access, &others);
        log_restrictions(&self.access, &access);
        self.access = access;
        self.latest = latest.with_services_of(&self.latest, &others);
    }

    /// Makes the platform and the activator follow `serving` and `pending`.
    async fn carry_out(&mut self) {
        self.running.put(self.desired()).await;
        for (service, pending) in self.pending.iter_mut().filter(|(_, pending)| pending.start.is_none()) {
            let actions = self.actions.clone();
            let ids: Vec<_> = pending.waiting_for.iter().map(|name| revision::id(name)).collect();
            let sleeping = if pending.is_deferred { actions.named(service) } else { Vec::new() };
            pending.start = Some(self.starts.spawn(start(actions, ids, sleeping)));
        }
        let version = self.publish();
        let successors = self.successors();
        if !successors.is_empty() {
            // The activator then knows the successors too.
            let _ = self.actions.activator.routes_applied().wait_for(|applied| *applied >= version).await;
        }
        self.actions.activator.set_successors(successors);
    }

    /// The revisions of all services, those that are on their way out included.
    fn desired(&self) -> BTreeMap<String, Desired> {
        let mut desired = BTreeMap::new();
        // The revisions that may run, by service.
        let mut active: BTreeMap<&String, Vec<&String>> = BTreeMap::new();
        for (service, serving) in &self.serving {
            let pending = self.pending.get(service);
            let next = pending.map_or(serving, |pending| &pending.shares);
            let served = &with_traffic(serving) | &with_traffic(next);
            let described = self.manifest.services.get(service);
            let triggers = described.and_then(|service| service.triggers.clone());
            let is_dependency = described.is_some_and(|service| service.is_dependency);
            let form = described.map(|service| service.form).unwrap_or_default();
            let needs = self.needs_of(service);
            let may_scale_out = described.is_some_and(Service::may_scale_out);
            let hosts = described.map(|described| probe::hosts(service, described)).unwrap_or_default();
            for Share { revision, .. } in serving.iter().chain(next) {
                let Some(template) = self.ledger.template(service, revision).cloned() else { continue };
                let standby = pending.is_some_and(|pending| pending.stops_first) && !names(next, revision);
                if !standby {
                    active.entry(service).or_default().push(revision);
                }
                let triggers = if served.contains(revision) { triggers.clone() } else { None };
                let service = service.clone();
                let needs = needs.clone();
                let hosts = hosts.clone();
                desired.insert(
                    revision.clone(),
                    Desired { service, template, triggers, may_scale_out, hosts, needs, is_dependency, standby, form },
                );
            }
        }
        for (name, old) in self.running.all() {
            if !desired.contains_key(name)
                && let Some(active) = active.get(&old.service)
            {
                let standby = old.standby || self.any_is_exclusive(&old.service, active.iter().copied().chain([name]));
                desired.insert(name.clone(), Desired { standby, ..old.clone() });
            }
        }
        desired
    }

    /// The revisions that have traffic, of each service that this one needs.
    fn needs_of(&self, service: &str) -> Arc<[Dependency]> {
        let entries = self.manifest.services.get(service).into_iter().flat_map(|service| &service.needs);
        let dependencies = entries.flat_map(|entry| {
            let revisions = self.serving.get(&entry.service).map(|shares| with_traffic(shares)).unwrap_or_default();
            revisions.into_iter().map(|name| Dependency { revision: revision::id(&name), is_awaited: entry.is_awaited })
        });
        dependencies.collect()
    }

    /// For each revision that has lost its route, the one that has most of its service's traffic.
    fn successors(&self) -> BTreeMap<RevisionId, RevisionId> {
        let mut successors = BTreeMap::new();
        for (service, serving) in &self.serving {
            let Some(main) = serving.iter().max_by_key(|share| share.percent) else { continue };
            let next = self.pending.get(service).map_or(serving, |pending| &pending.shares);
            let replaced = self.ledger.names(service).filter(|name| !names(serving, name) && !names(next, name));
            successors.extend(replaced.map(|name| (revision::id(name), revision::id(&main.revision))));
        }
        successors
    }

    fn any_is_exclusive<'a>(&self, service: &str, revisions: impl IntoIterator<Item = &'a String>) -> bool {
        let may_scale_out = self.manifest.services.get(service).is_some_and(Service::may_scale_out);
        let mut templates = revisions.into_iter().filter_map(|name| Some((name, self.ledger.template(service, name)?)));
        templates.any(|(name, template)| self.running.is_exclusive(name, template, may_scale_out))
    }

    fn is_worker(&self, service: &str) -> bool {
        self.manifest.services.get(service).is_some_and(|service| service.worker)
    }

    fn is_asleep(&self, service: &str) -> bool {
        let called_for = self.actions.pods.called_for().borrow().clone();
        let has_pods = |id| self.actions.view(id).is_ok_and(|view| !view.pods.is_empty());
        !self.actions.named(service).iter().any(|id| called_for.contains(id) || has_pods(id))
    }

    /// Empty for a worker.
    fn url(&self, service: &str) -> String {
        if self.is_worker(service) { String::new() } else { self.ports.url(service) }
    }

    /// Moves a service's traffic now, or notes the revisions that it must wait for. With `alone`, they start
    /// without the old ones even if both could run.
    fn shift(&mut self, service: String, shares: Vec<Share>, alone: bool) {
        // A new service has nothing to lose, and starts with its first request.
        let Some(serving) = self.serving.get(&service) else {
            let url = Some(self.url(&service)).filter(|url| !url.is_empty());
            info!(service, url, "service added");
            self.serving.insert(service, shares);
            return;
        };
        if *serving == shares || self.pending.contains_key(&service) {
            return;
        }
        let waiting_for: Vec<String> = with_traffic(&shares).difference(&with_traffic(serving)).cloned().collect();
        if waiting_for.is_empty() || self.is_worker(&service) {
            return self.switch(service, shares);
        }
        if !alone && self.is_asleep(&service) {
            info!(service, revisions = waiting_for.join(", "), "the edit takes effect at the next wake-up");
            self.pending
                .insert(service, Pending { shares, waiting_for, stops_first: true, is_deferred: true, start: None });
            return;
        }
        let stops_first =
            alone || self.any_is_exclusive(&service, serving.iter().chain(&shares).map(|share| &share.revision));
        let meanwhile = if stops_first { "; the old pods stop first, and requests are held" } else { "" };
        info!(service, revisions = waiting_for.join(", "), "traffic will move once these are ready{meanwhile}");
        self.pending.insert(service, Pending { shares, waiting_for, stops_first, is_deferred: false, start: None });
    }

    async fn conclude(&mut self, task: Id, started: Result<(), String>) {
        let is_its_task = |pending: &Pending| pending.start.as_ref().is_some_and(|start| start.id() == task);
        let Some((service, pending)) = self.pending.extract_if(.., |_, pending| is_its_task(pending)).next() else {
            return;
        };
        let shares = pending.shares.clone();
        match started {
            Ok(()) => {
                self.failed.remove(&service);
                self.switch(service, shares);
            }
            Err(why) => {
                let revisions = pending.waiting_for.join(" or ");
                let error = input::printable(&format!("{revisions} did not become ready: {why}"));
                let outcome =
                    if pending.stops_first { "the old revision comes back" } else { "the traffic stays where it is" };
                error!(service, "{error}; {outcome}");
                self.failed.insert(service, Failed { error, shares, was_awake: false });
            }
        }
        self.carry_out().await;
        // The old revision may have a pod already.
        self.snapshots.mark_changed();
    }

    /// Tries the failed edits of the services that have gone to sleep. What failed may have been a second copy.
    async fn retry_after_sleep(&mut self) {
        let snapshot = self.snapshots.borrow_and_update().clone();
        let loads = self.actions.activator.load();
        let mut due = Vec::new();
        for (service, failed) in self.failed.iter_mut().filter(|(service, _)| !self.pending.contains_key(*service)) {
            let shares = self.serving.get(service).into_iter().flatten();
            let ids: Vec<_> = shares.map(|share| revision::id(&share.revision)).collect();
            let pods = || ids.iter().filter_map(|id| snapshot.revisions.get(id)).flat_map(|view| &view.pods);
            failed.was_awake |= pods().any(|pod| pod.takes_requests());
            let is_waited_for = loads.iter().any(|load| load.held > 0 && ids.contains(&load.revision));
            if failed.was_awake && pods().next().is_none() && !is_waited_for {
                due.push((service.clone(), failed.shares.clone()));
            }
        }
        if due.is_empty() {
            return;
        }
        for (service, shares) in due {
            info!(service, "trying the failed edit again, now that the service has slept");
            self.shift(service, shares, true);
        }
        self.carry_out().await;
    }

    fn switch(&mut self, service: String, shares: Vec<Share>) {
        let to: Vec<String> = shares.iter().map(|share| format!("{} {}%", share.revision, share.percent)).collect();
        info!(service, to = to.join(", "), "traffic moved");
        self.serving.insert(service, shares);
    }

    /// Returns the version of the routes.
    fn publish(&mut self) -> u64 {
        let version = self.routes.borrow().version + 1;
        self.routes.send_replace(Arc::new(self.ports.routes(&self.manifest, &self.access, &self.serving, version)));
        let urls = self.manifest.servers().map(|(name, _)| (name.clone(), self.ports.url(name)));
        self.actions.activator.list_services(urls.collect());
        self.retire_at = Some(Instant::now() + RETIRE_EVERY);
        self.describe();
        version
    }

    fn describe(&self) {
        let services = self.serving.iter().map(|(service, shares)| {
            let waiting_for = self.pending.get(service).map(|pending| pending.waiting_for.clone()).unwrap_or_default();
            let hosts = self.access.services.get(service).map(Published::addresses).unwrap_or_default();
            let failed_edit = self.failed.get(service).map(|failed| failed.error.clone());
            (
                service.clone(),
                ServiceRoute { url: self.url(service), hosts, traffic: shares.clone(), waiting_for, failed_edit },
            )
        });
        let failed = self.failed.values().map(|failed| &failed.error);
        let mut errors = Vec::from_iter(self.outages.iter().chain(&self.rejected).chain(failed).cloned());
        errors.extend(self.manifest.broken.iter().map(|(name, broken)| broken.describe(name)));
        let left_alone = self.manifest.left_alone.iter().map(|(name, left)| (name.clone(), left.summary.clone()));
        self.overview.send_replace(Overview { errors, services: services.collect(), left_alone: left_alone.collect() });
    }

    /// Removes the revisions that have no route, no held request and no dependant that must stop first. The platform
    /// drains their pods.
    async fn retire(&mut self) {
        let shares = self.serving.values().chain(self.pending.values().map(|pending| &pending.shares)).flatten();
        let mut unused = self.running.names();
        shares.for_each(|share| _ = unused.remove(&share.revision));
        let waited_for = self.actions.activator.load().into_iter().filter(|load| load.held > 0);
        let mut kept = waited_for.filter(|load| unused.remove(&*load.revision.name)).count();
        let snapshot = self.snapshots.borrow().clone();
        let running = Vec::from_iter(snapshot.revisions.iter().filter(|(_, view)| !view.pods.is_empty()));
        let members = Vec::from_iter(running.iter().map(|(id, view)| Member::new(&id.name, &view.needs, false)));
        let needed = running.iter().zip(stop_order::needed(&Vec::from_iter(&members)));
        kept += needed.filter(|((id, _), is_needed)| *is_needed && unused.remove(&*id.name)).count();
        self.retire_at = (kept > 0).then(|| Instant::now() + RETIRE_EVERY);
        self.running.remove(&unused).await;
    }
}

/// Wakes new revisions. If their service is `sleeping` in these revisions, it first waits until one is called for.
async fn start(actions: Actions, new: Vec<RevisionId>, sleeping: Vec<RevisionId>) -> Result<(), String> {
    let mut cause = "an edit";
    if !sleeping.is_empty() {
        let is_called_for = |all: &BTreeSet<RevisionId>| sleeping.iter().any(|id| all.contains(id));
        let _ = actions.pods.called_for().wait_for(is_called_for).await;
        cause = "the first use after an edit";
    }
    new.iter().for_each(|id| actions.autoscaler.name_waker(id, cause.to_owned()));
    actions.each(Action::Wake, new).await
}

/// Logs what a new manifest has for its owner to read.
fn log_findings(manifest: &Manifest, previous: &Manifest) {
    let mistakes = manifest.mistakes.iter().filter(|mistake| !mistake.is_about_program).map(|mistake| &mistake.text);
    manifest.notes.iter().chain(mistakes).for_each(|note| warn!("{}", input::printable(note)));
    manifest.broken.iter().for_each(|(name, broken)| error!("{}", broken.describe(name)));
    for (_, left) in manifest.left_alone.iter().filter(|(name, _)| !previous.left_alone.contains_key(*name)) {
        info!("leaving alone the {}", input::printable(&left.summary));
    }
}

fn log_restrictions(before: &Access, now: &Access) {
    const DESPITE: &str = "although the rest of the edit is refused";
    for ((service, before), now) in before.services.iter().zip(now.services.values()) {
        let withdrawn = before.addresses_without(now);
        if !withdrawn.is_empty() {
            warn!(service, "it is no longer published at {}, {DESPITE}", withdrawn.join(", "));
        }
        if now.guards == before.guards {
            continue;
        }
        if now.guards.as_ref().is_some_and(|guards| guards.refuses_all()) {
            error!(service, "its guards cannot be carried out, so its requests get 503");
        } else {
            warn!(service, "its guards have changed, {DESPITE}");
        }
    }
    for port in before.listeners.keys().filter(|port| !now.listeners.contains_key(port)) {
        warn!(port, "the listener serves nothing any more, {DESPITE}");
    }
}

fn names(shares: &[Share], revision: &str) -> bool {
    shares.iter().any(|share| share.revision == revision)
}

fn with_traffic(shares: &[Share]) -> BTreeSet<String> {
    shares.iter().filter(|share| share.percent > 0).map(|share| share.revision.clone()).collect()
}
