//! Publishes the routes of the KIngresses, and then what this replica serves of each.

use crate::routing::{Publisher, dns};
use kube_api::client::Clients;
use kube_api::name::Name;
use kube_ingress::id::{Id, Kind};
use kube_ingress::sources::Sources;
use kube_ingress::{Origin, Problem, Reason, Translation};
use model::service::Snapshot;
use routes::config::RouteConfig;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, sleep};

/// How far one replica is with a version of a KIngress.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Progress {
    Served,
    /// Its routes are in place, but a backend has no address.
    NoEndpoints(Problem),
    /// It names an object that is missing or unusable.
    Unresolved(Problem),
    /// It cannot be served as it is written.
    Rejected(Problem),
}

/// Our KIngresses.
pub(crate) type States = HashMap<Name, (Origin, Progress)>;

/// The channels to and from the activator.
pub(crate) struct Links {
    pub(crate) snapshots: watch::Receiver<Arc<Snapshot>>,
    pub(crate) routes: watch::Sender<Arc<RouteConfig>>,
    /// The version of the routes that requests are served by.
    pub(crate) applied: watch::Receiver<u64>,
    pub(crate) states: watch::Sender<Arc<States>>,
}

/// Watches and publishes until it is dropped.
pub(crate) async fn run(clients: &Clients, links: &mut Links) {
    let sources = Arc::new(Sources { namespace: clients.namespace.as_str().into(), ..Sources::default() });
    let client = &clients.watch_client;
    tokio::select! {
        () = sources.follow(&sources.knative, client, Kind::KnativeIngress) => {}
        () = sources.follow(&sources.secrets, client, Kind::Secret) => {}
        () = sources.follow(&sources.services, client, Kind::Service) => {}
        () = sources.follow(&sources.slices, client, Kind::EndpointSlice) => {}
        () = publish(&sources, links) => {}
    }
}

async fn publish(sources: &Arc<Sources>, Links { snapshots, routes, applied, states }: &mut Links) {
    tokio::join!(sources.knative.synced(), sources.secrets.synced());
    tokio::join!(sources.services.synced(), sources.slices.synced());
    let _ = snapshots.wait_for(|snapshot| snapshot.version > 0).await;
    let mut publisher = Publisher::for_knative(sources.clone());
    let mut conflicts = HashMap::new();
    let mut refresh = interval(dns::REFRESH);
    refresh.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let began = Instant::now();
        publisher.set_revisions(&snapshots.borrow_and_update());
        if publisher.update() {
            conflicts = publisher.table.conflicts(Default::default());
        }
        if publisher.config.version > 0 || publisher.lookups.is_idle() {
            if !Arc::ptr_eq(&publisher.config, &routes.borrow()) {
                Arc::make_mut(&mut publisher.config).version = routes.borrow().version + 1;
                routes.send_replace(publisher.config.clone());
            }
            let new = publisher.states(&conflicts);
            // Batches changes under churn, so that this loop takes at most half of its thread.
            let pause = sleep(began.elapsed());
            let _ = applied.wait_for(|applied| *applied >= publisher.config.version).await;
            if **states.borrow() != new {
                states.send_replace(Arc::new(new));
            }
            pause.await;
        }
        let can_refresh = publisher.lookups.is_idle() && !publisher.local.addresses.is_empty();
        tokio::select! {
            () = sources.changes.wait() => {}
            Ok(()) = snapshots.changed() => {}
            Some((host, addresses)) = publisher.lookups.next() => publisher.set_addresses(host, addresses),
            _ = refresh.tick(), if can_refresh => publisher.refresh(),
        }
    }
}

impl Publisher {
    pub(super) fn set_revisions(&mut self, snapshot: &Snapshot) {
        let known = &mut Arc::make_mut(&mut self.local).revisions;
        let changes = &self.sources.changes;
        known
            .extract_if(|name| !snapshot.revisions.contains_key(name))
            .for_each(|old| changes.add(&Kind::Service.id(&old)));
        if known.len() < snapshot.revisions.len() {
            let new = snapshot.revisions.keys().filter(|name| known.insert((*name).clone()));
            new.for_each(|name| changes.add(&Kind::Service.id(name)));
        }
    }

    pub(super) fn states(&self, conflicts: &HashMap<Id, Vec<Problem>>) -> States {
        let ours = self.table.routes().filter(|(_, route)| !route.foreign && !route.awaits_dns);
        ours.map(|(id, route)| {
            (
                id.name.clone(),
                (route.origin.clone(), self.progress(route, conflicts.get(id).and_then(|all| all.first()))),
            )
        })
        .collect()
    }

    fn progress(&self, route: &Translation, conflict: Option<&Problem>) -> Progress {
        let is_empty = |id| self.config.upstreams.get(id).is_none_or(|upstream| upstream.endpoints.is_empty());
        if let Some(problem) = route.invalid.first().or(conflict) {
            Progress::Rejected(problem.clone())
        } else if let Some(problem) = route.unresolved.first() {
            Progress::Unresolved(problem.clone())
        } else if let Some(backend) = route.served.upstreams.iter().find(|backend| is_empty(&backend.id)) {
            let text = format!("Service {} has no ready endpoints", backend.service);
            Progress::NoEndpoints(Problem::new(Reason::NoEndpoints, text))
        } else {
            Progress::Served
        }
    }
}
