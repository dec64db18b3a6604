//! What a container of a Compose project, and its Compose file, say about it.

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
    pub(crate) image: String,
    /// By service.
    pub(crate) depends_on: BTreeMap<String, Condition>,
    /// Those of `depends_on` that have `required: false`.
    pub(crate) optional: BTreeSet<String>,
    /// Those of `depends_on` that Compose's label lacks. They are from the file, or from an earlier container.
    pub(crate) restored: BTreeSet<String>,
    pub(crate) declared: Declared,
    pub(crate) steps: Steps,
    /// The TCP ports that its image or its service declares.
    pub(crate) exposed: BTreeSet<u16>,
    pub(crate) published: Vec<Published>,
    /// The UDP ports that it publishes, inside the container.
    pub(crate) published_udp: BTreeSet<u16>,
    /// It has the variable by which nginx-proxy finds an app.
    pub(crate) has_virtual_host: bool,
    pub(crate) is_on_host_network: bool,
    /// It runs this program, or another copy of it.
    pub(crate) is_zeroscale: bool,
    /// In seconds.
    pub(crate) stop_timeout: Option<u32>,
    pub(crate) health: Option<HealthCheck>,
    pub(crate) restart: Restart,
    /// Its phase when we first saw it.
    pub(crate) found: Phase,
}

/// What Compose itself does around a container's start and stop, and the engine does not. Each is named by its key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Steps {
    /// It copies files into the container at its start, and they stay there.
    pub(crate) copies: BTreeSet<&'static str>,
    pub(crate) hooks: BTreeSet<&'static str>,
}

impl Steps {
    /// The step that a start through the engine would leave out, of a container in this phase.
    pub(crate) fn before_start(&self, phase: Phase) -> Option<&'static str> {
        let copy = self.copies.first().filter(|_| phase == Phase::Created);
        copy.or(self.hooks.iter().find(|hook| hook.ends_with("_start"))).copied()
    }
}

/// What the project's Compose files say of a container's service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Declared {
    /// The files cannot be read, or include others.
    #[default]
    Unknown,
    /// A plain `docker compose up` runs it.
    Always,
    InProfile,
    Orphan,
}

/// After which exits the engine starts a container again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Restart {
    #[default]
    Never,
    OnFailure,
    /// Also `unless-stopped`.
    Always,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Phase {
    /// It has never run.
    #[default]
    Created,
    Running,
    /// The engine is about to start it again.
    Restarting,
    Paused,
    Exited,
    /// It is being removed.
    Gone,
}

/// A service that gets no pod, because no request would wake it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Bystander {
    pub(crate) project: String,
    pub(crate) service: String,
    /// `docker compose up` would start it, so we do if it has never run.
    pub(crate) may_start: bool,
    /// The services of its project that stay awake while it runs.
    pub(crate) keeps: BTreeSet<String>,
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

impl Phase {
    /// Whether it has been started, and has not ended.
    pub(crate) fn is_up(self) -> bool {
        matches!(self, Phase::Running | Phase::Restarting | Phase::Paused)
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
