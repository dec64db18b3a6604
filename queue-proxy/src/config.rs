//! The sidecar's configuration.

use crate::readiness::{Readiness, Target};
use http_proxy::message::trust::Trust;
use http_proxy::server::serve::Settings;
use model::compat::Compat;
use model::revision::{RevisionId, Timeouts};
use model::world::PodName;
use policy::sidecar::drain::Rules;
use std::net::SocketAddr;
use std::time::Duration;

/// Queue depth as a multiple of the limit, Knative's.
pub const QUEUE_DEPTH_PER_SLOT: usize = 10;
/// Longest time for a request, Knative's default.
const TOTAL: Duration = Duration::from_secs(300);
/// How long tunnels may hold the end of a drain, Knative's.
const TUNNEL_TIMEOUT: Duration = Duration::from_secs(60);
/// How long an app that cannot be reached is tried again.
const CONNECT_RETRY: Duration = Duration::from_secs(3);

#[derive(Clone)]
pub struct Config {
    /// The pod's name, sent in every stat (`SERVING_POD`).
    pub pod: PodName,
    pub revision: RevisionId,
    /// Where the app listens.
    pub app: SocketAddr,
    /// Requests at the app at a time (`CONTAINER_CONCURRENCY`); 0 = no limit.
    pub container_concurrency: u32,
    /// Requests that may wait for the app; without meaning when there is no limit.
    pub queue_depth: usize,
    /// Request timeouts, which include time in the queue.
    pub timeouts: Timeouts,
    /// The app's readiness probe.
    pub readiness: Readiness,
    /// The peers trusted with internal and forwarding headers.
    pub trust: Trust,
    /// Limits of client connections.
    pub serve: Settings,
    /// Strict mode reproduces Knative's behaviour and ignores offers.
    pub compat: Compat,
    /// True in a pod, where kubelet's probes are recognized by user agent and failures are logged.
    /// False behind an in-process activator.
    pub in_pod: bool,
    /// A response may start before the request body is read (`ENABLE_HTTP_FULL_DUPLEX`). Only
    /// strict mode waits otherwise.
    pub full_duplex: bool,
    pub drain: Rules,
    /// How long tunnels may hold the end, from the end of the quiet time on.
    pub tunnel_timeout: Duration,
    /// How long an app that cannot be reached is tried again.
    pub connect_retry: Duration,
    /// Where stats are pushed to, beside being scraped (`ZEROSCALE_STATS_ADDR`).
    pub stats_push: Option<Target>,
}

impl Config {
    /// For a sidecar inside another process: no limit, Knative's time limits,
    /// ready when `app` accepts connections, no quiet time at the end.
    pub fn new(pod: impl Into<PodName>, revision: RevisionId, app: SocketAddr, trust: Trust) -> Config {
        Config {
            pod: pod.into(),
            revision,
            app,
            container_concurrency: 0,
            queue_depth: 0,
            timeouts: Timeouts { total: TOTAL, response_start: None, idle: None, upgrade: Some(TOTAL) },
            readiness: Readiness::tcp(app),
            trust,
            serve: Settings::default(),
            compat: Compat::Better,
            in_pod: false,
            full_duplex: false,
            drain: Rules::at_once(),
            tunnel_timeout: TUNNEL_TIMEOUT,
            connect_retry: CONNECT_RETRY,
            stats_push: None,
        }
    }

    /// Lets `limit` requests at the app at a time (0 = no limit), and as many
    /// wait as Knative does.
    pub fn limit_to(&mut self, limit: u32) {
        self.container_concurrency = limit;
        self.queue_depth = (limit as usize).saturating_mul(QUEUE_DEPTH_PER_SLOT);
    }
}
