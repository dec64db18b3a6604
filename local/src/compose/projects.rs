//! Follows the containers of the projects, and starts them for the platform.

use super::api::{Api, Error};
use super::claims::Claims;
use super::container::Bystander;
use super::engine::{Engine, RETRY_PAUSE};
use super::lifecycle::{self, PATIENCE, Shared};
use super::lingering::Lingering;
use super::listing::{Listed, Lister, Listing};
use super::{ComposeFlags, Described, adopt, endpoint};
use crate::instance::actions::Actions;
use crate::instance::state::stable_hash;
use runtime::critical;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Arc;
use std::time::Duration;
use supervisor::container::existing::ContainerRequest;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};

/// Podman's events depend on its configuration, so the containers are listed instead.
const LIST_EVERY: Duration = Duration::from_secs(1);
/// Compose creates and removes containers one by one, and half a project would be misjudged. So a change of the set
/// of services counts once it has lasted this long.
const SETTLE_TIME: Duration = Duration::from_secs(2);

pub(crate) struct Projects {
    engine: Engine,
    lister: Lister,
    watcher: Watcher,
}

/// What is known of each project.
struct Watcher {
    /// The last listing of each, by name.
    projects: BTreeMap<String, Vec<Listed>>,
    lingering: Lingering,
    described: watch::Sender<Described>,
    /// Abstract sockets, which are gone with this process; by project. `None` for `check`.
    locks: Option<BTreeMap<String, UnixDatagram>>,
    /// Why the engine has not listed any project.
    outage: Option<Error>,
}

impl Projects {
    fn new(flags: &ComposeFlags, takes_locks: bool) -> Result<Projects, String> {
        let watcher = Watcher {
            projects: flags.projects.iter().map(|name| (name.clone(), Vec::new())).collect(),
            lingering: Lingering::default(),
            described: watch::Sender::default(),
            locks: takes_locks.then(BTreeMap::new),
            outage: None,
        };
        Ok(Projects { engine: Engine { api: Api::new(flags.engine.clone())? }, lister: Lister::default(), watcher })
    }

    /// Lists the containers once.
    pub(crate) async fn describe(flags: &ComposeFlags) -> Result<Described, String> {
        let Projects { engine, lister, mut watcher } = Projects::new(flags, false)?;
        Ok(watcher.look(&engine, &lister).await.1)
    }

    /// Waits a little for an engine that is late, so that its services' first requests find their routes.
    ///
    /// # Errors
    /// If the engine refuses us, or another instance has a project.
    pub(crate) async fn open(flags: &ComposeFlags) -> Result<Projects, String> {
        let Projects { engine, lister, mut watcher } = Projects::new(flags, true)?;
        let deadline = Instant::now() + PATIENCE;
        loop {
            let (_, described) = watcher.look(&engine, &lister).await;
            watcher.described.send_replace(described);
            match &watcher.outage {
                Some(error) if !error.is_outage() => return Err(error.to_string()),
                Some(_) if Instant::now() < deadline => sleep(RETRY_PAUSE).await,
                Some(_) | None => return Ok(Projects { engine, lister, watcher }),
            }
        }
    }

    pub(crate) fn described(&self) -> watch::Receiver<Described> {
        self.watcher.described.subscribe()
    }

    pub(crate) fn has_engine(&self) -> bool {
        self.watcher.outage.is_none()
    }

    /// See [`endpoint::host_addresses`].
    pub(crate) async fn host_addresses(&self) -> Vec<IpAddr> {
        endpoint::host_addresses(&self.engine).await
    }

    /// Call it before the platform gets an app that names a container.
    pub(crate) fn serve(self, actions: &Actions, bystanders: watch::Receiver<Vec<Bystander>>) {
        let Projects { engine, lister, watcher } = self;
        let listing = watch::Sender::new(watcher.listing(Instant::now()));
        let shared = Arc::new(Shared { engine, lister, claims: Claims::default(), listing, bystanders });
        critical::spawn(
            "container launcher",
            launch(shared.clone(), actions.clone(), actions.pods.container_requests()),
        );
        critical::spawn("container adoption", adopt::run(shared.clone(), actions.clone()));
        critical::spawn("container watcher", watcher.follow(shared));
    }
}

