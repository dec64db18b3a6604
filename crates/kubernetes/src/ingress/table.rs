//! The translations of all objects. A change redoes only those that read the changed object.

use super::gateway::{self, Gateway};
use super::sources::{Id, Kind, Local, Lookup, Sources, Tracked};
use super::{ListenerId, Problem, Translation};
use crate::cluster::Name;
use crate::cluster::cache::Key;
use crate::names::{INGRESS_HTTP_PORT, INGRESS_HTTPS_PORT};
use routes::{Host, Listener, Match, PathMatch, Port};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct Table {
    /// `None` for another controller's.
    gateways: BTreeMap<Name, Tracked<Option<Gateway>>>,
    routes: BTreeMap<Id, Box<Tracked<Translation>>>,
}

/// What an update did.
#[derive(Default)]
pub(crate) struct Update {
    /// The objects that changed or were translated again.
    pub(crate) touched: HashSet<Id>,
    /// Whether the ports may differ now.
    pub(crate) rerouted: bool,
    pub(super) keys: BTreeSet<Key>,
    /// DNS names that routes are waiting for.
    pub(super) awaited: Vec<Arc<str>>,
}

impl Table {
    /// Applies the changes that `sources` has collected.
    pub(crate) fn update(&mut self, sources: &Sources, local: Option<&Local>) -> Update {
        let mut touched = sources.changes.take();
        // Routes depend on a Gateway's listeners, and not on its status, which changes with every new route.
        let keys = touched.iter().filter(|id| id.kind != Kind::Gateway).map(|id| id.kind.key(&id.name)).collect();
        let mut update = Update { keys, ..Update::default() };
        let stale = self.gateways.iter().filter(|(_, gateway)| gateway.is_stale(&update.keys));
        touched.extend(stale.map(|(name, _)| Kind::Gateway.id(name)));
        for id in touched.iter().filter(|id| id.kind == Kind::Gateway) {
            self.update_gateway(&id.name, Lookup::new(sources, local), &mut update);
        }
        touched.extend(self.routes.iter().filter(|(_, route)| route.is_stale(&update.keys)).map(|(id, _)| id.clone()));
        for id in &touched {
            self.update_route(id, Lookup::new(sources, local), &mut update);
        }
        Update { touched, ..update }
    }

    fn update_gateway(&mut self, name: &Name, mut lookup: Lookup<'_>, update: &mut Update) {
        let (old, new) = (self.gateways.remove(name).and_then(|old| old.value), gateway::translate(name, &mut lookup));
        if old.as_ref().map(|old| &old.listeners) != new.as_ref().map(|new| &new.listeners) {
            update.keys.insert(Kind::Gateway.key(name));
            update.rerouted = true;
        }
        if lookup.sources.gateways.get(name).is_some() {
            self.gateways.insert(name.clone(), lookup.finish(new));
        }
    }

    fn update_route(&mut self, id: &Id, mut lookup: Lookup<'_>, update: &mut Update) {
        let (sources, gateway) = (lookup.sources, |name: &Name| self.gateway(name));
        let new = match id.kind {
            Kind::Ingress => sources.ingresses.get(&id.name).map(|ingress| ingress.translate(id, &mut lookup)),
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
            // The new rules would return 503 until DNS has responded. The old ones stay where they are still allowed.
            let listeners: HashSet<_> = new.served.placements.iter().map(|new| &new.listener).collect();
            old.served.placements.retain(|old| listeners.contains(&old.listener));
            (new.served, new.awaits_dns) = (old.served, true);
            update.awaited.append(&mut lookup.awaited);
            update.rerouted = true;
        } else if (&new.served, new.origin.created) == (&old.served, old.origin.created) {
            // The activator recompiles what is behind a new `Arc`.
            new.served = old.served;
        } else {
            new.served.placements.shrink_to_fit();
            update.rerouted = true;
        }
        self.routes.insert(id.clone(), Box::new(lookup.finish(new)));
    }

    pub(crate) fn gateway(&self, name: &Name) -> Option<&Gateway> {
        self.gateways.get(name)?.value.as_ref()
    }

    pub(crate) fn gateways(&self) -> impl Iterator<Item = (&Name, &Gateway)> {
        self.gateways.iter().filter_map(|(name, gateway)| Some((name, gateway.value.as_ref()?)))
    }

    pub(crate) fn route(&self, id: &Id) -> Option<&Translation> {
        self.routes.get(id).map(|route| &route.value)
    }

