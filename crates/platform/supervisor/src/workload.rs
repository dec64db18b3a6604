//! What runs a pod's app: a command under the reaper, or a container that exists already.

use crate::container::existing::Handle;
use crate::container::run::Run;
use crate::reaper::{End, Process};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

/// How long a stop waits for the search for a container.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(3);

/// Ends when a process that is stopping must be killed.
pub(super) type Patience<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

/// Dropping it stops the app.
pub(super) enum Workload {
    Command {
        process: Process,
        run: Arc<Run>,
        /// Looks for a container that the command runs.
        search: AbortOnDropHandle<()>,
    },
    Container(Handle),
}

impl Workload {
    /// `None` for a container, and for a command that has not started.
    pub(super) fn pid(&self) -> Option<u32> {
        match self {
            Workload::Command { process, .. } => process.pid(),
            Workload::Container(_) => None,
        }
    }

    /// Waits for a command to start, and returns [`Workload::pid`]. If the start fails, only
    /// [`Workload::ended`] returns.
    pub(super) fn started(&self) -> impl Future<Output = Option<u32>> + use<> {
        let started = match self {
            Workload::Command { process, .. } => Some(process.started()),
            Workload::Container(_) => None,
        };
        async move {
            match started?.await {
                Some(pid) => Some(pid),
                None => std::future::pending().await,
            }
        }
    }

    /// Whether it is a command such as `docker run`.
    pub(super) fn is_run_command(&self) -> bool {
        matches!(self, Workload::Command { run, .. } if run.is_command())
    }

    /// Waits until a container of the command turns out to be published to other machines, and returns where.
    pub(super) fn published(&self) -> impl Future<Output = SocketAddr> + use<> {
        let run = if let Workload::Command { run, .. } = self { Some(run.clone()) } else { None };
        async move {
            let Some(run) = run else { return std::future::pending().await };
            *run.published.wait().await
        }
    }

    /// Returns a function to call when the pod becomes ready.
    pub(super) fn on_ready(&self) -> Box<dyn Fn() + Send + Sync> {
        match self {
            Workload::Command { run, .. } => {
                let run = run.clone();
                Box::new(move || run.mark_ready())
            }
            Workload::Container(container) => {
                let ready = container.ready.clone();
                Box::new(move || ready.cancel())
            }
        }
    }

    /// The token to cancel when a container's pod is replaced because it stays unready.
    pub(super) fn unhealthy_token(&self) -> Option<CancellationToken> {
        match self {
            Workload::Command { .. } => None,
            Workload::Container(container) => Some(container.unhealthy.clone()),
        }
    }

    /// Whether a container is paused.
    pub(super) fn pauses(&self) -> Option<watch::Receiver<bool>> {
        match self {
            Workload::Command { .. } => None,
            Workload::Container(container) => Some(container.is_paused.clone()),
        }
    }

    /// The token that [`Workload::ended`] cancels for a container.
    pub(super) fn exit_token(&self) -> Option<CancellationToken> {
        match self {
            Workload::Command { .. } => None,
            Workload::Container(container) => Some(container.exited.clone()),
        }
    }

    /// Waits until the app has exited or failed to start.
    pub(super) async fn ended(&mut self) -> End {
        match self {
            Workload::Command { process, .. } => process.ended().await,
            Workload::Container(container) => container.ended().await,
        }
    }

    /// Whether a command has ended by itself and left processes behind. Call it after [`Workload::stop`].
    pub(super) fn was_outlived(&self) -> bool {
        matches!(self, Workload::Command { process, .. } if process.was_outlived())
    }

    /// Waits until the app is gone. A command is killed after `grace`, and a container after its stop timeout.
    /// Returns whether it came to that.
    pub(super) async fn stop(&mut self, grace: Duration) -> bool {
        self.stop_or_wait(grace, None).await
    }

    /// Like [`Workload::stop`], but `patience` replaces the grace of a command that runs no container.
    pub(super) async fn stop_or_wait(&mut self, grace: Duration, patience: Option<Patience<'_>>) -> bool {
        match self {
            Workload::Command { process, run, search } => {
                // A pod may stop so soon after its start that its container has not been found yet.
                if run.may_be_found(process) && !search.is_finished() {
                    let _ = timeout(SEARCH_TIMEOUT, &mut *search).await;
                }
                search.abort();
                let was_running = !process.has_ended();
                if let Some(patience) = patience.filter(|_| !run.has_container()) {
                    return process.stop_until(patience).await && was_running;
                }
                let began = Instant::now();
                run.stop(process, grace).await;
                was_running && !grace.is_zero() && began.elapsed() >= grace
            }
            Workload::Container(container) => container.stop().await,
        }
    }
}
