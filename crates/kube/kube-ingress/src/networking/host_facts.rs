//! What the Ingresses of one host decide together. An update computes it once, and all of them read it.

use super::IngressInfo;
use super::spec::PathType;
use crate::id::Id;
use crate::{ListenerId, Options};
use parking_lot::Mutex;
use routes::Host;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

type Namespace = Arc<str>;

/// The facts that one update has computed.
#[derive(Default)]
pub(crate) struct KnownHosts(Mutex<HashMap<Host, Arc<HostFacts>>>);

impl KnownHosts {
    /// The caches change during an update, so facts that predate an edit of `own` are computed again.
    pub(crate) fn get(&self, host: &Host, own: &IngressInfo, compute: impl FnOnce() -> HostFacts) -> Arc<HostFacts> {
        let mut known = self.0.lock();
        if let Some(facts) = known.get(host)
            && facts.is_current_for(host, own)
        {
            return facts.clone();
        }
        let facts = Arc::new(compute());
        known.insert(host.clone(), facts.clone());
        facts
    }
}

#[derive(Default)]
pub(crate) struct HostFacts {
    members: HashMap<Id, Arc<IngressInfo>>,
    reserves_hosts: bool,
    /// A server for each namespace if hosts are reserved, and otherwise one for all, under `None`.
    servers: HashMap<Option<Namespace>, Arc<Server>>,
    pub(super) server_snippets: Authorities,
    pub(super) closers: Authorities,
    /// The canaries of each namespace and path.
    canaries: HashMap<(Namespace, String), Vec<Arc<IngressInfo>>>,
}

/// The Ingresses that ingress-nginx would merge into one server. Canaries add no paths, and do not count.
#[derive(Default)]
pub(super) struct Server {
    /// The oldest Ingress that makes the paths regular expressions.
    pub(super) regex_source: Option<Id>,
    pub(super) regex_namespaces: HashSet<Namespace>,
    pub(super) may_be_regex_in_nginx: bool,
    pub(super) tls: TlsSection,
    /// `None` unless an Ingress has an access check, so that most Ingresses do not depend on each other.
    pub(super) checked: Option<Checked>,
}

/// What a `tls` section says of a host. Among several Ingresses, the greatest counts.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TlsSection {
    #[default]
    Absent,
    ForOtherHosts,
    ListsHost,
}

/// The paths of a server with an access check.
#[derive(Default)]
pub(super) struct Checked {
    /// The oldest Ingress with each path.
    oldest: HashMap<(String, PathType), Arc<IngressInfo>>,
    guarded: HashSet<(String, PathType)>,
    /// The guarded Ingresses that get all paths with a certain start. Two are enough to find one besides any.
    guarded_starts: HashMap<String, Vec<Id>>,
    start_lengths: BTreeSet<usize>,
}

/// The oldest Ingresses that have one setting for the whole host.
#[derive(Default)]
pub(super) struct Authorities {
    oldest: Option<Arc<IngressInfo>>,
    by_namespace: HashMap<Namespace, Arc<IngressInfo>>,
}

impl HostFacts {
    pub(crate) fn new(host: &Host, mut ingresses: Vec<Arc<IngressInfo>>, options: Options) -> HostFacts {
        ingresses.sort_by(|a, b| a.precedence().cmp(&b.precedence()));
        let mut facts = HostFacts { reserves_hosts: options.reserves_hosts, ..HostFacts::default() };
        let mut servers = HashMap::<_, Vec<_>>::new();
        for ingress in &ingresses {
            facts.members.insert(ingress.id.clone(), ingress.clone());
            let annotations = ingress.annotations();
            if annotations.canary.is_some() {
                facts.add_canary(host, ingress);
                continue;
            }
            servers.entry(facts.server_key(ingress)).or_default().push(ingress);
            let has_paths = ingress.has_rules_at(&ListenerId::Ingress, host);
            if has_paths && annotations.snippets.server.is_some() {
                facts.server_snippets.add(ingress);
            }
            if has_paths && annotations.closes_hosts {
                facts.closers.add(ingress);
            }
        }
        facts.servers = servers.into_iter().map(|(key, all)| (key, Arc::new(Server::new(host, &all)))).collect();
        facts
    }

    fn add_canary(&mut self, host: &Host, canary: &Arc<IngressInfo>) {
        let paths = canary.paths(host).map(|(text, _)| text);
        let of_default = canary.has_rules_at(&ListenerId::DefaultBackend, host).then_some("/");
        for text in paths.chain(of_default) {
            self.canaries.entry((canary.id.name.namespace.clone(), text.to_owned())).or_default().push(canary.clone());
        }
    }

    fn is_current_for(&self, host: &Host, own: &IngressInfo) -> bool {
        match self.members.get(&own.id) {
            Some(member) => std::ptr::eq(&**member, own),
            None => !own.spec.iter().flat_map(|spec| spec.hosts()).any(|named| named == host),
        }
    }

    fn server_key(&self, ingress: &IngressInfo) -> Option<Namespace> {
        self.reserves_hosts.then(|| ingress.id.name.namespace.clone())
    }

