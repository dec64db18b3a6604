//! Queues requests for revisions without a free pod, wakes them, and sends each request to the first
//! slot that frees.
//!
//! `proxy` is the request path. It finds a `revision` through `routing`, which follows the platform's
//! snapshots. `probing` learns which pods are ready, and [`stats`] reports the load to the autoscaler.

pub mod config;
mod drain;
pub mod env;
mod exposition;
mod guards;
mod health;
pub mod keeper;
mod latency;
pub mod memory_limit;
mod metrics;
mod ports;
mod probing;
mod proxy;
mod revision;
mod routing;
mod serve;
pub mod stats;
mod sync;
pub mod traffic;

use arc_swap::ArcSwap;
pub use config::{Cluster, Config};
pub use env::ingress::IngressSettings;
use http_proxy::message::headers::NamePeer;
use http_proxy::message::trust::Trust;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::serve::Port;
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::Holding;
use request_telemetry::Observer;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::StatSink;
pub use serve::{Links, run};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

/// A port scanner sends TLS handshakes too, so the warning that they cause must end by itself.
const TLS_HANDSHAKE_LISTED_FOR: Duration = Duration::from_secs(600);

/// What an activator listens on.
pub struct Sockets {
    /// The ports for requests. Each serves HTTP/1 and HTTP/2, in clear text or over TLS.
    pub serving: Vec<Port>,
}

/// A handle to an activator. Clones share the same state.
#[derive(Clone)]
pub struct Activator {
    shared: Arc<Scope>,
}

/// The activator as one listener sees it. It dereferences to the [`Shared`] state of all listeners.
///
/// Every held request has an [`Activator`], so these fields are behind a single pointer to keep that handle small.
struct Scope {
    state: Arc<Shared>,
    config: Arc<Config>,
    listener: Listener,
}

/// How a listener's requests are routed.
enum Listener {
    /// All revisions share the listener. A request is routed by Knative's revision headers or by its host.
    Shared,
    /// All requests go to this revision, regardless of their headers.
    Revision(Arc<revision::Revision>),
    /// The listener is the revision's additional port with this number. Requests go to the matching port of the pods.
    Additional(Arc<revision::Revision>, u16),
    /// Requests are routed by the rules of this ingress port.
    Ingress { port: u16, tls: bool },
}

impl Listener {
    /// Returns the listener's port number, if the listener belongs to a single service.
    fn service_port(&self) -> Option<u16> {
        match self {
            Listener::Revision(revision) => revision.port.as_ref().map(|port| port.number),
            Listener::Additional(_, number) => Some(*number),
            Listener::Shared | Listener::Ingress { .. } => None,
        }
    }
}

impl Scope {
    fn is_ingress(&self) -> bool {
        matches!(self.listener, Listener::Ingress { .. })
    }

    /// Returns a scope with the same state and settings for another listener.
    fn for_listener(&self, listener: Listener) -> Scope {
        Scope { state: self.state.clone(), config: self.config.clone(), listener }
    }

    /// Returns which peers may set internal and forwarding headers on this listener.
    fn trust(&self) -> &Trust {
        match &self.config.service_trust {
            _ if self.is_ingress() => &self.config.ingress.trust,
            Some(trust) if self.name_peer() == NamePeer::IfFirst => trust,
            _ => &self.config.trust,
        }
    }

    /// Returns when this listener names its peer in `X-Forwarded-For`.
    fn name_peer(&self) -> NamePeer {
        match &self.listener {
            Listener::Revision(revision) | Listener::Additional(revision, _) if revision.passes_forwarded_for() => {
                NamePeer::IfFirst
            }
            _ => NamePeer::Always,
        }
    }

    /// Returns whether a kubelet's probe from this peer is meant for the activator rather than for an app.
    fn may_be_kubelet(&self, downstream: &Downstream) -> bool {
        self.config.cluster.is_some() && self.trust().peers.contains(downstream.ip())
    }
}

impl std::ops::Deref for Scope {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.state
    }
}

