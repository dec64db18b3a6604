//! The platform's interface to the reaper: start a process, wait for its exit, stop it.

use super::protocol::{Exit, ProcessId, Spawn};
use super::running::Running;
use super::supervisor::Supervisor;
use crate::config::ReaperCommand;
use model::revision::NO_LIMIT;
use runtime::host_limit::HostLimit;
use rustix::process::{WaitOptions, getpid, set_child_subreaper, wait};
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

const COMMANDS_MAX: usize = 256;

/// A handle to the reaper, which exits once all clones and all processes are dropped.
#[derive(Clone, Debug)]
pub(crate) struct Reaper {
    commands: mpsc::Sender<Command>,
    next: Arc<AtomicU64>,
}

/// What to start, and where its output goes.
#[derive(Debug)]
pub(crate) struct Launch {
    pub(crate) spawn: Spawn,
    pub(crate) stdout: OwnedFd,
    pub(crate) stderr: OwnedFd,
}

/// One process of a pod. Dropping it kills the process and its descendants.
#[derive(Debug)]
pub(crate) struct Process {
    id: ProcessId,
    commands: mpsc::Sender<Command>,
    status: watch::Receiver<Status>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// The process could not be started, with a message for users.
    Failed(Arc<str>),
    /// The process could not be started because of a limit of the host.
    AtLimit(HostLimit),
    Exited(Exit),
}

/// A process's progress. Once set, a field never reverts.
#[derive(Clone, Debug, Default)]
pub(super) struct Status {
    pub(super) pid: Option<u32>,
    pub(super) end: Option<End>,
    /// It has ended by itself, and left descendants behind.
    pub(super) was_outlived: bool,
    /// The process and its descendants are gone.
    pub(super) swept: bool,
}

#[derive(Debug)]
pub(super) enum Command {
    Spawn(ProcessId, Launch, watch::Sender<Status>),
    Stop(ProcessId, Duration),
}

/// Starts the reaper and its supervisor task, which ends once the reaper and all processes are gone.
pub(crate) fn start(command: ReaperCommand) -> io::Result<(Reaper, JoinHandle<()>)> {
    // If the reaper is killed, this process adopts the descendants that called `setsid`.
    set_child_subreaper(Some(getpid()))?;
    if getpid().is_init() {
        tokio::spawn(reap_orphans(signal(SignalKind::child())?));
    }
    let running = Running::start(&command)?;
    let (commands, inbox) = mpsc::channel(COMMANDS_MAX);
    let task = tokio::spawn(Supervisor::new(command, inbox).run(running));
    Ok((Reaper { commands, next: Arc::default() }, task))
}

/// PID 1 inherits every orphan of its namespace, such as those of a container's
/// exec health check. Unreaped, they would stay zombies.
async fn reap_orphans(mut exits: Signal) {
    loop {
        while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
        exits.recv().await;
    }
}

impl Reaper {
    #[cfg(test)]
    pub(crate) fn unconnected() -> Reaper {
        Reaper { commands: mpsc::channel(1).0, next: Arc::default() }
    }

    /// Requests a process. [`Process::ended`] reports a failure to start.
    pub(crate) async fn spawn(&self, launch: Launch) -> Process {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let (status, receiver) = watch::channel(Status::default());
        // If the supervisor is gone, `status` is dropped, which reads as a failed start.
        let _ = self.commands.send(Command::Spawn(id, launch, status)).await;
        Process { id, commands: self.commands.clone(), status: receiver }
    }
}

/// Extra time for the reaper to clean up, beyond its own timeouts.
pub(super) const SLACK: Duration = Duration::from_secs(1);

impl Process {
    pub(crate) fn pid(&self) -> Option<u32> {
        self.status.borrow().pid
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.status.borrow().end.is_some()
    }

    /// It is known once [`Process::stop`] has returned.
    pub(crate) fn was_outlived(&self) -> bool {
        self.status.borrow().was_outlived
    }

    /// Waits for the PID; `None` if the process could not be started.
    pub(crate) fn started(&self) -> impl Future<Output = Option<u32>> + use<> {
        let mut status = self.status.clone();
        async move { status.wait_for(|status| status.pid.is_some()).await.ok()?.pid }
    }

    /// Waits until the main process has exited or failed to start.
    pub(crate) async fn ended(&mut self) -> End {
        let status = self.status.wait_for(|status| status.end.is_some()).await;
        let end = status.ok().and_then(|status| status.end.clone());
        end.unwrap_or_else(|| End::Failed("the connection to the reaper is closed".into()))
    }

    /// Sends the stop signal, then SIGKILL after `grace`, and waits until all descendants are gone.
    pub(crate) async fn stop(&mut self, grace: Duration) {
        let _ = self.commands.send(Command::Stop(self.id, grace)).await;
        let limit = grace.saturating_add(super::SWEEP_LIMIT).saturating_add(SLACK);
        let swept = self.status.wait_for(|status| status.swept);
        let _ = tokio::time::timeout(limit, swept).await;
    }

    /// Like [`Process::stop`], with a grace that lasts until `patience` ends. Returns whether it came to that.
    pub(crate) async fn stop_until(&mut self, patience: impl Future<Output = ()>) -> bool {
        let has_run_out = tokio::select! {
            () = self.stop(NO_LIMIT) => false,
            () = patience => true,
        };
        if has_run_out {
            self.stop(Duration::ZERO).await;
        }
        has_run_out
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if !self.status.borrow().swept {
            let _ = self.commands.try_send(Command::Stop(self.id, Duration::ZERO));
        }
    }
}
