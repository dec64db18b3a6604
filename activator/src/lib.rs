//! Queues requests for revisions without a free pod, wakes them, and sends each request to the first
//! slot that frees.
//!
//! `proxy` is the request path. It finds a `revision` through `routing`, which follows the platform's
//! snapshots. `probing` learns which pods are ready, and [`stats`] reports the load to the autoscaler.

#[doc(hidden)]
pub mod config;
mod drain;
pub mod env;
mod exposition;
mod guards;
mod health;
pub mod keeper;
mod latency;
#[doc(hidden)]
pub mod memory_limit;
mod metrics;
mod ports;
mod probing;
mod proxy;
mod released;
mod revision;
mod routing;
#[doc(hidden)]
pub mod serve;
pub mod stats;
mod sync;
pub mod traffic;

pub use config::Cluster;
pub use env::ingress::IngressSettings;
pub use released::config::Config;
pub use released::{Links, run};
/// The paths of release 0.1.
#[doc(hidden)]
pub use stats::{grpc as uplink, websocket as link};

use arc_swap::ArcSwap;
use http_proxy::message::head::Head;
use http_proxy::message::trust::Trust;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::serve::Port;
use model::moment::Moment;
use model::revision::RevisionId;
use model::world::Holding;
use observe::Observer;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::StatSink;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

/// What an activator listens on.
pub struct Sockets {
    /// Requests: HTTP/1 and HTTP/2, in the clear or under TLS.
    pub serving: Vec<Port>,
}

/// An activator. Clones share it.
#[derive(Clone)]
pub struct Activator {
    shared: Arc<Scope>,
}

/// The shared state as one listener sees it. It sits behind a single pointer,
/// because every held request has an [`Activator`].
struct Scope {
    all: Arc<Shared>,
    config: Arc<config::Config>,
    listener: Listener,
}

/// How a listener's requests are routed.
enum Listener {
    /// By Knative's revision headers or by host.
    Shared,
    /// All requests go to this revision, regardless of their headers.
    Revision(Arc<revision::Revision>),
    /// The same, but to the port of its pods that this additional port leads to.
    Additional(Arc<revision::Revision>, u16),
    /// By the rules of this ingress port.
    Ingress { port: u16, tls: bool },
}

impl Listener {
    /// Its number, if it is a port of one service.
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

    /// The same state and settings for another listener.
    fn for_listener(&self, listener: Listener) -> Scope {
        Scope { all: self.all.clone(), config: self.config.clone(), listener }
    }

    /// Which peers may set internal and forwarding headers on this listener.
    fn trust(&self) -> &Trust {
        if self.is_ingress() { &self.config.ingress.trust } else { &self.config.trust }
    }

    /// Whether a kubelet's probe from this peer is for us rather than for an app.
    fn may_be_kubelet(&self, downstream: &Downstream) -> bool {
        self.config.cluster.is_some() && self.trust().peers.contains(downstream.ip())
    }
}

impl std::ops::Deref for Scope {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.all
    }
}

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
    /// Starts as [`config::Config::time_out_mute_tunnels`]. A released setter turns it on for open listeners too.
    tunnels_must_start: AtomicBool,
    /// Notified when a request is queued at zero.
    waits: Notify,
    tracked: stats::tracked::Tracked,
    pending_pokes: stats::report::PendingPokes,
    retirement: Arc<revision::retirement::Retirement>,
    synced: AtomicBool,
    released: released::Inputs,
    hasher: guards::passwords::Hasher,
    rates: guards::limits::Rates,
    /// The warning of a proxy that is not listed has been logged.
    warned_of_proxy: AtomicBool,
    /// See [`Activator::list_services`].
    directory: parking_lot::Mutex<Arc<[(String, String)]>>,
    /// See [`Activator::set_successors`].
    successors: ArcSwap<BTreeMap<RevisionId, RevisionId>>,
    sockets: keeper::Client,
    /// See [`Activator::provide_socket`]; by port.
    provided: parking_lot::Mutex<BTreeMap<u16, Vec<(tokio::net::TcpListener, bool)>>>,
    observer: Observer,
    /// Takes the place of `observer` for new requests.
    replaced_observer: OnceLock<ArcSwap<Observer>>,
}

impl Shared {
    /// Calls `with` on the observer of new requests.
    fn observed<T>(&self, with: impl FnOnce(&Observer) -> T) -> T {
        let replaced = self.replaced_observer.get().map(ArcSwap::load);
        with(replaced.as_ref().map_or(&self.observer, |replaced| &***replaced))
    }
}

/// One revision's current load at an activator.
#[derive(Clone, Debug, PartialEq)]
pub struct RevisionLoad {
    pub revision: RevisionId,
    /// Requests that wait.
    pub held: usize,
    /// When the oldest of them arrived.
    pub oldest_held_since: Option<Moment>,
    /// Requests that are at pods.
    pub in_flight: usize,
    /// Pods that it may choose; one address for all of them counts as one.
    pub pods: usize,
}

