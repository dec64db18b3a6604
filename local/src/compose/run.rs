//! Follows one run of a container: until it can be used, and until it ends or its address no longer holds.

use super::api::Error;
use super::claims::{Cause, Ending};
use super::container::{Condition, Container, Phase, Restart};
use super::endpoint::Network;
use super::engine::RETRY_PAUSE;
use super::health::{self, Health, Sight};
use super::lifecycle::{Lifecycle, Origin, Run, UPGRADE_TIME};
use super::listing::{Listed, Listing};
use super::start::PAUSED;
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;
use supervisor::container::ContainerCgroup;
use supervisor::container::existing::ContainerState;
use tokio::net::unix::pipe;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

/// The exit codes after SIGINT, SIGKILL and SIGTERM.
const SIGNALLED: [i32; 3] = [130, 137, 143];
/// The longest wait for a worker to open an exposed port, which it need not ever open.
const PORT_WAIT: Duration = Duration::from_secs(30);

impl Lifecycle {
    /// Returns how the run has ended, or why the container cannot serve.
    pub(super) async fn supervise(&self, run: &Run) -> Result<ContainerState, String> {
        if run.origin == Origin::Skipped {
            return Ok(self.stay_completed(run).await);
        }
        let cgroup = ContainerCgroup::find(&run.container.id, run.state.pid);
        let pid = cgroup.as_ref().ok().map(|cgroup| cgroup.pid);
        let code = tokio::select! {
            biased;
            code = self.until_exit(run, pid) => code,
            changed = self.serve(run, cgroup), if !self.named.is_job && run.state.pid > 0 => {
                changed?;
                None
            }
        };
        Ok(match code {
            Some(code) => self.conclude(run, code).await,
            None => ContainerState::Lost,
        })
    }

    /// Returns the exit code, or `None` once we cannot tell that the run goes on. `pid` is its process, if visible.
    ///
    /// An engine that has crashed restarts its containers, at other addresses, before it responds again. So while
    /// the engine is away, only the process itself shows that the address still holds.
    async fn until_exit(&self, run: &Run, pid: Option<u32>) -> Option<i32> {
        let process = pid.and_then(|pid| pidfd_open(Pid::from_raw(pid.cast_signed())?, PidfdFlags::NONBLOCK).ok());
        // It becomes readable when the process ends.
        let process = process.and_then(|process| pipe::Receiver::from_owned_fd_unchecked(process).ok());
        if self.named.is_job {
            self.report(ContainerState::Starting { step: "complete".to_owned(), deadline: Instant::now() });
        }
        loop {
            let error = match self.exit_code(run).await {
                Ok(code) => return code,
                Err(error) => error,
            };
            match &process {
                _ if matches!(error, Error::NotFound(_)) => return None,
                // A job has no address.
                _ if self.named.is_job => sleep(RETRY_PAUSE).await,
                Some(process) => {
                    tokio::select! {
                        _ = process.readable() => return None,
                        () = self.until_engine_responds(run) => {}
                    }
                }
                None => return None,
            }
        }
    }

    /// `None` if another run has begun.
    async fn exit_code(&self, run: &Run) -> Result<Option<i32>, Error> {
        let state = self.engine().state(&run.container.id).await?;
        match state.phase {
            _ if state.started_at != run.state.started_at => Ok(None),
            Phase::Running | Phase::Paused => self.engine().wait(&run.container.id).await.map(Some),
            _ => Ok(Some(state.exit_code)),
        }
    }

