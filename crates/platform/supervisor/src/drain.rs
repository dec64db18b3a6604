//! Stops a pod: waits for its requests to finish, closes its sidecar, then sends the stop signal and
//! SIGKILL.

use crate::config::{App, RunningSidecar};
use crate::launch::Launched;
use crate::pod::PodTask;
use crate::workload::Patience;
use model::service::{Holding, ServiceSpec};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::warn;

/// Time for the activator to send the requests for which it has already chosen a terminating pod.
const DISPATCH_TIME: Duration = Duration::from_millis(250);

/// How long the sidecar of a process that has ended stays open at most.
const HAND_BACK_TIME: Duration = Duration::from_secs(1);

/// How long a process without a stop timeout may take after its stop signal, if something waits for it. systemd gives
/// as much.
const AWAITED_STOP: Duration = Duration::from_secs(90);

/// The state that the reconciler wants for a pod. It only advances, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Desired {
    Run,
    /// Stop once no proxy holds the pod, which is terminating since this snapshot version.
    Drain(u64, Urgency),
    /// Stop without draining, because the platform is shutting down.
    StopNow,
}

/// How much a terminating pod is in the way of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    None,
    /// Its service's next pod waits for it. Its requests finish, but its WebSockets are closed, because they may never
    /// end. Its event streams get a short grace first, because one may carry the result of a job.
    Awaited,
    /// Its event streams get no grace.
    Blocking,
    /// Its requests are aborted too, because others cannot wait longer for its place, or the user says so.
    Overdue,
}

impl Desired {
    /// The later of the two states. A drain keeps its first version.
    pub(super) fn advanced(self, to: Desired) -> Desired {
        match (self, to) {
            (Desired::Drain(version, urgency), Desired::Drain(_, other)) => Desired::Drain(version, urgency.max(other)),
            _ => self.max(to),
        }
    }

    fn urgency(self) -> Urgency {
        if let Desired::Drain(_, urgency) = self { urgency } else { Urgency::None }
    }
}

pub(super) async fn stop_requested(desired: &mut watch::Receiver<Desired>) {
    // An error means that the reconciler is gone, which also stops the pod.
    let _ = desired.wait_for(|desired| *desired != Desired::Run).await;
}

/// Closes the sidecar of a process that has ended, or sooner if the returned token is cancelled. Requests may
/// still be on their way to it, and an open sidecar hands them back for another pod, where closing would reset them.
pub(super) fn close_later(sidecar: RunningSidecar) -> CancellationToken {
    let close = sidecar.shutdown.clone();
    tokio::spawn(async move {
        let _ = timeout(HAND_BACK_TIME, sidecar.shutdown.cancelled()).await;
        drop(sidecar);
    });
    close
}

/// Stops a pod. One without a sidecar was never ready, so it has no requests to drain.
pub(super) async fn stop(pod: &mut PodTask, launched: &mut Launched, sidecar: Option<RunningSidecar>) {
    if let Some(mut sidecar) = sidecar {
        tokio::select! {
            // If the process exits, no request is left to wait for.
            _ = launched.process.ended() => {}
            () = drained(pod, &sidecar) => {}
        }
        sidecar.shutdown.cancel();
        pod.hurry.cancel();
        let mut desired = pod.desired.clone();
        tokio::select! {
            biased;
            Ok(_) = desired.wait_for(|desired| desired.urgency() == Urgency::Overdue) => {}
            closed = timeout(pod.shared.config.sidecar_timeout, &mut sidecar.ended) => if closed.is_err() {
                warn!(pod = %pod.name, "the sidecar did not close in time");
            },
        }
    }
    let is_patient = pod.app.may_stop_slowly && !launched.is_hung.is_cancelled();
    pod.stop_process(launched, is_patient.then(|| Box::pin(patience(pod)) as Patience<'_>)).await;
    // The app's last lines are logged before "pod stopped".
    launched.finish_output().await;
}

/// Ends when a process that has just got its stop signal must be killed. While nothing waits for its place, it may
/// finish a job of any length.
async fn patience(pod: &PodTask) {
    let short = pod.app.spec.stop_timeout;
    // Many servers close their port at the signal, and then never exit. Only one request has to wait that out.
    let limit = if pod.note(|history| history.ignores_stop_signal) { short } else { stop_limit(&pod.app) };
    let mut desired = pod.desired.clone();
    let is_overdue = async { _ = desired.wait_for(|desired| desired.urgency() == Urgency::Overdue).await };
    tokio::select! {
        _ = async { tokio::join!(pod.is_awaited.cancelled(), tokio::time::sleep(limit)) } => {}
        _ = async { tokio::join!(is_overdue, tokio::time::sleep(short)) } => {}
    }
}

/// The longest time from a pod's stop signal to its kill, if something waits for it.
pub fn stop_limit(app: &App) -> Duration {
    if app.may_stop_slowly { AWAITED_STOP } else { app.spec.stop_timeout }
}

/// Waits until no proxy holds the pod, the drain times out or is overdue, or the platform shuts down.
async fn drained(pod: &PodTask, sidecar: &RunningSidecar) {
    let mut holding = pod.shared.links.holding.clone();
    let mut desired = pod.desired.clone();
    let Desired::Drain(version, _) = *desired.borrow() else {
        return;
    };
    let name = Arc::clone(&pod.name);
    let has_let_go = |holding: &Arc<Holding>| holding.has_let_go(&name, version);
    let limit = drain_limit(&pod.app.spec);
    let mut urgency = desired.clone();
    let mut applied = holding.clone();
    let overdue = async {
        let _ = urgency.wait_for(|desired| desired.urgency() >= Urgency::Awaited).await;
        let _ = applied.wait_for(|holding| holding.version >= version).await;
        tokio::time::sleep(DISPATCH_TIME).await;
        sidecar.shutdown.cancel();
        let _ = urgency.wait_for(|desired| desired.urgency() >= Urgency::Blocking).await;
        pod.hurry.cancel();
        let _ = urgency.wait_for(|desired| desired.urgency() == Urgency::Overdue).await;
    };
    tokio::select! {
        () = overdue => warn!(pod = %pod.name, "aborting the pod's requests, because it must stop now"),
        // An error means that the proxy is gone.
        _ = holding.wait_for(has_let_go) => {}
        () = tokio::time::sleep(limit) => {
            warn!(pod = %pod.name, "drain timed out; stopping the pod");
        }
        _ = desired.wait_for(|desired| *desired == Desired::StopNow) => {}
    }
}

/// An upgraded connection gets the life that was set for it, and otherwise as long as a request.
pub fn drain_limit(spec: &ServiceSpec) -> Duration {
    spec.drain_timeout().max(spec.timeouts.upgrade.unwrap_or_default())
}
