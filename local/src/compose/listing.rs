//! What the engine last said about the projects' containers, shared by the tasks that need it.

use super::claims::Claims;
use super::container::Container;
use super::engine::{Engine, Error, Listed};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::Instant;

pub(super) struct Shared {
    pub(super) engine: Engine,
    pub(super) claims: Claims,
    pub(super) listing: watch::Sender<Listing>,
    /// The IDs of the containers that have exited with 0 of their own accord, and when.
    pub(super) finished: Mutex<HashMap<String, Instant>>,
}

#[derive(Clone)]
pub(super) struct Listing {
    /// When the engine was asked.
    pub(super) at: Instant,
    pub(super) all: Vec<Listed>,
}

impl Listing {
    pub(super) async fn read(engine: &Engine, projects: &[String]) -> Result<Listing, Error> {
        let mut listing = Listing { at: Instant::now(), all: Vec::new() };
        for project in projects {
            listing.all.extend(engine.list(project).await?);
        }
        Ok(listing)
    }

    /// The container that a service's pod gets. While Compose recreates one there are two, and only one may run.
    pub(super) fn current(&self, project: &str, service: &str) -> Option<&Listed> {
        let own = self.all.iter().filter(|listed| listed.container.is_of(project, service));
        own.max_by_key(|listed| (listed.is_running, listed.container.created))
    }

    /// The newest container of each service and replica.
    pub(super) fn newest(&self) -> impl Iterator<Item = &Arc<Container>> {
        let mut all = Vec::from_iter(self.all.iter().map(|listed| &listed.container).filter(|it| !it.is_one_off));
        all.sort_by_key(|container| container.created);
        BTreeMap::from_iter(all.into_iter().map(|it| ((&it.project, &it.service, &it.number), it))).into_values()
    }
}
