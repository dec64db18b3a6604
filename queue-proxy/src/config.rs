//! The sidecar's configuration.

use crate::activity::Activity;
use crate::last_resort::LastResort;
use crate::readiness::{Readiness, Target};
use http_proxy::client::AppProtocol;
use http_proxy::message::headers::NamePeer;
use http_proxy::message::secret::Secret;
use http_proxy::message::trust::Trust;
use http_proxy::server::client_timeouts::ClientTimeouts;
use http_proxy::server::serve::Settings;
use model::compat::Compat;
use model::revision::{RevisionId, Timeouts};
use model::service::{HoldSlot, PodName};
use policy::sidecar::drain::Rules;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The default queue depth as a multiple of the concurrency limit, as in Knative.
pub(crate) const QUEUE_DEPTH_PER_SLOT: usize = 10;
/// The default time limit of a request, as in Knative.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);
/// The default of [`Config::tunnel_timeout`], as in Knative.
const TUNNEL_TIMEOUT: Duration = Duration::from_secs(60);
/// The default of [`Config::connect_retry`].
const CONNECT_RETRY: Duration = Duration::from_secs(3);

/// A sidecar's settings.
#[derive(Clone)]
pub struct Config {
    /// The pod's name, sent in every stat (`SERVING_POD`).
    pub pod: PodName,
    pub(crate) revision: RevisionId,
    /// Where the app listens.
    pub app: SocketAddr,
    /// The most requests that the app gets at a time (`CONTAINER_CONCURRENCY`). 0 means no limit.
    pub(crate) container_concurrency: u32,
    /// The most requests that may wait for a slot. It has no effect without a concurrency limit.
    pub(crate) queue_depth: usize,
    /// Request timeouts, which include time in the queue.
    pub timeouts: Timeouts,
    /// The app's readiness probe.
    pub readiness: Readiness,
    /// The peers trusted with internal and forwarding headers.
    pub(crate) trust: Trust,
    /// The limits on client connections.
    pub serve: Settings,
    /// The mode: the default (`Better`), or `Strict`, which reproduces Knative's behaviour.
    pub compat: Compat,
    /// Whether the sidecar runs as its own program, as in a pod, and not behind an activator in the same process. It
    /// then recognizes the kubelet's probes by their user agent, and warns when the app fails a probe.
    pub(crate) in_pod: bool,
    /// The timing of a drain.
    pub drain: Rules,
    /// How long upgraded connections may stay open after a drain's quiet period has ended.
    pub tunnel_timeout: Duration,
    /// How long a request keeps trying to connect to an app that cannot be reached.
    pub connect_retry: Duration,
    /// The address to which stats are pushed, in addition to being scraped (`ZEROSCALE_STATS_ADDR`).
    pub stats_push: Option<Target>,
    /// The HTTP version used towards the app (`ZEROSCALE_APP_PROTOCOL`).
    pub app_protocol: AppProtocol,
    /// Whether the sidecar has the port that Knative gives it for an app whose own port is named `h2c`.
    pub(crate) has_h2c_port: bool,
    /// Which requests keep their slot after their client has left, hidden from the app (`ZEROSCALE_HOLD_SLOT`).
    pub hold_slot: HoldSlot,
    /// How long a response of 202 keeps the service awake (`ZEROSCALE_AWAKE_AFTER_202`).
    pub awake_after_accepted: Option<Duration>,
    /// The file with the pod's service account token (`ZEROSCALE_TOKEN_FILE`). A sidecar that has one counts as
    /// injected into an ordinary workload: it pushes stats to every address that `ZEROSCALE_STATS_ADDR` resolves to,
    /// and clients reach it without an ingress in between.
    pub(crate) token_file: Option<PathBuf>,
    /// A name that resolves to all activators (`ZEROSCALE_ANNOUNCE_ADDR`).
    pub(crate) announce_to: Option<Target>,
    /// Knative's system namespace (`SYSTEM_NAMESPACE`). If Knative has mounted a token for the audience
    /// `zeroscale.dev`, the sidecar announces its readiness to the activators in that namespace.
    pub(crate) knative_namespace: Option<String>,
    /// The timeouts for clients that stall.
    pub client_timeouts: ClientTimeouts,
    /// Whether the sidecar runs inside another program, its owner.
    pub(crate) embedded: bool,
    /// Whether a person has started the sidecar, and not a controller.
    pub standalone: bool,
    /// The longest wait for the app while no data moves in either direction (`ZEROSCALE_PROGRESS_TIMEOUT`).
    pub progress_timeout: Option<Duration>,
    /// How long after SIGTERM a drain stops waiting, whatever is open (`ZEROSCALE_DRAIN_DEADLINE`).
    pub(crate) drain_deadline: Option<Duration>,
    /// The same for a drain that waits only for tunnels and event streams (`ZEROSCALE_DRAIN_STREAM_GRACE`).
    pub stream_grace: Option<Duration>,
    /// Whether a drain keeps the main port open while any request is (`ZEROSCALE_DRAIN_SESSIONS`).
    pub(crate) drains_sessions: bool,
    /// From when a draining pod serves while no other is ready (`ZEROSCALE_DRAIN_LAST_RESORT`).
    pub(crate) last_resort: Option<LastResort>,
    /// When the peer is named in `X-Forwarded-For` (`ZEROSCALE_FORWARDED_FOR`).
    pub(crate) name_peer: NamePeer,
    /// A token that an embedded sidecar's owner cancels to cut `stream_grace` short.
    pub hurry: Option<CancellationToken>,
    /// The place in which the sidecar records what its pod is doing.
    pub activity: Option<Arc<Activity>>,
    /// A token that an embedded sidecar's owner cancels when the app has exited. Requests without a connection then
    /// fail at once.
    pub app_exited: Option<CancellationToken>,
    /// A token that an embedded sidecar's owner cancels when the owner shuts down. Event streams are then ended,
    /// because they would never finish.
    pub owner_stops: Option<CancellationToken>,
    /// The addresses to try if the app does not listen at its configured one (`ZEROSCALE_APP_FALLBACK_ADDRS`).
    pub(crate) app_fallbacks: Vec<IpAddr>,
    /// The addresses to connect from if the app is on loopback (`ZEROSCALE_APP_SOURCE_ADDRS`).
    pub(crate) app_sources: Vec<IpAddr>,
    /// The secret that a caller of the drain hook must send (`ZEROSCALE_DRAIN_SECRET`).
    pub(crate) drain_secret: Option<Secret>,
    /// The secret that a trusted peer must send with internal headers (`ZEROSCALE_PEER_SECRET`).
    pub(crate) peer_secret: Option<Secret>,
}

