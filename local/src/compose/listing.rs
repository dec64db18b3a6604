//! What the engine says about the projects' containers.

use super::api::Error;
use super::container::{Bystander, Container, Phase};
use super::engine::Engine;
use super::files::Files;
use super::inspect::{self, State};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use tracing::warn;

/// The pause after an inspection has timed out, and the timeout of the next.
const STUCK_PAUSE: Duration = Duration::from_secs(10);
const STUCK_TIMEOUT: Duration = Duration::from_secs(2);

/// Lists containers, and remembers what it has learned of them.
#[derive(Default)]
pub(super) struct Lister {
    files: Files,
    /// By project and ID.
    known: Mutex<BTreeMap<String, BTreeMap<String, Known>>>,
    /// The last container of each project and service whose label had dependencies.
    dependants: Mutex<BTreeMap<(String, String), Arc<Container>>>,
    /// When a container's inspection last timed out, by ID.
    stuck: Mutex<BTreeMap<String, Instant>>,
}

#[derive(Clone)]
struct Known {
    /// As it was first seen, without what its files add.
    container: Arc<Container>,
    state: State,
    /// The parts of the engine's summary that change with `state`.
    summary: Value,
}

#[derive(Clone)]
pub(super) struct Listing {
    /// When the engine was asked.
    pub(super) at: Instant,
    pub(super) all: Vec<Listed>,
}

#[derive(Clone, Debug)]
pub(super) struct Listed {
    pub(super) container: Arc<Container>,
    pub(super) state: State,
}

impl Lister {
    pub(super) async fn list(&self, engine: &Engine, project: &str) -> Result<Listing, Error> {
        let at = Instant::now();
        let before = self.known.lock().get(project).cloned().unwrap_or_default();
        let mut now = BTreeMap::new();
        for summary in engine.list(Some(project)).await? {
            let id = summary["Id"].as_str().unwrap_or_default();
            match self.refresh(engine, &summary, before.get(id)).await {
                Ok(known) if known.container.project == project && known.state.phase != Phase::Gone => {
                    now.insert(id.to_owned(), known);
                }
                Ok(_) | Err(Error::NotFound(_)) => {}
                // The engine may fail to describe one container, as while it removes that one, or hang on it.
                Err(Error::Refused(_) | Error::TimedOut(_)) => {
                    now.extend(before.get(id).map(|known| (id.to_owned(), known.clone())))
                }
                Err(error) => return Err(error),
            }
        }
        self.known.lock().insert(project.to_owned(), now.clone());
        let files = self.files.of(Vec::from_iter(now.values().map(|known| &*known.container))).await;
        let mut all = Vec::new();
        for (known, declarations) in now.into_values().zip(files) {
            let mut container = Container::clone(&known.container);
            declarations.complete(&mut container);
            if !declarations.has(&container.service) {
                self.inherit_dependencies(&mut container, &known.container);
            }
            all.push(Listed { container: Arc::new(container), state: known.state });
        }
        Ok(Listing { at, all })
    }

    /// Inspects a container only if its summary has changed. That has a text such as `Up 5 seconds (healthy)`, so it
    /// also shows a restart between two listings.
    async fn refresh(&self, engine: &Engine, summary: &Value, known: Option<&Known>) -> Result<Known, Error> {
        let id = summary["Id"].as_str().unwrap_or_default();
        let summary = json!([summary["State"], summary["Status"], summary["NetworkSettings"]]);
        if let Some(known) = known.filter(|known| known.summary == summary && !known.state.may_change_unseen()) {
            return Ok(known.clone());
        }
        let inspected = self.inspect(engine, id).await?;
        let container = match known {
            Some(known) => known.container.clone(),
            None => Arc::new(self.describe(&inspected).await),
        };
        Ok(Known { container, state: inspect::state(&inspected), summary })
    }

    /// A container on which the engine hangs must not delay every listing.
    async fn inspect(&self, engine: &Engine, id: &str) -> Result<Value, Error> {
        let timed_out = || Err(engine.api.explain(&io::ErrorKind::TimedOut.into()));
        let stuck_at = self.stuck.lock().get(id).copied();
        let inspected = match stuck_at {
            None => engine.inspect(id).await,
            Some(at) if at.elapsed() < STUCK_PAUSE => return timed_out(),
            Some(_) => timeout(STUCK_TIMEOUT, engine.inspect(id)).await.unwrap_or_else(|_| timed_out()),
        };
        let mut stuck = self.stuck.lock();
        stuck.retain(|other, at| other != id && at.elapsed() < 10 * STUCK_PAUSE);
        if matches!(inspected, Err(Error::TimedOut(_))) {
            stuck.insert(id.to_owned(), Instant::now());
            if stuck_at.is_none() {
                warn!(container = id, "the engine does not describe this container; its last known state counts");
            }
        }
        inspected
    }