/// The state that all listeners share.
struct Shared {
    behavior: config::Behavior,
    table: routing::table::Table,
    stats: StatSink,
    budgets: revision::budgets::Totals,
    wake_limit: proxy::wake_limit::WakeLimit,
    metrics: Arc<metrics::Metrics>,
    probe_budget: Arc<revision::probe_budget::ProbeBudget>,
    health: health::Health,
    /// Cancelled when the activator gets SIGTERM, which may be long before its listeners close.
    terminating: CancellationToken,
    /// Ends upgraded connections: first with a close frame, then by dropping them.
    tunnels: Shutdown,
    /// Notified when a request is queued for a revision without pods. It wakes the task in [`stats::repeat`].
    waits: Notify,
    tracked: stats::tracked::Tracked,
    pending_pokes: stats::report::PendingPokes,
    retirement: Arc<revision::retirement::Retirement>,
    /// See [`Activator::is_synced`].
    synced: AtomicBool,
    hasher: guards::passwords::Hasher,
    rates: guards::limits::Rates,
    /// Whether the warning about a proxy that is not listed as trusted has been logged.
    warned_of_proxy: AtomicBool,
    /// See [`Activator::list_services`].
    directory: parking_lot::Mutex<Arc<[(String, String)]>>,
    /// See [`Activator::list_unserved`].
    unserved: parking_lot::Mutex<Arc<BTreeMap<String, String>>>,
    /// See [`Activator::set_successors`].
    successors: ArcSwap<BTreeMap<RevisionId, RevisionId>>,
    keeper: keeper::Client,
    /// The sockets from [`Activator::provide_socket`] that are not in use yet, by port.
    provided_sockets: parking_lot::Mutex<BTreeMap<u16, Vec<ports::ProvidedSocket>>>,
    observer: Observer,
    /// The observer from [`Activator::replace_observer`], which takes the place of `observer` for new requests.
    replaced_observer: OnceLock<ArcSwap<Observer>>,
}

impl Shared {
    /// Calls `action` with the observer for new requests.
    fn observed<T>(&self, action: impl FnOnce(&Observer) -> T) -> T {
        let replaced = self.replaced_observer.get().map(ArcSwap::load);
        let observer: &Observer = match &replaced {
            Some(replaced) => replaced,
            None => &self.observer,
        };
        action(observer)
    }
}

/// One revision's current load at an activator.
#[derive(Clone, Debug, PartialEq)]
pub struct RevisionLoad {
    pub revision: RevisionId,
    /// The number of requests that wait for a slot.
    pub held: usize,
    /// When the oldest of them arrived.
    pub oldest_held_since: Option<Moment>,
    /// The number of requests that are at pods.
    pub in_flight: usize,
    /// The number of pods that the activator may choose from. A single address for all pods counts as one pod.
    pub pods: usize,
}

impl Activator {
    /// Returns the revision that a host leads to, if the activator knows one.
    pub fn revision_for_host(&self, host: &str) -> Option<model::revision::RevisionId> {
        self.shared.table.load().revisions.for_host(host).map(|revision| revision.id.clone())
    }

    /// Creates an activator without revisions; [`run`] adds them. It reports to `stats` every second and
    /// on a first request, and lists in `holding` the terminating pods that still serve its requests.
    pub fn new(mut config: Config, stats: StatSink, holding: watch::Sender<Arc<Holding>>) -> Activator {
        config.ingress = config.ingress.without_blanket_trust();
        let shared = Arc::new(Shared {
            behavior: config::Behavior::new(&config),
            table: routing::table::Table::default(),
            stats,
            budgets: revision::budgets::Totals::new(&config),
            wake_limit: proxy::wake_limit::WakeLimit::new(config.wakes_per_caller_max),
            metrics: Arc::new(metrics::Metrics::new()),
            probe_budget: revision::probe_budget::ProbeBudget::new(),
            health: health::Health::new(config.compat),
            terminating: CancellationToken::new(),
            tunnels: Shutdown::new(),
            waits: Notify::new(),
            tracked: stats::tracked::Tracked::default(),
            pending_pokes: stats::report::PendingPokes::default(),
            retirement: revision::retirement::Retirement::new(holding),
            synced: AtomicBool::new(false),
            hasher: guards::passwords::Hasher::default(),
            rates: guards::limits::Rates::default(),
            warned_of_proxy: AtomicBool::new(false),
            directory: Default::default(),
            unserved: Default::default(),
            successors: ArcSwap::default(),
            keeper: keeper::Client::default(),
            provided_sockets: Default::default(),
            replaced_observer: OnceLock::new(),
            observer: config.observer.clone(),
        });
        // The shared state owns the observer, so a strong reference would form a cycle.
        let weak = Arc::downgrade(&shared);
        shared
            .observer
            .read_more(move || weak.upgrade().map(|shared| exposition::collect(&shared)).unwrap_or_default());
        Activator { shared: Arc::new(Scope { state: shared, config: Arc::new(config), listener: Listener::Shared }) }
    }

    /// Provides a bound socket, which the next ingress port with the same number uses instead of binding its own. A
    /// port may get several sockets, on different addresses.
    ///
    /// In a drain, an `internal` socket stays open until the requests on the other ingress ports have ended, because
    /// those requests may depend on it.
    pub fn provide_socket(&self, socket: tokio::net::TcpListener, internal: bool) {
        if let Ok(address) = socket.local_addr() {
            let provided = ports::ProvidedSocket { socket, is_internal: internal };
            self.shared.provided_sockets.lock().entry(address.port()).or_default().push(provided);
        }
    }