impl Config {
    /// Returns the configuration of a sidecar inside another process. It has Knative's timeouts and no concurrency
    /// limit, is ready when `app` accepts connections, and drains without a quiet period.
    pub fn new(pod: impl Into<PodName>, revision: RevisionId, app: SocketAddr, trust: Trust) -> Config {
        Config {
            pod: pod.into(),
            revision,
            app,
            container_concurrency: 0,
            queue_depth: 0,
            timeouts: Timeouts {
                total: REQUEST_TIMEOUT,
                response_start: None,
                idle: None,
                upgrade: Some(REQUEST_TIMEOUT),
            },
            readiness: Readiness::tcp(app),
            trust,
            serve: Settings::default(),
            compat: Compat::Better,
            in_pod: false,
            drain: Rules::at_once(),
            tunnel_timeout: TUNNEL_TIMEOUT,
            connect_retry: CONNECT_RETRY,
            stats_push: None,
            app_protocol: AppProtocol::default(),
            has_h2c_port: false,
            hold_slot: HoldSlot::default(),
            awake_after_accepted: None,
            token_file: None,
            announce_to: None,
            knative_namespace: None,
            client_timeouts: ClientTimeouts::default(),
            embedded: false,
            standalone: false,
            progress_timeout: None,
            drain_deadline: None,
            stream_grace: None,
            drains_sessions: false,
            last_resort: None,
            name_peer: NamePeer::default(),
            hurry: None,
            activity: None,
            app_exited: None,
            owner_stops: None,
            app_fallbacks: Vec::new(),
            app_sources: Vec::new(),
            drain_secret: None,
            peer_secret: None,
        }
    }

    /// Returns whether Zeroscale has added the sidecar to an ordinary workload's pod.
    pub(crate) fn is_injected(&self) -> bool {
        self.token_file.is_some()
    }

    /// Returns whether Knative has created the sidecar's pod.
    pub(crate) fn is_in_knative(&self) -> bool {
        self.knative_namespace.is_some() && !self.is_injected()
    }

    /// Sets the concurrency limit, and the queue depth that Knative derives from it. 0 means no limit.
    pub fn limit_to(&mut self, limit: u32) {
        self.container_concurrency = limit;
        self.queue_depth = (limit as usize).saturating_mul(QUEUE_DEPTH_PER_SLOT);
    }
}
