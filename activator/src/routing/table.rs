//! The route table. Requests read it without a lock, and `sync` replaces it as a whole when revisions or routes change.

use super::hosts::Names;
use super::ingress::{self, PortTable};
use crate::guards::Registry;
use crate::revision::Revision;
use arc_swap::{ArcSwap, Guard};
use model::revision::RevisionId;
use model::service::Routes;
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

    /// Returns all revisions, sorted by ID.
    pub(crate) fn all(&self) -> Vec<Arc<Revision>> {
        let mut all: Vec<_> = self.load().revisions.all().cloned().collect();
        all.sort_by(|a, b| a.id.cmp(&b.id));
        all
    }
}

/// One version of the table. Unchanged parts are shared with the previous version.
#[derive(Clone, Default)]
pub(crate) struct Contents {
    pub(crate) revisions: Arc<Revisions>,
    /// The plain upstreams, which Zeroscale does not scale, by name.
    pub(crate) upstreams: Arc<Names<Arc<Revision>>>,
    /// The ingress ports by number.
    pub(crate) ports: BTreeMap<u16, Arc<PortTable>>,
    guards: Arc<Registry>,
    /// Whether a tag may have to decide between the backends of a rule.
    pub(crate) has_sticky_service: bool,
}

impl Contents {
    /// Replaces the ingress ports with those of `config`.
    pub(crate) fn set_ports(&mut self, config: &RouteConfig) {
        let guards = Arc::make_mut(&mut self.guards);
        guards.forget_unused();
        self.ports = ingress::compile(&config.ports, &self.ports, guards);
    }

    /// Returns the port that clients are sent to for HTTPS, which is the TLS port with the lowest number.
    pub(crate) fn https_port(&self) -> Option<&PortTable> {
        self.ports.values().map(|port| &**port).find(|port| port.spec.tls)
    }

    /// Returns the revision or the plain upstream that a backend names.
    pub(super) fn resolve(&self, target: &Target) -> Option<&Arc<Revision>> {
        match target {
            Target::Revision(id) => self.revisions.get(id).or_else(|| self.revisions.get_draining(id)),
            Target::Upstream(name) => self.upstreams.get(name),
            Target::Port { .. } | Target::Unresolved => None,
        }
    }
}

/// The revisions, and the hosts that lead to them on the shared listeners.
#[derive(Default)]
pub(crate) struct Revisions {
    /// The revisions by namespace and then by name, so that a lookup can borrow both strings from the request.
    by_name: Names<Names<Arc<Revision>>>,
    /// The revision of each host. It is `None` if the host names a revision that does not exist.
    hosts: Names<Option<Arc<Revision>>>,
    /// The revision of all other hosts.
    fallback: Option<Arc<Revision>>,
    /// Removed revisions that still drain. A route may name such a revision until the new routes arrive.
    draining: Vec<Arc<Revision>>,
}

impl Revisions {
    /// Builds the next version, which has the `live` revisions. A `removed` revision is kept while it drains.
    pub(crate) fn next(&self, live: Vec<Arc<Revision>>, removed: &[Arc<Revision>], routes: &Routes) -> Revisions {
        let draining = removed.iter().chain(&self.draining).filter(|revision| revision.drains_on_removal());
        let mut next = Revisions { draining: draining.cloned().collect(), ..Revisions::default() };
        for revision in live {
            let namespace = next.by_name.entry(revision.id.namespace.clone()).or_default();
            namespace.insert(revision.id.name.clone(), revision);
        }
        next.hosts = routes.hosts.iter().map(|(host, id)| (host.clone(), next.get(id).cloned())).collect();
        next.fallback = routes.fallback.as_ref().and_then(|id| next.get(id).cloned());
        next
    }

    pub(crate) fn get(&self, id: &RevisionId) -> Option<&Arc<Revision>> {
        self.named(&id.namespace, &id.name)
    }

    fn get_draining(&self, id: &RevisionId) -> Option<&Arc<Revision>> {
        self.draining.iter().find(|revision| revision.id == *id && !revision.is_retired())
    }

    pub(super) fn named(&self, namespace: &str, name: &str) -> Option<&Arc<Revision>> {
        self.by_name.get(namespace)?.get(name)
    }

    /// Returns the revision for `host`, which must be in lower case and without a port.
    pub(crate) fn for_host(&self, host: &str) -> Option<&Arc<Revision>> {
        self.hosts.get(host).unwrap_or(&self.fallback).as_ref()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<Revision>> {
        self.by_name.values().flat_map(HashMap::values)
    }
}
