//! Configures and starts the proxies under test.

mod baselines;
mod features;
mod haproxy;
mod knative;
mod nginx;
mod ours;
pub(crate) mod overloaded;
pub(crate) mod sidecar_env;

use crate::process::{self, PROXY, Process, find};
use anyhow::Context;
use serde::{Deserialize, Serialize};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;

pub(crate) use features::{Features, write_certificate};
pub(crate) use ours::{activator, binary as ours_binary, metrics_of, revisions};

/// Something between clients and the app.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum Peer {
    /// Nothing.
    Direct,
    Floor,
    /// Parses nothing.
    Relay,
    RelayPair,
    /// Ours.
    QueueProxy,
    Activator,
    Both,
    /// The activator with a route table, in front of a plain upstream.
    Ingress,
    /// The same with one route and one worker, whatever the row asks for.
    IngressBaseline,
    /// `zeroscale`: all of it in one process.
    Local,
    /// The same with `up`, and an app for each route.
    Up,
    Nginx,
    Haproxy,
    /// Two in a row, as the counterpart of `Both`.
    HaproxyPair,
    NginxPair,
    /// Two HAProxies that speak HTTP/2 to each other.
    MultiplexedHaproxies,
    /// Another version, if two are installed. The newer one is not always the faster one.
    OtherHaproxy,
    OtherHaproxyPair,
    /// nginx and HAProxy with their best settings for an overload.
    NginxTuned,
    HaproxyTuned,
    Knative,
    Hyper,
    Pingora,
}

/// How it is set up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Setup {
    pub(crate) protocol: Protocol,
    /// Requests at the app at a time.
    pub(crate) limit: u32,
    pub(crate) features: Features,
}

impl Setup {
    pub(crate) const HTTP1: Setup = Setup { protocol: Protocol::Http1, limit: AMPLE, features: Features::NONE };

    /// The setup of a pair's second proxy, whose client is the first.
    fn behind(self) -> Setup {
        Setup { features: Features { ingress: false, tls: false, http2_clients: false, ..self.features }, ..self }
    }
}

/// Spoken on both sides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Http1,
    /// Without TLS.
    Http2,
}

/// A limit that is set and never reached.
pub(crate) const AMPLE: u32 = 500;

/// Ports within the namespace. Knative's are fixed, the others keep clear.
const APP: u16 = 9001;
const APP_HTTP2: u16 = 9002;

impl Protocol {
    /// Where the app listens.
    pub(crate) fn app(self) -> SocketAddr {
        let port = match self {
            Protocol::Http1 => APP,
            Protocol::Http2 => APP_HTTP2,
        };
        local(port)
    }
}

