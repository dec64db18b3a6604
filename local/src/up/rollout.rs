//! Applies each new manifest, and each change of a service's [`Record`], to the running instance.

use super::access::{Access, Published, Reading};
use super::defaults::Defaults;
use super::deploys::Deploys;
use super::disk::{Disk, STILL_OPEN, Unsaved};
use super::last_good::LastGood;
use super::ledger::{Ledger, Traffic};
use super::manifest::{Edit, Manifest};
use super::named_files::NamedFiles;
use super::placement::Placement;
use super::ports::Ports;
use super::record::{Event, Record, Stage};
use super::running::Running;
use super::service::Source;
use super::watch::Change;
use super::yaml::Blame;
use super::{conflicts, isolation, revision, traffic};
use crate::assemble::Components;
use crate::compose::container::Bystander;
use crate::instance::actions::Actions;
use crate::instance::deploy::{Kind, Outcome, Request};
use crate::instance::state::{REVISIONS, State};
use crate::signals;
use routes::config::RouteConfig;
use status::{Overview, ServiceRoute};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use supervisor::stop_order::{self, Member};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use tracing::{error, info, warn};

/// How often revisions without a route are checked for requests. The first check comes this long
/// after the routes changed, for requests that were routed but not yet counted.
const RETIRE_EVERY: Duration = Duration::from_millis(500);

pub(super) struct Rollout {
    actions: Actions,
    state: State,
    ports: Ports,
    /// Before the first edit, the one that the last instance had.
    manifest: Arc<Manifest>,
    /// Gets the manifest after each edit, also a refused one.
    in_force: watch::Sender<Arc<Manifest>>,
    /// See [`Edit::outages`].
    outages: Vec<String>,
    bystanders: watch::Sender<Vec<Bystander>>,
    /// What the latest edit publishes of the manifest's services, even if it was refused.
    latest: Access,
    /// What the routes publish.
    access: Access,
    ledger: Ledger,
    deploys: Deploys,
    /// The services that this instance has added. Any other may have served before.
    added: BTreeSet<String>,
    running: Running,
    /// When to check for revisions to remove.
    retire_at: Option<Instant>,
    /// Why the last edit was refused as a whole.
    rejected: Vec<String>,
    routes: watch::Sender<Arc<RouteConfig>>,
    overview: watch::Sender<Overview>,
}

impl Rollout {
    /// `recalled` is the ledger's last good manifest. `routes` is the channel that the activator follows.
    pub(super) fn new(
        components: &Components,
        defaults: Defaults,
        state: State,
        (ledger, recalled): (Ledger, Arc<Manifest>),
        ports: Ports,
        routes: watch::Sender<Arc<RouteConfig>>,
    ) -> Rollout {
        Rollout {
            actions: components.actions.clone(),
            state,
            ports,
            in_force: watch::Sender::new(recalled.clone()),
            outages: Vec::new(),
            bystanders: watch::Sender::default(),
            latest: ledger.last_good.access(&recalled),
            access: recalled.access(),
            manifest: recalled,
            ledger,
            deploys: Deploys::new(components.actions.clone()),
            added: BTreeSet::new(),
            running: Running::new(components.actions.clone(), defaults, signals::Links::new(components)),
            retire_at: None,
            rejected: Vec::new(),
            routes,
            overview: components.overview.clone(),
        }
    }

    /// The containers' services that get no pod.
    pub(super) fn bystanders(&self) -> watch::Receiver<Vec<Bystander>> {
        self.bystanders.subscribe()
    }

    pub(super) fn in_force(&self) -> watch::Receiver<Arc<Manifest>> {
        self.in_force.subscribe()
    }

