//! The process platform: runs pods as local child processes.
//!
//! One reconciler task owns the state and publishes snapshots, and each pod has a task for its
//! lifecycle. A [`guard`] process is the pods' parent and kills them if `zeroscale` dies. The
//! caller starts a sidecar for each [`SeatRequest`].

mod backoff;
mod config;
mod control;
mod drain;
mod expand;
pub mod guard;
mod health;
mod inspect;
mod launch;
mod names;
mod output;
mod pause;
mod pod;
mod port;
mod readiness;
mod reconcile;
mod revision;
mod words;

pub use backoff::Backoff;
pub use config::{Config, Extras, GuardCommand, Links, Options, Probing, Readiness, Seat, SeatRequest, Service};
pub use control::{Control, PodProcess};
pub use output::{Line, Output, Sink, Stream};

use crate::Platform;
use control::Registry;
use guard::Guard;
use parking_lot::Mutex;
use readiness::Crowd;
use reconcile::Reconciler;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// Most pods at a time, whatever [`Config::max_pods`] says: a slip in a number
/// must not take the machine down.
pub const HARD_MAX_PODS: u32 = 4096;

/// Orders that may wait.
const ORDERS: usize = 256;
/// Commands of a [`Control`] that may wait.
const COMMANDS: usize = 16;

/// What all pods share.
struct Shared {
    guard: Guard,
    links: Links,
    backoff: Backoff,
    probing: Probing,
    options: Options,
    output: Output,
    seat_timeout: Duration,
    soft_nofile: Option<u64>,
    crowd: Crowd,
    registry: Arc<Mutex<Registry>>,
}

/// Starts the guard process and the platform's tasks, on the current runtime.
///
/// When `shutdown` is cancelled, all pods are stopped (sidecar, TERM, KILL),
/// whatever `links.holding` says; [`Platform::ended`] tells when they are gone.
/// This process becomes a child subreaper: when its guard is killed it kills
/// its children outside its own session, so it should have none of its own there.
///
/// # Errors
/// When the guard cannot be started, or the configuration is of no use: no
/// command, a revision twice, or an invalid readiness path.
///
/// # Panics
/// Outside a tokio runtime with I/O and time.
pub fn start(config: Config, links: Links, shutdown: CancellationToken) -> io::Result<Platform> {
    start_with(config, Options::default(), links, shutdown)
}

/// Like [`start`], with options.
///
/// # Errors
/// As for [`start`].
pub fn start_with(config: Config, options: Options, links: Links, shutdown: CancellationToken) -> io::Result<Platform> {
    start_controlled(config, options, links, shutdown).map(|(platform, _)| platform)
}

/// Like [`start_with`], and also returns a handle that changes the running platform.
///
/// # Errors
/// As for [`start`].
pub fn start_controlled(
    config: Config,
    options: Options,
    links: Links,
    shutdown: CancellationToken,
) -> io::Result<(Platform, Control)> {
    check(&config)?;
    let (commands, asked) = mpsc::channel(COMMANDS);
    let control = Control { commands, registry: Arc::default() };
    let (guard, guard_task) = guard::start(config.guard.clone())?;
    let shared = Shared {
        guard,
        links,
        backoff: config.backoff,
        probing: config.probing,
        options,
        output: config.output.clone(),
        seat_timeout: config.seat_timeout,
        soft_nofile: config.guard.soft_nofile,
        crowd: Crowd::default(),
        registry: control.registry.clone(),
    };
    let (orders, inbox) = mpsc::channel(ORDERS);
    let reconciler = Reconciler::new(config, Arc::new(shared));
    let world = reconciler.world();
    let ended = tokio::spawn(reconciler.run(inbox, asked, shutdown, guard_task));
    Ok((Platform { world, orders, ended }, control))
}

fn check(config: &Config) -> io::Result<()> {
    let mut seen = BTreeSet::new();
    for service in &config.services {
        let revision = &service.revision;
        let fault = if !seen.insert(revision) {
            "is listed twice"
        } else if service.command.first().is_none_or(|program| program.is_empty()) {
            "has no command"
        } else if !is_path(&service.readiness) {
            "has an invalid readiness path"
        } else {
            continue;
        };
        return Err(io::Error::new(io::ErrorKind::InvalidInput, format!("{revision} {fault}")));
    }
    Ok(())
}

fn is_path(readiness: &Readiness) -> bool {
    match readiness {
        Readiness::Tcp => true,
        Readiness::Http(path) => path.starts_with('/') && path.bytes().all(|byte| byte.is_ascii_graphic()),
    }
}
