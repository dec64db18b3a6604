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
    /// The limits on client connections.
    pub serve: Settings,
    /// Strict mode behaves as Knative's activator does.
    pub compat: Compat,
    /// The settings of an activator that runs as its own program. It is `None` inside `zeroscale run`.
    pub cluster: Option<Cluster>,
    /// Records request metrics, traces and logs.
    pub observer: Observer,
}

impl Config {
    /// Returns the settings with their documented defaults.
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
