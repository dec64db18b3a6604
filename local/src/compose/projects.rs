//! Follows the containers of the projects, and starts them for the platform.

use super::container::Container;
use super::engine::Engine;
use super::listing::{Listing, Shared};
use super::{ComposeFlags, Described, adopt, lifecycle, socket};
use crate::instance::actions::Actions;
use crate::instance::state::stable_hash;
use runtime::critical;
use std::collections::BTreeSet;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// Podman's events depend on its configuration, so the containers are listed instead.
const LIST_EVERY: Duration = Duration::from_secs(1);
/// Compose creates and removes containers one by one. Half a project would have databases that nothing needs,
/// which would be started. So a change of the set of services counts once it has lasted this long.
const SETTLE_TIME: Duration = Duration::from_secs(2);

pub(crate) struct Projects {
    names: Vec<String>,
    shared: Arc<Shared>,
    described: watch::Sender<Described>,
    /// Abstract sockets, which are gone with this process.
    locks: Vec<UnixDatagram>,
}

impl Projects {
    /// Connects to the engine, and lists the containers once.
    ///
    /// # Errors
    /// If the engine cannot be used, or a project has no container.
    pub(crate) async fn open(flags: &ComposeFlags) -> Result<Projects, String> {
        let names = Vec::from_iter(BTreeSet::from_iter(flags.projects.iter().cloned()));
        let engine = Engine::connect(socket::choose(flags.engine.as_deref())?).await?;
        let listing = Listing::read(&engine, &names).await.map_err(|error| error.to_string())?;
        if let Some(name) = names.iter().find(|name| !listing.newest().any(|it| it.project == **name)) {
            return Err(no_containers(&engine, name).await);
        }
        let described = watch::Sender::new(Ok(listing.newest().cloned().collect()));
        let listing = watch::Sender::new(listing);
        let shared = Shared { engine, claims: Default::default(), listing, finished: Default::default() };
        Ok(Projects { names, shared: Arc::new(shared), described, locks: Vec::new() })
    }

    pub(crate) fn described(&self) -> watch::Receiver<Described> {
        self.described.subscribe()
    }

    /// Keeps a second instance from these projects, as each would stop what the other starts.
    pub(crate) fn lock(&mut self) -> Result<(), String> {
        let socket = self.shared.engine.socket();
        let socket = socket.canonicalize().unwrap_or_else(|_| socket.to_owned());
        for name in &self.names {
            let hash = stable_hash(format!("{} {name}", socket.display()).as_bytes());
            let address = SocketAddr::from_abstract_name(format!("zeroscale-compose-{hash:016x}"));
            let lock = address.and_then(|address| UnixDatagram::bind_addr(&address));
            self.locks.push(lock.map_err(|_| format!("--compose: another zeroscale runs the project {name}"))?);
        }
        Ok(())
    }

    /// Call it before the platform gets an app that names a container.
    pub(crate) fn serve(self, actions: &Actions) {
        let mut requests = actions.pods.container_requests();
        let shared = self.shared.clone();
        critical::spawn("container launcher", async move {
            while let Some(request) = requests.recv().await {
                tokio::spawn(lifecycle::run(shared.clone(), request));
            }
        });
        critical::spawn("container adoption", adopt::run(self.shared.clone(), actions.clone()));
        critical::spawn("container watcher", self.follow());
    }

    async fn follow(self) {
        let mut latest = services(&self.described.borrow());
        let mut since = Instant::now();
        loop {
            sleep(LIST_EVERY).await;
            let described = match Listing::read(&self.shared.engine, &self.names).await {
                Ok(listing) => Ok(self.publish(listing)),
                Err(error) => Err(error.to_string()),
            };
            if std::mem::replace(&mut latest, services(&described)) != latest {
                since = Instant::now();
            }
            let is_settled = latest == services(&self.described.borrow()) || since.elapsed() >= SETTLE_TIME;
            if is_settled && *self.described.borrow() != described {
                self.described.send_modify(|current| *current = described);
            }
        }
    }

    /// Shares the listing, and returns what the manifest needs of it.
    fn publish(&self, listing: Listing) -> Vec<Arc<Container>> {
        let mut finished = self.shared.finished.lock();
        finished.retain(|id, at| {
            let is_stopped = listing.all.iter().any(|listed| listed.container.id == *id && !listed.is_running);
            is_stopped || listing.at < *at
        });
        let described = listing.newest().map(|container| match finished.contains_key(&container.id) {
            true => Arc::new(Container { has_finished: true, ..(**container).clone() }),
            false => container.clone(),
        });
        let described = described.collect();
        self.shared.listing.send_replace(listing);
        described
    }
}

/// `None` while the engine is away.
fn services(described: &Described) -> Option<BTreeSet<(String, String)>> {
    Some(described.as_ref().ok()?.iter().map(|it| (it.project.clone(), it.service.clone())).collect())
}

async fn no_containers(engine: &Engine, project: &str) -> String {
    let others = Vec::from_iter(engine.projects().await);
    let others = if others.is_empty() { String::new() } else { format!("; its projects are {}", others.join(", ")) };
    let socket = engine.socket().display();
    input::printable(&format!(
        "--compose: the engine at {socket} has no container of the project {project:?}{others}. \
         Run `docker compose create` first"
    ))
}
