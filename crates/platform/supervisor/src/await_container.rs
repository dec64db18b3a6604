//! Waits for a pod's existing container to start and pass its health check, or for its job to complete. Then
//! follows its pauses.

use crate::container::existing::{ContainerState, Endpoint};
use crate::describe;
use crate::drain::{self, Desired};
use crate::launch::Launched;
use crate::obstacle::Obstacle;
use crate::pod::{Failure, PodEvent, PodTask, RunEnd, Serving};
use crate::workload::Workload;
use model::service::StartFailureKind;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// Returns where the app serves, or `None` for a worker. A command has nothing to wait for.
pub(super) async fn endpoint(pod: &PodTask, launched: &mut Launched) -> Result<Option<Endpoint>, RunEnd> {
    let Workload::Container(container) = &mut launched.process else {
        let is_published = launched.process.is_run_command();
        return Ok(launched.port.as_ref().map(|port| Endpoint { address: port.address(), is_published, owner: None }));
    };
    let is_job = pod.app.container.as_ref().is_some_and(|container| container.is_job);
    let mut desired = pod.desired.clone();
    let obstacle = Obstacle::of(pod);
    loop {
        let state = container.state.borrow_and_update().clone();
        let (step, deadline) = match state {
            ContainerState::Waiting => (String::new(), None),
            ContainerState::Starting { step, deadline } => (step, Some(deadline)),
            ContainerState::Started { endpoint, cgroup, deadline } => {
                let _ = launched.container.set(cgroup);
                launched.deadline = deadline;
                return Ok(endpoint);
            }
            ContainerState::Completed => return Ok(None),
            _ => return Err(RunEnd::Ended(container.ended().await)),
        };
        match deadline {
            Some(_) => obstacle.set(format!("its container has yet to {step}")),
            None => obstacle.clear(),
        }
        // A migration that is cut short may leave its database half changed.
        let is_migrating = is_job && deadline.is_some();
        let stopped = async {
            if is_migrating {
                let _ = desired.wait_for(|desired| *desired == Desired::StopNow).await;
            } else {
                drain::stop_requested(&mut desired).await;
            }
        };
        tokio::select! {
            biased;
            changed = container.state.changed() => if changed.is_err() {
                return Err(RunEnd::Ended(container.ended().await));
            },
            () = stopped => return Err(RunEnd::Stop),
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() && !is_job => {
                return Err(timed_out(pod, launched, &step));
            }
        }
    }
}

fn timed_out(pod: &PodTask, launched: &Launched, step: &str) -> RunEnd {
    let limit = pod.app.start_timeout;
    let hint = describe::timeout_hint(&pod.app);
    let text = format!("after {limit:?}, `{}` has yet to {step}{hint}{}", launched.command, launched.output_suffix());
    RunEnd::Failed(Failure::new(StartFailureKind::StartTimeout, text))
}

/// Makes a ready pod unready while its container is paused, so that new requests are held.
pub(super) async fn follow_pauses(pod: &PodTask, is_paused: Option<watch::Receiver<bool>>, serving: Serving) -> ! {
    if let Some(mut is_paused) = is_paused {
        while is_paused.wait_for(|is_paused| *is_paused).await.is_ok() {
            pod.report(PodEvent::Unready).await;
            if is_paused.wait_for(|is_paused| !is_paused).await.is_ok() {
                pod.report(PodEvent::Ready(serving.clone())).await;
            }
        }
    }
    std::future::pending().await
}
