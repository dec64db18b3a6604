//! Waits for a pod's existing container to start and pass its health check, or for its job to complete.

use crate::container::existing::{ContainerState, Endpoint};
use crate::drain::{self, Desired};
use crate::launch::Launched;
use crate::pod::{Failure, PodTask, RunEnd};
use crate::workload::Workload;
use model::world::TroubleKind;
use tokio::time::sleep_until;

/// Returns where the app serves, or `None` for a worker. A command has nothing to wait for.
pub(super) async fn endpoint(pod: &PodTask, launched: &mut Launched) -> Result<Option<Endpoint>, RunEnd> {
    let Workload::Container(container) = &mut launched.process else {
        let is_published = launched.process.is_run_command();
        return Ok(launched.port.as_ref().map(|port| Endpoint { address: port.address(), is_published }));
    };
    let is_job = pod.app.container.as_ref().is_some_and(|container| container.is_job);
    let mut state = container.state.clone();
    let mut desired = pod.desired.clone();
    let stopped = async {
        // A migration that is cut short may leave its database half changed.
        if is_job {
            let _ = desired.wait_for(|desired| *desired == Desired::StopNow).await;
        } else {
            drain::stop_requested(&mut desired).await;
        }
    };
    let has_started = async {
        let is_past_start = |state: &ContainerState| !matches!(state, ContainerState::Starting(_));
        state.wait_for(is_past_start).await.is_ok()
    };
    tokio::select! {
        biased;
        end = container.ended() => return Err(RunEnd::Ended(end)),
        () = stopped => return Err(RunEnd::Stop),
        true = has_started => {}
        () = sleep_until(launched.since + pod.app.start_timeout), if !is_job => {}
    }
    let current = container.state.borrow().clone();
    match current {
        ContainerState::Started { endpoint, cgroup } => {
            let _ = launched.container.set(cgroup);
            Ok(endpoint)
        }
        ContainerState::Completed => Ok(None),
        ContainerState::Starting(step) => {
            let limit = pod.app.start_timeout;
            let text = format!("after {limit:?}, `{}` has yet to {step}{}", launched.command, launched.output_suffix());
            Err(RunEnd::Failed(Failure { kind: TroubleKind::StartTimeout, text }))
        }
        ContainerState::Exited(_) | ContainerState::Failed(_) => Err(RunEnd::Ended(container.ended().await)),
    }
}
