//! All live revisions: swapped whole when membership or routes change, read without a lock.

use crate::prober::{self, Prober};
use crate::retire::Retirement;
use crate::revision::Revision;
use crate::{Activator, Shared, ports};
use arc_swap::ArcSwap;
use plumbing::shutdown::Shutdown;
use plumbing::worker::Workers;
use policy::revision::RevisionId;
use policy::world::{RevisionView, Routes, Snapshot};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::watch;

pub(crate) struct Table {
    current: ArcSwap<Contents>,
    retirement: Arc<Retirement>,
    next_number: AtomicU64,
    version: AtomicU64,
}

/// By names that the platform has given, so that nobody can make them collide.
type Names<T> = HashMap<Arc<str>, T, foldhash::fast::RandomState>;

#[derive(Default)]
struct Contents {
    /// By namespace, and by name there: what a request says of them is looked
    /// up as it stands there.
    revisions: Names<Names<Arc<Revision>>>,
    /// `None`: there is no such revision.
    hosts: Names<Option<Arc<Revision>>>,
    fallback: Option<Arc<Revision>>,
}

impl Contents {
    fn of(revisions: Vec<Arc<Revision>>, routes: &Routes) -> Contents {
        let mut contents = Contents::default();
        for revision in revisions {
            let namespace = contents.revisions.entry(revision.id.namespace.clone()).or_default();
            namespace.insert(revision.id.name.clone(), revision);
        }
        let of = |id: &RevisionId| contents.revision(&id.namespace, &id.name).cloned();
        let hosts = routes.hosts.iter().map(|(host, id)| (host.clone(), of(id))).collect();
        let fallback = routes.fallback.as_ref().and_then(of);
        Contents { hosts, fallback, ..contents }
    }

    fn revision(&self, namespace: &str, name: &str) -> Option<&Arc<Revision>> {
        self.revisions.get(namespace)?.get(name)
    }

    fn all(&self) -> impl Iterator<Item = &Arc<Revision>> {
        self.revisions.values().flat_map(HashMap::values)
    }
}

impl Table {
    pub(crate) fn new(retirement: Arc<Retirement>) -> Table {
        Table { current: ArcSwap::default(), retirement, next_number: AtomicU64::new(0), version: AtomicU64::new(0) }
    }

    /// The revision that requests to a host are for; in lower case, without port.
    pub(crate) fn lookup(&self, host: &str) -> Option<Arc<Revision>> {
        let contents = self.current.load();
        contents.hosts.get(host).unwrap_or(&contents.fallback).clone()
    }

    /// A revision by its name.
    pub(crate) fn revision(&self, namespace: &str, name: &str) -> Option<Arc<Revision>> {
        self.current.load().revision(namespace, name).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Revision>> {
        let mut all: Vec<Arc<Revision>> = self.current.load().all().cloned().collect();
        all.sort_by(|a, b| a.id.cmp(&b.id));
        all
    }

    /// The version of the snapshot that is served.
    pub(crate) fn version(&self) -> u64 {
        self.version.load(Ordering::Relaxed)
    }

    /// Applies what differs from the `previous` snapshot, and returns the new
    /// revisions. Only [`follow`] calls it, so there is one writer.
    fn apply(
        &self,
        snapshot: &Snapshot,
        previous: &Snapshot,
        activator: &Activator,
        workers: &Workers,
    ) -> Vec<Arc<Revision>> {
        let frontends = activator.shared.ports.get().map(|ports| ports.frontends.borrow().clone()).unwrap_or_default();
        let before = self.current.load_full();
        let mut added = Vec::new();
        for (id, view) in &snapshot.revisions {
            if previous.revisions.get(id).is_some_and(|old| Arc::ptr_eq(old, view)) {
                continue;
            }
            let frontend = frontends.get(id);
            let existing = before.revision(&id.namespace, &id.name).filter(|revision| revision.is_behind(frontend));
            let revision = existing.cloned().unwrap_or_else(|| {
                let revision = self.create(id, view, activator, workers);
                added.push(revision.clone());
                revision
            });
            revision.apply(view, frontend, &activator.shared.metrics);
        }
        if !added.is_empty()
            || snapshot.revisions.len() != previous.revisions.len()
            || snapshot.routes != previous.routes
        {
            let (mut live, gone): (Vec<_>, Vec<_>) = before.all().cloned().partition(|revision| {
                snapshot.revisions.contains_key(&revision.id) && revision.is_behind(frontends.get(&revision.id))
            });
            live.extend_from_slice(&added);
            self.current.store(Arc::new(Contents::of(live, &snapshot.routes)));
            gone.iter().for_each(|revision| revision.remove());
        }
        self.retirement.taken_in(snapshot.version);
        added
    }

    fn create(&self, id: &RevisionId, view: &RevisionView, activator: &Activator, workers: &Workers) -> Arc<Revision> {
        let Shared { config, budget, .. } = &*activator.shared.all;
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let held = (config.held_per_revision_max, budget.part(config.held_bytes_per_revision_max));
        let prober = prober(activator, id);
        let revision = Arc::new(Revision::new(id.clone(), view, number, held, &self.retirement, prober.clone()));
        if let Some(prober) = prober {
            let worker = workers.least_busy().clone();
            worker.clone().spawn(prober::run(revision.clone(), prober, worker));
        }
        revision
    }
}

/// Who asks the pods of that revision; on a machine of its own the platform does.
fn prober(activator: &Activator, id: &RevisionId) -> Option<Arc<Prober>> {
    let Shared { config, crowd, metrics, .. } = &*activator.shared.all;
    let cluster = config.cluster.as_ref()?;
    Some(Arc::new(Prober::new(cluster, config.compat, id, crowd, metrics)))
}

/// Follows the platform until it ends.
pub(crate) async fn follow(
    activator: Activator,
    mut world: watch::Receiver<Arc<Snapshot>>,
    workers: Workers,
    shutdown: Shutdown,
) {
    let (table, mut previous) = (&activator.shared.table, Arc::default());
    loop {
        let snapshot = world.borrow_and_update().clone();
        for revision in table.apply(&snapshot, &previous, &activator, &workers) {
            ports::open(&activator, &revision, &workers, &shutdown);
        }
        table.version.store(snapshot.version, Ordering::Relaxed);
        previous = snapshot;
        if world.changed().await.is_err() {
            return;
        }
    }
}
