//! Applies the platform's snapshots and routes to the route table, and opens their ports.
//!
//! A snapshot has one *view* of each revision, which lists the revision's settings and pods. The routes hold the
//! ingress ports, the plain upstreams and the rules of each service. Only this module writes the table.

use crate::Activator;
use crate::ports::Ports;
use crate::probing::prober;
use crate::revision::readiness::Readiness;
use crate::revision::sticky::Carrier;
use crate::revision::{Revision, internal_tls, plain};
use crate::routing::table::Contents;
use http_proxy::server::worker::Workers;
use model::revision::RevisionId;
use model::service::{ServiceView, Snapshot};
use routes::config::RouteConfig;
use runtime::shutdown::Shutdown;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;

/// How long a removed upstream keeps its endpoints, for requests that were routed just before.
const UPSTREAM_GRACE: Duration = Duration::from_secs(10);

/// Applies updates until the platform stops publishing snapshots.
pub(crate) async fn run(
    activator: Activator,
    mut snapshot_updates: watch::Receiver<Arc<Snapshot>>,
    mut route_updates: watch::Receiver<Arc<RouteConfig>>,
    workers: Workers,
    shutdown: Shutdown,
) {
    let shared = activator.shared.clone();
    let mut ports = Ports::new(activator.clone(), workers.clone(), shutdown);
    let mut writer = Writer {
        activator,
        workers,
        last_number: 0,
        snapshot: Arc::default(),
        routes: Arc::default(),
        additional_ports: BTreeMap::new(),
    };
    loop {
        // The platform publishes a revision before any route that names it. Reading the routes first therefore
        // ensures that the snapshot is not older than the routes.
        let routes = route_updates.borrow_and_update().clone();
        let snapshot = snapshot_updates.borrow_and_update().clone();
        let has_new_routes = !Arc::ptr_eq(&routes, &writer.routes);
        let added = writer.apply(&snapshot, &routes);
        for revision in &added {
            ports.open_revision(revision);
        }
        ports.set_additional(&writer.additional_ports);
        if has_new_routes {
            ports.set_ingress(&routes);
        }
        shared.config.routes_applied.send_replace(routes.version);
        // Version 0 is the empty value that a channel holds before the platform has published anything.
        let is_synced = snapshot.version > 0 && routes.version > 0;
        shared.synced.store(is_synced, Ordering::Relaxed);
        tokio::select! {
            changed = snapshot_updates.changed() => if changed.is_err() { return },
            Ok(()) = route_updates.changed() => {}
        }
    }
}

/// Builds each version of the route table from the previous one.
struct Writer {
    activator: Activator,
    workers: Workers,
    /// The serial number of the revision that was created last.
    last_number: u64,
    /// The snapshot that was applied last.
    snapshot: Arc<Snapshot>,
    /// The routes that were applied last.
    routes: Arc<RouteConfig>,
    /// The additional ports of the few revisions that have any. This map saves a second pass over each snapshot.
    additional_ports: BTreeMap<RevisionId, Vec<u16>>,
}

impl Writer {
    /// Applies what has changed, and returns the new revisions.
    fn apply(&mut self, snapshot: &Arc<Snapshot>, routes: &Arc<RouteConfig>) -> Vec<Arc<Revision>> {
        let mut table = Contents::clone(&self.activator.shared.table.load());
        let added = self.update_revisions(snapshot, &table);
        let removed = self.update_membership(snapshot, &added, &mut table);
        for revision in &added {
            set_service_rules(revision, routes);
        }
        if !Arc::ptr_eq(routes, &self.routes) {
            // The old keys are visited too, so that a service loses the rules that were deleted.
            for id in routes.services.keys().chain(self.routes.services.keys()) {
                if let Some(revision) = table.revisions.get(id) {
                    set_service_rules(revision, routes);
                }
            }
            self.update_upstreams(routes, &mut table);
            table.set_ports(routes);
            table.has_sticky_service = routes.services.values().any(|rules| rules.is_sticky());
        }
        self.activator.shared.table.store(table);
        for revision in &removed {
            revision.remove();
        }
        self.activator.shared.retirement.applied(snapshot.version);
        self.snapshot = snapshot.clone();
        self.routes = routes.clone();
        added
    }

