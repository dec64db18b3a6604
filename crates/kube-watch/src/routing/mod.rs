//! Publishes an activator's routing configuration.

mod dns;
pub mod forbidden;
pub(crate) mod knative;
#[cfg(test)]
mod tests;

use crate::cluster::Cluster;
use crate::cluster::reserved::Reserved;
use crate::cluster::scaled::Scaled;
use crate::routing::forbidden::Forbidden;
use kube_api::cache::Key;
use kube_api::name::Name;
use kube_ingress::backend::{Adoption, BackendRef};
use kube_ingress::id::Kind;
use kube_ingress::sources::{Local, Lookup, Sources, Tracked};
use kube_ingress::table::{Table, Update};
use model::service::Snapshot;
use routes::config::RouteConfig;
use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep};

/// Starts publishing in `tasks`. Without `ingress`, no further objects are
/// watched and the configuration holds only the services' own rules.
pub fn start(
    cluster: Arc<Cluster>,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    ingress: Option<kube_ingress::Options>,
    tasks: &mut JoinSet<()>,
) -> watch::Receiver<Arc<RouteConfig>> {
    let sources = ingress
        .map(|options| Sources::watch(cluster.watch_client.clone(), &cluster.namespace, options, tasks))
        .unwrap_or_default();
    let (sender, receiver) = watch::channel(Arc::default());
    tasks.spawn(Publisher::new(sources, ingress.is_some()).run(cluster, snapshots, sender));
    receiver
}

#[derive(Default)]
pub(super) struct Publisher {
    pub(super) sources: Arc<Sources>,
    ingress: bool,
    /// The routes are KIngresses, which have ports of their own.
    knative: bool,
    pub(super) table: Table,
    pub(super) local: Local,
    /// The Service that each revision covers.
    covered: HashMap<Name, Name>,
    upstreams: HashMap<Arc<str>, Tracked<Arc<BackendRef>>>,
    pub(super) forbidden: Forbidden,
    pub(super) lookups: dns::Lookups,
    /// A change copies it away from the published one.
    pub(super) config: Arc<RouteConfig>,
}

impl Publisher {
    pub(super) fn new(sources: Arc<Sources>, ingress: bool) -> Publisher {
        Publisher { sources, ingress, ..Publisher::default() }
    }

    pub(super) fn for_knative(sources: Arc<Sources>) -> Publisher {
        Publisher { knative: true, ..Publisher::new(sources, true) }
    }

