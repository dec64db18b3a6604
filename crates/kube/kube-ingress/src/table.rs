//! The translations of all objects. A change redoes only those that read the changed object.

use crate::gateway::{self, Gateway};
use crate::hosts::Hosts;
use crate::id::{Id, Kind};
use crate::networking::host_facts::KnownHosts;
use crate::sources::{Local, Lookup, Sources, Tracked};
use crate::{ListenerId, Options, Problem, Reason, Translation, conflicts};
use kube_api::cache::Key;
use kube_api::name::Name;
use kube_api::names::{INGRESS_HTTP_PORT, INGRESS_HTTPS_PORT};
use routes::config::{Listener, Port};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

#[derive(Default)]
pub struct Table {
    /// `None` for another controller's Gateway.
    gateways: BTreeMap<Name, Tracked<Option<Gateway>>>,
    routes: BTreeMap<Id, Box<Tracked<Translation>>>,
}

/// What an update did.
#[derive(Default)]
pub struct Update {
    /// The objects that changed or were translated again.
    pub touched: HashSet<Id>,
    /// Whether the ports may differ now.
    pub rerouted: bool,
    /// The keys of what has changed. A result that has read one of them is stale.
    pub keys: BTreeSet<Key>,
    /// DNS names that routes are waiting for.
    pub awaited: Vec<Arc<str>>,
}

impl Table {
    /// Applies the changes that `sources` has collected. `local` is `None` outside an activator.
    pub fn update(&mut self, sources: &Sources, local: Option<&Local>) -> Update {
        self.apply(sources.changes.take(), sources, local)
    }

    /// Like [`Table::update`], for changes that the caller has taken from `sources`.
    pub fn apply(&mut self, mut touched: HashSet<Id>, sources: &Sources, local: Option<&Local>) -> Update {
        // The Gateways' keys are left out, because their status changes with every new route. `update_gateway` adds a
        // Gateway's key only if its listeners have changed, which is what routes depend on.
        let keys = touched.iter().filter(|id| id.kind != Kind::Gateway).map(|id| id.kind.key(&id.name)).collect();
        let mut update = Update { keys, ..Update::default() };
        update.keys.append(&mut sources.changed_hosts.lock());

        let stale = self.gateways.iter().filter(|(_, gateway)| gateway.is_stale(&update.keys));
        touched.extend(stale.map(|(name, _)| Kind::Gateway.id(name)));
        for id in touched.iter().filter(|id| id.kind == Kind::Gateway) {
            self.update_gateway(&id.name, Lookup::new(sources, local), &mut update);
        }

        // Routes come last, because a changed Gateway makes its routes stale.
        touched.extend(self.routes.iter().filter(|(_, route)| route.is_stale(&update.keys)).map(|(id, _)| id.clone()));
        let known_hosts = KnownHosts::default();
        for id in &touched {
            self.update_route(id, Lookup::new(sources, local).sharing(&known_hosts), &mut update);
        }
        Update { touched, ..update }
    }

    fn update_gateway(&mut self, name: &Name, mut lookup: Lookup<'_>, update: &mut Update) {
        let old = self.gateways.remove(name).and_then(|old| old.value);
        let new = gateway::translate(name, &mut lookup);
        if old.as_ref().map(|old| &old.listeners) != new.as_ref().map(|new| &new.listeners) {
            update.keys.insert(Kind::Gateway.key(name));
            update.rerouted = true;
        }
        if lookup.sources.gateways.get(name).is_some() {
            self.gateways.insert(name.clone(), lookup.finish(new));
        }
    }

    fn update_route(&mut self, id: &Id, mut lookup: Lookup<'_>, update: &mut Update) {
        let sources = lookup.sources;
        let gateway = |name: &Name| self.gateway(name);
        let new = match id.kind {
            Kind::Ingress => sources.ingresses.get(&id.name).map(|ingress| ingress.translate(&mut lookup)),
            Kind::HttpRoute => sources.http_routes.get(&id.name).map(|route| route.translate(id, gateway, &mut lookup)),
            Kind::GrpcRoute => sources.grpc_routes.get(&id.name).map(|route| route.translate(id, gateway, &mut lookup)),
            Kind::KnativeIngress => sources.knative.get(&id.name).map(|route| route.translate(id, &mut lookup)),
            _ => return,
        };
        let mut old = self.routes.remove(id).map(|old| old.value).unwrap_or_default();
        let Some(mut new) = new else {
            update.rerouted = true;
            return;
        };
        if !lookup.awaited.is_empty() {
            // The new rules would return 503 until DNS has responded. Until then the old rules stay, but only on the
            // listeners that the route is still attached to.
            let listeners: HashSet<_> = new.served.placements.iter().map(|new| &new.listener).collect();
            old.served.placements.retain(|old| listeners.contains(&old.listener));
            new.served = old.served;
            new.awaits_dns = true;
            update.awaited.append(&mut lookup.awaited);
            update.rerouted = true;
        } else if (&new.served, new.origin.created) == (&old.served, old.origin.created) {
            // The old `Arc`s are kept, because the activator would recompile the routes behind new ones.
            new.served = old.served;
            // A canary's warnings are among the conflicts, which are searched only after a reroute.
            update.rerouted |= new.canaries != old.canaries;
        } else {
            new.served.placements.shrink_to_fit();
            update.rerouted = true;
        }
        self.routes.insert(id.clone(), Box::new(lookup.finish(new)));
    }

