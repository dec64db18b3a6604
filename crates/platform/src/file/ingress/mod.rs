//! The `ingress` section of the snapshot file. Each entry is read on its own: an
//! invalid one is logged and keeps its last valid version, and the others apply.

mod guards;
mod route;

use super::schema::{Address, or_default};
use guards::UserFiles;
use policy::revision::RevisionId;
use policy::world::{Protocol, Routes};
use routes::internal::{Listener, Port, Route, RouteConfig, Rule, Text, UserSource};
use routes::{Backend, Certificate, Filters, Host, ServiceRules, Target, Upstream};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::io::Read;
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The most that is read of a certificate or key file.
const PEM_BYTES_MAX: u64 = 1 << 20;

#[derive(Debug, Default, Deserialize, PartialEq)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Section {
    #[serde(deserialize_with = "or_default")]
    listeners: Vec<Value>,
    #[serde(deserialize_with = "or_default")]
    upstreams: Vec<Value>,
    #[serde(deserialize_with = "or_default")]
    routes: Vec<Value>,
}

#[derive(Deserialize, PartialEq)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct ListenerSpec {
    port: Text<NonZeroU16>,
    public_port: Option<Text<NonZeroU16>>,
    /// Its presence turns TLS on, even if it is empty.
    certificates: Option<Vec<CertificateSpec>>,
}

#[derive(Deserialize, PartialEq)]
#[serde(deny_unknown_fields)]
struct CertificateSpec {
    #[serde(default)]
    hosts: route::Hosts,
    certificate: PathBuf,
    key: PathBuf,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct UpstreamSpec {
    #[serde(rename = "name")]
    _name: String,
    #[serde(default, deserialize_with = "or_default")]
    endpoints: Vec<Address>,
    protocol: Option<String>,
}

impl UpstreamSpec {
    fn resolve(self) -> Result<Arc<Upstream>, String> {
        let protocol = match self.protocol.map(|name| name.to_ascii_lowercase()).as_deref() {
            None | Some("http1") => Protocol::Http1,
            Some("h2c") => Protocol::H2c,
            Some(other) => return Err(format!("protocol: {other:?} is neither http1 nor h2c")),
        };
        Ok(Arc::new(Upstream { endpoints: self.endpoints.iter().map(|address| address.0).collect(), protocol }))
    }
}

/// The valid entries of one list, by their identifying field, in the file's order.
type Entries<T> = Vec<(String, T)>;

/// The routing configuration as the file has defined it so far.
#[derive(Default)]
pub(super) struct Ingress {
    listeners: Entries<ListenerSpec>,
    upstreams: Entries<Arc<Upstream>>,
    routes: Entries<route::Attached>,
    /// The routes with their users, by name.
    served: HashMap<String, Arc<Route>>,
    users: UserFiles,
    /// The revisions' own hosts.
    hosts: Routes,
    /// What was logged last time, so that each problem is logged once.
    problems: BTreeSet<String>,
    config: RouteConfig,
}

impl Ingress {
    /// Applies a new version of the file. `revisions` has every revision, with its rules.
    pub(super) fn update(&mut self, section: Section, hosts: &Routes, revisions: BTreeMap<RevisionId, ServiceRules>) {
        let mut problems = BTreeSet::new();
        merge(&mut self.listeners, section.listeners, ("listeners", "port"), Ok, |_, _, _| None, &mut problems);
        merge(
            &mut self.upstreams,
            section.upstreams,
            ("upstreams", "name"),
            UpstreamSpec::resolve,
            |_, _, _| None,
            &mut problems,
        );
        merge(&mut self.routes, section.routes, ("routes", "name"), route::RouteSpec::resolve, stand_in, &mut problems);
        self.config.upstreams =
            self.upstreams.iter().map(|(name, upstream)| (name.as_str().into(), upstream.clone())).collect();
        self.hosts.clone_from(hosts);
        self.set_ports();
        self.check_references(&revisions, &mut problems);
        self.check_duplicates(&mut problems);
        let with_rules = revisions.into_iter().filter(|(_, rules)| *rules != ServiceRules::default());
        self.config.services = with_rules.map(|(id, rules)| (id, Arc::new(rules))).collect();
        self.config.version = 1;
        for error in problems.difference(&self.problems) {
            tracing::error!(error, "invalid ingress entry");
        }
        self.problems = problems;
    }

    pub(super) fn has_files(&self) -> bool {
        self.config.ports.values().any(|port| port.tls) || !self.users.is_empty()
    }

    fn set_ports(&mut self) {
        let served = self.routes.iter().map(|(name, entry)| {
            let new = entry.route.with_users(|source| self.users.get(source));
            (name.clone(), self.served.get(name).filter(|old| **old == new).cloned().unwrap_or(new))
        });
        self.served = served.collect();
        self.config.ports =
            self.listeners.iter().map(|(_, spec)| (spec.port.0.get(), Arc::new(self.port(spec)))).collect();
    }

    /// The configuration, with the certificate and htpasswd files as they are now. Paths are relative to `folder`.
    pub(super) async fn config(&mut self, folder: &Path) -> &RouteConfig {
        let rules = self.routes.iter().flat_map(|(_, entry)| &entry.route.rules);
        let files = rules.filter_map(|rule| match &rule.guards.as_ref()?.basic_auth.as_ref()?.source {
            UserSource::File(path) => Some(path.clone()),
            _ => None,
        });
        if self.users.read(folder, files.collect()).await {
            self.set_ports();
        }
        for (_, listener) in &self.listeners {
            let mut certificates = Vec::new();
            for spec in listener.certificates.iter().flatten() {
                let paths = [&spec.certificate, &spec.key].map(|path| folder.join(path));
                let name = paths[0].to_string_lossy().into();
                let [chain, key] = tokio::task::spawn_blocking(|| paths.map(read_pem)).await.unwrap_or_default();
                let pair = Arc::new(Certificate { name, chain, key });
                certificates.extend(spec.hosts.0.iter().map(|host| (host.clone(), pair.clone())));
            }
            if let Some(port) =
                self.config.ports.get_mut(&listener.port.0.get()).filter(|port| port.certificates != certificates)
            {
                Arc::make_mut(port).certificates = certificates;
            }
        }
        &self.config
    }