impl Activator {
    /// Creates an activator without revisions; [`serve::run`] adds them. It reports to `stats` every second and
    /// on a first request, and lists in `holding` the terminating pods that still serve its requests.
    #[doc(hidden)]
    pub fn with_config(mut config: config::Config, stats: StatSink, holding: watch::Sender<Arc<Holding>>) -> Activator {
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
            released: released::Inputs::default(),
            hasher: guards::passwords::Hasher::default(),
            rates: guards::limits::Rates::default(),
            warned_of_proxy: AtomicBool::new(false),
            directory: Default::default(),
            successors: ArcSwap::default(),
            sockets: keeper::Client::default(),
            provided: Default::default(),
            tunnels_must_start: AtomicBool::new(config.time_out_mute_tunnels),
            replaced_observer: OnceLock::new(),
            observer: config.observer.clone(),
        });
        let seen = Arc::downgrade(&shared);
        // Weak, because the activator owns the observer.
        shared.observer.read_more(move || seen.upgrade().map(|all| exposition::all(&all)).unwrap_or_default());
        Activator { shared: Arc::new(Scope { all: shared, config: Arc::new(config), listener: Listener::Shared }) }
    }

    /// Makes the next ingress port with this socket's number use it instead of binding its own. A port may get
    /// several, on different addresses.
    /// In a drain, an `internal` port stays open until the others' requests, which may need it, have ended.
    pub fn provide_socket(&self, socket: tokio::net::TcpListener, internal: bool) {
        if let Ok(address) = socket.local_addr() {
            self.shared.provided.lock().entry(address.port()).or_default().push((socket, internal));
        }
    }

    /// The version of the routes that new requests are served by.
    pub fn routes_applied(&self) -> watch::Receiver<u64> {
        self.shared.config.routes_applied.subscribe()
    }

    /// Observes new requests with `observer`, which must share the metrics of the configured one.
    pub fn replace_observer(&self, observer: Observer) {
        let observer = Arc::new(observer);
        self.shared.replaced_observer.get_or_init(|| ArcSwap::new(observer.clone())).store(observer);
    }

    /// True once it serves the platform's first complete snapshot and routes.
    pub fn is_synced(&self) -> bool {
        self.shared.synced.load(Ordering::Relaxed)
    }

    /// Fails the kubelet's probes from now on, and asks clients to close their connections, while requests are still
    /// served.
    pub fn terminate(&self) {
        self.shared.terminating.cancel();
        self.shared.health.terminate();
    }

    /// Makes the link to the autoscaler part of its health.
    pub fn reaches(&self, reach: watch::Receiver<stats::websocket::Reach>) {
        self.shared.health.follow(reach);
    }

    /// Its per-revision and request metrics, in the Prometheus text format.
    pub fn exposition(&self) -> String {
        match self.shared.observer.metrics() {
            Some(metrics) => observe::metrics::page(&metrics),
            None => observe::metrics::families(&exposition::all(&self.shared).families),
        }
    }

    /// The revision that a request is for, if it is there.
    pub fn revision_of(&self, head: &Head) -> Option<RevisionId> {
        self.shared.table.load().revisions.for_host(&head.host).map(|revision| revision.id.clone())
    }

    /// Updates the gauges of the memory limit. Connections use memory even while no load is reported.
    #[doc(hidden)]
    pub fn read_memory(&self) {
        self.shared.metrics.read_memory();
    }

    /// When the last request of each revision ended.
    #[doc(hidden)]
    pub fn last_used(&self) -> BTreeMap<RevisionId, Moment> {
        let revisions = self.shared.table.all();
        revisions
            .iter()
            .map(|it| (it.id.clone(), Moment::from_unix_nanos(it.last_used.load(Ordering::Relaxed))))
            .collect()
    }

    /// The revisions that have only connections which have gone quiet.
    #[doc(hidden)]
    pub fn quiet_revisions(&self) -> Vec<RevisionId> {
        let revisions = self.shared.tracked.all();
        revisions.iter().filter(|revision| revision.is_quiet()).map(|revision| revision.id.clone()).collect()
    }

    /// Makes the requests that wait for a key of `successors`, now or later, wait for its value instead.
    /// The activator must know each value, and no value may be a key.
    #[doc(hidden)]
    pub fn set_successors(&self, successors: BTreeMap<RevisionId, RevisionId>) {
        let table = self.shared.table.load();
        let replaced: Vec<_> = successors.keys().filter_map(|id| table.revisions.get(id)).collect();
        self.shared.successors.store(Arc::new(successors));
        replaced.into_iter().for_each(|revision| revision.hand_over_queue());
    }

    /// Sets the names and URLs that a client on this machine is shown when its request matches no route.
    #[doc(hidden)]
    pub fn list_services(&self, services: Vec<(String, String)>) {
        *self.shared.directory.lock() = services.into();
    }

    /// A line `NAMESPACE/NAME` for each ready pod that this activator cannot reach.
    #[doc(hidden)]
    pub fn unreachable_pods(&self) -> String {
        let mut lines = String::new();
        for revision in self.shared.table.all().iter() {
            let pods = revision.readiness.iter().flat_map(|readiness| readiness.unreachable());
            lines.extend(pods.map(|pod| format!("{}/{pod}\n", revision.id.namespace)));
        }
        lines
    }

    pub fn load(&self) -> Vec<RevisionLoad> {
        self.shared.table.all().iter().map(|revision| revision.load()).collect()
    }
}
