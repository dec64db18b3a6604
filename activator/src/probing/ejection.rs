//! Pod ejection: a pod that fails a request gets no more until it passes a probe.
//! [`policy::admission::eject`] decides how many pods may be ejected, and for how long.

use crate::probing::{free_slots, probe};
use crate::revision::Revision;
use crate::revision::condition::Condition;
use crate::revision::pods::Ejected;
use http_proxy::admission::limiter::Permit;
use http_proxy::server::worker::Worker;
use policy::admission::admit::PodKey;
use policy::admission::eject::FailureKind;
use policy::discovery::probing::{self, Answer};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How often the limiter's clock is advanced while a pod is ejected for server errors. Advancing it only at the end
/// would not do, because a request that has waited long enough may use the ejected pod's slots.
const EJECTION_STEP: Duration = Duration::from_millis(100);

/// Counts a failure, and ejects the pod if the policy allows it.
pub(crate) fn record_failure(revision: &Arc<Revision>, key: PodKey, kind: FailureKind, worker: &Worker) {
    if revision.readiness.is_some() && kind == FailureKind::Unreachable {
        // The pod also leaves this activator's share, so that the reachable pods are divided again.
        revision.eject_unreachable(key);
        return;
    }
    eject(revision, key, kind, Condition::record_failure, worker);
}

/// Counts a server error, which may eject the pod. Such an ejection lasts for a fixed time, because the pod may well
/// pass its probes.
#[cold]
pub(crate) fn record_server_error(revision: &Arc<Revision>, permit: &Permit, worker: &Worker) {
    let Some(backoff) = permit.note_error() else { return };
    if let Some(pod) = revision.pods.get(permit.pod()) {
        tracing::warn!(revision = %revision.id, pod = %pod.name, ?backoff, "ejected a pod that responds with errors");
    }
    // The limiter ends the ejection itself, but it has no timer, so a task advances its clock until then.
    let limiter = revision.limiter.clone();
    worker.spawn(async move {
        let end = Instant::now() + backoff;
        let mut has_ended = false;
        while !has_ended {
            tokio::time::sleep(EJECTION_STEP).await;
            has_ended = Instant::now() >= end;
            // Any update advances the limiter's clock.
            limiter.update(|_, _| ());
        }
    });
}

/// Ejects a pod that has dropped a request and then failed a probe. The failure has been counted already.
pub(crate) fn confirm_dead(revision: &Arc<Revision>, key: PodKey, worker: &Worker) {
    eject(revision, key, FailureKind::Reset, Condition::failures, worker);
}

/// Probes a pod once, and returns whether it passed. A pod that has been removed does not pass. A probe that passes
/// also identifies the pod's sidecar.
pub(crate) async fn passes_probe(revision: &Revision, key: PodKey, worker: &Worker) -> bool {
    let Some(pod) = revision.pods.get(key) else { return false };
    let result = probe::to_pod(revision, &pod, probe::TIMEOUT, worker).await;
    if result.outcome != Answer::Passed {
        return false;
    }
    pod.condition.identify_sidecar(&result.headers);
    true
}

/// Ejects a pod if the policy allows it, and spawns the task that restores the pod. `count_failures` returns the
/// pod's consecutive failures, and first counts this one if it is new.
fn eject(
    revision: &Arc<Revision>,
    key: PodKey,
    kind: FailureKind,
    count_failures: fn(&Condition) -> u32,
    worker: &Worker,
) {
    let Some(ejected) = revision.pods.eject(key, kind, count_failures) else { return };
    tracing::debug!(revision = %revision.id, pod = %ejected.pod.name, ?kind, rest = ?ejected.backoff, "ejected a pod");
    worker.spawn(restore_when_ready(revision.clone(), ejected, worker.clone()));
}

async fn restore_when_ready(revision: Arc<Revision>, ejected: Ejected, worker: Worker) {
    let Ejected { key, pod, backoff, max_pause } = ejected;
    let probing = probe_until_ready(&revision, key, backoff, &worker);
    let should_restore = match max_pause {
        None => probing.await,
        Some(max_pause) => tokio::select! {
            is_ready = probing => is_ready,
            () = worker.wheel().sleep(max_pause) => true,
        },
    };
    if should_restore {
        tracing::debug!(revision = %revision.id, pod = %pod.name, "restored an ejected pod");
        revision.pods.restore(key);
        // The pod may be full, and no task polls a pod for free slots while it is ejected.
        free_slots::poll_full_pods(&revision, &worker);
    }
}

/// Waits for `backoff`, then probes the pod until it passes. Returns false if the pod is removed first.
async fn probe_until_ready(revision: &Revision, key: PodKey, backoff: Duration, worker: &Worker) -> bool {
    if !backoff.is_zero() {
        worker.wheel().sleep(backoff).await;
    }
    let began = Instant::now();
    while revision.pods.get(key).is_some() {
        if passes_probe(revision, key, worker).await {
            return true;
        }
        // The interval between probes grows with the time that the pod has been failing.
        worker.wheel().sleep(probing::step(began.elapsed())).await;
    }
    false
}
