//! The activator's settings.

use observe::Observer;
use plumbing::message::trust::Trust;
use plumbing::server::serve::Settings;
use policy::compat::Compat;
use policy::probing;
use std::sync::Arc;
use std::time::Duration;

/// An activator's settings. The defaults are those of `zeroscale run`.
#[derive(Clone)]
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
    pub fn new(pod_name: impl Into<Arc<str>>, trust: Trust) -> Config {
        Config {
            pod_name: pod_name.into(),
            held_per_revision_max: 10_000,
            held_max: 20_000,
            held_bytes_per_revision_max: 32 << 20,
            held_bytes_max: 64 << 20,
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
            batch_pokes: !strict,
            repeat_pokes: !strict,
            report_bursts: !strict,
            charge_wait: strict || config.charge_wait,
            forward_expect: strict,
            reuse_idle_connections: strict,
            await_small_bodies: !strict,
            upload_resets_idle: !strict,
            forward_h2c_upgrade: strict,
            knative_responses: strict,
        }
    }
}