    pub fn gateway(&self, name: &Name) -> Option<&Gateway> {
        self.gateways.get(name)?.value.as_ref()
    }

    pub fn gateways(&self) -> impl Iterator<Item = (&Name, &Gateway)> {
        self.gateways.iter().filter_map(|(name, gateway)| Some((name, gateway.value.as_ref()?)))
    }

    pub fn route(&self, id: &Id) -> Option<&Translation> {
        self.routes.get(id).map(|route| &route.value)
    }

    pub fn routes(&self) -> impl Iterator<Item = (&Id, &Translation)> {
        self.routes.iter().map(|(id, route)| (id, &route.value))
    }

    /// Oldest first, then by namespace and name.
    pub(super) fn by_precedence(&self) -> Vec<(&Id, &Translation)> {
        let mut routes: Vec<_> = self.routes().collect();
        // The sort is stable, so routes of the same age keep the order of their IDs.
        routes.sort_by_cached_key(|(_, route)| route.origin.created);
        routes
    }

    /// Returns the two ports that the Ingresses share, and those of each Gateway.
    pub fn ports(&self, options: Options) -> BTreeMap<u16, Port> {
        let routes = self.by_precedence();
        // `placed` is for the Gateways' listeners. The Ingresses' routes are merged by `Hosts` instead.
        let mut placed = HashMap::<ListenerId, Vec<_>>::new();
        for (_, route) in routes.iter().filter(|(id, _)| id.kind != Kind::Ingress) {
            for place in &route.served.placements {
                placed.entry(place.listener.clone()).or_default().push((place.host.clone(), place.route.clone()));
            }
        }
        let hosts = Hosts::new(&routes, options);
        let http = Port { public_port: 80, listeners: hosts.listeners(), ..Port::default() };
        let certificates = hosts.certificates();
        let listeners = if certificates.is_empty() { Vec::new() } else { http.listeners.clone() };
        let https = Port { public_port: 443, ip: None, tls: true, certificates, listeners };
        let mut ports = BTreeMap::from([(INGRESS_HTTP_PORT, http), (INGRESS_HTTPS_PORT, https)]);
        for (name, gateway) in self.gateways() {
            let mut gateway_ports = BTreeMap::<u16, Port>::new();
            for (index, listener) in gateway.listeners.iter().enumerate() {
                let Some(number) = listener.activator_port else { continue };
                let port = gateway_ports.entry(number).or_default();
                let host = listener.host.clone();
                port.public_port = listener.port;
                port.tls = listener.tls;
                port.certificates.extend(listener.certificates.iter().map(|pair| (host.clone(), pair.clone())));
                let routes = placed.remove(&ListenerId::Gateway(name.clone(), index)).unwrap_or_default();
                port.listeners.push(Listener { host, routes });
            }
            keep_refused_hosts(gateway, &mut gateway_ports);
            ports.extend(gateway_ports);
        }
        ports
    }

    /// The number of route objects on each listener.
    pub fn attached(&self) -> HashMap<ListenerId, usize> {
        let mut counts = HashMap::new();
        for (_, route) in self.routes() {
            for same in route.served.placements.chunk_by(|a, b| a.listener == b.listener) {
                *counts.entry(same[0].listener.clone()).or_default() += 1;
            }
        }
        counts
    }

    /// The problems that show only between objects.
    pub fn conflicts(&self, options: Options) -> HashMap<Id, Vec<Problem>> {
        conflicts::find(&self.by_precedence(), options)
    }

    /// True while a route is closed only because its Secret has not been read yet.
    pub fn awaits_secrets(&self) -> bool {
        self.routes.values().any(|route| route.awaits_secrets())
    }
}

/// Gives each refused listener's host a listener without routes. Otherwise a wider listener on the same port would
/// serve that host, without the check that was not understood.
fn keep_refused_hosts(gateway: &Gateway, ports: &mut BTreeMap<u16, Port>) {
    let is_refused = |problem: &Problem| problem.reason == Reason::UnsupportedValue;
    for refused in gateway.listeners.iter().filter(|listener| listener.rejected.as_ref().is_some_and(is_refused)) {
        if let Some(port) = ports.values_mut().find(|port| port.public_port == refused.port)
            && port.listeners.iter().all(|listener| listener.host != refused.host)
        {
            port.listeners.push(Listener { host: refused.host.clone(), routes: Vec::new() });
        }
    }
}