pub(crate) fn local(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

impl Peer {
    pub(crate) const ALL: [Peer; 11] = [
        Peer::Direct,
        Peer::Floor,
        Peer::QueueProxy,
        Peer::Activator,
        Peer::Both,
        Peer::Nginx,
        Peer::Haproxy,
        Peer::OtherHaproxy,
        Peer::Knative,
        Peer::Hyper,
        Peer::Pingora,
    ];

    /// Adds the other HAProxy beside the first, if one is installed.
    pub(crate) fn with_other_haproxy(peers: &[Peer]) -> Vec<Peer> {
        let others = peers.iter().filter_map(|peer| match peer {
            Peer::Haproxy => Some(Peer::OtherHaproxy),
            Peer::HaproxyPair => Some(Peer::OtherHaproxyPair),
            _ => None,
        });
        peers.iter().copied().chain(others.filter(|other| other.missing().is_none())).collect()
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Peer::Direct => "direct",
            Peer::Floor => "floor",
            Peer::Relay => "relay",
            Peer::RelayPair => "two relays",
            Peer::QueueProxy => "queue-proxy",
            Peer::Activator => "activator",
            Peer::Both => "activator + queue-proxy",
            Peer::Ingress => "ingress",
            Peer::IngressBaseline => "one route and worker",
            Peer::Local => "zeroscale",
            Peer::Up => "zeroscale up",
            Peer::Nginx => "nginx",
            Peer::Haproxy => "HAProxy",
            Peer::HaproxyPair => "two HAProxies",
            Peer::NginxPair => "two nginxes",
            Peer::MultiplexedHaproxies => "two HAProxies with HTTP/2",
            Peer::OtherHaproxy => "other HAProxy",
            Peer::OtherHaproxyPair => "two other HAProxies",
            Peer::NginxTuned => "nginx, tuned",
            Peer::HaproxyTuned => "HAProxy, tuned",
            Peer::Knative => "Knative",
            Peer::Hyper => "hyper",
            Peer::Pingora => "pingora",
        }
    }

    /// Its name on the command line.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Peer::RelayPair => "relay",
            Peer::Both => "both",
            Peer::Up => "zeroscale",
            Peer::IngressBaseline => "ingress",
            Peer::NginxPair | Peer::NginxTuned => "nginx",
            Peer::Haproxy | Peer::HaproxyPair | Peer::HaproxyTuned => "haproxy",
            Peer::OtherHaproxy | Peer::OtherHaproxyPair | Peer::MultiplexedHaproxies => "haproxy",
            Peer::Knative => "knative",
            other => other.name(),
        }
    }

    /// Why it cannot be measured here.
    pub(crate) fn missing(self) -> Option<String> {
        let installed = |name: &str| match find(name) {
            Some(_) => None,
            None => Some(format!("`{name}` is not installed")),
        };
        match self {
            Peer::Direct | Peer::Floor | Peer::Relay | Peer::RelayPair => None,
            Peer::QueueProxy => ours::missing("queue-proxy"),
            Peer::Activator | Peer::Ingress | Peer::IngressBaseline => ours::missing("activator"),
            Peer::Both => ours::missing("queue-proxy").or_else(|| ours::missing("activator")),
            Peer::Local | Peer::Up => ours::missing("zeroscale"),
            Peer::Nginx | Peer::NginxPair | Peer::NginxTuned => installed("nginx"),
            Peer::Haproxy | Peer::HaproxyPair | Peer::HaproxyTuned | Peer::MultiplexedHaproxies => installed("haproxy"),
            Peer::OtherHaproxy | Peer::OtherHaproxyPair => {
                haproxy::program(self).is_none().then(|| "only one `haproxy` is installed".to_owned())
            }
            Peer::Knative => knative::missing(),
            Peer::Hyper => baselines::missing("hyper"),
            Peer::Pingora => baselines::missing("pingora"),
        }
    }

    /// Its version, as it says itself.
    pub(crate) fn version(self) -> String {
        let said = |program: Option<PathBuf>, flag: &str| {
            let output = Command::new(program?).arg(flag).output().ok()?;
            let text = if output.stdout.is_empty() { output.stderr } else { output.stdout };
            Some(String::from_utf8_lossy(&text).lines().next()?.to_owned())
        };
        match self {
            Peer::Nginx | Peer::NginxPair | Peer::NginxTuned => said(find("nginx"), "-v").unwrap_or_default(),
            Peer::Haproxy
            | Peer::HaproxyPair
            | Peer::HaproxyTuned
            | Peer::OtherHaproxy
            | Peer::OtherHaproxyPair
            | Peer::MultiplexedHaproxies => said(haproxy::program(self), "-v").unwrap_or_default(),
            Peer::Knative => knative::version(),
            Peer::Direct
            | Peer::Floor
            | Peer::Relay
            | Peer::RelayPair
            | Peer::QueueProxy
            | Peer::Activator
            | Peer::Both
            | Peer::Ingress
            | Peer::IngressBaseline
            | Peer::Local
            | Peer::Up => env!("CARGO_PKG_VERSION").to_owned(),
            Peer::Hyper | Peer::Pingora => "bench/baselines/Cargo.lock".to_owned(),
        }
    }

    /// Starts it; it takes requests then.
    pub(crate) fn start(self, setup: Setup, folder: &Path) -> anyhow::Result<Running> {
        let running = match self {
            Peer::Direct => Ok(Running { peer: self, address: setup.protocol.app(), processes: Vec::new() }),
            Peer::Floor => own(self, "floor", local(9110), setup.protocol.app(), setup, folder),
            Peer::Relay => own(self, "relay", local(9111), setup.protocol.app(), setup, folder),
            Peer::RelayPair => relay_pair(setup, folder),
            Peer::QueueProxy => ours::queue_proxy(setup, folder),
            Peer::Activator => ours::activator(setup, &ours::revisions(1, 1, setup), true, folder),
            Peer::Both => ours::both(setup, folder),
            Peer::Ingress | Peer::IngressBaseline => ours::ingress(self, setup, folder),
            Peer::Local => ours::all_in_one(setup, folder),
            Peer::Up => ours::up(setup, folder),
            Peer::HaproxyPair | Peer::OtherHaproxyPair | Peer::MultiplexedHaproxies => {
                haproxy::pair(self, setup, folder)
            }
            Peer::NginxTuned | Peer::HaproxyTuned => Err(anyhow::anyhow!("it is its row that starts it")),
            Peer::Nginx => nginx::start(setup, folder),
            Peer::NginxPair => nginx::pair(setup, folder),
            Peer::Haproxy | Peer::OtherHaproxy => haproxy::start(self, setup, folder),
            Peer::Knative => knative::start(setup, folder),
            Peer::Hyper | Peer::Pingora => baselines::start(self, setup, folder),
        };
        running.with_context(|| format!("starting {}", self.name()))
    }
}

