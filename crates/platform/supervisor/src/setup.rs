//! Validates the configuration and starts the platform.

use crate::config::{Check, Config, Links};
use crate::control::Control;
use crate::reconcile::Reconciler;
use crate::{Shared, reaper};
use runtime::platform::Platform;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

const ORDERS_MAX: usize = 256;
const COMMANDS_MAX: usize = 16;

/// Starts the reaper process and the platform's tasks, on the current runtime.
///
/// Cancelling `shutdown` stops all pods (sidecar, TERM, KILL), even those that still serve requests.
/// This process becomes a child subreaper: when its reaper is killed it kills its children outside
/// its own session, so it should have none of its own there.
///
/// # Errors
/// If the reaper cannot be started, or an app is listed twice, has no command or has an invalid readiness path.
pub fn start(mut config: Config, links: Links, shutdown: CancellationToken) -> io::Result<(Platform, Control)> {
    check(&config)?;
    let (commands, queued_commands) = mpsc::channel(COMMANDS_MAX);
    let (orders, queued_orders) = mpsc::channel(ORDERS_MAX);
    let control = Control {
        commands,
        registry: Arc::default(),
        limits: watch::Sender::default(),
        called_for: watch::Sender::default(),
        suspended: watch::Sender::default(),
    };
    let (reaper, reaper_task) = reaper::start(config.reaper.clone())?;
    let apps = std::mem::take(&mut config.apps);
    let shared = Shared { reaper, links, config, crowd: Default::default(), registry: control.registry.clone() };
    let reconciler = Reconciler::new(apps, Arc::new(shared), &control);
    let snapshots = reconciler.snapshots();
    let ended = tokio::spawn(reconciler.run(queued_orders, queued_commands, shutdown, reaper_task));
    Ok((Platform { snapshots, orders, ended }, control))
}

fn check(config: &Config) -> io::Result<()> {
    let mut seen = BTreeSet::new();
    for app in &config.apps {
        let revision = &app.revision;
        let problem = if !seen.insert(revision) {
            "is listed twice"
        } else if app.container.is_none() && app.command.first().is_none_or(|program| program.is_empty()) {
            "has no command"
        } else if !is_path(&app.readiness) {
            "has an invalid readiness path"
        } else {
            continue;
        };
        return Err(io::Error::new(io::ErrorKind::InvalidInput, format!("{revision} {problem}")));
    }
    Ok(())
}

fn is_path(check: &Check) -> bool {
    match check {
        Check::Http { path, .. } => path.starts_with('/') && path.bytes().all(|byte| byte.is_ascii_graphic()),
        _ => true,
    }
}
