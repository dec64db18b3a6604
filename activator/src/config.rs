//! The activator's settings.

use crate::env::ingress::IngressSettings;
use http_proxy::message::trust::Trust;
use http_proxy::net::tls::upstream::Roots;
use http_proxy::server::client_timeouts::ClientTimeouts;
use http_proxy::server::serve::Settings;
use model::compat::Compat;
use model::revision::RevisionId;
use observe::Observer;
use policy::discovery::probing;
use routes::config::RouteConfig;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The default of [`Config::held_bytes_max`].
pub(crate) const HELD_BYTES_DEFAULT: usize = 64 << 20;

/// An activator's settings. The defaults are those of `zeroscale run`.
#[derive(Clone)]
#[non_exhaustive]
pub struct Config {
    /// Its own name, sent in every stat.
    pub pod_name: Arc<str>,
    /// Requests held for one revision.
    pub held_per_revision_max: usize,
    /// Requests held in all.
    pub held_max: usize,
    /// Bytes of held requests for one revision: heads, buffered bodies and unread input.
    pub held_bytes_per_revision_max: usize,
    /// The same for all revisions.
    pub held_bytes_max: usize,
    /// Longest wait for a slot; not charged to the app's limits.
    pub wait_max: Duration,
    /// How long requests may stay queued during a drain; `None`: until their own timeouts.
    pub drain_wait: Option<Duration>,
    /// How long upgraded connections may last once the requests have ended.
    pub tunnel_timeout: Duration,
    /// Queueing counts towards the app's timeouts, as in Knative. Strict mode implies it.
    pub charge_wait: bool,
    /// Wake-ups that one caller may cause per second; `None` = no bound.
    pub wakes_per_caller_max: Option<u32>,
    /// Which peers may set internal and forwarding headers.
    pub trust: Trust,
    /// Limits of client connections.
    pub serve: Settings,
    /// Strict mode behaves as Knative's activator does.
    pub compat: Compat,
    /// Set for the standalone program; `None` inside `zeroscale run`.
    pub cluster: Option<Cluster>,
    /// Request metrics, traces and logs.
    pub observer: Observer,
    /// The timeouts for stalled clients.
    pub client_timeouts: ClientTimeouts,
    /// Closes an upgraded connection on which the app sends nothing within the response-start timeout, as Knative's
    /// users expect. Otherwise the `101` counts as the response's start.
    pub time_out_mute_tunnels: bool,
    /// The address on which each revision's own ports listen; `None` opens none of them.
    pub own_ports: Option<IpAddr>,
    /// The routes to follow; `None` opens no ingress port.
    pub routes: Option<Routes>,
    /// Receives the version of the routes that new requests are served by.
    pub routes_applied: watch::Sender<u64>,
    /// How the ingress ports treat their clients.
    pub ingress: IngressSettings,
    /// The addresses that external auth may call.
    pub auth_servers: AuthServers,
    /// With these, pods at Knative's TLS ports are reached by TLS and verified.
    pub pod_roots: Option<Roots>,
    /// Without it, the activator logs the request that wakes a revision.
    #[doc(hidden)]
    pub on_first_request: Option<FirstRequestListener>,
    /// Set where the apps run as our own user.
    #[doc(hidden)]
    pub may_be_app: Option<SocketTest>,
}

/// Whether an app may hold the socket with this inode.
#[doc(hidden)]
pub type SocketTest = Arc<dyn Fn(u32) -> bool + Send + Sync>;

/// Gets a description of each revision's first request after idleness. It runs on the request path.
#[doc(hidden)]
pub type FirstRequestListener = Arc<dyn Fn(&RevisionId, String) + Send + Sync>;

/// A platform's routes, and where their ports listen.
#[derive(Clone)]
#[non_exhaustive]
pub struct Routes {
    pub config: watch::Receiver<Arc<RouteConfig>>,
    pub bind: IpAddr,
    /// In a container whose ports only its host can reach, the addresses from which the host connects.
    #[doc(hidden)]
    pub host_addresses: Vec<IpAddr>,
}

impl Routes {
    pub fn new(config: watch::Receiver<Arc<RouteConfig>>, bind: IpAddr) -> Routes {
        Routes { config, bind, host_addresses: Vec::new() }
    }
}

/// Given a namespace, says why its routes must not call an address.
pub type AddressFilter = Arc<dyn Fn(&str, IpAddr) -> Option<&'static str> + Send + Sync>;

/// The addresses at which a route's auth server may be. There is no default, because a route's author could
/// otherwise reach whatever the activator can.
#[derive(Clone)]
#[non_exhaustive]
pub enum AuthServers {
    /// Every call is refused, until a platform has made its choice.
    Nowhere,
    /// For routes that the activator's operator writes.
    Anywhere,
    /// Wherever the filter gives no cause for refusal.
    Filtered(AddressFilter),
}

impl AuthServers {
    /// Why the routes of `namespace` must not call `address`.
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
    /// The end of all service names, such as `cluster.local`.
    pub domain: Arc<str>,
    /// Its own address (`POD_IP`), by which it finds itself among a revision's activators.
    pub address: Arc<str>,
    /// How it probes pods for readiness.
    pub probing: probing::Settings,
}

impl Cluster {
    /// With Knative's defaults.
    pub fn new(domain: impl Into<Arc<str>>, address: impl Into<Arc<str>>) -> Cluster {
        let domain = domain.into();
        let address = address.into();
        Cluster { domain, address, probing: probing::Settings::default() }
    }
}

impl Config {
    /// With the documented defaults.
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
            may_be_app: None,
        }
    }
}

/// What the compatibility mode means for the request path, resolved at startup.
pub(crate) struct Behavior {
    /// Simple HTTP/1 requests are forwarded as bytes.
    pub(crate) fast_path: bool,
    /// A request that names no known revision is routed by its host.
    pub(crate) route_by_host: bool,
    /// Requests are offered to our sidecars and retried where that is safe; failing pods are ejected.
    pub(crate) retry: bool,
    /// The queue is fair among clients, and leaves arrival order while most slots are wasted.
    pub(crate) reorder_queue: bool,
    /// An abandoned request keeps its slot while an app without a sidecar works on it.
    pub(crate) hold_abandoned: bool,
    /// Pokes for revisions that have pods are sent in batches.
    pub(crate) batch_pokes: bool,
    /// A poke at zero is repeated until a pod appears.
    pub(crate) repeat_pokes: bool,
    /// Bursts are reported between ticks.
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
    /// Knative's statuses, error texts and response buffering.
    pub(crate) knative_responses: bool,
}

impl Behavior {
    pub(crate) fn new(config: &Config) -> Behavior {
        let strict = config.compat == Compat::Strict;
        Behavior {
            fast_path: !strict && config.observer.supports_fast_path(),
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