async fn launch(shared: Arc<Shared>, actions: Actions, mut requests: mpsc::Receiver<ContainerRequest>) {
    while let Some(request) = requests.recv().await {
        tokio::spawn(lifecycle::run(shared.clone(), actions.clone(), request));
    }
}

impl Watcher {
    async fn follow(mut self, shared: Arc<Shared>) {
        let mut latest = services(&self.described.borrow());
        let mut since = Instant::now();
        loop {
            sleep(LIST_EVERY).await;
            let (listing, described) = self.look(&shared.engine, &shared.lister).await;
            if self.outage.is_none() {
                shared.listing.send_replace(listing);
            }
            if std::mem::replace(&mut latest, services(&described)) != latest {
                since = Instant::now();
            }
            let is_settled = latest == services(&self.described.borrow()) || since.elapsed() >= SETTLE_TIME;
            if is_settled && *self.described.borrow() != described {
                self.described.send_replace(described);
            }
        }
    }

    /// Lists each project. Returns the listing of those that responded, and what the manifest needs of all.
    async fn look(&mut self, engine: &Engine, lister: &Lister) -> (Listing, Described) {
        let mut fresh = Listing { at: Instant::now(), all: Vec::new() };
        let mut errors = Vec::new();
        for name in Vec::from_iter(self.projects.keys().cloned()) {
            match self.list(engine, lister, &name).await {
                Ok(all) => {
                    fresh.all.extend_from_slice(&all);
                    self.projects.insert(name, all);
                }
                Err(error) => errors.push(error),
            }
        }
        let containers = self.lingering.add_to(self.listing(fresh.at).newest().cloned().collect(), fresh.at);
        let mut outages = BTreeSet::from_iter(errors.iter().map(Error::to_string));
        let is_total = errors.len() == self.projects.len();
        self.outage = if is_total { errors.pop() } else { None };
        for name in self
            .projects
            .keys()
            .filter(|name| !is_total && !containers.iter().any(|container| container.project == **name))
        {
            outages.insert(no_containers(engine, name).await);
        }
        (fresh, Described { containers, outages: outages.into_iter().collect() })
    }

    async fn list(&mut self, engine: &Engine, lister: &Lister, project: &str) -> Result<Vec<Listed>, Error> {
        let listing = lister.list(engine, project).await?;
        if let Some(locks) = self.locks.as_mut().filter(|locks| !locks.contains_key(project)) {
            locks.insert(project.to_owned(), lock(engine, project)?);
        }
        Ok(listing.all)
    }

    fn listing(&self, at: Instant) -> Listing {
        Listing { at, all: self.projects.values().flatten().cloned().collect() }
    }
}

/// Keeps a second instance from a project, as each would stop what the other starts.
fn lock(engine: &Engine, project: &str) -> Result<UnixDatagram, Error> {
    let socket = engine.api.socket();
    let socket = socket.canonicalize().unwrap_or(socket);
    let hash = stable_hash(format!("{} {project}", socket.display()).as_bytes());
    let address = SocketAddr::from_abstract_name(format!("zeroscale-compose-{hash:016x}"));
    let lock = address.and_then(|address| UnixDatagram::bind_addr(&address));
    lock.map_err(|_| Error::Refused(format!("--compose: another zeroscale runs the project {project}")))
}

fn services(described: &Described) -> BTreeSet<(String, String)> {
    described.containers.iter().map(|container| (container.project.clone(), container.service.clone())).collect()
}

async fn no_containers(engine: &Engine, project: &str) -> String {
    let others = Vec::from_iter(engine.projects().await);
    let others = if others.is_empty() { String::new() } else { format!("; its projects are {}", others.join(", ")) };
    let socket = engine.api.socket();
    input::printable(&format!(
        "--compose: the engine at {} has no container of the project {project:?}{others}. \
         Run `docker compose up -d` first, also after a `prune`",
        socket.display()
    ))
}