    fn placement(&self) -> Placement<'_> {
        Placement { manifest: &self.manifest, ledger: &self.ledger, running: &self.running }
    }

    /// Puts the first edit in force. Unless it `may_be_empty`, its errors must leave a service.
    pub(super) async fn start(&mut self, edit: Edit, may_be_empty: bool) -> Result<(), Vec<String>> {
        self.apply(edit, true, may_be_empty).await?;
        self.carry_out().await;
        self.in_force.send_replace(self.manifest.clone());
        Ok(())
    }

    pub(super) async fn run(mut self, mut changes: mpsc::Receiver<Change>) {
        loop {
            tokio::select! {
                Some(change) = changes.recv() => self.follow(change).await,
                ended = self.deploys.ended() => self.conclude(ended).await,
                () = sleep_until(self.retire_at.unwrap_or_else(Instant::now)), if self.retire_at.is_some() => {
                    self.retire().await;
                }
            }
        }
    }

    async fn follow(&mut self, Change { edit, unsaved, is_news, is_hangup, requests }: Change) {
        self.rejected = self.apply(edit, is_news, true).await.err().unwrap_or_default();
        if is_news {
            self.rejected.iter().for_each(|error| error!("{error}; the whole edit is refused"));
        }
        if is_hangup {
            self.manifest.clone().services.keys().for_each(|service| self.change(service, Event::Retry));
        }
        requests.into_iter().for_each(|request| self.take(request, &unsaved));
        self.carry_out().await;
        self.in_force.send_replace(self.manifest.clone());
    }

    /// Changes the manifest, the access and the records. If it fails, the edit only takes access away.
    async fn apply(&mut self, edit: Edit, is_news: bool, may_be_empty: bool) -> Result<(), Vec<String>> {
        let Edit { mut manifest, blame, reading, outages } = edit;
        outages.iter().filter(|outage| !self.outages.contains(outage)).for_each(|outage| error!("{outage}"));
        self.outages = outages;
        let errors = blame.as_ref().map(|blame| blame.errors.clone()).unwrap_or_default();
        let (ledger, traffic) = match self.prepare(&mut manifest, blame, may_be_empty) {
            Ok(prepared) => prepared,
            Err(errors) => {
                self.restrict(reading, |_| true).await;
                self.ledger.last_good = LastGood::of(&self.manifest, &self.access);
                return Err(errors);
            }
        };
        self.actions.pods.set_environment(self.ports.variables(&manifest));
        if is_news {
            log_findings(&manifest, &self.manifest, &errors);
        }
        self.bystanders.send_replace(manifest.left_alone.values().map(|entry| entry.bystander.clone()).collect());
        let earlier = std::mem::replace(&mut self.manifest, Arc::new(manifest));
        self.update_access(reading).await;
        self.ledger = ledger;
        self.ledger.last_good = LastGood::of(&self.manifest, &self.access);
        for service in earlier.services.keys().filter(|name| !self.manifest.services.contains_key(*name)) {
            self.added.remove(service);
            self.deploys.cancel(service);
            self.deploys.abandon(service, "a later edit has removed it");
        }
        for (service, wanted) in traffic {
            match self.ledger.record(&service) {
                Some(record) if record.wanted.is_empty() => _ = self.added.insert(service.clone()),
                Some(record) if record.wanted != wanted && self.has_only_failed(&service, record) => {
                    self.change(&service, Event::NeverServed);
                }
                _ => {}
            }
            let before = earlier.services.get(&service);
            let is_edited = before.is_some_and(|before| !before.starts_like(&self.manifest.services[&service]));
            self.change(&service, Event::Described { wanted, is_edited });
        }
        Ok(())
    }

    /// Such a service gains nothing from falling back, whereas its new revision may recover by itself.
    fn has_only_failed(&self, service: &str, record: &Record) -> bool {
        let mut histories =
            record.serving.iter().map(|share| self.actions.pods.history(&revision::id(&share.revision)));
        self.added.contains(service) && histories.all(|history| history.restarts > 0 && !history.has_been_ready)
    }

    /// Names the revisions and opens the ports, without the edits whose errors can be confined.
    fn prepare(
        &mut self,
        manifest: &mut Manifest,
        mut blame: Option<Blame>,
        may_be_empty: bool,
    ) -> Result<(Ledger, Traffic), Vec<String>> {
        loop {
            if let Some(blame) = blame.take() {
                let errors = blame.errors.clone();
                isolation::confine(manifest, blame, &self.manifest)?;
                // A missing engine may be all that is wrong.
                if manifest.services.is_empty() && !may_be_empty && self.outages.is_empty() {
                    return Err(errors);
                }
            }
            let checked = conflicts::find(manifest, &self.manifest).map_or(Ok(()), Err);
            let named = checked.and_then(|()| self.ledger.with(manifest, &self.running.names()));
            let named = named.and_then(|named| traffic::check_copies(manifest, named, self.running.defaults()));
            match named.and_then(|named| self.ports.open(manifest, &self.actions.activator).map(|()| named)) {
                Ok(named) => return Ok(named),
                Err(further) => blame = Some(further),
            }
        }
    }

    /// Publishes what the new manifest says, but of its kept parts only what the edit publishes too.
    async fn update_access(&mut self, reading: Reading) {
        let manifest = self.manifest.clone();
        let kept = BTreeSet::from_iter(manifest.broken.keys().filter(|name| manifest.is_kept(name)).cloned());
        let mut latest = manifest.access().with_services_of(&self.latest, &kept);
        latest.listeners.retain(|port, source| {
            let is_refused = matches!(source, Source::File(file) if manifest.refused.contains_key(file));
            !is_refused || self.latest.listeners.contains_key(port)
        });
        self.latest = latest;
        self.access = manifest.access().with_services_of(&self.access, &kept);
        if !kept.is_empty() || !manifest.refused.is_empty() {
            self.restrict(reading, |service| kept.contains(service)).await;
        }
    }

    /// Leaves the chosen services only what both the manifest and a refused edit publish, with the password files as
    /// they are now.
    async fn restrict(&mut self, refused: Reading, is_chosen: impl Fn(&String) -> bool) {
        let mut accepted = self.manifest.access();
        let latest = self.latest.clone();
        let computed = tokio::task::spawn_blocking(move || {
            let mut latest = latest.after(&refused);
            let mut disk = Disk::default();
            let mut files = NamedFiles::new(&mut disk, BTreeSet::new());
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

    /// Applies an event to a service's record. [`Rollout::carry_out`] must follow.
    fn change(&mut self, service: &str, event: Event) {
        let Some(record) = self.ledger.record(service) else { return };
        let has_release = self.ledger.wanted_template(service).is_some_and(|latest| !latest.release_command.is_empty());
        let begins_anew = matches!(event, Event::Restart);
        let next = record.after(event, has_release);
        if next == *record && !begins_anew {
            return;
        }
        self.deploys.cancel(service);
        if next.wanted != record.wanted {
            self.deploys.abandon(service, "a later edit has replaced this version");
        }
        self.ledger.set_record(service, next);
    }

    /// Answers a command, or lets it wait for its service's deploy.
    fn take(&mut self, request: Request, unsaved: &BTreeMap<PathBuf, Unsaved>) {
        let service = request.service.clone();
        let is_status = request.kind == Kind::Status;
        if is_status && let Some(file) = awaited_file(&self.manifest, &service, unsaved) {
            let text = input::printable(&format!("waiting until {} is saved", file.display()));
            return request.answer(Outcome::Unsaved(text));
        }
        let mistake = self.manifest.broken.get(&service).map(|broken| &broken.error).or(self.rejected.first());
        if is_status && let Some(error) = mistake {
            return request.answer(Outcome::Failed { error: error.clone(), revisions: Vec::new() });
        }
        match self.ledger.record(&service) {
            Some(record) if self.manifest.services.contains_key(&service) => {
                if let Some(event) = self.deploys.take(request, record) {
                    self.change(&service, event);
                }
            }
            _ => request.answer(Outcome::Unknown(self.manifest.refused.values().cloned().collect())),
        }
    }

    /// Takes the results of steps that have ended.
    async fn conclude(&mut self, ended: Vec<(String, Result<(), String>)>) {
        let mut failures = Vec::new();
        for (service, result) in ended {
            let Some(record) = self.ledger.record(&service).cloned() else { continue };
            let Err(error) = result else {
                self.change(&service, Event::Passed);
                continue;
            };
            self.change(&service, self.deploys.failure(&service, &record, &error));
            if !record.serving.is_empty() {
                self.running.put_on_standby(&record.gaining()).await;
            }
            if self.ledger.record(&service).is_some_and(|next| !matches!(next.stage, Stage::Doing(_))) {
                failures.push(self.deploys.fail(&service, &record, &error));
            }
        }
        self.carry_out().await;
        failures.into_iter().flatten().for_each(|(request, outcome)| request.answer(outcome));
    }

    /// Saves the records, and makes the platform and the activator follow them.
    async fn carry_out(&mut self) {
        // A name is saved before anybody sees it, and a step's outcome before the next step.
        self.state.store(REVISIONS, &self.ledger).await;
        let placement = Placement { manifest: &self.manifest, ledger: &self.ledger, running: &self.running };
        for (name, service, record) in placement.records() {
            if let Stage::Doing(step) = record.stage
                && !self.deploys.has_job(name)
            {
                self.deploys.plan(name, record, step, placement.facts(name, service, record));
            }
        }
        self.running.put(placement.desired(&self.deploys)).await;
        self.deploys.begin();
        let version = self.publish();
        let successors = self.placement().successors();
        if !successors.is_empty() || self.deploys.is_awaited() {
            // The activator then knows the successors too.
            let _ = self.actions.activator.routes_applied().wait_for(|applied| *applied >= version).await;
        }
        self.actions.activator.set_successors(successors);
        self.deploys.answer(&self.ledger);
    }

    /// `None` for a worker.
    fn url(&self, service: &str) -> Option<String> {
        let is_worker = self.manifest.services.get(service).is_some_and(|service| service.worker);
        (!is_worker).then(|| self.ports.url(service))
    }

    /// Returns the version of the routes.
    fn publish(&mut self) -> u64 {
        let version = self.routes.borrow().version + 1;
        let traffic = self.placement().records().map(|(name, _, record)| (name.clone(), record.routed().to_vec()));
        let routes = self.ports.routes(&self.manifest, &self.access, &traffic.collect(), version);
        self.routes.send_replace(Arc::new(routes));
        let urls = self.manifest.servers().map(|(name, _)| (name.clone(), self.ports.url(name)));
        self.actions.activator.list_services(urls.collect());
        self.retire_at = Some(Instant::now() + RETIRE_EVERY);
        self.describe();
        version
    }

    fn describe(&self) {
        let route = |name: &String, record: &Record| ServiceRoute {
            url: self.url(name).unwrap_or_default(),
            hosts: self.access.services.get(name).map(Published::addresses).unwrap_or_default(),
            traffic: record.routed().to_vec(),
            waiting_for: if matches!(record.stage, Stage::Doing(_)) { record.gaining() } else { Vec::new() },
            failed_edit: self.manifest.broken.get(name).map(|broken| &broken.error).or(record.error()).cloned(),
        };
        let services = self.placement().records().map(|(name, _, record)| (name.clone(), route(name, record)));
        let failed = self.placement().records().filter_map(|(.., record)| record.error());
        let mut errors = Vec::from_iter(self.outages.iter().chain(&self.rejected).chain(failed).cloned());
        errors.extend(self.manifest.errors());
        let left_alone = self.manifest.left_alone.iter().map(|(name, left)| (name.clone(), left.summary.clone()));
        let overview = Overview { errors, services: services.collect(), left_alone: left_alone.collect() };
        log_routes(&self.overview.send_replace(overview), &self.overview.borrow());
    }

    /// Removes the revisions that have no route, no held request, no release command and no dependant that must stop
    /// first. The platform drains their pods.
    async fn retire(&mut self) {
        let shares = self.placement().records().flat_map(|(.., record)| record.routed().iter().chain(record.next()));
        let mut unused = self.running.names();
        shares.for_each(|share| _ = unused.remove(&share.revision));
        let waited_for = self.actions.activator.load().into_iter().filter(|load| load.held > 0);
        let mut kept = waited_for.filter(|load| unused.remove(&*load.revision.name)).count();
        kept += unused.extract_if(.., |name| self.actions.pods.is_releasing(&revision::id(name))).count();
        let snapshot = self.actions.snapshots.borrow().clone();
        let running = Vec::from_iter(snapshot.revisions.iter().filter(|(_, view)| !view.pods.is_empty()));
        let members = Vec::from_iter(running.iter().map(|(id, view)| Member::new(&id.name, &view.needs, false)));
        let needed = running.iter().zip(stop_order::needed(&Vec::from_iter(&members)));
        kept += needed.filter(|((id, _), is_needed)| *is_needed && unused.remove(&*id.name)).count();
        self.retire_at = (kept > 0).then(|| Instant::now() + RETIRE_EVERY);
        self.running.remove(&unused).await;
    }
}

/// An unsaved file on which the outcome of a service's deploy may depend.
fn awaited_file<'a>(manifest: &Manifest, name: &str, unsaved: &'a BTreeMap<PathBuf, Unsaved>) -> Option<&'a PathBuf> {
    let service = manifest.services.get(name);
    let broken = manifest.broken.get(name);
    let matters = |(file, why): &(&PathBuf, &Unsaved)| match broken {
        _ if service.is_some_and(|service| service.files.contains(file)) => true,
        // A file that is about to go may still have the service's address.
        Some(broken) => **why != Unsaved::Open || broken.error.ends_with(STILL_OPEN),
        None => service.is_none(),
    };
    unsaved.iter().find(matters).map(|(file, _)| file)
}

