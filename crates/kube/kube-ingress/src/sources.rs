//! The watched objects, and reads of them that record what a result depends on.

use crate::backend::Adoption;
use crate::gateway::route::RouteInfo;
use crate::gateway::{ClassInfo, GatewayInfo, unknown};
use crate::id::{Id, Kind};
use crate::knative::KnativeIngress;
use crate::networking::IngressInfo;
use crate::networking::host_facts::{HostFacts, KnownHosts};
use crate::objects::{EndpointsInfo, GrantInfo, NamespaceInfo, SecretInfo, ServiceInfo};
use crate::users::{UserSecret, UserSecrets};
use crate::{Options, Problem, Reason, Translation};
use kube_api::cache::{Cache, Entry, Key};
use kube_api::changes::Changes;
use kube_api::name::Name;
use kube_api::watch::Watch;
use parking_lot::Mutex;
use routes::{Certificate, Host};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;
use tokio::task::JoinSet;

#[derive(Default)]
pub struct Sources {
    /// The namespace of the activators and of the Gateways' Services.
    pub namespace: Arc<str>,
    pub options: Options,
    pub changes: Arc<Changes<Id>>,
    /// The keys of every version of the changed Ingresses. An update runs beside the watches, so an Ingress's
    /// neighbours may have read a version that was never translated itself.
    pub changed_hosts: Mutex<BTreeSet<Key>>,
    pub classes: Cache<ClassInfo>,
    pub gateways: Cache<GatewayInfo>,
    pub http_routes: Cache<RouteInfo>,
    pub grpc_routes: Cache<RouteInfo>,
    pub ingresses: Cache<IngressInfo>,
    pub knative: Cache<KnativeIngress>,
    pub grants: Cache<GrantInfo>,
    pub namespaces: Cache<NamespaceInfo>,
    pub secrets: Cache<SecretInfo>,
    pub users: UserSecrets,
    pub services: Cache<ServiceInfo>,
    pub slices: Cache<EndpointsInfo>,
}

impl Sources {
    /// Starts the watches in `tasks`. `namespace` is our own.
    pub fn watch(client: kube::Client, namespace: &str, options: Options, tasks: &mut JoinSet<()>) -> Arc<Sources> {
        let namespace = namespace.into();
        let users = UserSecrets::new(client.clone());
        let sources = Arc::new(Sources { namespace, options, users, ..Sources::default() });
        let this = sources.clone();
        tasks.spawn(async move {
            tokio::select! {
                () = this.follow(&this.classes, &client, Kind::GatewayClass) => {}
                () = this.follow(&this.gateways, &client, Kind::Gateway) => {}
                () = this.follow(&this.http_routes, &client, Kind::HttpRoute) => {}
                () = this.follow(&this.grpc_routes, &client, Kind::GrpcRoute) => {}
                () = this.follow(&this.grants, &client, Kind::ReferenceGrant) => {}
                () = this.follow(&this.ingresses, &client, Kind::Ingress) => {}
                () = this.follow(&this.namespaces, &client, Kind::Namespace) => {}
                () = this.follow(&this.secrets, &client, Kind::Secret) => {}
                () = this.follow(&this.services, &client, Kind::Service) => {}
                () = this.follow(&this.slices, &client, Kind::EndpointSlice) => {}
            }
        });
        sources
    }

    pub async fn follow<T: Entry>(&self, cache: &Cache<T>, client: &kube::Client, kind: Kind) {
        let watch = Watch::all(client.clone(), kind.resource()).named(kind.name());
        cache.follow(watch, |name, entry| self.changed(kind, name, entry)).await;
    }

    /// Records a change for the table's next update. An entry that is part of another object is recorded under that
    /// object's name, as an EndpointSlice is under its Service's.
    pub fn changed(&self, kind: Kind, name: &Name, entry: &impl Entry) {
        if kind == Kind::Ingress {
            self.changed_hosts.lock().extend(entry.keys());
        }
        self.changes.add(&kind.id(entry.part_of().unwrap_or(name)));
    }

