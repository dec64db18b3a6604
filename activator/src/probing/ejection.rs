//! Pod ejection: a pod that fails a request gets no more until it passes a probe.
//! [`policy::admission::eject`] decides how many pods may be out, and for how long.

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

/// How often the limiter learns the time while a pod is ejected for errors, since long waits take that pod's slots.
const EJECTION_STEP: Duration = Duration::from_millis(100);

/// Counts a failure, and ejects the pod if the policy allows it.
pub(crate) fn record_failure(revision: &Arc<Revision>, key: PodKey, kind: FailureKind, worker: &Worker) {
    if revision.readiness.is_some() && kind == FailureKind::Unreachable {
        // It leaves this activator's share too, so that the reachable pods are divided anew.
        return revision.eject_unreachable(key);
    }
    eject(revision, key, kind, Condition::failed, worker);
}

/// Counts a 5xx response. An ejection for these ends by time, because the pod's probe may well pass.
#[cold]
pub(crate) fn record_server_error(revision: &Arc<Revision>, permit: &Permit, worker: &Worker) {
    let Some(backoff) = permit.note_error() else { return };
    if let Some(pod) = revision.pods.get(permit.pod()) {
        tracing::warn!(revision = %revision.id, pod = %pod.name, ?backoff, "ejected a pod that responds with errors");
    }
    let limiter = revision.limiter.clone();
    worker.spawn(async move {
        let end = Instant::now() + backoff;
        let mut has_ended = false;
        while !has_ended {
            tokio::time::sleep(EJECTION_STEP).await;
            has_ended = Instant::now() >= end;
            limiter.update(|_, _| ());
        }
    });
}

/// Ejects a suspended pod whose failure is counted already, and which then failed a probe.
pub(crate) fn confirm_dead(revision: &Arc<Revision>, key: PodKey, worker: &Worker) {
    eject(revision, key, FailureKind::Reset, Condition::failures, worker);
}

/// Probes a pod once. One that has been removed fails.
pub(crate) async fn passes_probe(revision: &Revision, key: PodKey, worker: &Worker) -> bool {
    let Some(pod) = revision.pods.get(key) else { return false };
    let result = probe::probe(revision, &pod, probe::TIMEOUT, worker).await;
    if result.outcome == Answer::Passed {
        pod.condition.identify(&result.headers);
    }
    result.outcome == Answer::Passed
}

fn eject(revision: &Arc<Revision>, key: PodKey, kind: FailureKind, failures: fn(&Condition) -> u32, worker: &Worker) {
    if let Some(ejected) = revision.pods.eject(key, kind, failures) {
        tracing::debug!(revision = %revision.id, pod = %ejected.pod.name, ?kind, rest = ?ejected.rest, "ejected a pod");
        worker.spawn(restore_when_ready(revision.clone(), ejected, worker.clone()));
    }
}

async fn restore_when_ready(revision: Arc<Revision>, Ejected { key, pod, rest, longest }: Ejected, worker: Worker) {
    let probing = until_ready(&revision, key, rest, &worker);
    let restore = match longest {
        None => probing.await,
        Some(longest) => tokio::select! {
            ready = probing => ready,
            () = worker.wheel().sleep(longest) => true,
        },
    };
    if restore {
        tracing::debug!(revision = %revision.id, pod = %pod.name, "restored an ejected pod");
        revision.pods.restore(key);
        // It may have been full, and nothing watches an ejected pod for free slots.
        free_slots::watch_full_pods(&revision, &worker);
    }
}

/// False if the pod is removed first.
async fn until_ready(revision: &Revision, key: PodKey, rest: Duration, worker: &Worker) -> bool {
    if !rest.is_zero() {
        worker.wheel().sleep(rest).await;
    }
    let began = Instant::now();
    while revision.pods.get(key).is_some() {
        if passes_probe(revision, key, worker).await {
            return true;
        }
        worker.wheel().sleep(probing::step(began.elapsed())).await;
    }
    false
}
