//! The route table: swapped whole when membership or routes change, read without a lock.

use super::hosts::Names;
use super::ingress::{self, PortTable};
use crate::guards::Registry;
use crate::revision::Revision;
use arc_swap::{ArcSwap, Guard};
use model::revision::RevisionId;
use model::world::Routes;
use routes::Target;
use routes::config::RouteConfig;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct Table(ArcSwap<Contents>);

impl Table {
    pub(crate) fn load(&self) -> Guard<Arc<Contents>> {
        self.0.load()
    }

    pub(crate) fn store(&self, contents: Contents) {
        self.0.store(Arc::new(contents));
    }

    /// All revisions, sorted.
    pub(crate) fn all(&self) -> Vec<Arc<Revision>> {
        let mut all: Vec<_> = self.load().revisions.all().cloned().collect();
        all.sort_by(|a, b| a.id.cmp(&b.id));
        all
    }
}

/// One version of the table. Unchanged parts are shared with the one before.
#[derive(Clone, Default)]
pub(crate) struct Contents {
    pub(crate) revisions: Arc<Revisions>,
    pub(crate) upstreams: Arc<Names<Arc<Revision>>>,
    pub(crate) ports: BTreeMap<u16, Arc<PortTable>>,
    guards: Arc<Registry>,
}

impl Contents {
    pub(crate) fn set_ports(&mut self, config: &RouteConfig) {
        let guards = Arc::make_mut(&mut self.guards);
        guards.forget_unused();
        self.ports = ingress::compile(&config.ports, &self.ports, guards);
    }

    /// Where requests for HTTPS are sent: the TLS port with the lowest number.
    pub(crate) fn https_port(&self) -> Option<&PortTable> {
        self.ports.values().map(|port| &**port).find(|port| port.spec.tls)
    }

    pub(super) fn resolve(&self, target: &Target) -> Option<&Arc<Revision>> {
        let removed = |id: &RevisionId| {
            self.revisions.removed.iter().find(|revision| revision.id == *id && !revision.is_retired())
        };
        match target {
            Target::Revision(id) => self.revisions.get(id).or_else(|| removed(id)),
            Target::Upstream(name) => self.upstreams.get(name),
            Target::Port { .. } | Target::Unresolved => None,
        }
    }
}

/// The revisions, and the hosts that lead to them on the shared listeners.
#[derive(Default)]
pub(crate) struct Revisions {
    /// By namespace, then name, so that a lookup borrows from the request.
    by_name: Names<Names<Arc<Revision>>>,
    /// `None`: the host's revision does not exist.
    hosts: Names<Option<Arc<Revision>>>,
    fallback: Option<Arc<Revision>>,
    /// Revisions that are draining. A route may name one until its own update arrives.
    removed: Vec<Arc<Revision>>,
}

impl Revisions {
    /// The version after this one.
    pub(crate) fn next(&self, live: Vec<Arc<Revision>>, gone: &[Arc<Revision>], routes: &Routes) -> Revisions {
        let removed = gone.iter().chain(&self.removed).filter(|revision| revision.drains_on_removal());
        let mut next = Revisions { removed: removed.cloned().collect(), ..Revisions::default() };
        for revision in live {
            next.by_name.entry(revision.id.namespace.clone()).or_default().insert(revision.id.name.clone(), revision);
        }
        next.hosts = routes.hosts.iter().map(|(host, id)| (host.clone(), next.get(id).cloned())).collect();
        next.fallback = routes.fallback.as_ref().and_then(|id| next.get(id).cloned());
        next
    }

    pub(crate) fn get(&self, id: &RevisionId) -> Option<&Arc<Revision>> {
        self.named(&id.namespace, &id.name)
    }

    pub(super) fn named(&self, namespace: &str, name: &str) -> Option<&Arc<Revision>> {
        self.by_name.get(namespace)?.get(name)
    }

    /// `host` is in lower case, without a port.
    pub(crate) fn for_host(&self, host: &str) -> Option<&Arc<Revision>> {
        self.hosts.get(host).unwrap_or(&self.fallback).as_ref()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<Revision>> {
        self.by_name.values().flat_map(HashMap::values)
    }
}
