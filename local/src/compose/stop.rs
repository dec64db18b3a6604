//! Stops a pod's container, unless somebody else is using it. One that keeps running is adopted again.

use super::api::Error;
use super::container::Container;
use super::engine::RETRY_PAUSE;
use super::lifecycle::{Lifecycle, PATIENCE, Run, retry_time};
use std::time::Duration;
use supervisor::container::existing::ContainerState;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

/// The exit code after SIGKILL.
const KILLED: i32 = 137;

/// What has become of a container whose pod has ended.
#[derive(PartialEq)]
pub(super) enum Outcome {
    /// Its run is over, by our stop or by itself.
    Stopped,
    /// It has a [reason to stay](super::stay).
    KeptRunning,
    /// The engine's calls have kept failing, so it may still run.
    GaveUp,
}

impl Lifecycle {
    pub(super) async fn stop(&self, run: &Run, grace: Duration) -> Outcome {
        let service = &run.container.service;
        // Whoever has started a completed container again waits for it.
        if matches!(*self.state.borrow(), ContainerState::Completed) {
            return Outcome::Stopped;
        }
        let began = Instant::now();
        loop {
            match self.try_stop(run, grace).await {
                Ok(outcome) => return outcome,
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
                    return Outcome::GaveUp;
                }
            }
        }
    }

    /// Each attempt looks at the container anew, because an engine that was away may have restarted it.
    async fn try_stop(&self, run: &Run, grace: Duration) -> Result<Outcome, Error> {
        let Container { id, service, .. } = &*run.container;
        if let Some(reason) = self.reason_to_stay(run).await? {
            info!(service, "its container keeps running, because {reason}");
            return Ok(Outcome::KeptRunning);
        }
        let began = Instant::now();
        self.engine().stop(id, grace).await?;
        if began.elapsed() >= grace && self.engine().state(id).await.is_ok_and(|state| state.exit_code == KILLED) {
            self.report(ContainerState::Killed);
        }
        Ok(Outcome::Stopped)
    }
}