    /// A container does not become an orphan later, because its file may be edited long before Compose applies that.
    async fn describe(&self, inspected: &Value) -> Container {
        let mut container = inspect::container(inspected);
        if let Some(declarations) = self.files.of(vec![&container]).await.pop() {
            container.declared = declarations.declared(&container.service);
        }
        container.is_zeroscale |= super::endpoint::is_our_container(&container.id);
        container
    }

    /// `up --no-deps` writes an empty label. `labelled` is the container with only what its label says.
    fn inherit_dependencies(&self, container: &mut Container, labelled: &Arc<Container>) {
        if container.is_one_off {
            return;
        }
        let key = (container.project.clone(), container.service.clone());
        let mut dependants = self.dependants.lock();
        if !container.depends_on.is_empty() {
            dependants.insert(key, labelled.clone());
        } else if let Some(earlier) = dependants.get(&key) {
            container.depends_on.clone_from(&earlier.depends_on);
            container.restored = earlier.depends_on.keys().cloned().collect();
        }
    }
}

impl Listing {
    /// The container that a service's pod gets. While Compose recreates one there are two, and only one may run.
    pub(super) fn current(&self, project: &str, service: &str) -> Option<&Listed> {
        let own = self.all.iter().filter(|listed| listed.container.is_of(project, service));
        own.max_by_key(|listed| (listed.is_up(), listed.container.created))
    }

    pub(super) fn find(&self, id: &str) -> Option<&Listed> {
        self.all.iter().find(|listed| listed.container.id == id)
    }

    /// The newest container of each service and replica.
    pub(super) fn newest(&self) -> impl Iterator<Item = &Arc<Container>> {
        let mut all =
            Vec::from_iter(self.all.iter().map(|listed| &listed.container).filter(|container| !container.is_one_off));
        all.sort_by_key(|container| container.created);
        BTreeMap::from_iter(
            all.into_iter().map(|container| ((&container.project, &container.service, &container.number), container)),
        )
        .into_values()
    }

    /// The containers that require this one, directly or through others.
    pub(super) fn dependants(&self, container: &Container, bystanders: &[Bystander]) -> Vec<&Listed> {
        let mut services = BTreeSet::from([&container.service]);
        loop {
            let own = self.all.iter().filter(|listed| listed.container.project == container.project);
            let found = Vec::from_iter(
                own.filter(|container| container.keeps(bystanders).any(|service| services.contains(service))),
            );
            let before = services.len();
            services.extend(found.iter().map(|listed| &listed.container.service));
            if services.len() == before {
                return found;
            }
        }
    }
}

impl Listed {
    pub(super) fn is_up(&self) -> bool {
        self.state.phase.is_up()
    }

    /// Whether it depends on that container, and has ended a run since that was last started.
    pub(super) fn has_stopped_since_start_of(&self, dependency: &Listed) -> bool {
        let is_dependant = !self.container.is_one_off && self.container.condition_on(&dependency.container).is_some();
        is_dependant && self.state.finished_at > dependency.state.started_at
    }

    /// The services that must run while it does.
    pub(super) fn keeps<'a>(&'a self, bystanders: &'a [Bystander]) -> impl Iterator<Item = &'a String> {
        let container = &self.container;
        let bystander = bystanders.iter().find(|bystander| container.is_of(&bystander.project, &bystander.service));
        let required = container.depends_on.keys().filter(|service| !container.optional.contains(*service));
        required.filter(move |service| bystander.is_none_or(|bystander| bystander.keeps.contains(*service)))
    }

    /// Whether Compose would still wait for the engine's verdict on its health. Podman without systemd gives none.
    pub(super) fn awaits_check(&self) -> bool {
        let limit = self.container.health.as_ref().map(|check| check.budget().saturating_add(check.interval));
        self.is_up() && self.state.awaits_check && limit.is_some_and(|limit| self.state.age() < limit)
    }
}