/// A peer that runs; ends when it is dropped.
pub(crate) struct Running {
    pub(crate) peer: Peer,
    /// Where it takes requests.
    pub(crate) address: SocketAddr,
    processes: Vec<Process>,
}

impl Running {
    /// Of one program that is to listen there.
    fn of(peer: Peer, setup: Setup, command: &mut Command, address: SocketAddr, folder: &Path) -> anyhow::Result<Self> {
        process::is_free(address)?;
        let name = format!("{}-{}", peer.word(), address.port());
        let mut process = Process::start(&name, command, setup.features.workers.is_none().then_some(PROXY), folder)?;
        process.listens(address)?;
        Ok(Running { peer, address, processes: vec![process] })
    }

    fn in_front_of(mut self, behind: Running) -> Running {
        self.processes.extend(behind.processes);
        self
    }

    /// All its processes.
    pub(crate) fn ids(&self) -> Vec<u32> {
        if matches!(self.peer, Peer::Local | Peer::Up) {
            // Its children are the apps and their idle reapers.
            return self.processes.iter().map(Process::id).collect();
        }
        self.processes.iter().flat_map(Process::family).collect()
    }

    /// Lets its processes exit by themselves, where dropping it would kill them.
    pub(crate) fn stop(self) -> anyhow::Result<()> {
        self.processes.into_iter().try_for_each(Process::interrupt)
    }

    /// What they said last.
    pub(crate) fn said(&self) -> String {
        self.processes.iter().map(Process::said).collect::<Vec<_>>().join(" / ")
    }
}

/// Starts one of this program's own proxies.
fn own(
    peer: Peer,
    kind: &str,
    at: SocketAddr,
    app: SocketAddr,
    setup: Setup,
    folder: &Path,
) -> anyhow::Result<Running> {
    let mut command = Command::new(myself()?);
    command.args([kind, &at.to_string(), &app.to_string()]);
    Running::of(peer, setup, &mut command, at, folder)
}

fn relay_pair(setup: Setup, folder: &Path) -> anyhow::Result<Running> {
    let behind = own(Peer::RelayPair, "relay", local(9113), setup.protocol.app(), setup, folder)?;
    Ok(own(Peer::RelayPair, "relay", local(9112), behind.address, setup, folder)?.in_front_of(behind))
}

/// Both apps, on that address; they end when they are dropped.
pub(crate) fn apps(bind: Ipv4Addr, folder: &Path) -> anyhow::Result<Vec<Process>> {
    let mut apps = Vec::new();
    for (kind, protocol) in [("direct", Protocol::Http1), ("direct-http2", Protocol::Http2)] {
        process::is_free(protocol.app())?;
        let mut command = Command::new(myself()?);
        let listen = SocketAddr::from((bind, protocol.app().port()));
        command.args([kind, &listen.to_string()]);
        let mut app = Process::start(kind, &mut command, Some(process::CLIENTS), folder)?;
        app.listens(protocol.app())?;
        apps.push(app);
    }
    Ok(apps)
}

/// The command of a sidecar, for who starts it himself, and where it will listen.
pub(crate) fn start_command(peer: Peer, setup: Setup) -> anyhow::Result<(Command, SocketAddr)> {
    match peer {
        Peer::Knative => knative::command(setup),
        _ => {
            let address = local(9165);
            Ok((ours::sidecar_command(setup, address)?, address))
        }
    }
}

/// This program.
pub(crate) fn myself() -> anyhow::Result<PathBuf> {
    std::env::current_exe().context("the path of this program")
}