    /// Whether our controller has written an EndpointSlice for the Service.
    pub fn has_our_slice(&self, service: &Name) -> bool {
        self.slices.find(Key::new(service)).iter().any(|slice| slice.is_ours)
    }

    /// Resolves once the first lists are complete.
    pub async fn synced(&self) {
        tokio::join!(self.classes.synced(), self.gateways.synced(), self.grants.synced(), self.namespaces.synced());
        tokio::join!(self.http_routes.synced(), self.grpc_routes.synced(), self.ingresses.synced());
        tokio::join!(self.secrets.synced(), self.services.synced(), self.slices.synced());
    }
}

/// What only an activator knows. No status depends on it.
#[derive(Clone, Default)]
pub struct Local {
    /// The ScaledService that has adopted each Service, by the name of the Service.
    pub covers: HashMap<Name, Adoption>,
    /// Knative's revisions. Each covers all ports of the Service of its name.
    pub revisions: HashSet<Name>,
    /// The results of finished DNS lookups.
    pub addresses: HashMap<Arc<str>, Vec<IpAddr>>,
}

/// A result, and the keys of what was read to compute it.
pub struct Tracked<T> {
    pub value: T,
    read: Box<[Key]>,
    /// The basic auth Secrets that the result uses. Holding them here keeps their watches running.
    secrets: Box<[Arc<UserSecret>]>,
}

impl<T> Tracked<T> {
    /// True if the result was computed before one of its Secrets had been read.
    pub(super) fn awaits_secrets(&self) -> bool {
        !self.secrets.is_empty() && self.read.contains(&pending_key())
    }

    pub fn is_stale(&self, changed: &BTreeSet<Key>) -> bool {
        self.read.iter().any(|key| changed.contains(key))
    }
}

/// Returns the key of the Ingresses that change how others' rules for the host are served.
pub(super) fn influential_key(host: &Host) -> Key {
    Key::new((Kind::Ingress, host))
}

/// Returns the key of all Ingresses with a rule or a default backend for just this host.
pub(super) fn ingresses_key(host: &Host) -> Key {
    Key::new((Kind::Ingress, host, "all"))
}

/// Returns the key of those among them that have a `tls` section.
pub(super) fn tls_key(host: &Host) -> Key {
    Key::new((Kind::Ingress, host, "tls"))
}

/// Returns a key that belongs to no object. Among a result's keys, it marks that a Secret was not read yet.
fn pending_key() -> Key {
    Key::new(Kind::Secret)
}

/// The only way in which a translation reads other objects.
pub struct Lookup<'a> {
    pub(super) sources: &'a Sources,
    pub(super) local: Option<&'a Local>,
    known_hosts: Option<&'a KnownHosts>,
    read: Vec<Key>,
    secrets: Vec<Arc<UserSecret>>,
    /// DNS names that are needed and have not been looked up yet.
    pub awaited: Vec<Arc<str>>,
}

