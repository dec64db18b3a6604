//! The registry of metric series, with a lookup cache per thread.

use super::histogram::{Bytes, Seconds};
use super::labels::{Labels, Method, Status};
use super::names::{NameCache, Names, shortened};
use crate::arrival::Arrival;
use crate::component::Component;
use model::compat::Compat;
use parking_lot::Mutex;
use std::cell::Cell;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Distinct hosts that get a label of their own. Knative has no bound,
/// so a client that makes hosts up fills its memory.
const HOSTS: u16 = 20;
/// Strict mode's bound, which normal traffic never reaches.
const HOSTS_STRICT: u16 = 1000;
/// Distinct route tags; a revision rarely has more than a handful.
const TAGS: u16 = 20;
const TAGS_STRICT: u16 = 1000;

/// Label sets of one instrument, OpenTelemetry's own limit.
const SETS: usize = 2000;
/// The same for each revision at an activator.
const SETS_EACH: usize = 200;
/// In strict mode.
const SETS_STRICT: usize = 20_000;

/// Threads share a cache only if there are more of them than this.
const CACHES: usize = 8;

/// The histograms of inbound requests.
#[derive(Default)]
pub(super) struct ServerSeries {
    pub(super) duration: Seconds,
    pub(super) request_size: Bytes,
    pub(super) response_size: Bytes,
}

/// The histograms of upstream requests.
#[derive(Default)]
pub(super) struct ClientSeries {
    pub(super) duration: Seconds,
    pub(super) request_size: Bytes,
}

/// All series of a sidecar or a revision.
///
/// Most requests have the same labels, so the first label set is compared directly. Its fields come
/// first, for cache locality with thousands of revisions.
#[repr(C)]
pub(crate) struct Registry {
    server: First<Labels, ServerSeries>,
    client: First<Labels, ClientSeries>,
    host: FirstName,
    tag: FirstName,
    invocation: First<Status, Seconds>,
    /// Per-thread caches for all other label sets.
    caches: [OnceLock<Box<Mutex<ThreadCache>>>; CACHES],
    shared: Mutex<Shared>,
    /// Label sets of one instrument, at most.
    sets: usize,
}

#[derive(Default)]
struct ThreadCache {
    hosts: NameCache,
    tags: NameCache,
    server: Index<Labels, ServerSeries>,
    client: Index<Labels, ClientSeries>,
    invocation: Index<Status, Seconds>,
}

struct Shared {
    hosts: Names,
    tags: Names,
    server: Index<Labels, ServerSeries>,
    client: Index<Labels, ClientSeries>,
    invocation: Index<Status, Seconds>,
}

/// Keys are interned numbers, so a client cannot force hash collisions.
type Index<K, S> = HashMap<K, Arc<S>, foldhash::fast::RandomState>;

/// The label set that came first, and its series.
type First<K, S> = OnceLock<(K, Arc<S>)>;

/// The name that came first, and its number.
type FirstName = OnceLock<(Box<str>, u16)>;

/// A series with its labels resolved to text, for export.
pub(super) struct Entry<S> {
    pub(super) labels: Labels,
    pub(super) tag: String,
    pub(super) host: String,
    pub(super) series: Arc<S>,
}

thread_local! {
    static CACHE: Cell<usize> = Cell::new({
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        NEXT.fetch_add(1, Ordering::Relaxed) % CACHES
    });
}

impl Registry {
    pub(super) fn new(compat: Compat, component: Component) -> Registry {
        let (hosts, tags, sets) = match (compat, component) {
            (Compat::Better, Component::Sidecar) => (HOSTS, TAGS, SETS),
            (Compat::Better, Component::Activator) => (HOSTS, TAGS, SETS_EACH),
            (Compat::Strict, _) => (HOSTS_STRICT, TAGS_STRICT, SETS_STRICT),
        };
        let mut shared = Shared {
            hosts: Names::new(hosts),
            tags: Names::new(tags),
            server: Index::default(),
            client: Index::default(),
            invocation: Index::default(),
        };
        if (compat, component) == (Compat::Better, Component::Sidecar) {
            // `rate()` misses a pod's first requests unless the series was scraped at zero.
            shared.invocation.insert(Status::new(200, None), Arc::default());
        }
        Registry {
            server: First::new(),
            client: First::new(),
            host: FirstName::new(),
            tag: FirstName::new(),
            invocation: First::new(),
            caches: std::array::from_fn(|_| OnceLock::new()),
            shared: Mutex::new(shared),
            sets,
        }
    }

    fn cache(&self) -> &Mutex<ThreadCache> {
        self.caches[CACHE.get()].get_or_init(Box::default)
    }

    pub(super) fn labels(&self, arrival: &Arrival<'_>) -> Labels {
        let head = arrival.head;
        self.labels_of(
            (&head.method, head.version, arrival.tls),
            self.host_by_bytes(head.host_bytes()),
            arrival.route_tag(),
        )
    }

    /// A request's labels, without the status.
    pub(super) fn labels_of(
        &self,
        (method, version, tls): (&http::Method, http::Version, bool),
        host: u16,
        tag: &str,
    ) -> Labels {
        Labels::new(Method::of(method), version, tls, self.tag(tag), host)
    }

    /// Interns a host, usually without a UTF-8 check.
    pub(crate) fn host_by_bytes(&self, host: &[u8]) -> u16 {
        match self.host.get() {
            Some((first, number)) if first.as_bytes() == host => *number,
            _ => self.host(std::str::from_utf8(host).unwrap_or("")),
        }
    }