    async fn run(
        mut self,
        cluster: Arc<Cluster>,
        mut snapshots: watch::Receiver<Arc<Snapshot>>,
        sender: watch::Sender<Arc<RouteConfig>>,
    ) {
        if self.ingress {
            self.sources.synced().await;
        }
        let _ = snapshots.wait_for(|snapshot| snapshot.version > 0).await;
        let changes = cluster.subscribe();
        let mut pending = HashSet::new();
        let mut own_objects = cluster.own_objects.subscribe();
        let mut refresh = interval(dns::REFRESH);
        refresh.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let began = Instant::now();
            pending.extend(changes.take());
            pending.retain(|name| {
                let scaled = cluster.scaled.get(name).filter(|scaled| scaled.route().is_some());
                let awaits_snapshot = scaled.is_some() && !snapshots.borrow().revisions.contains_key(name);
                self.set_scaled(name, if awaits_snapshot { None } else { scaled.as_deref() });
                awaits_snapshot
            });
            if self.ingress {
                self.forbidden.set_reserved(Reserved::now(&cluster));
            }
            self.update();
            let is_complete = self.config.version > 0 || self.lookups.is_idle() && !self.table.awaits_secrets();
            if is_complete && !Arc::ptr_eq(&self.config, &sender.borrow()) {
                Arc::make_mut(&mut self.config).version += 1;
                sender.send_replace(self.config.clone());
            }
            // Batches changes under churn, so that this loop takes at most half of its thread.
            sleep(began.elapsed()).await;
            tokio::select! {
                () = self.sources.changes.wait() => {}
                () = changes.wait() => {}
                Ok(()) = own_objects.changed(), if self.ingress => {}
                Ok(()) = snapshots.changed(), if !pending.is_empty() => {}
                Some((host, addresses)) = self.lookups.next() => self.set_addresses(host, addresses),
                _ = refresh.tick(), if self.lookups.is_idle() && !self.local.addresses.is_empty() => self.refresh(),
            }
        }
    }

    pub(super) fn set_scaled(&mut self, name: &Name, scaled: Option<&Scaled>) {
        self.forbidden.set_scaled(name, scaled);
        let rules = scaled.and_then(|scaled| scaled.settings.rules.as_ref());
        if self.config.services.get(name) != rules {
            let services = &mut Arc::make_mut(&mut self.config).services;
            services.remove(name);
            services.extend(rules.map(|rules| (name.clone(), rules.clone())));
        }
        let new = scaled.and_then(|scaled| {
            if !self.ingress {
                return None;
            }
            let route = scaled.route()?;
            let releasing = scaled.deleting || scaled.spec.service_name() != Some(&route.service);
            let target = route.port.target_port.clone();
            let adoption =
                Adoption { revision: name.clone(), port: route.port.name.clone(), target_port: target, releasing };
            Some((Name::new(name.namespace.clone(), route.service.as_str()), adoption))
        });
        let covers = &mut self.local.covers;
        // Another ScaledService may have taken the Service since.
        let is_own = |service: &Name| covers.get(service).is_some_and(|adoption| adoption.revision == *name);
        let old = self.covered.remove(name).filter(is_own).and_then(|service| covers.remove_entry(&service));
        if old != new {
            old.iter().chain(&new).for_each(|(service, _)| self.sources.changes.add(&Kind::Service.id(service)));
        }
        self.covered.extend(new.iter().map(|(service, _)| (name.clone(), service.clone())));
        covers.extend(new);
    }

    /// A failed lookup keeps the last addresses.
    pub(super) fn set_addresses(&mut self, host: Arc<str>, addresses: Option<Vec<IpAddr>>) {
        for service in self.sources.services.find(Key::new(&host)) {
            self.sources.changes.add(&Kind::Service.id(&service.name));
        }
        let last = self.local.addresses.remove(&host);
        self.local.addresses.insert(host, addresses.or(last).unwrap_or_default());
    }

    /// Looks up the names in use again, and forgets the others.
    pub(super) fn refresh(&mut self) {
        let services = self.upstreams.values().filter_map(|backend| self.sources.services.get(&backend.value.service));
        let used: HashSet<Arc<str>> = services.filter_map(|service| service.external_name.clone()).collect();
        self.local.addresses.retain(|host, _| used.contains(host));
        used.into_iter().for_each(|host| self.lookups.start(host));
    }

    /// Returns whether the routes may have changed.
    pub(super) fn update(&mut self) -> bool {
        let update = self.table.update(&self.sources, Some(&self.local));
        if self.ingress && (update.rerouted || self.config.ports.is_empty()) {
            let ports = if self.knative {
                kube_ingress::knative::ports(&self.table)
            } else {
                self.table.ports(self.sources.options)
            };
            let ports = ports.into_iter().map(|(number, port)| {
                let same = self.config.ports.get(&number).filter(|old| ***old == port);
                (number, same.cloned().unwrap_or_else(|| Arc::new(port)))
            });
            Arc::make_mut(&mut self.config).ports = ports.collect();
        }
        self.update_upstreams(&update);
        update.awaited.into_iter().for_each(|host| self.lookups.start(host));
        update.rerouted
    }

    fn update_upstreams(&mut self, update: &Update) {
        let mut due = Vec::new();
        if update.rerouted {
            let used = self.table.routes().flat_map(|(_, route)| &route.served.upstreams);
            let mut new: HashMap<_, _> = used.map(|backend| (&*backend.id, backend)).collect();
            for (unused, _) in self.upstreams.extract_if(|id, _| new.remove(&**id).is_none()) {
                Arc::make_mut(&mut self.config).upstreams.remove(&unused);
            }
            due.extend(new.into_values().cloned());
        }
        let all = std::mem::take(&mut self.forbidden.has_changed);
        due.extend(
            self.upstreams.values().filter(|old| all || old.is_stale(&update.keys)).map(|old| old.value.clone()),
        );
        for backend in due {
            let mut lookup = Lookup::new(&self.sources, Some(&self.local));
            let mut new = backend.upstream(&mut lookup);
            let refusal = |address: &SocketAddr| self.forbidden.refusal(&backend.service.namespace, *address);
            let refused = new.endpoints.iter().find_map(|address| Some((*address, refusal(address)?)));
            new.endpoints.retain(|address| refusal(address).is_none());
            if self.config.upstreams.get(&backend.id).is_none_or(|old| **old != new && lookup.awaited.is_empty()) {
                if let Some((address, cause)) = refused {
                    tracing::warn!(service = %backend.service, %address, cause, "an endpoint gets no requests");
                }
                Arc::make_mut(&mut self.config).upstreams.insert(backend.id.clone(), Arc::new(new));
            }
            self.upstreams.insert(backend.id.clone(), lookup.finish(backend));
        }
    }
}
