//! Lets an injected sidecar's direct clients go.
//!
//! Without a sidecar, an app's exit closes its connections, and their clients reconnect to another pod.

use crate::sidecar::Sidecar;
use http_proxy::client::Pool;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::serve::dismissal::Dismissal;
use runtime::clock;
use std::time::Duration;
use tokio::time::sleep;

/// The time that kube-proxy gets to drop a terminating pod. A client that left sooner might come back.
const PROXY_DELAY: Duration = Duration::from_secs(2);
/// The least time between two checks of the app. A dismissal wakes every connection.
const PAUSE: Duration = Duration::from_millis(100);

/// Closes the direct connections early in a drain, and whenever the app has gone.
pub(crate) async fn run(sidecar: &Sidecar, pool: &Pool) -> ! {
    // An app with a hook of its own may be gone long before the quiet period ends.
    let in_drain = async {
        sidecar.terminated.cancelled().await;
        sleep(PROXY_DELAY).await;
        sidecar.dismissals.send_replace(Dismissal::AfterLinger);
    };
    let ((), never) = tokio::join!(in_drain, watch_app(sidecar, pool));
    never
}

async fn watch_app(sidecar: &Sidecar, pool: &Pool) -> ! {
    loop {
        pool.refused().await;
        // The pool also connects to other ports, for probes.
        if has_alternative(sidecar) && !sidecar.app.is_listening().await {
            sidecar.dismissals.send_replace(Dismissal::AtOnce);
        }
        sleep(PAUSE).await;
    }
}

/// Whether a new connection would reach another pod, or in a drain at least an activator.
pub(crate) fn has_alternative(sidecar: &Sidecar) -> bool {
    let has_other_pods = || sidecar.retirement.balance(clock::now()).is_some_and(|balance| balance.has_other_pods);
    sidecar.config.is_injected() && (sidecar.terminated.is_cancelled() || has_other_pods())
}

/// Whether a request that the app refuses should go back to its client at once. Any other waits for the app's restart,
/// because its client would take a refusal for a failure.
pub(crate) fn skips_restart(sidecar: &Sidecar, downstream: &Downstream, is_idempotent: bool) -> bool {
    if !has_alternative(sidecar) {
        return false;
    }
    let is_retried = downstream.http2_requests().is_some() || (is_idempotent && downstream.is_reused());
    is_retried || sidecar.terminated.is_cancelled()
}