    /// Interns a host or pod address.
    fn host(&self, host: &str) -> u16 {
        let number = |host: &str| self.shared.lock().hosts.number(host);
        first_number(&self.host, host, number).unwrap_or_else(|| {
            let known = &mut self.cache().lock().hosts;
            known.number(host).unwrap_or_else(|| known.learn(&mut self.shared.lock().hosts, host))
        })
    }

    /// The number of a route tag.
    fn tag(&self, tag: &str) -> u16 {
        let number = |tag: &str| self.shared.lock().tags.number(tag);
        first_number(&self.tag, tag, number).unwrap_or_else(|| {
            let known = &mut self.cache().lock().tags;
            known.number(tag).unwrap_or_else(|| known.learn(&mut self.shared.lock().tags, tag))
        })
    }

    /// Records a finished request.
    pub(crate) fn served(&self, labels: Labels, status: Status, took: Duration, request: u64, response: u64) {
        self.record_served(labels.with_status(status), |series| {
            series.duration.record(nanos(took));
            series.request_size.record(request);
            series.response_size.record(response);
        });
    }

    /// Records an upstream call. Status 0 means that it failed.
    pub(crate) fn called(&self, labels: Labels, pod: Option<&str>, status: u16, took: Duration, request: u64) {
        let labels = labels.with_status(Status::new(status, None)).of_client();
        let labels = pod.map_or(labels, |pod| labels.with_host(self.host(pod)));
        self.record_called(labels, |series| {
            series.duration.record(nanos(took));
            series.request_size.record(request);
        });
    }

    /// Records a request that held a slot.
    pub(crate) fn invoked(&self, status: Status, took: Duration) {
        self.record_invoked(status, |duration| duration.record(nanos(took)));
    }

    fn record_served(&self, labels: Labels, record: impl FnOnce(&ServerSeries)) {
        let fetch = || share(&mut self.shared.lock().server, labels, Labels::OVERFLOW, self.sets);
        match first(&self.server, labels, fetch) {
            Some(series) => record(series),
            None => with(&mut self.cache().lock().server, labels, self.sets, fetch, record),
        }
    }

    fn record_called(&self, labels: Labels, record: impl FnOnce(&ClientSeries)) {
        let fetch = || share(&mut self.shared.lock().client, labels, Labels::OVERFLOW, self.sets);
        match first(&self.client, labels, fetch) {
            Some(series) => record(series),
            None => with(&mut self.cache().lock().client, labels, self.sets, fetch, record),
        }
    }

    fn record_invoked(&self, status: Status, record: impl FnOnce(&Seconds)) {
        let fetch = || share(&mut self.shared.lock().invocation, status, Status::new(0, None), self.sets);
        match first(&self.invocation, status, fetch) {
            Some(series) => record(series),
            None => with(&mut self.cache().lock().invocation, status, self.sets, fetch, record),
        }
    }

    pub(super) fn server(&self) -> Vec<Entry<ServerSeries>> {
        let shared = self.shared.lock();
        shared.server.iter().map(|(labels, series)| shared.entry(*labels, series)).collect()
    }

    pub(super) fn client(&self) -> Vec<Entry<ClientSeries>> {
        let shared = self.shared.lock();
        shared.client.iter().map(|(labels, series)| shared.entry(*labels, series)).collect()
    }

    pub(super) fn invocations(&self) -> Vec<(Status, Arc<Seconds>)> {
        self.shared.lock().invocation.iter().map(|(status, series)| (*status, series.clone())).collect()
    }
}

impl Shared {
    fn entry<S>(&self, labels: Labels, series: &Arc<S>) -> Entry<S> {
        let tag = self.tags.name(labels.tag()).to_owned();
        let host = self.hosts.name(labels.host()).to_owned();
        Entry { labels, tag, host, series: series.clone() }
    }
}

fn nanos(span: Duration) -> u64 {
    u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)
}

/// The number of a name, if it is the one that came first.
fn first_number(first: &FirstName, name: &str, number: impl FnOnce(&str) -> u16) -> Option<u16> {
    let name = shortened(name);
    let (first, number) = first.get_or_init(|| (name.into(), number(name)));
    (**first == *name).then_some(*number)
}

/// The series of a label set, if it is the one that came first.
fn first<K: Copy + Eq, S>(first: &First<K, S>, key: K, fetch: impl FnOnce() -> Arc<S>) -> Option<&S> {
    let (first, series) = first.get_or_init(|| (key, fetch()));
    (*first == key).then_some(series)
}

/// Records into a series, caching it in the thread's index.
fn with<K: Copy + Eq + Hash, S>(
    index: &mut Index<K, S>,
    key: K,
    limit: usize,
    fetch: impl FnOnce() -> Arc<S>,
    record: impl FnOnce(&S),
) {
    if let Some(series) = index.get(&key) {
        return record(series);
    }
    let series = fetch();
    record(&series);
    // Label sets beyond the limit share the overflow series, and are not cached.
    if index.len() < limit {
        index.insert(key, series);
    }
}

/// The shared series of `key`, or the overflow series once `limit` is reached.
fn share<K: Copy + Eq + Hash, S: Default>(all: &mut Index<K, S>, key: K, overflow: K, limit: usize) -> Arc<S> {
    let key = if all.len() < limit || all.contains_key(&key) { key } else { overflow };
    all.entry(key).or_default().clone()
}
