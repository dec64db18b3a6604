//! Stops a pod's container, unless somebody else is using it. One that keeps running is adopted again.

use super::api::Error;
use super::container::{Container, Phase};
use super::engine::RETRY_PAUSE;
use super::inspect::State;
use super::lifecycle::{Lifecycle, Origin, PATIENCE, Run, UPGRADE_TIME, retry_time};
use super::listing::Listed;
use std::time::Duration;
use supervisor::container::existing::ContainerState;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

/// How long a dependency stays after somebody else has stopped its dependant, who may be replacing that.
const REPLACEMENT_TIME: Duration = Duration::from_secs(10);

/// The exit code after SIGKILL.
const KILLED: i32 = 137;

impl Lifecycle {
    /// Returns whether the container has stopped.
    pub(super) async fn stop(&self, run: &Run, grace: Duration) -> bool {
        let service = &run.container.service;
        // Whoever has started a completed container again waits for it.
        if matches!(*self.state.borrow(), ContainerState::Completed) {
            return true;
        }
        let began = Instant::now();
        loop {
            match self.try_stop(run, grace).await {
                Ok(has_stopped) => return has_stopped,
                Err(_) if began.elapsed() < PATIENCE => sleep(RETRY_PAUSE).await,
                // Our own exit does not wait for the engine's recovery.
                Err(error) if began.elapsed() < retry_time(&error) && !self.actions.shutdown.is_cancelled() => {
                    info!(service, "trying again to stop its container: {error}");
                }
                Err(error) => {
                    warn!(
                        service,
                        "cannot stop its container: {error}; it is adopted and stopped later if it still runs"
                    );
                    return false;
                }
            }
        }
    }

    /// Each attempt looks at the container anew, because an engine that was away may have restarted it.
    async fn try_stop(&self, run: &Run, grace: Duration) -> Result<bool, Error> {
        let Container { id, service, .. } = &*run.container;
        match self.engine().state(id).await {
            Err(error) if error.is_outage() => return Err(error),
            Ok(state) if !self.actions.is_told_to_stop(&self.revision) => {
                if let Some(reason) = self.reason_to_stay(run, &state).await? {
                    info!(service, "its container keeps running, because {reason}");
                    return Ok(false);
                }
            }
            Ok(_) | Err(_) => {}
        }
        let began = Instant::now();
        self.engine().stop(id, grace).await?;
        if began.elapsed() >= grace && self.engine().state(id).await.is_ok_and(|state| state.exit_code == KILLED) {
            self.report(ContainerState::Killed);
        }
        Ok(true)
    }

    async fn reason_to_stay(&self, run: &Run, state: &State) -> Result<Option<String>, Error> {
        let container = &*run.container;
        let check = container.health.as_ref().map(|check| &check.command[..]).unwrap_or_default();
        let has_failed = matches!(*self.state.borrow(), ContainerState::Failed(_));
        let may_be_upgrading = run.origin != Origin::Woken && !self.ready.is_cancelled() && state.age() < UPGRADE_TIME;
        let is_broken = has_failed || !self.ready.is_cancelled() || self.unhealthy.is_cancelled();
        let reason = match state.phase {
            Phase::Paused => "it is paused",
            Phase::Running if state.started_at != run.state.started_at => "somebody else has restarted it",
            Phase::Running if self.actions.is_superseded(&self.revision) => "this revision no longer wakes it",
            Phase::Running if may_be_upgrading && !has_failed => "it has not been ready yet, and may be upgrading",
            Phase::Running if self.engine().runs_command(&state.execs, check).await => "a command runs in it",
            // Only a broken container is restarted under its dependants. An idle one may become needed while it stops.
            Phase::Running if is_broken && self.is_needed() => return Ok(None),
            Phase::Running => return self.dependant_in_use(run).await,
            _ => return Ok(None),
        };
        Ok(Some(reason.to_owned()))
    }

    fn is_needed(&self) -> bool {
        self.actions.autoscaler.needed_by(&self.revision).is_some() && !self.actions.shutdown.is_cancelled()
    }

    async fn dependant_in_use(&self, run: &Run) -> Result<Option<String>, Error> {
        let container = &*run.container;
        let listing = self.shared.lister.list(self.engine(), &container.project).await?;
        let dependants = listing.dependants(container, &self.shared.bystanders.borrow());
        // On a busy machine, `docker compose up` takes seconds from one start to the next.
        let is_coming_up =
            run.origin == Origin::Adopted && run.state.age() < PATIENCE && !self.actions.shutdown.is_cancelled();
        let is_next = |dependant: &Listed| is_coming_up && dependant.state.started_at < run.state.started_at;
        let user = dependants
            .into_iter()
            .find(|dependant| dependant.is_up() || is_next(dependant) || self.is_being_replaced(dependant));
        Ok(user.map(|user| format!("{} depends on it", user.container.service)))
    }

    fn is_being_replaced(&self, Listed { container, .. }: &Listed) -> bool {
        let ending = self.shared.claims.ending(&container.project, &container.service);
        ending.is_some_and(|ending| ending.at.elapsed() < REPLACEMENT_TIME) && !self.actions.shutdown.is_cancelled()
    }
}
