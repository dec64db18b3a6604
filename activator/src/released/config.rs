//! The released `Config`, which lacks what the released setters add.

use crate::config::{self as current, AuthServers, Cluster};
use http_proxy::message::trust::Trust;
use http_proxy::server::serve::Settings;
use model::compat::Compat;
use observe::Observer;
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

impl Config {
    /// With the documented defaults.
    pub fn new(pod_name: impl Into<Arc<str>>, trust: Trust) -> Config {
        Config::from_current(current::Config::new(pod_name, trust, AuthServers::Nowhere))
    }

    pub(super) fn from_current(config: current::Config) -> Config {
        let current::Config {
            pod_name,
            held_per_revision_max,
            held_max,
            held_bytes_per_revision_max,
            held_bytes_max,
            wait_max,
            drain_wait,
            tunnel_timeout,
            charge_wait,
            wakes_per_caller_max,
            trust,
            serve,
            compat,
            cluster,
            observer,
            ..
        } = config;
        Config {
            pod_name,
            held_per_revision_max,
            held_max,
            held_bytes_per_revision_max,
            held_bytes_max,
            wait_max,
            drain_wait,
            tunnel_timeout,
            charge_wait,
            wakes_per_caller_max,
            trust,
            serve,
            compat,
            cluster,
            observer,
        }
    }

    pub(super) fn into_current(self) -> current::Config {
        let Config {
            pod_name,
            held_per_revision_max,
            held_max,
            held_bytes_per_revision_max,
            held_bytes_max,
            wait_max,
            drain_wait,
            tunnel_timeout,
            charge_wait,
            wakes_per_caller_max,
            trust,
            serve,
            compat,
            cluster,
            observer,
        } = self;
        // The released routes have no guards, so they name no auth server.
        let defaults = current::Config::new(pod_name, trust, AuthServers::Nowhere);
        current::Config {
            held_per_revision_max,
            held_max,
            held_bytes_per_revision_max,
            held_bytes_max,
            wait_max,
            drain_wait,
            tunnel_timeout,
            charge_wait,
            wakes_per_caller_max,
            serve,
            compat,
            cluster,
            observer,
            ..defaults
        }
    }
}
