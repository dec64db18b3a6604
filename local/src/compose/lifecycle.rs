//! Starts or adopts one pod's container, reports its state and its output, and stops it.

use super::claims::Claim;
use super::container::{Condition, Container};
use super::endpoint::Network;
use super::engine::{Engine, Error, Listed, RETRY_PAUSE};
use super::health::Health;
use super::listing::{Listing, Shared};
use bollard::container::LogOutput;
use bollard::models::{ContainerInspectResponse, ContainerStateStatusEnum};
use futures::StreamExt;
use std::convert::Infallible;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;
use supervisor::container::ContainerCgroup;
use supervisor::container::existing;
use supervisor::container::existing::{ContainerRequest, ContainerState};
use tokio::io::AsyncWriteExt;
use tokio::net::unix::pipe;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::{info, warn};

/// How long a start or a stop waits for an engine that restarts, or a start for a container that is recreated.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long a container that somebody else has stopped is left alone. They may be about to remove or replace it.
const RESTART_PAUSE: Duration = Duration::from_secs(2);
/// The wait for the last output of a container that has stopped.
const OUTPUT_TIMEOUT: Duration = Duration::from_millis(500);
/// The exit codes after SIGINT, SIGKILL and SIGTERM.
const SIGNALLED: [i32; 3] = [130, 137, 143];

struct Lifecycle {
    shared: Arc<Shared>,
    claim: Claim,
    named: existing::Container,
    state: watch::Sender<ContainerState>,
}

/// A container that has been started or adopted.
struct Started {
    container: Arc<Container>,
    /// What other containers wait for in it.
    conditions: Vec<Condition>,
}

pub(super) async fn run(shared: Arc<Shared>, request: ContainerRequest) {
    let ContainerRequest { container: named, stop_timeout, stdout, stderr, state, stop } = request;
    let claim = shared.claims.take(&named.project, &named.service).await;
    let mut lifecycle = Lifecycle { shared: shared.clone(), claim, named, state };
    let since = jiff::Timestamp::now();
    let started = match lifecycle.start(&stop).await {
        Ok(Some(started)) => started,
        Ok(None) => return,
        Err(error) => {
            let text = format!("cannot start the container of `{}`: {error}", lifecycle.named.service);
            return lifecycle.report(ContainerState::Failed(text));
        }
    };
    let container = started.container.clone();
    let output = tokio::spawn(async move { copy_output(&shared.engine, &container, since, stdout, stderr).await });
    let output = AbortOnDropHandle::new(output);
    match stop.run_until_cancelled(lifecycle.supervise(&started)).await {
        Some(Ok(code)) => lifecycle.report(ContainerState::Exited(code)),
        Some(Err(text)) => {
            lifecycle.report(ContainerState::Failed(text));
            lifecycle.stop(&started.container, stop_timeout).await;
        }
        None => lifecycle.stop(&started.container, stop_timeout).await,
    }
    let _ = timeout(OUTPUT_TIMEOUT, output).await;
}

impl Lifecycle {
    fn engine(&self) -> &Engine {
        &self.shared.engine
    }

    fn report(&self, state: ContainerState) {
        self.state.send_replace(state);
    }

    /// `None` if the pod stops first. No call is abandoned, because the engine would carry it out all the same.
    async fn start(&self, stop: &CancellationToken) -> Result<Option<Started>, Error> {
        let deadline = Instant::now() + PATIENCE;
        while !stop.is_cancelled() {
            match self.try_start().await {
                Ok(Some(started)) => return Ok(Some(started)),
                Ok(None) => {}
                Err(error @ (Error::NotFound(_) | Error::Unavailable(_))) if Instant::now() < deadline => {
                    self.report(ContainerState::Starting(format!("start: {error}")));
                }
                Err(error) => return Err(error),
            }
            sleep(RETRY_PAUSE).await;
        }
        Ok(None)
    }

    /// `None` while the container is left alone.
    async fn try_start(&self) -> Result<Option<Started>, Error> {
        let existing::Container { project, service, is_job, .. } = &self.named;
        let listing = Listing::read(self.engine(), std::slice::from_ref(project)).await?;
        let Some(Listed { container, is_running }) = listing.current(project, service).cloned() else {
            return Err(Error::NotFound("it has been removed; run `docker compose create`".to_owned()));
        };
        let stopped_by_other = self.claim.0.stopped_by_other.as_ref();
        if !is_running && stopped_by_other.is_some_and(|(id, at)| *id == container.id && at.elapsed() < RESTART_PAUSE) {
            return Ok(None);
        }
        let condition = |other: &Listed| other.container.condition_on(&container);
        // An app that is adopted has had its migration.
        let has_served = *is_job
            && listing.all.iter().any(|other| other.is_running && condition(other) == Some(Condition::Completed))
            && has_succeeded(&self.engine().inspect(&container.id).await?);
        if !is_running && !has_served {
            self.engine().start(&container.id).await?;
        }
        let conditions = listing.all.iter().filter_map(condition).collect();
        Ok(Some(Started { container, conditions }))
    }