    /// Subscribes to the version of the routes that apply to new requests.
    pub fn routes_applied(&self) -> watch::Receiver<u64> {
        self.shared.config.routes_applied.subscribe()
    }

    /// Observes new requests with `observer`, which must share the metrics of the configured one.
    pub fn replace_observer(&self, observer: Observer) {
        let observer = Arc::new(observer);
        let replaced = self.shared.replaced_observer.get_or_init(|| ArcSwap::new(observer.clone()));
        replaced.store(observer);
    }

    /// Returns whether the activator has applied the platform's first complete snapshot and routes.
    pub fn is_synced(&self) -> bool {
        self.shared.synced.load(Ordering::Relaxed)
    }

    /// Fails the kubelet's probes from now on, and asks clients to close their connections, while requests are still
    /// served.
    pub fn terminate(&self) {
        self.shared.terminating.cancel();
        self.shared.health.terminate();
    }

    /// Makes the activator's health depend on `reach`, the state of its connection to the autoscaler.
    pub fn reaches(&self, reach: watch::Receiver<stats::websocket::Reach>) {
        self.shared.health.follow(reach);
    }

    /// Renders the per-revision and request metrics in the Prometheus text format.
    pub fn exposition(&self) -> String {
        self.request_exposition()
            .unwrap_or_else(|| request_telemetry::metrics::families(&exposition::collect(&self.shared).families))
    }

    /// Returns [`Activator::exposition`] if request metrics are on.
    pub fn request_exposition(&self) -> Option<String> {
        self.shared.observer.metrics().map(|metrics| request_telemetry::metrics::page(&metrics))
    }

    /// Updates the memory gauges. Load reports update them too, but connections use memory even while no load is
    /// reported.
    pub fn read_memory(&self) {
        self.shared.metrics.read_memory();
    }

    /// Returns when the last request of each revision ended.
    pub fn last_used(&self) -> BTreeMap<RevisionId, Moment> {
        let mut last_used = BTreeMap::new();
        for revision in self.shared.table.all() {
            let unix_nanos = revision.last_used.load(Ordering::Relaxed);
            last_used.insert(revision.id.clone(), Moment::from_unix_nanos(unix_nanos));
        }
        last_used
    }

    /// Returns the revisions whose open connections have all gone quiet, and so no longer count as load.
    pub fn quiet_revisions(&self) -> Vec<RevisionId> {
        let revisions = self.shared.tracked.all();
        revisions.iter().filter(|revision| revision.is_quiet()).map(|revision| revision.id.clone()).collect()
    }

    /// Maps replaced revisions to their successors. Requests that wait for a replaced revision, now or later, wait for
    /// its successor instead. The activator must know each successor, and no successor may itself be replaced.
    pub fn set_successors(&self, successors: BTreeMap<RevisionId, RevisionId>) {
        let table = self.shared.table.load();
        let replaced: Vec<_> = successors.keys().filter_map(|id| table.revisions.get(id)).collect();
        self.shared.successors.store(Arc::new(successors));
        for revision in replaced {
            revision.hand_over_queue();
        }
    }

    /// Sets the names and URLs that a client on this machine is shown when its request matches no route.
    pub fn list_services(&self, services: Vec<(String, String)>) {
        *self.shared.directory.lock() = services.into();
    }

    /// Sets the services that a mistake keeps from having a route, by name. Their owner is shown the mistake.
    pub fn list_unserved(&self, mistakes: BTreeMap<String, String>) {
        *self.shared.unserved.lock() = Arc::new(mistakes);
    }

    /// Returns what [`Activator::list_unserved`] has set.
    pub fn unserved(&self) -> Arc<BTreeMap<String, String>> {
        self.shared.unserved.lock().clone()
    }

    /// Returns a line `NAMESPACE/NAME` for each ready pod that this activator cannot reach.
    pub fn unreachable_pods(&self) -> String {
        let mut lines = String::new();
        for revision in self.shared.table.all().iter() {
            let pods = revision.readiness.iter().flat_map(|readiness| readiness.unreachable());
            lines.extend(pods.map(|pod| format!("{}/{pod}\n", revision.id.namespace)));
        }
        lines
    }

    /// Returns a line `NAMESPACE/NAME` for each revision whose own ports have lately received a TLS handshake.
    pub fn revisions_with_tls_handshakes(&self) -> String {
        let mut lines = String::new();
        for revision in self.shared.table.all().iter() {
            let last = revision.events.lock().last_tls_handshake;
            if last.is_some_and(|last| last.elapsed() < TLS_HANDSHAKE_LISTED_FOR) {
                lines += &format!("{}/{}\n", revision.id.namespace, revision.id.name);
            }
        }
        lines
    }

    /// Returns the current load of each revision.
    pub fn load(&self) -> Vec<RevisionLoad> {
        self.shared.table.all().iter().map(|revision| revision.load()).collect()
    }
}
