//! What the engine says about the projects' containers.

use super::api::Error;
use super::container::{Bystander, Container, Phase};
use super::engine::Engine;
use super::files::Files;
use super::inspect::{self, State};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::Instant;

/// Lists containers, and remembers what it has learned of them.
#[derive(Default)]
pub(super) struct Lister {
    files: Files,
    /// By project and ID.
    known: Mutex<BTreeMap<String, BTreeMap<String, Known>>>,
    /// The last container of each project and service whose label had dependencies.
    dependants: Mutex<BTreeMap<(String, String), Arc<Container>>>,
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
                // The engine may fail to describe one container, as while it removes that one.
                Err(Error::Refused(_)) => now.extend(before.get(id).map(|known| (id.to_owned(), known.clone()))),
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
        let inspected = engine.inspect(id).await?;
        let container = match known {
            Some(known) => known.container.clone(),
            None => Arc::new(self.describe(&inspected).await),
        };
        Ok(Known { container, state: inspect::state(&inspected), summary })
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
        let mut all = Vec::from_iter(self.all.iter().map(|listed| &listed.container).filter(|it| !it.is_one_off));
        all.sort_by_key(|container| container.created);
        BTreeMap::from_iter(all.into_iter().map(|it| ((&it.project, &it.service, &it.number), it))).into_values()
    }

    /// The containers that require this one, directly or through others.
    pub(super) fn dependants(&self, container: &Container, bystanders: &[Bystander]) -> Vec<&Listed> {
        let mut services = BTreeSet::from([&container.service]);
        loop {
            let own = self.all.iter().filter(|listed| listed.container.project == container.project);
            let found = Vec::from_iter(own.filter(|it| it.keeps(bystanders).any(|service| services.contains(service))));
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

    /// The services that must run while it does.
    pub(super) fn keeps<'a>(&'a self, bystanders: &'a [Bystander]) -> impl Iterator<Item = &'a String> {
        let container = &self.container;
        let bystander = bystanders.iter().find(|it| container.is_of(&it.project, &it.service));
        let required = container.depends_on.keys().filter(|service| !container.optional.contains(*service));
        required.filter(move |service| bystander.is_none_or(|bystander| bystander.keeps.contains(*service)))
    }

    /// Whether Compose would still wait for the engine's verdict on its health. Podman without systemd gives none.
    pub(super) fn awaits_check(&self) -> bool {
        let limit = self.container.health.as_ref().map(|check| check.budget().saturating_add(check.interval));
        self.is_up() && self.state.awaits_check && limit.is_some_and(|limit| self.state.age() < limit)
    }
}
