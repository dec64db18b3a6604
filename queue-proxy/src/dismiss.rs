//! Lets an injected sidecar's direct clients go.
//!
//! Without a sidecar, an app's exit closes its connections, and their clients reconnect to another pod.

use crate::sidecar::Sidecar;
use http_proxy::server::serve::dismissal::Dismissal;
use runtime::clock;
use std::time::Duration;

/// The time that kube-proxy gets to drop a terminating pod. A client that left sooner might come back.
const PROXY_DELAY: Duration = Duration::from_secs(2);

/// Call it when the drain begins. An app with a hook of its own may be gone long before the quiet period ends.
pub(crate) async fn early_in_drain(sidecar: &Sidecar) {
    tokio::time::sleep(PROXY_DELAY).await;
    sidecar.dismissals.send_replace(Dismissal::AfterLinger);
}

/// Whether a direct client should reconnect, rather than wait for the app's restart. A new connection reaches another
/// pod, or in a drain at least an activator.
pub(crate) fn has_alternative(sidecar: &Sidecar) -> bool {
    let has_other_pods = || sidecar.retirement.balance(clock::now()).is_some_and(|balance| balance.has_other_pods);
    sidecar.options.is_injected() && (sidecar.terminated.is_cancelled() || has_other_pods())
}

/// Call it when the app has refused a connection. Returns whether the clients are let go.
pub(crate) fn after_refusal(sidecar: &Sidecar) -> bool {
    let has_alternative = has_alternative(sidecar);
    if has_alternative {
        sidecar.dismissals.send_replace(Dismissal::AtOnce);
    }
    has_alternative
}