impl<'a> Lookup<'a> {
    pub fn new(sources: &'a Sources, local: Option<&'a Local>) -> Lookup<'a> {
        Lookup { sources, local, known_hosts: None, read: Vec::new(), secrets: Vec::new(), awaited: Vec::new() }
    }

    /// Shares what it finds out about hosts with the other lookups of one update.
    pub(super) fn sharing(self, known_hosts: &'a KnownHosts) -> Lookup<'a> {
        Lookup { known_hosts: Some(known_hosts), ..self }
    }

    pub fn finish<T>(mut self, value: T) -> Tracked<T> {
        self.read.sort_unstable();
        self.read.dedup();
        Tracked { value, read: self.read.into(), secrets: self.secrets.into() }
    }

    /// Records that the result must be computed again when this object changes, and returns where to read it.
    pub(super) fn depend_on(&mut self, kind: Kind, name: &Name) -> &'a Sources {
        self.read.push(kind.key(name));
        self.sources
    }

    /// Records that the result must be computed again when an Ingress with this key changes.
    pub(super) fn depend_on_ingresses(&mut self, key: Key) {
        self.read.push(key);
    }

    /// Returns what the host's Ingresses decide together, including this version of `own`. The caller records which of
    /// them it depends on.
    pub(super) fn host(&self, host: &Host, own: &IngressInfo) -> Arc<HostFacts> {
        let read = || HostFacts::new(host, self.sources.ingresses.find(ingresses_key(host)), self.sources.options);
        match self.known_hosts {
            Some(known) => known.get(host, own, read),
            None => Arc::new(read()),
        }
    }

    /// Starts or keeps the watch of a Secret with basic auth users. Returns `Ok(None)` until the Secret has been read.
    pub(super) fn user_secret(&mut self, name: &Name) -> Result<Option<Arc<UserSecret>>, String> {
        let sources = self.depend_on(Kind::Secret, name);
        let secret = sources.users.watch(name, &sources.changes)?;
        self.secrets.push(secret.clone());
        if !secret.is_known() {
            self.read.push(pending_key());
            return Ok(None);
        }
        Ok(Some(secret))
    }

    pub(super) fn service(&mut self, name: &Name) -> Option<Arc<ServiceInfo>> {
        self.depend_on(Kind::Service, name).services.get(name)
    }

    pub(super) fn slices(&mut self, service: &Name) -> Vec<Arc<EndpointsInfo>> {
        self.depend_on(Kind::EndpointSlice, service).slices.find(Key::new(service))
    }

    /// Returns the Namespace that the object `of` is in.
    pub(super) fn namespace(&mut self, of: &Name) -> Option<Arc<NamespaceInfo>> {
        let name = Name::new("", of.namespace.clone());
        self.depend_on(Kind::Namespace, &name).namespaces.get(&name)
    }

    /// Returns the addresses of an ExternalName. In an activator, a name that is not resolved yet is added to
    /// `awaited`.
    pub(super) fn addresses(&mut self, host: &Arc<str>) -> &'a [IpAddr] {
        let Some(local) = self.local else { return &[] };
        let found = local.addresses.get(host);
        if found.is_none() {
            self.awaited.push(host.clone());
        }
        found.map_or(&[], Vec::as_slice)
    }

    /// Checks that a reference stays in its namespace or has a ReferenceGrant.
    pub(super) fn permit(&mut self, from: &Id, to: &Id) -> Result<(), Problem> {
        if from.name.namespace == to.name.namespace {
            return Ok(());
        }
        let namespace = Name::new("", to.name.namespace.clone());
        let grants = self.depend_on(Kind::ReferenceGrant, &namespace).grants.find(Key::new(&namespace));
        let mut message = format!("no ReferenceGrant allows the use of {to}");
        for grant in grants.iter().filter(|grant| grant.allows(from, to)) {
            let Some(path) = &grant.unknown else { return Ok(()) };
            message = format!("the ReferenceGrant for {to} is void; {}", unknown::refusal(path));
        }
        Err(Problem::new(Reason::RefNotPermitted, message))
    }

    /// Gives the hosts of the `tls` entry at `field` the certificate in `secret`.
    pub(super) fn add_certificate(&mut self, field: &str, hosts: &[Host], secret: &Name, result: &mut Translation) {
        let (certificate, problem) = self.certificate(secret);
        if let Some(problem) = problem {
            result.unresolved.push(problem.at(&format!("{field}.secretName")));
        }
        if let Some(certificate) = certificate {
            result.served.certificates.extend(hosts.iter().map(|host| (host.clone(), certificate.clone())));
        }
    }

    /// Returns a Secret's certificate and key. An unusable pair is still returned, with its problem, so that the
    /// activator keeps the last good one.
    pub(super) fn certificate(&mut self, name: &Name) -> (Option<Arc<Certificate>>, Option<Problem>) {
        let problem = |text: &str| Problem::new(Reason::InvalidCertificateRef, format!("Secret {name} {text}"));
        match self.depend_on(Kind::Secret, name).secrets.get(name) {
            None => (None, Some(problem("does not exist or is not of type kubernetes.io/tls"))),
            Some(secret) => {
                (Some(secret.pair.clone()), secret.error().map(|error| problem(&format!("cannot be used: {error}"))))
            }
        }
    }
}
