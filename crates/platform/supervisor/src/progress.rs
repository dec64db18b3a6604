//! How far a server's start has come, in words: while it waits, and at its timeout.

use crate::config::{App, Check};
use crate::inspect::Tree;
use crate::launch::Launched;
use crate::obstacle::{Obstacle, SHOWN_AFTER};
use crate::pod::{Failure, PodTask};
use crate::probe::Miss;
use crate::{describe, listeners};
use model::service::StartFailureKind;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use tokio::time::sleep;

#[derive(Debug, Default)]
pub(super) struct Progress {
    /// Known once the process has been started.
    pub(super) pid: Option<u32>,
    /// The startup probe has passed.
    pub(super) has_started: bool,
    pub(super) passed: bool,
    pub(super) miss: Option<Miss>,
}

/// Keeps the pod's [`Obstacle`] up to date, until it is dropped. `port` is the one that is probed.
pub(super) async fn show(pod: &PodTask, port: u16, progress: &Mutex<Progress>) -> ! {
    let obstacle = Obstacle::of(pod);
    loop {
        sleep(SHOWN_AFTER).await;
        let pid = progress.lock().pid;
        let listeners = if pod.app.is_in_container() { BTreeSet::new() } else { listeners::of_process(pid).await };
        let text = progress.lock().waits_for(&pod.app, port, listeners);
        obstacle.set(text);
    }
}

impl Progress {
    /// It calls nothing a fault, because a 503 or a closed port is normal while an app loads.
    fn waits_for(&self, app: &App, port: u16, mut listeners: BTreeSet<SocketAddr>) -> String {
        if self.passed {
            return "its sidecar has yet to start".to_owned();
        }
        if self.is_unopened(app) {
            return format!("it has yet to open port {port}{}", describe::other_port_hint(app, port, &listeners));
        }
        // An app that responds on its container's port is probed there.
        let opened = app.container_port.filter(|own| listeners.iter().any(|address| address.port() == *own));
        let port = if listeners.iter().any(|address| address.port() == port) { port } else { opened.unwrap_or(port) };
        let mut text = format!("it has yet to {}", describe::check(self.check(app), port));
        if let Some(miss) = &self.miss {
            text += &format!(": {miss}");
        }
        listeners.retain(|address| address.port() != port);
        if !listeners.is_empty() {
            text += &format!("; it also listens on {}", describe::addresses(&listeners));
        }
        text
    }

    pub(super) fn timeout_failure(&self, pod: &PodTask, launched: &Launched, port: u16) -> Failure {
        let app = &pod.app;
        let limit = app.start_timeout;
        let command = &launched.command;
        let text = match &self.miss {
            _ if self.passed => format!("the sidecar of pod {} did not start within {limit:?}", pod.name),
            None => format!("`{command}` did not respond on port {port} within {limit:?}"),
            Some(miss) => {
                format!("`{command}` did not {} within {limit:?}: {miss}", describe::check(self.check(app), port))
            }
        };
        let hint = match !self.passed && self.is_unopened(app) {
            true => describe::port_hint(app, port, &Tree::of(launched.process.pid()).listeners()),
            false => describe::timeout_hint(app),
        };
        Failure::new(StartFailureKind::StartTimeout, text + &hint + &launched.output_suffix())
    }

    /// The probe that has to pass next.
    fn check<'a>(&self, app: &'a App) -> &'a Check {
        match &app.startup {
            Some(startup) if !self.has_started => &startup.check,
            _ => &app.readiness,
        }
    }

    fn is_unopened(&self, app: &App) -> bool {
        match self.miss {
            Some(Miss::Refused) => true,
            Some(Miss::Closed) => app.container.is_some(),
            _ => false,
        }
    }
}
