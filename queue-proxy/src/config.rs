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

/// The default queue depth as a multiple of the concurrency limit, as in Knative.
pub const QUEUE_DEPTH_PER_SLOT: usize = 10;
/// The default time limit of a request, as in Knative.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);
/// The default of [`Config::tunnel_timeout`], as in Knative.
const TUNNEL_TIMEOUT: Duration = Duration::from_secs(60);
/// The default of [`Config::connect_retry`].
const CONNECT_RETRY: Duration = Duration::from_secs(3);

/// The settings that every sidecar needs. [`crate::Options`] holds the optional ones.
#[derive(Clone)]
pub struct Config {
    /// The pod's name, sent in every stat (`SERVING_POD`).
    pub pod: PodName,
    pub revision: RevisionId,
    /// Where the app listens.
    pub app: SocketAddr,
    /// The most requests that the app gets at a time (`CONTAINER_CONCURRENCY`). 0 means no limit.
    pub container_concurrency: u32,
    /// The most requests that may wait for a slot. It has no effect without a concurrency limit.
    pub queue_depth: usize,
    /// Request timeouts, which include time in the queue.
    pub timeouts: Timeouts,
    /// The app's readiness probe.
    pub readiness: Readiness,
    /// The peers trusted with internal and forwarding headers.
    pub trust: Trust,
    /// The limits on client connections.
    pub serve: Settings,
    /// The mode: the default (`Better`), or `Strict`, which reproduces Knative's behaviour.
    pub compat: Compat,
    /// Whether the sidecar runs as its own program, as in a pod, and not behind an activator in the same process. It
    /// then recognizes the kubelet's probes by their user agent, and warns when the app fails a probe.
    pub in_pod: bool,
    /// Knative's full-duplex mode (`ENABLE_HTTP_FULL_DUPLEX`). As in Knative, a connection is then not reused if its
    /// response ends before the request's body has been read.
    pub full_duplex: bool,
    /// The timing of a drain.
    pub drain: Rules,
    /// How long upgraded connections may stay open after a drain's quiet period has ended.
    pub tunnel_timeout: Duration,
    /// How long a request keeps trying to connect to an app that cannot be reached.
    pub connect_retry: Duration,
    /// The address to which stats are pushed, in addition to being scraped (`ZEROSCALE_STATS_ADDR`).
    pub stats_push: Option<Target>,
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
            full_duplex: false,
            drain: Rules::at_once(),
            tunnel_timeout: TUNNEL_TIMEOUT,
            connect_retry: CONNECT_RETRY,
            stats_push: None,
        }
    }

    /// Sets the concurrency limit, and the queue depth that Knative derives from it. 0 means no limit.
    pub fn limit_to(&mut self, limit: u32) {
        self.container_concurrency = limit;
        self.queue_depth = (limit as usize).saturating_mul(QUEUE_DEPTH_PER_SLOT);
    }
}
