//! The activator's settings.

use crate::env::ingress::IngressSettings;
use http_proxy::message::trust::Trust;
use http_proxy::net::tls::upstream::Roots;
use http_proxy::server::client_timeouts::ClientTimeouts;
use http_proxy::server::serve::Settings;
use model::compat::Compat;
use model::revision::RevisionId;
use policy::discovery::probing;
use request_telemetry::Observer;
use routes::config::RouteConfig;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The default of [`Config::held_bytes_max`].
pub(crate) const HELD_BYTES_DEFAULT: usize = 64 << 20;

/// An activator's settings. The defaults are those of `zeroscale run`.
#[derive(Clone)]
pub struct Config {
    /// The activator's pod name, which is sent in every stat.
    pub pod_name: Arc<str>,
    /// The most requests that are held for one revision.
    pub held_per_revision_max: usize,
    /// The most requests that are held for all revisions together.
    pub held_max: usize,
    /// The most bytes that one revision's held requests may take, as heads, buffered bodies and unread input.
    pub held_bytes_per_revision_max: usize,
    /// The most bytes that the held requests of all revisions may take together.
    pub held_bytes_max: usize,
    /// How long a request may wait for a slot. The wait does not count towards the app's timeouts.
    pub wait_max: Duration,
    /// How long requests may stay queued during a drain. With `None`, they stay until their own timeouts.
    pub drain_wait: Option<Duration>,
    /// How long upgraded connections may last once the requests have ended.
    pub tunnel_timeout: Duration,
    /// Whether time in the queue counts towards the app's timeouts, as in Knative. It always does in strict mode.
    pub charge_wait: bool,
    /// The most wakes that one caller may cause per second, or `None` for no limit.
    pub wakes_per_caller_max: Option<u32>,
    /// Which peers may set internal and forwarding headers.
    pub trust: Trust,
    /// Replaces `trust` on the ports of a service that passes `X-Forwarded-For` on.
    pub(crate) service_trust: Option<Trust>,
    /// The limits on client connections.
    pub serve: Settings,
    /// Strict mode behaves as Knative's activator does.
    pub compat: Compat,
    /// The settings of an activator that runs as its own program. It is `None` inside `zeroscale run`.
    pub cluster: Option<Cluster>,
    /// Records request metrics, traces and logs.
    pub observer: Observer,
    /// The timeouts for stalled clients.
    pub client_timeouts: ClientTimeouts,
    /// Closes an upgraded connection on which the app sends nothing within the response-start timeout, as Knative's
    /// users expect. Otherwise the `101` counts as the response's start.
    pub time_out_mute_tunnels: bool,
    /// The address on which each revision's own ports listen. With `None`, these ports stay closed.
    pub own_ports: Option<IpAddr>,
    /// The routes to serve. With `None`, no ingress port is opened.
    pub routes: Option<Routes>,
    /// The channel on which the activator publishes the version of the routes that it has applied.
    pub routes_applied: watch::Sender<u64>,
    /// How the ingress ports treat their clients.
    pub ingress: IngressSettings,
    /// The addresses that external auth may call.
    pub auth_servers: AuthServers,
    /// The CA certificates for verifying pods. If they are set, pods at Knative's TLS ports are reached over TLS.
    pub pod_roots: Option<Roots>,
    /// The callback for a revision's first request. Without one, the activator logs the request that wakes a revision.
    pub on_first_request: Option<FirstRequestListener>,
    /// The callback for an app's own 503 to a request that has waited for a wake-up.
    pub on_unavailable_wake: Option<RevisionListener>,
    /// A test that distinguishes the sockets of apps from those of other local clients. It is set if apps run as the
    /// activator's user.
    pub may_be_app: Option<SocketTest>,
    /// A peer on loopback may be any user of the machine, or a proxy. In a pod it is a mesh or `port-forward`.
    pub shares_machine: bool,
}

/// Returns whether an app may be holding the socket with this inode.
pub type SocketTest = Arc<dyn Fn(u32) -> bool + Send + Sync>;

/// A callback that gets a description of the first request for an idle revision. It runs on the request path.
pub type FirstRequestListener = Arc<dyn Fn(&RevisionId, String) + Send + Sync>;

/// A callback that runs on the request path.
pub type RevisionListener = Arc<dyn Fn(&RevisionId) + Send + Sync>;

/// A platform's routes, and where their ports listen.
#[derive(Clone)]
pub struct Routes {
    pub(crate) config: watch::Receiver<Arc<RouteConfig>>,
    /// The address on which the ingress ports listen.
    pub(crate) bind: IpAddr,
    /// In a container whose ports only its host can reach, the addresses from which the host connects.
    pub host_addresses: Vec<IpAddr>,
}

impl Routes {
    pub fn new(config: watch::Receiver<Arc<RouteConfig>>, bind: IpAddr) -> Routes {
        Routes { config, bind, host_addresses: Vec::new() }
    }
}

/// Returns why the routes of a namespace must not call an address, or `None` if they may.
pub type AddressFilter = Arc<dyn Fn(&str, IpAddr) -> Option<&'static str> + Send + Sync>;