    /// Applies each changed view to its revision and to `additional_ports`. Returns the revisions that had to be
    /// created, which are not in `table` yet.
    fn update_revisions(&mut self, snapshot: &Snapshot, table: &Contents) -> Vec<Arc<Revision>> {
        let mut added = Vec::new();
        let previous = self.snapshot.clone();
        let mut old_views = previous.revisions.iter().peekable();
        for (id, view) in &snapshot.revisions {
            // Both maps are sorted, so walking them in step spares a lookup for each revision.
            while old_views.next_if(|(old_id, _)| *old_id < id).is_some() {}
            let old = old_views.next_if(|(old_id, _)| *old_id == id);
            let is_unchanged = old.is_some_and(|(_, old_view)| Arc::ptr_eq(old_view, view));
            if is_unchanged {
                continue;
            }
            match table.revisions.get(id) {
                Some(revision) if revision.can_apply_view(view) => revision.apply(view),
                // The revision is new, has been recreated, or has moved to another port.
                _ => {
                    let revision = self.start_revision(id, view);
                    revision.apply(view);
                    added.push(revision);
                }
            }
            if view.additional_ports.is_empty() {
                self.additional_ports.remove(id);
            } else {
                let numbers = view.additional_ports.iter().map(|port| port.number).collect();
                self.additional_ports.insert(id.clone(), numbers);
            }
        }
        self.additional_ports.retain(|id, _| snapshot.revisions.contains_key(id));
        added
    }

    /// Updates which revisions and hosts `table` has. Returns the revisions that were removed or replaced.
    fn update_membership(
        &self,
        snapshot: &Snapshot,
        added: &[Arc<Revision>],
        table: &mut Contents,
    ) -> Vec<Arc<Revision>> {
        let has_same_revisions = added.is_empty() && snapshot.revisions.len() == self.snapshot.revisions.len();
        // A snapshot's `routes` are not the ingress routes. They map hosts to revisions for the shared listeners.
        if has_same_revisions && snapshot.routes == self.snapshot.routes {
            return Vec::new();
        }
        let mut live = Vec::new();
        let mut removed = Vec::new();
        for revision in table.revisions.all() {
            match snapshot.revisions.get(&revision.id) {
                Some(view) if revision.can_apply_view(view) => live.push(revision.clone()),
                _ => removed.push(revision.clone()),
            }
        }
        live.extend_from_slice(added);
        table.revisions = Arc::new(table.revisions.next(live, &removed, &snapshot.routes));
        removed
    }

    /// Updates the plain upstreams of `table`. An upstream whose protocol has changed is removed and created again.
    fn update_upstreams(&mut self, routes: &RouteConfig, table: &mut Contents) {
        if routes.upstreams == self.routes.upstreams {
            return;
        }
        let upstreams = Arc::make_mut(&mut table.upstreams);
        let removed = upstreams
            .extract_if(|name, upstream| routes.upstreams.get(name).is_none_or(|spec| !plain::speaks(upstream, spec)));
        for (_, upstream) in removed {
            tokio::spawn(async move {
                tokio::time::sleep(UPSTREAM_GRACE).await;
                upstream.retire();
            });
        }
        for (name, spec) in &routes.upstreams {
            if self.routes.upstreams.get(name) == Some(spec) {
                continue;
            }
            let upstream = upstreams.entry(name.clone()).or_insert_with(|| {
                let no_probing = None;
                Arc::new(plain::create(name, spec, |id, view| self.create(id, view, no_probing)))
            });
            plain::set_endpoints(upstream, &spec.endpoints);
        }
    }

    /// Creates a revision that Zeroscale scales. In a cluster, this also starts probing its pods.
    fn start_revision(&mut self, id: &RevisionId, view: &ServiceView) -> Arc<Revision> {
        let config = &self.activator.shared.config;
        let budget = &self.activator.shared.probe_budget;
        let readiness =
            config.cluster.as_ref().map(|cluster| Box::new(Readiness::new(cluster, config.compat, id, budget)));
        let mut revision = self.create(id.clone(), view, readiness);
        revision.tls = self.activator.shared.config.pod_roots.as_ref().map(|roots| internal_tls::of(id, roots));
        let revision = Arc::new(revision);
        if revision.readiness.is_some() {
            let worker = self.workers.least_busy();
            worker.spawn(prober::run(revision.clone(), worker.clone()));
        }
        revision
    }

    /// Creates a [`Revision`] with the next serial number. That type also represents a plain upstream.
    fn create(&mut self, id: RevisionId, view: &ServiceView, readiness: Option<Box<Readiness>>) -> Revision {
        let shared = &self.activator.shared;
        let config = &self.activator.shared.config;
        let queue_limits = (config.as_ref(), shared.budgets.part(config));
        self.last_number += 1;
        Revision::new(id, view, self.last_number, queue_limits, &shared.retirement, readiness, shared.metrics.clone())
    }
}

/// Gives `revision` the rules that `routes` have for its service, or none.
fn set_service_rules(revision: &Revision, routes: &RouteConfig) {
    let rules = routes.services.get(&revision.id);
    let carrier = rules.and_then(|rules| {
        let identity = revision.identity();
        let service = if identity.service.is_empty() { &identity.revision } else { &identity.service };
        Carrier::new(rules.affinity.as_ref()?, &identity.namespace, service)
    });
    revision.sticky.store(carrier.map(Arc::new));
    revision.rules.store(rules.cloned());
}