    pub(crate) fn routes(&self) -> impl Iterator<Item = (&Id, &Translation)> {
        self.routes.iter().map(|(id, route)| (id, &route.value))
    }

    /// Oldest first, then by namespace and name.
    pub(super) fn by_precedence(&self) -> Vec<(&Id, &Translation)> {
        let mut routes: Vec<_> = self.routes().collect();
        routes.sort_by_cached_key(|(_, route)| route.origin.created);
        routes
    }

    pub(super) fn ports(&self) -> BTreeMap<u16, Port> {
        let (mut placed, mut certificates) = (HashMap::<&ListenerId, Vec<_>>::new(), Vec::new());
        for (_, Translation { served, .. }) in self.by_precedence() {
            certificates.extend_from_slice(&served.certificates);
            for place in &served.placements {
                placed.entry(&place.listener).or_default().push((place.host.clone(), place.route.clone()));
            }
        }
        let mut placed: HashMap<ListenerId, _> = placed.into_iter().map(|(id, all)| (id.clone(), all)).collect();
        let mut take = |listener| placed.remove(&listener).unwrap_or_default();
        let routes = [ListenerId::Ingress, ListenerId::DefaultBackend].into_iter().flat_map(&mut take).collect();
        let http = Port { public_port: 80, listeners: vec![Listener { host: Host::Any, routes }], ..Port::default() };
        let listeners = if certificates.is_empty() { Vec::new() } else { http.listeners.clone() };
        let https = Port { public_port: 443, tls: true, certificates, listeners };
        let mut ports = BTreeMap::from([(INGRESS_HTTP_PORT, http), (INGRESS_HTTPS_PORT, https)]);
        for (name, gateway) in self.gateways() {
            let mut own = BTreeMap::<u16, Port>::new();
            for (index, listener) in gateway.listeners.iter().enumerate() {
                let Some(number) = listener.activator_port else { continue };
                let (port, host) = (own.entry(number).or_default(), listener.host.clone());
                (port.public_port, port.tls) = (listener.port, listener.tls);
                port.certificates.extend(listener.certificates.iter().map(|pair| (host.clone(), pair.clone())));
                port.listeners.push(Listener { host, routes: take(ListenerId::Gateway(name.clone(), index)) });
            }
            ports.extend(own);
        }
        ports
    }

    /// The number of route objects on each listener.
    pub(crate) fn attached(&self) -> HashMap<ListenerId, usize> {
        let mut counts = HashMap::new();
        for (_, route) in self.routes() {
            for same in route.served.placements.chunk_by(|a, b| a.listener == b.listener) {
                *counts.entry(same[0].listener.clone()).or_default() += 1;
            }
        }
        counts
    }

    /// The objects with a match that never wins, because an equal one takes precedence.
    pub(crate) fn conflicts(&self) -> HashMap<Id, Problem> {
        let everything = [Match::default()];
        let (mut winners, mut conflicts) = (HashMap::new(), HashMap::new());
        for (id, route) in self.by_precedence() {
            let rules = route.served.placements.iter().flat_map(|at| at.route.rules.iter().map(move |rule| (at, rule)));
            for (number, (at, rule)) in rules.enumerate() {
                for condition in if rule.matches.is_empty() { &everything[..] } else { &rule.matches } {
                    let Match { path, method, headers, query } = condition;
                    let text =
                        if let PathMatch::Prefix(text) = path { text.trim_end_matches('/') } else { path.text() };
                    let key =
                        Key::new((&at.listener, &at.host, std::mem::discriminant(path), text, method, headers, query));
                    let winner = *winners.entry(key).or_insert((id, number));
                    // Knative may repeat a host within one KIngress.
                    if winner != (id, number) && !(winner.0 == id && id.kind == Kind::KnativeIngress) {
                        conflicts.entry(id.clone()).or_insert_with(|| conflict(winner.0, &at.host, path));
                    }
                }
            }
        }
        conflicts
    }
}

fn conflict(winner: &Id, host: &Host, path: &PathMatch) -> Problem {
    let host = match host {
        Host::Exact(name) => name.to_string(),
        Host::OneLabel(domain) | Host::Subdomains(domain) => format!("*.{domain}"),
        Host::Any => "*".to_owned(),
    };
    let message = format!("an equal match for {host}{} in {winner} takes precedence", path.text());
    Problem::new("RouteConflict", message)
}