    /// The revisions' own `hosts` and `fallback` come after the routes.
    fn port(&self, spec: &ListenerSpec) -> Port {
        let (mut routes, hosts) = (Vec::new(), &self.hosts);
        for (name, entry) in self.routes.iter().filter(|(_, entry)| entry.is_on(spec.port.0.get())) {
            routes.extend(entry.hosts.0.iter().map(|host| (host.clone(), self.served[name].clone())));
        }
        routes.extend(hosts.hosts.iter().map(|(host, id)| (Host::Exact(host.clone()), all_to(id))));
        routes.extend(hosts.fallback.iter().map(|id| (Host::Any, all_to(id))));
        Port {
            public_port: spec.public_port.as_ref().unwrap_or(&spec.port).0.get(),
            tls: spec.certificates.is_some(),
            certificates: Vec::new(),
            listeners: vec![Listener { host: Host::Any, routes }],
        }
    }

    fn check_references(&self, revisions: &BTreeMap<RevisionId, ServiceRules>, problems: &mut BTreeSet<String>) {
        for (name, entry) in &self.routes {
            for port in entry.ports.iter().filter(|port| !self.config.ports.contains_key(port)) {
                problems.insert(format!("routes[{name}].ports: there is no listener on {port}"));
            }
            for backend in entry.route.rules.iter().flat_map(|rule| &rule.backends) {
                let missing = match &backend.target {
                    Target::Revision(id) if !revisions.contains_key(id) => format!("revision {id}"),
                    Target::Upstream(name) if !self.config.upstreams.contains_key(name) => format!("upstream {name}"),
                    _ => continue,
                };
                problems.insert(format!("routes[{name}]: there is no {missing}; its share gets 500"));
            }
        }
    }

    #[allow(clippy::mutable_key_type, reason = "a pattern is hashed by its text, not by its cache")]
    fn check_duplicates(&self, problems: &mut BTreeSet<String>) {
        for listener in self.config.ports.values().flat_map(|port| &port.listeners) {
            let mut owners = HashMap::new();
            for (host, route) in &listener.routes {
                for conditions in route.rules.iter().flat_map(|rule| &rule.matches) {
                    let (name, owner) = (&route.name, *owners.entry((host, conditions)).or_insert(&route.name));
                    if owner != name {
                        problems.insert(format!("routes[{name}]: route {owner} has the same match and comes first"));
                    }
                }
            }
        }
    }
}

/// An invalid route keeps its last version, unless that would serve it without its guards.
fn stand_in(name: &str, entry: &Value, last: Option<&route::Attached>) -> Option<route::Attached> {
    let is_guarded =
        |rule: &Rule| rule.guards.as_ref().is_some_and(|guards| guards.controls_access() && !guards.closed);
    route::RouteSpec::closed(name, entry).filter(|_| !last.is_some_and(|last| last.route.rules.iter().any(is_guarded)))
}

/// Replaces `entries` with those in `values`. An unchanged entry keeps its old
/// value too, because the activator recognizes a route by its address.
fn merge<S: DeserializeOwned, T: PartialEq>(
    entries: &mut Entries<T>,
    values: Vec<Value>,
    (list, key): (&str, &str),
    resolve: impl Fn(S) -> Result<T, String>,
    stand_in: fn(&str, &Value, Option<&T>) -> Option<T>,
    problems: &mut BTreeSet<String>,
) {
    let (mut previous, mut seen) = (HashMap::<_, _>::from_iter(entries.drain(..)), HashSet::new());
    for (index, value) in values.into_iter().enumerate() {
        let name = match &value[key] {
            Value::Null => format!("#{index}"),
            other => other.as_str().map_or_else(|| other.to_string(), str::to_owned),
        };
        let parsed = match seen.insert(name.clone()) {
            true => serde_path_to_error::deserialize(&value).map_err(|error| error.to_string()).and_then(&resolve),
            false => Err(format!("{key}: an earlier entry has the same one")),
        };
        let new = parsed.map_err(|error| problems.insert(format!("{list}[{name}]: {error}"))).ok();
        let new = new.or_else(|| stand_in(&name, &value, previous.get(&name)));
        let kept = previous.remove(&name).filter(|old| new.as_ref().is_none_or(|new| new == old));
        entries.extend(kept.or(new).map(|entry| (name, entry)));
    }
}

fn all_to(revision: &RevisionId) -> Arc<Route> {
    let backends = vec![Backend { target: Target::Revision(revision.clone()), weight: 1, filters: Filters::default() }];
    Arc::new(Route {
        name: revision.to_string().into(),
        rules: vec![Rule { backends, ..Rule::default() }],
        probe_hash: None,
    })
}

/// An unreadable file counts as empty, which the activator reports.
fn read_pem(path: PathBuf) -> Vec<u8> {
    let mut bytes = Vec::new();
    let _ = std::fs::File::open(path).and_then(|file| file.take(PEM_BYTES_MAX).read_to_end(&mut bytes));
    bytes
}