    pub(super) fn server_of(&self, own: &IngressInfo) -> Arc<Server> {
        self.servers.get(&self.server_key(own)).cloned().unwrap_or_default()
    }

    /// Returns the canaries in the namespace of `main` that have any of `paths`, oldest first.
    pub(super) fn canaries_for<'p>(&self, main: &Id, paths: impl Iterator<Item = &'p str>) -> Vec<Arc<IngressInfo>> {
        let lists = paths.filter_map(|text| self.canaries.get(&(main.name.namespace.clone(), text.to_owned())));
        let mut canaries = Vec::from_iter(lists.flatten().cloned());
        canaries.sort_by(|a, b| a.precedence().cmp(&b.precedence()));
        canaries.dedup_by(|a, b| a.id == b.id);
        canaries
    }
}

impl Server {
    /// `ingresses` are sorted by precedence.
    fn new(host: &Host, ingresses: &[&Arc<IngressInfo>]) -> Server {
        let has_check = ingresses.iter().any(|ingress| ingress.annotations().controls_access());
        let mut server = Server { checked: has_check.then(|| Checked::new(host, ingresses)), ..Server::default() };
        for ingress in ingresses {
            let annotations = ingress.annotations();
            let is_kept =
                |path| server.checked.as_ref().and_then(|checked| checked.older_with(ingress, path)).is_none();
            if ingress.paths(host).any(|path| annotations.asks_for_regex(path.0) && is_kept(path)) {
                server.regex_source.get_or_insert_with(|| ingress.id.clone());
                server.regex_namespaces.insert(ingress.id.name.namespace.clone());
            }
            // ingress-nginx also compares a rewrite's target with paths that it adds by itself. `/` stands for all of
            // those, so the result errs towards true.
            let mut texts = ingress.paths(host).map(|(text, _)| text).chain(["/"]);
            server.may_be_regex_in_nginx |= texts.any(|text| annotations.asks_for_regex(text));
            server.tls = server.tls.max(ingress.tls_section(host));
        }
        server
    }
}

impl Checked {
    fn new(host: &Host, ingresses: &[&Arc<IngressInfo>]) -> Checked {
        let mut checked = Checked::default();
        for (rank, &ingress) in ingresses.iter().enumerate() {
            for (text, kind) in ingress.paths(host) {
                checked.oldest.entry((text.to_owned(), kind)).or_insert_with(|| ingress.clone());
            }
            if !ingress.annotations().controls_access() {
                continue;
            }
            for (text, kind) in ingress.paths(host) {
                checked.guarded.insert((text.to_owned(), kind));
                // A path such as `/` that `/api` starts with is also the start of `/api-keys`.
                checked.guard_start(text.trim_end_matches('/'), &ingress.id);
            }
            // ingress-nginx applies the oldest Ingress's annotations to the requests that match no path.
            if rank == 0 || ingress.has_rules_at(&ListenerId::DefaultBackend, host) {
                checked.guard_start("", &ingress.id);
            }
        }
        checked
    }

    fn guard_start(&mut self, start: &str, id: &Id) {
        self.start_lengths.insert(start.len());
        let ids = self.guarded_starts.entry(start.to_owned()).or_default();
        if ids.len() < 2 && !ids.contains(id) {
            ids.push(id.clone());
        }
    }

    /// Returns the oldest Ingress that has the path, if it is older than `ingress`.
    pub(super) fn older_with(&self, ingress: &IngressInfo, (text, kind): (&str, PathType)) -> Option<&IngressInfo> {
        let oldest = self.oldest.get(&(text.to_owned(), kind))?;
        (oldest.precedence() < ingress.precedence()).then_some(oldest)
    }

    pub(super) fn has_exact(&self, text: &str) -> bool {
        self.oldest.contains_key(&(text.to_owned(), PathType::Exact))
    }

    pub(super) fn is_guarded(&self, (text, kind): (&str, PathType)) -> bool {
        self.guarded.contains(&(text.to_owned(), kind))
    }

    /// Whether a guarded Ingress besides `own` gets the requests that start with `path`.
    pub(super) fn is_start_guarded(&self, path: &str, own: &Id) -> bool {
        let starts = self.start_lengths.range(..=path.len()).filter_map(|length| path.get(..*length));
        starts.filter_map(|start| self.guarded_starts.get(start)).flatten().any(|id| id != own)
    }
}

impl Authorities {
    fn add(&mut self, ingress: &Arc<IngressInfo>) {
        self.oldest.get_or_insert_with(|| ingress.clone());
        self.by_namespace.entry(ingress.id.name.namespace.clone()).or_insert_with(|| ingress.clone());
    }

    /// Returns the Ingress whose setting applies to `own`. It is never a newer one of another namespace, which could
    /// otherwise take the host down.
    pub(super) fn over(&self, own: &IngressInfo) -> Option<&IngressInfo> {
        let older = self.oldest.as_ref().filter(|oldest| oldest.origin.created <= own.origin.created);
        older.or_else(|| self.by_namespace.get(&own.id.name.namespace)).map(Arc::as_ref)
    }
}
