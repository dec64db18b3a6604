//! The `ingress` section of the snapshot file. Each entry is read on its own: an
//! invalid one is logged and keeps its last valid version or is closed, and the others apply.

mod closed;
mod conflicts;
mod guards;
mod own_hosts;
mod route;

use crate::schema::{Address, or_default};
use guards::UserFiles;
use model::revision::RevisionId;
use model::service::{Protocol, Routes};
use routes::config::{Listener, Port, RouteConfig, Upstream};
use routes::guards::UserSource;
use routes::rule::Route;
use routes::service::ServiceRules;
use routes::text::Text;
use routes::{Certificate, Host, Target};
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
        Ok(Arc::new(Upstream {
            tls: false,
            endpoints: self.endpoints.iter().map(|address| address.0).collect(),
            protocol,
        }))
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
    pub(super) problems: BTreeSet<String>,
    config: RouteConfig,
}

impl Ingress {
    /// Applies a new version of the file. `revisions` has every revision, with its rules.
    pub(super) fn update(&mut self, section: Section, hosts: &Routes, revisions: BTreeMap<RevisionId, ServiceRules>) {
        let mut problems = BTreeSet::new();
        merge(
            &mut self.listeners,
            section.listeners,
            ("listeners", "port"),
            |spec, _| Ok(spec),
            |_, _, _| None,
            &mut problems,
        );
        merge(
            &mut self.upstreams,
            section.upstreams,
            ("upstreams", "name"),
            |spec, _| UpstreamSpec::resolve(spec),
            |_, _, _| None,
            &mut problems,
        );
        merge(
            &mut self.routes,
            section.routes,
            ("routes", "name"),
            route::RouteSpec::resolve,
            closed::stand_in,
            &mut problems,
        );
        self.config.upstreams =
            self.upstreams.iter().map(|(name, upstream)| (name.as_str().into(), upstream.clone())).collect();
        self.hosts.clone_from(hosts);
        self.set_ports(&mut problems);
        self.check_references(&revisions, &mut problems);
        conflicts::find(&self.config, &mut problems);
        let with_rules = revisions.into_iter().filter(|(_, rules)| *rules != ServiceRules::default());
        self.config.services = with_rules.map(|(id, rules)| (id, Arc::new(rules))).collect();
        self.config.version = 1;
        for error in problems.difference(&self.problems) {
            tracing::error!(error, "invalid ingress entry");
        }
        self.problems = problems;
    }

    /// For a file that is refused as a whole: closes the routes whose access checks it would change.
    pub(super) fn restrict(&mut self, section: &Section) {
        for (index, entry) in section.routes.iter().enumerate() {
            let name = entry_name(entry, "name", index);
            let position = self.routes.iter().position(|(other, _)| *other == name);
            let last = position.map(|position| &self.routes[position].1);
            let Some(closed) = closed::stand_in(&name, entry, last) else { continue };
            tracing::error!(route = name, "the route is closed until the file with its new access checks is valid");
            match position {
                Some(position) => self.routes[position].1 = closed,
                None => self.routes.insert(0, (name, closed)),
            }
        }
        self.set_ports(&mut BTreeSet::new());
    }

    pub(super) fn has_files(&self) -> bool {
        self.config.ports.values().any(|port| port.tls) || !self.users.is_empty()
    }

    fn set_ports(&mut self, problems: &mut BTreeSet<String>) {
        let served = self.routes.iter().map(|(name, entry)| {
            let new = entry.route.with_users(|source| self.users.get(source));
            (name.clone(), self.served.get(name).filter(|old| **old == new).cloned().unwrap_or(new))
        });
        self.served = served.collect();
        self.config.ports =
            self.listeners.iter().map(|(_, spec)| (spec.port.0.get(), Arc::new(self.port(spec, problems)))).collect();
    }

    /// The configuration, with the certificate and htpasswd files as they are now. Paths are relative to `folder`.
    pub(super) async fn config(&mut self, folder: &Path) -> &RouteConfig {
        let rules = self.routes.iter().flat_map(|(_, entry)| &entry.route.rules);
        let files = rules.filter_map(|rule| match &rule.guards.as_ref()?.basic_auth.as_ref()?.source {
            UserSource::File(path) => Some(path.clone()),
            _ => None,
        });
        if self.users.read(folder, files.collect()).await {
            self.set_ports(&mut BTreeSet::new());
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

    fn port(&self, spec: &ListenerSpec, problems: &mut BTreeSet<String>) -> Port {
        let number = spec.port.0.get();
        let listed: Vec<_> = self.routes.iter().map(|(name, entry)| (entry, &self.served[name])).collect();
        let mut routes = Vec::new();
        for (entry, route) in listed.iter().filter(|(entry, _)| entry.is_on(number)) {
            routes.extend(entry.hosts.0.iter().map(|host| (host.clone(), Arc::clone(route))));
        }
        routes.extend(own_hosts::routes(&self.hosts, &listed, number, problems));
        Port {
            ip: None,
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
}

/// Replaces `entries` with those in `values`. An unchanged entry keeps its old
/// value too, because the activator recognizes a route by its address.
fn merge<S: DeserializeOwned, T: PartialEq>(
    entries: &mut Entries<T>,
    values: Vec<Value>,
    (list, key): (&str, &str),
    resolve: impl Fn(S, &Value) -> Result<T, String>,
    stand_in: fn(&str, &Value, Option<&T>) -> Option<T>,
    problems: &mut BTreeSet<String>,
) {
    let mut previous = HashMap::<_, _>::from_iter(entries.drain(..));
    let mut seen = HashSet::new();
    for (index, value) in values.into_iter().enumerate() {
        let name = entry_name(&value, key, index);
        let parsed = match seen.insert(name.clone()) {
            true => serde_path_to_error::deserialize(&value).map_err(|error| error.to_string()),
            false => Err(format!("{key}: an earlier entry has the same one")),
        };
        let parsed = parsed.and_then(|spec| resolve(spec, &value));
        let new = parsed.map_err(|error| problems.insert(format!("{list}[{name}]: {error}"))).ok();
        let new = new.or_else(|| stand_in(&name, &value, previous.get(&name)));
        let kept = previous.remove(&name).filter(|old| new.as_ref().is_none_or(|new| new == old));
        entries.extend(kept.or(new).map(|entry| (name, entry)));
    }
}

/// What identifies an entry: its field `key`, or else its position.
fn entry_name(value: &Value, key: &str, index: usize) -> String {
    match &value[key] {
        Value::Null => format!("#{index}"),
        other => other.as_str().map_or_else(|| other.to_string(), str::to_owned),
    }
}

/// An unreadable file counts as empty, which the activator reports.
fn read_pem(path: PathBuf) -> Vec<u8> {
    let mut bytes = Vec::new();
    let _ = std::fs::File::open(path).and_then(|file| file.take(PEM_BYTES_MAX).read_to_end(&mut bytes));
    bytes
}