    /// Returns the container's exit code, or why it cannot serve.
    async fn supervise(&mut self, started: &Started) -> Result<i32, String> {
        let container = &started.container;
        let code = tokio::select! {
            code = self.engine().wait(&container.id) => code,
            Err(text) = self.start_up(started), if !self.named.is_job => return Err(text),
        };
        let is_worker = self.named.port.is_none();
        if code == 0 && (self.named.is_job || is_worker && !container.always_restarts) {
            info!(service = container.service, "its container has completed");
            self.shared.finished.lock().insert(container.id.clone(), Instant::now());
            self.report(ContainerState::Completed);
            self.until_replaced(container).await;
            return Ok(0);
        }
        let had_started = matches!(*self.state.borrow(), ContainerState::Started { .. });
        if had_started && (code == 0 || SIGNALLED.contains(&code) && !self.was_out_of_memory(container).await) {
            info!(service = container.service, code, "its container has stopped, and not at zeroscale's request");
            self.claim.0.stopped_by_other = Some((container.id.clone(), Instant::now()));
            // A server then stays down until the next request, as after an exit of its own.
            return Ok(if is_worker { code } else { 0 });
        }
        Ok(code)
    }

    /// Reports the container as started once it is healthy. Returns only an error.
    async fn start_up(&self, started: &Started) -> Result<Infallible, String> {
        let container = &*started.container;
        let (pid, network) = loop {
            match self.locate(container).await {
                Ok(Some(located)) => break located,
                Ok(None) => {}
                Err(error) => self.report(ContainerState::Starting(format!("start: {error}"))),
            }
            sleep(RETRY_PAUSE).await;
        };
        let endpoint = self.named.port.map(|port| network.endpoint(port).ok_or_else(|| unreachable(container, port)));
        let endpoint = endpoint.transpose()?;
        if let Some(check) = &container.health {
            // Compose has put the values of variables into the check's command, so it may hold a password.
            let step = "pass its health check".to_owned();
            self.report(ContainerState::Starting(step.clone()));
            let is_required = started.conditions.contains(&Condition::Healthy);
            let health = Health { engine: self.engine(), container, check, ip: network.ip, is_required };
            health.until_passed(|cause| self.report(ContainerState::Starting(format!("{step}: {cause}")))).await;
        }
        self.report(ContainerState::Started { endpoint, cgroup: ContainerCgroup::find(&container.id, pid) });
        std::future::pending().await
    }

    /// The PID and the network of a container that runs. `None` while the engine restarts it.
    async fn locate(&self, container: &Container) -> Result<Option<(u32, Network)>, Error> {
        let inspected = self.engine().inspect(&container.id).await?;
        let pid = inspected.state.as_ref().and_then(|state| u32::try_from(state.pid?).ok());
        match pid {
            None | Some(0) => Ok(None),
            Some(pid) => Ok(Some((pid, Network::of(self.engine(), &inspected).await?))),
        }
    }

    async fn was_out_of_memory(&self, container: &Container) -> bool {
        let state = self.engine().inspect(&container.id).await.ok().and_then(|inspected| inspected.state);
        state.is_some_and(|state| state.oom_killed == Some(true))
    }

    /// Waits until a completed container is recreated, or until somebody starts a worker's again.
    async fn until_replaced(&self, container: &Container) {
        let ended = Instant::now();
        let is_replaced = |listing: &Listing| {
            let current = listing.current(&container.project, &container.service);
            let has_changed = |it: &Listed| it.container.id != container.id || it.is_running && !self.named.is_job;
            listing.at > ended && current.is_some_and(has_changed)
        };
        let _ = self.shared.listing.subscribe().wait_for(is_replaced).await;
    }

    async fn stop(&self, container: &Container, grace: Duration) {
        // Whoever has started a completed container again waits for it.
        if matches!(*self.state.borrow(), ContainerState::Completed) {
            return;
        }
        let deadline = Instant::now() + PATIENCE;
        while let Err(error) = self.engine().stop(&container.id, grace).await {
            if Instant::now() >= deadline {
                let outlook = "it is adopted and stopped later if it still runs";
                return warn!(service = container.service, "cannot stop its container: {error}; {outlook}");
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

fn has_succeeded(inspected: &ContainerInspectResponse) -> bool {
    let state = inspected.state.as_ref();
    state.is_some_and(|state| state.status == Some(ContainerStateStatusEnum::EXITED) && state.exit_code == Some(0))
}

fn unreachable(container: &Container, port: u16) -> String {
    format!(
        "this machine cannot reach the address of `{}`, as with a rootless engine; \
         publish its port with `ports: [\"127.0.0.1::{port}\"]`",
        container.service
    )
}

/// Copies the container's output into the pod's pipes, until the container stops.
async fn copy_output(
    engine: &Engine,
    container: &Container,
    since: jiff::Timestamp,
    stdout: OwnedFd,
    stderr: OwnedFd,
) -> io::Result<()> {
    let mut stdout = pipe::Sender::from_owned_fd(stdout)?;
    let mut stderr = pipe::Sender::from_owned_fd(stderr)?;
    let mut logs = std::pin::pin!(engine.logs(&container.id, since));
    while let Some(output) = logs.next().await {
        match output {
            Ok(LogOutput::StdErr { message }) => stderr.write_all(&message).await?,
            Ok(output) => stdout.write_all(output.as_ref()).await?,
            Err(error) => {
                warn!(service = container.service, "cannot follow its container's output: {error}");
                break;
            }
        }
    }
    Ok(())
}