/// Logs what a new manifest has for its owner to read. `errors` has more than the first of each service.
fn log_findings(manifest: &Manifest, previous: &Manifest, errors: &[String]) {
    let mistakes = manifest.mistakes.iter().filter(|mistake| !mistake.is_about_program).map(|mistake| &mistake.text);
    manifest.notes.iter().chain(mistakes).for_each(|note| warn!("{}", input::printable(note)));
    let firsts = manifest.errors();
    let further = errors.iter().filter(|error| !firsts.iter().any(|first| first.contains(*error)));
    firsts.iter().chain(further).for_each(|error| error!("{error}"));
    for (_, left) in manifest.left_alone.iter().filter(|(name, _)| !previous.left_alone.contains_key(*name)) {
        info!("leaving alone the {}", input::printable(&left.summary));
    }
}

/// Call it once the routes are published, because a script may act on these lines.
fn log_routes(before: &Overview, now: &Overview) {
    for service in before.services.keys().filter(|name| !now.services.contains_key(*name)) {
        info!(service, "service removed");
    }
    for (service, route) in &now.services {
        match before.services.get(service) {
            None => info!(service, url = Some(&route.url).filter(|url| !url.is_empty()), "service added"),
            Some(earlier) if earlier.traffic != route.traffic => {
                let to = route.traffic.iter().map(|share| format!("{} {}%", share.revision, share.percent));
                info!(service, to = Vec::from_iter(to).join(", "), "traffic moved");
            }
            Some(_) => {}
        }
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
