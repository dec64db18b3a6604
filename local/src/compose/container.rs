//! What a container of a Compose project says about itself. None of it changes while the container exists.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Container {
    pub(crate) id: String,
    pub(crate) project: String,
    pub(crate) service: String,
    /// Tells a service's replicas apart. A recreated container keeps it.
    pub(crate) number: String,
    pub(crate) created: jiff::Timestamp,
    /// `docker compose run` made it.
    pub(crate) is_one_off: bool,
    /// That of the Compose file.
    pub(crate) directory: PathBuf,
    pub(crate) labels: BTreeMap<String, String>,
    /// By service.
    pub(crate) depends_on: BTreeMap<String, Condition>,
    /// The TCP ports that its image or its service declares.
    pub(crate) exposed: BTreeSet<u16>,
    pub(crate) published: Vec<Published>,
    pub(crate) is_on_host_network: bool,
    /// In seconds.
    pub(crate) stop_timeout: Option<u32>,
    pub(crate) health: Option<HealthCheck>,
    /// Its restart policy starts it again after an exit with 0.
    pub(crate) always_restarts: bool,
    /// It has exited with 0 of its own accord since `zeroscale` started. Only this field changes.
    pub(crate) has_finished: bool,
}

/// What a container waits for in a dependency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    Started,
    Healthy,
    Completed,
}

/// A TCP port that the engine opens on the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Published {
    /// Inside the container.
    pub(crate) port: u16,
    /// `None` for all addresses.
    pub(crate) host_ip: Option<IpAddr>,
    /// `None` if the engine chooses it.
    pub(crate) host_port: Option<u16>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HealthCheck {
    pub(crate) command: Vec<String>,
    pub(crate) timeout: Duration,
    pub(crate) interval: Duration,
    pub(crate) start_period: Duration,
    pub(crate) retries: u32,
}

impl Container {
    pub(crate) fn is_of(&self, project: &str, service: &str) -> bool {
        self.project == project && self.service == service && !self.is_one_off
    }

    /// What it waits for in `other`, if it depends on that container's service.
    pub(crate) fn condition_on(&self, other: &Container) -> Option<Condition> {
        if self.project == other.project { self.depends_on.get(&other.service).copied() } else { None }
    }
}

impl Published {
    pub(crate) fn is_on_loopback(&self) -> bool {
        self.host_ip.is_some_and(|ip| ip.is_loopback())
    }
}

impl HealthCheck {
    /// The time after which the engine would call a container that never passes unhealthy.
    pub(crate) fn budget(&self) -> Duration {
        self.start_period.saturating_add(self.interval.saturating_mul(self.retries))
    }
}