    async fn until_engine_responds(&self, run: &Run) {
        sleep(RETRY_PAUSE).await;
        while self.engine().state(&run.container.id).await.is_err_and(|error| error.is_outage()) {
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Reports the container as started once it can be used. Returns when its address no longer holds.
    async fn serve(&self, run: &Run, cgroup: Result<ContainerCgroup, String>) -> Result<(), String> {
        let container = &*run.container;
        let pid = cgroup.as_ref().ok().map(|cgroup| cgroup.pid);
        let Ok(network) = Network::of(self.engine(), &container.id, &run.state, pid.is_some()).await else {
            sleep(RETRY_PAUSE).await;
            return Ok(());
        };
        let endpoint = match self.named.port {
            Some(port) => Some(network.endpoint(port, pid).ok_or_else(|| network.advice(&container.service, port))?),
            None => None,
        };
        let mut deadline = Instant::now() + self.start_timeout;
        if run.origin == Origin::Adopted {
            deadline = deadline.max(Instant::now() + UPGRADE_TIME.saturating_sub(run.state.age()));
        }
        let starting = async {
            let sight = network.ip.map(Sight::Address).or(pid.map(Sight::Process));
            self.until_usable(run, sight, deadline).await;
            self.report(ContainerState::Started { endpoint, cgroup, deadline });
            pending().await
        };
        tokio::select! {
            () = self.follow_listings(run, &network) => Ok(()),
            never = self.note_slow_start(run) => never,
            () = starting => Ok(()),
        }
    }

    /// Postgres and MySQL pass the usual health checks while a temporary server without a port initialises their data.
    async fn until_port_opens(&self, run: &Run, sight: Option<Sight>) {
        let container = &*run.container;
        let wait = self.port_wait(run).saturating_sub(run.state.age());
        if wait.is_zero() {
            return;
        }
        let Some(sight) = sight else {
            // Only the first start initialises the data.
            if run.origin == Origin::FirstStart && container.health.is_some() && self.named.port.is_none() {
                sleep(wait.min(PORT_WAIT)).await;
            }
            return;
        };
        let ports = self.named.port.map_or_else(|| container.exposed.clone(), |port| BTreeSet::from([port]));
        let has_opened = timeout(wait, health::until_a_port_opens(&ports, sight)).await.is_ok();
        if !has_opened && self.named.port.is_none() {
            warn!(service = container.service, "it has opened no exposed port; its dependants no longer wait for one");
            self.shared.claims.note_portless(container);
        }
    }

    /// With a health check, the wait ends when the engine's own first check would be due.
    fn port_wait(&self, run: &Run) -> Duration {
        let container = &*run.container;
        let is_worker = self.named.port.is_none();
        if is_worker && (container.exposed.is_empty() || self.shared.claims.is_portless(container)) {
            return Duration::ZERO;
        }
        let may_initialise = run.origin == Origin::FirstStart && run.conditions.contains(&Condition::Healthy);
        match &container.health {
            Some(check) if may_initialise => check.interval,
            Some(check) => check.interval.min(PORT_WAIT),
            None if is_worker && !run.conditions.is_empty() => PORT_WAIT.min(self.start_timeout / 2),
            None => Duration::ZERO,
        }
    }

    async fn until_usable(&self, run: &Run, sight: Option<Sight>, deadline: Instant) {
        let container = &*run.container;
        let began = Instant::now();
        self.report(ContainerState::Starting { step: "open its port".to_owned(), deadline });
        self.until_port_opens(run, sight).await;
        let Some(check) = &container.health else { return };
        // Compose has put the values of variables into the check's command, so it may hold a password.
        let report = |cause: &str| {
            self.report(ContainerState::Starting { step: format!("pass its health check{cause}"), deadline });
        };
        report("");
        let is_required = run.conditions.contains(&Condition::Healthy);
        let health = Health { engine: self.engine(), container, check, is_required };
        health.until_passed(began, |cause| report(&format!(": {cause}"))).await;
    }

    /// An adopted container has no start timeout that would tell the owner.
    async fn note_slow_start(&self, run: &Run) -> ! {
        let left = self.start_timeout.saturating_sub(run.state.age()).max(RETRY_PAUSE);
        if run.origin == Origin::Adopted && timeout(left, self.ready.cancelled()).await.is_err() {
            self.set_obstacle(Some(
                "its container is not ready after the start timeout; it keeps running, because it may be upgrading",
            ));
            self.ready.cancelled().await;
            self.set_obstacle(None);
        }
        pending().await
    }

    /// Reports pauses, and returns once the container has been restarted or has lost its address.
    async fn follow_listings(&self, run: &Run, network: &Network) {
        let began = Instant::now();
        let mut listings = self.shared.listing.subscribe();
        while listings.changed().await.is_ok() {
            let listing = listings.borrow_and_update().clone();
            let Some(own) = listing.find(&run.container.id).filter(|own| listing.at > began && own.is_up()) else {
                continue;
            };
            let is_paused = own.state.phase == Phase::Paused;
            if self.is_paused.send_replace(is_paused) != is_paused {
                self.set_obstacle(is_paused.then_some(PAUSED));
            }
            if own.state.started_at != run.state.started_at || self.has_lost_address(&listing, network).await {
                return info!(
                    service = run.container.service,
                    "its container has been restarted or has another address"
                );
            }
        }
    }

    async fn has_lost_address(&self, listing: &Listing, network: &Network) -> bool {
        let Some(ip) = network.ip.filter(|ip| !ip.is_loopback()) else { return false };
        let state = match listing.find(&network.holder) {
            Some(holder) => Ok(holder.state.clone()),
            None => self.engine().state(&network.holder).await,
        };
        match state {
            Ok(state) => !state.addresses.values().any(|address| address.ip == ip),
            Err(error) => matches!(error, Error::NotFound(_)),
        }
    }

    /// What an exit that we did not ask for means for the pod.
    async fn conclude(&self, run: &Run, code: i32) -> ContainerState {
        let Container { project, service, id, restart, .. } = &*run.container;
        let is_worker = self.named.port.is_none();
        if code == 0 && self.named.is_job {
            info!(service, "its container has completed");
            return self.stay_completed(run).await;
        }
        let state = self.engine().state(id).await;
        // An engine that shuts down closes its socket first, and then stops its containers.
        if is_worker && state.as_ref().is_err_and(Error::is_outage) {
            info!(service, code, "its container has stopped with the engine");
            return ContainerState::Lost;
        }
        let state = state.ok();
        let is_signalled = SIGNALLED.contains(&code) && !state.as_ref().is_some_and(|state| state.was_out_of_memory);
        let is_running_again = state.is_some_and(|state| state.phase.is_up());
        // A worker's exit with 0 is the end of its work, or an orderly stop.
        let may_be_done = code == 0 && is_worker && *restart != Restart::Always;
        if may_be_done && !self.engine().was_told_to_stop(id, run.state.started_at).await {
            info!(service, "its container has completed");
            return self.stay_completed(run).await;
        }
        let is_stop = code == 0 || is_signalled;
        let is_left_down = *restart != Restart::Never && !is_running_again;
        let cause = if is_stop || is_left_down { Cause::Stopped } else { Cause::Unclear(run.state.started_at) };
        self.shared.claims.set_ending(project, service, Some(Ending { id: id.clone(), at: Instant::now(), cause }));
        if cause != Cause::Stopped || is_running_again || !self.ready.is_cancelled() && !is_signalled {
            return ContainerState::Exited(code);
        }
        info!(service, code, "its container has stopped, and not at zeroscale's request");
        // A server then sleeps, as after an exit of its own.
        if is_worker || !self.ready.is_cancelled() { ContainerState::Lost } else { ContainerState::Exited(0) }
    }

    /// Keeps the pod ready, so that the container is not run again. Returns once it must be looked at anew.
    async fn stay_completed(&self, run: &Run) -> ContainerState {
        self.report(ContainerState::Completed);
        let Container { project, service, id, .. } = &*run.container;
        let ended = Instant::now();
        loop {
            sleep(RETRY_PAUSE).await;
            let listing = self.shared.listing.borrow();
            if listing.at <= ended {
                continue;
            }
            let Some(current) = listing.current(project, service) else { continue };
            let is_awaited = self.shared.claims.is_job_awaited(project, service);
            let starts_anew =
                |other: &Listed| other.has_stopped_since_start_of(current) && (is_awaited || other.is_up());
            let is_due = match self.named.is_job {
                true => !current.state.has_succeeded() && is_awaited,
                false => current.container.id != *id || listing.all.iter().any(starts_anew),
            };
            if is_due || current.is_up() {
                return ContainerState::Lost;
            }
        }
    }
}
