//! Stops a pod: waits for its requests to finish, closes its sidecar, then sends SIGTERM and
//! SIGKILL.

use super::config::Seat;
use super::launch::Launched;
use super::pod::PodTask;
use policy::revision::Timeouts;
use policy::world::Holding;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::warn;

/// The state that the reconciler wants for a pod. It only advances, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Desired {
    Run,
    /// Stop once no proxy holds the pod, which is terminating since this snapshot version.
    Drain(u64),
    /// Stop without draining, because the platform is shutting down.
    StopNow,
}

pub(super) async fn stop_requested(desired: &mut watch::Receiver<Desired>) {
    // An error means that the reconciler is gone, which also stops the pod.
    let _ = desired.wait_for(|desired| *desired != Desired::Run).await;
}

/// Stops a pod. One without a sidecar was never ready, so it has no requests to drain.
pub(super) async fn stop(pod: &mut PodTask, launched: &mut Launched, sidecar: Option<Seat>) {
    if let Some(mut sidecar) = sidecar {
        tokio::select! {
            // If the process exits, no request is left to wait for.
            _ = launched.process.ended() => {}
            () = drained(pod) => {}
        }
        sidecar.shutdown.cancel();
        if timeout(pod.shared.config.sidecar_timeout, &mut sidecar.ended).await.is_err() {
            warn!(pod = %pod.name, "the sidecar did not close in time");
        }
    }
    launched.process.stop(pod.app.spec.stop_timeout).await;
    // The app's last lines are logged before "pod stopped".
    launched.finish_output().await;
}

/// Waits until no proxy holds the pod, the drain times out, or the platform shuts down.
async fn drained(pod: &mut PodTask) {
    let mut holding = pod.shared.links.holding.clone();
    let mut desired = pod.desired.clone();
    let Desired::Drain(version) = *desired.borrow() else {
        return;
    };
    let name = Arc::clone(&pod.name);
    let has_let_go = |holding: &Arc<Holding>| holding.has_let_go(&name, version);
    let limit = longest_request(&pod.app.spec.timeouts);
    tokio::select! {
        // An error means that the proxy is gone.
        _ = holding.wait_for(has_let_go) => {}
        () = after(limit) => {
            warn!(pod = %pod.name, "drain timed out; stopping the pod");
        }
        _ = desired.wait_for(|desired| *desired == Desired::StopNow) => {}
    }
}

/// How long a request or a tunnel may take; `None` = tunnels have no limit.
fn longest_request(timeouts: &Timeouts) -> Option<Duration> {
    timeouts.upgrade.map(|upgrade| upgrade.max(timeouts.total))
}

async fn after(limit: Option<Duration>) {
    match limit {
        Some(limit) => tokio::time::sleep(limit).await,
        None => std::future::pending().await,
    }
}
