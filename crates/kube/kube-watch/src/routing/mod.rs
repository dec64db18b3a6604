//! Publishes an activator's routing configuration.

mod dns;
pub mod forbidden;
pub(crate) mod knative;
#[cfg(test)]
mod tests;

use crate::blocking;
use crate::cluster::Cluster;
use crate::cluster::reserved::Reserved;
use crate::cluster::scaled::Scaled;
use crate::routing::forbidden::Forbidden;
use kube_api::cache::Key;
use kube_api::name::Name;
use kube_ingress::backend::{Adoption, BackendRef};
use kube_ingress::id::{Id, Kind};
use kube_ingress::sources::{Local, Lookup, Sources, Tracked};
use kube_ingress::table::{Table, Update};
use model::service::Snapshot;
use routes::config::{Port, RouteConfig};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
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
    /// Shared only while a translation runs.
    pub(super) local: Arc<Local>,
    /// The Service that each revision covers.
    covered: HashMap<Name, Name>,
    upstreams: HashMap<Arc<str>, Tracked<Arc<BackendRef>>>,
    pub(super) forbidden: Forbidden,
    pub(super) lookups: dns::Lookups,
    /// A change copies it away from the published one.
    pub(super) config: Arc<RouteConfig>,
}

/// An update of the table, which can run on another thread.
struct Job {
    table: Table,
    touched: HashSet<Id>,
    sources: Arc<Sources>,
    local: Arc<Local>,
    ingress: bool,
    knative: bool,
    is_first: bool,
}

struct Translated {
    table: Table,
    update: Update,
    /// `None` if they are unchanged.
    ports: Option<BTreeMap<u16, Port>>,
}

impl Job {
    fn run(self) -> Translated {
        let Job { mut table, touched, sources, local, ingress, knative, is_first } = self;
        let update = table.apply(touched, &sources, Some(&local));
        let ports = || if knative { kube_ingress::knative::ports(&table) } else { table.ports(sources.options) };
        let ports = (ingress && (update.rerouted || is_first)).then(ports);
        Translated { table, update, ports }
    }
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
            self.update_aside(&sender).await;
            if self.config.version > 0 || self.lookups.is_idle() && !self.table.awaits_secrets() {
                self.publish(&sender);
            }
            // Batches changes under churn, so that translating takes at most half of a core.
            self.follow_endpoints_during(sleep(began.elapsed()), &sender).await;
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

    fn publish(&mut self, sender: &watch::Sender<Arc<RouteConfig>>) {
        if !Arc::ptr_eq(&self.config, &sender.borrow()) {
            Arc::make_mut(&mut self.config).version += 1;
            sender.send_replace(self.config.clone());
        }
    }

    /// Like [`Publisher::update`], but translates on another thread, so that no endpoint waits for a route.
    async fn update_aside(&mut self, sender: &watch::Sender<Arc<RouteConfig>>) {
        if !self.ingress {
            self.update();
            return;
        }
        let job = self.job();
        self.publish_endpoints(&job.touched, sender);
        let translating = blocking::run(|| job.run());
        let translated = self.follow_endpoints_during(translating, sender).await;
        self.finish(translated);
    }

    /// Publishes changes of endpoints until `work` ends. All changes stay pending for the table.
    async fn follow_endpoints_during<T>(
        &mut self,
        work: impl Future<Output = T>,
        sender: &watch::Sender<Arc<RouteConfig>>,
    ) -> T {
        let mut work = pin!(work);
        let changes = self.sources.changes.clone();
        let mut taken = HashSet::new();
        let result = loop {
            tokio::select! {
                biased;
                result = &mut work => break result,
                () = changes.wait() => {}
            }
            let began = Instant::now();
            let touched = changes.take();
            self.publish_endpoints(&touched, sender);
            taken.extend(touched);
            sleep(began.elapsed()).await;
        };
        taken.iter().for_each(|id| changes.add(id));
        result
    }

    /// Publishes the touched endpoints ahead of the routes. Those of a scaled Service are left out, because its routes
    /// and its endpoints must change together when it is adopted or handed back.
    fn publish_endpoints(&mut self, touched: &HashSet<Id>, sender: &watch::Sender<Arc<RouteConfig>>) {
        let is_plain = |name| !self.local.covers.contains_key(name) && !self.sources.has_our_slice(name);
        let slices = touched.iter().filter(|id| id.kind == Kind::EndpointSlice && is_plain(&id.name));
        let keys = BTreeSet::from_iter(slices.map(|id| id.kind.key(&id.name)));
        if self.config.version > 0 && !keys.is_empty() {
            let stale = self.upstreams.values().filter(|old| old.is_stale(&keys));
            self.read_upstreams(stale.map(|old| old.value.clone()).collect());
            self.publish(sender);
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
        let covers = &mut Arc::make_mut(&mut self.local).covers;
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
        let known = &mut Arc::make_mut(&mut self.local).addresses;
        let last = known.remove(&host);
        known.insert(host, addresses.or(last).unwrap_or_default());
    }

    /// Looks up the names in use again, and forgets the others.
    pub(super) fn refresh(&mut self) {
        let services = self.upstreams.values().filter_map(|backend| self.sources.services.get(&backend.value.service));
        let used: HashSet<Arc<str>> = services.filter_map(|service| service.external_name.clone()).collect();
        Arc::make_mut(&mut self.local).addresses.retain(|host, _| used.contains(host));
        used.into_iter().for_each(|host| self.lookups.start(host));
    }

    /// Returns whether the routes may have changed.
    pub(super) fn update(&mut self) -> bool {
        let translated = self.job().run();
        self.finish(translated)
    }

    /// Takes the pending changes, and the table, which [`Publisher::finish`] puts back.
    fn job(&mut self) -> Job {
        Job {
            table: std::mem::take(&mut self.table),
            touched: self.sources.changes.take(),
            sources: self.sources.clone(),
            local: self.local.clone(),
            ingress: self.ingress,
            knative: self.knative,
            is_first: self.config.ports.is_empty(),
        }
    }

    fn finish(&mut self, Translated { table, update, ports }: Translated) -> bool {
        self.table = table;
        if let Some(ports) = ports {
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
        self.read_upstreams(due);
    }

    fn read_upstreams(&mut self, backends: Vec<Arc<BackendRef>>) {
        for backend in backends {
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
