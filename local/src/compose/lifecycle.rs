//! The life of one pod's container: [`start`](super::start), [`run`](super::run) and [`stop`](super::stop).

use super::api::Error;
use super::claims::{Claim, Claims};
use super::container::{Bystander, Condition, Container};
use super::engine::Engine;
use super::inspect::State;
use super::listing::{Lister, Listing};
use super::stop::Outcome;
use crate::instance::actions::Actions;
use jiff::Timestamp;
use model::revision::RevisionId;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;
use supervisor::container::existing::{self, ContainerRequest, ContainerState};
use tokio::io::AsyncWriteExt;
use tokio::net::unix::pipe;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::{info, warn};

/// How long a start or a stop waits for an engine that restarts.
pub(super) const PATIENCE: Duration = Duration::from_secs(10);
/// How long a start or a stop retries calls that time out. After a crash, Docker listens at once, but responds only
/// when it has dealt with the containers that it finds.
const RECOVERY_TIME: Duration = Duration::from_secs(60);
/// How long a container may take to become ready if it may be upgrading its data, as in its first run.
pub(super) const UPGRADE_TIME: Duration = Duration::from_secs(3600);
/// The wait for the last output of a container that has stopped.
const OUTPUT_TIMEOUT: Duration = Duration::from_millis(500);

/// Returns how long a start or a stop is tried again while it fails with `error`.
pub(super) fn retry_time(error: &Error) -> Duration {
    if matches!(error, Error::TimedOut(_)) { RECOVERY_TIME } else { PATIENCE }
}

/// What the tasks of all projects share.
pub(super) struct Shared {
    pub(super) engine: Engine,
    pub(super) lister: Lister,
    pub(super) claims: Claims,
    /// Of all projects, once a second.
    pub(super) listing: watch::Sender<Listing>,
    /// Those of the manifest that is in force.
    pub(super) bystanders: watch::Receiver<Vec<Bystander>>,
}

pub(super) struct Lifecycle {
    pub(super) shared: Arc<Shared>,
    pub(super) actions: Actions,
    pub(super) claim: Claim,
    pub(super) revision: RevisionId,
    pub(super) named: existing::Container,
    pub(super) start_timeout: Duration,
    pub(super) state: watch::Sender<ContainerState>,
    pub(super) is_paused: watch::Sender<bool>,
    /// Cancelled once the pod has been ready.
    pub(super) ready: CancellationToken,
    /// Cancelled if the pod is replaced because it stays unready.
    pub(super) unhealthy: CancellationToken,
}

/// One run of a container, which we have started or adopted.
pub(super) struct Run {
    pub(super) container: Arc<Container>,
    /// As it was just after the start.
    pub(super) state: State,
    /// What other containers wait for in it.
    pub(super) conditions: Vec<Condition>,
    pub(super) origin: Origin,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Origin {
    /// We have started a container that has run before.
    Woken,
    /// We have started a new container.
    FirstStart,
    /// It was running already.
    Adopted,
    /// It is a job that need not run, because its dependant runs already.
    Skipped,
}

pub(super) async fn run(shared: Arc<Shared>, actions: Actions, request: ContainerRequest) {
    let ContainerRequest {
        revision,
        container,
        start_timeout,
        stop_timeout,
        stdout,
        stderr,
        state,
        is_paused,
        ready,
        unhealthy,
        stop,
    } = request;
    let claim = shared.claims.take(&container.project, &container.service).await;
    let mut lifecycle = Lifecycle {
        shared: shared.clone(),
        actions,
        claim,
        revision,
        named: container,
        start_timeout,
        state,
        is_paused,
        ready,
        unhealthy,
    };
    let run = match lifecycle.start(&stop).await {
        Ok(Some(run)) => run,
        Ok(None) => return,
        Err(error) => {
            let text = format!("cannot start the container of `{}`: {error}", lifecycle.named.service);
            return lifecycle.report(ContainerState::Failed(text));
        }
    };
    let since = if run.origin == Origin::Adopted { Timestamp::now() } else { run.state.started_at };
    let output = copy_output(shared, run.container.clone(), since, run.state.has_terminal, [stdout, stderr]);
    let output = (run.origin != Origin::Skipped).then(|| AbortOnDropHandle::new(tokio::spawn(output)));
    let outcome = match stop.run_until_cancelled(lifecycle.supervise(&run)).await {
        Some(Ok(end)) => {
            lifecycle.report(end);
            Outcome::Stopped
        }
        Some(Err(text)) => {
            lifecycle.report(ContainerState::Failed(text));
            lifecycle.stop(&run, stop_timeout).await
        }
        None => lifecycle.stop(&run, stop_timeout).await,
    };
    if outcome == Outcome::Stopped
        && let Some(output) = output
    {
        let _ = timeout(OUTPUT_TIMEOUT, output).await;
    }
}

impl Lifecycle {
    pub(super) fn engine(&self) -> &Engine {
        &self.shared.engine
    }

    pub(super) fn report(&self, state: ContainerState) {
        self.state.send_replace(state);
    }

    /// Tells `status` and the log what the pod waits for.
    pub(super) fn set_obstacle(&self, obstacle: Option<&str>) {
        if self.actions.pods.set_obstacle(&self.revision, obstacle.map(str::to_owned))
            && let Some(obstacle) = obstacle
        {
            info!(revision = %self.revision, "{obstacle}");
        }
    }
}

impl Drop for Lifecycle {
    fn drop(&mut self) {
        self.set_obstacle(None);
    }
}

/// Copies the container's output into the pod's pipes, until the container stops.
async fn copy_output(
    shared: Arc<Shared>,
    container: Arc<Container>,
    since: Timestamp,
    has_terminal: bool,
    [stdout, stderr]: [OwnedFd; 2],
) -> io::Result<()> {
    let mut stdout = pipe::Sender::from_owned_fd(stdout)?;
    let mut stderr = pipe::Sender::from_owned_fd(stderr)?;
    match shared.engine.logs(&container.id, since, has_terminal).await {
        Ok(mut output) => {
            while let Some((is_stderr, bytes)) = output.next().await {
                let pipe = if is_stderr { &mut stderr } else { &mut stdout };
                pipe.write_all(&bytes).await?;
            }
        }
        Err(error) => warn!(service = container.service, "cannot follow its container's output: {error}"),
    }
    Ok(())
}