/// The addresses at which a route's auth server may be. There is no default, because a route's author could
/// otherwise reach whatever the activator can.
#[derive(Clone)]
pub enum AuthServers {
    /// Every address is refused. This is the setting until a platform chooses another.
    Nowhere,
    /// Every address is allowed. This suits routes that the activator's operator writes.
    Anywhere,
    /// Every address is allowed that the filter does not refuse.
    Filtered(AddressFilter),
}

impl AuthServers {
    /// Returns why the routes of `namespace` must not call `address`, or `None` if they may.
    pub(crate) fn refusal(&self, namespace: &str, address: IpAddr) -> Option<&'static str> {
        match self {
            AuthServers::Nowhere => Some("this activator calls no auth server"),
            AuthServers::Anywhere => None,
            AuthServers::Filtered(filter) => filter(namespace, address),
        }
    }
}

/// The settings of an activator that runs apart from its pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// The cluster's DNS domain, such as `cluster.local`.
    pub domain: Arc<str>,
    /// The activator's IP address (`POD_IP`), by which it finds itself among a revision's activators.
    pub(crate) address: Arc<str>,
    /// How the activator probes pods for readiness.
    pub probing: probing::Settings,
}

impl Cluster {
    /// Returns the settings with Knative's defaults for probing.
    pub fn new(domain: impl Into<Arc<str>>, address: impl Into<Arc<str>>) -> Cluster {
        let domain = domain.into();
        let address = address.into();
        Cluster { domain, address, probing: probing::Settings::default() }
    }
}

impl Config {
    /// Returns the settings with their documented defaults.
    pub fn new(pod_name: impl Into<Arc<str>>, trust: Trust, auth_servers: AuthServers) -> Config {
        Config {
            pod_name: pod_name.into(),
            held_per_revision_max: 10_000,
            held_max: 20_000,
            held_bytes_per_revision_max: 32 << 20,
            held_bytes_max: HELD_BYTES_DEFAULT,
            wait_max: Duration::from_secs(300),
            drain_wait: None,
            tunnel_timeout: Duration::from_secs(60),
            charge_wait: false,
            wakes_per_caller_max: None,
            trust,
            service_trust: None,
            serve: Settings::default(),
            compat: Compat::Better,
            cluster: None,
            observer: Observer::off(),
            client_timeouts: ClientTimeouts::default(),
            time_out_mute_tunnels: false,
            own_ports: None,
            routes: None,
            routes_applied: watch::Sender::default(),
            ingress: IngressSettings::default(),
            auth_servers,
            pod_roots: None,
            on_first_request: None,
            on_unavailable_wake: None,
            may_be_app: None,
            shares_machine: false,
        }
    }
}

/// What the compatibility mode means for the request path, resolved at startup. A *poke* is a stat that is sent ahead
/// of the regular report, as for a revision's first request.
pub(crate) struct Behavior {
    /// A request that names no known revision is routed by its host.
    pub(crate) route_by_host: bool,
    /// Zeroscale's sidecars may hand a request back, requests are retried where that is safe, and failing pods are
    /// ejected.
    pub(crate) retry: bool,
    /// The queue is fair among clients, and departs from arrival order while most slots are wasted.
    pub(crate) reorder_queue: bool,
    /// An abandoned request keeps its slot while an app without a sidecar works on it.
    pub(crate) hold_abandoned: bool,
    /// Pokes for revisions that have pods are sent in batches.
    pub(crate) batch_pokes: bool,
    /// A poke at zero is repeated until a pod appears.
    pub(crate) repeat_pokes: bool,
    /// Bursts are reported at once, between the regular reports.
    pub(crate) report_bursts: bool,
    /// Time in the queue counts towards the app's timeouts.
    pub(crate) charge_wait: bool,
    /// A client's `Expect` header goes upstream.
    pub(crate) forward_expect: bool,
    /// Even a request that cannot be retried uses a connection that may be about to close.
    pub(crate) reuse_idle_connections: bool,
    /// A small body must arrive before its request takes a limited slot.
    pub(crate) await_small_bodies: bool,
    /// A request body's progress restarts the idle timeout.
    pub(crate) upload_resets_idle: bool,
    /// `Upgrade: h2c` goes to a sidecar, although its tunnel carries many requests in one slot.
    pub(crate) forward_h2c_upgrade: bool,
    /// A drain warns clients before it closes their connections.
    pub(crate) announce_drain: bool,
    /// Responses have Knative's statuses and error texts, and are buffered as in Knative.
    pub(crate) knative_responses: bool,
}

impl Behavior {
    pub(crate) fn new(config: &Config) -> Behavior {
        let strict = config.compat == Compat::Strict;
        Behavior {
            route_by_host: !strict,
            retry: !strict,
            reorder_queue: !strict,
            hold_abandoned: !strict,
            batch_pokes: !strict,
            repeat_pokes: !strict,
            report_bursts: !strict,
            charge_wait: strict || config.charge_wait,
            forward_expect: strict,
            reuse_idle_connections: strict,
            await_small_bodies: !strict,
            upload_resets_idle: !strict,
            forward_h2c_upgrade: strict,
            announce_drain: !strict,
            knative_responses: strict,
        }
    }
}
