//! A pod that failed is passed over and asked for its readiness, at the steps
//! of a start-up, before it gets new work.

use crate::condition::Condition;
use crate::full;
use crate::pods::{Doubted, Pod};
use crate::question::{self, Heard};
use crate::revision::Revision;
use plumbing::worker::Worker;
use policy::admit::PodKey;
use policy::eject::Sign;
use policy::probing::{self, Answer};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Longest one attempt may take.
pub(crate) const ATTEMPT_MAX: Duration = Duration::from_secs(1);

/// Asks a doubted pod until it is ready, or for as long as it may be kept, then
/// gives it work again; ends when the pod is taken out. Run once for each pod
/// that is doubted.
async fn watch(revision: Arc<Revision>, doubted: Doubted, worker: Worker) {
    let Doubted { key, pod, rest, longest } = doubted;
    let asked = until_ready(&revision, key, &pod, rest, &worker);
    let trusted = match longest {
        None => asked.await,
        Some(longest) => tokio::select! {
            trusted = asked => trusted,
            () = worker.wheel().sleep(longest) => true,
        },
    };
    if trusted {
        tracing::debug!(revision = %revision.id, pod = %pod.name, "a doubted pod gets work again");
        revision.pods.trust_again(key);
        // It may have been full before, and nobody watched it meanwhile.
        full::look_out(&revision, &worker);
    }
}

/// True when it is ready, false when it has been taken out.
async fn until_ready(revision: &Revision, key: PodKey, pod: &Pod, rest: Duration, worker: &Worker) -> bool {
    if !rest.is_zero() {
        worker.wheel().sleep(rest).await;
    }
    let began = Instant::now();
    while revision.pods.get(key).is_some() {
        if is_ready(revision, pod, worker).await {
            return true;
        }
        worker.wheel().sleep(probing::step(began.elapsed())).await;
    }
    false
}

/// Counts that a pod failed, and has it watched unless that is done already.
pub(crate) fn failed(revision: &Arc<Revision>, key: PodKey, sign: Sign, worker: &Worker) {
    doubt(revision, key, sign, Condition::failed, worker);
}

/// The same for one whose failure is counted, and to which nothing is to go:
/// [`failed`] leaves a pod in use that may not be passed over.
pub(crate) fn gone(revision: &Arc<Revision>, key: PodKey, sign: Sign, worker: &Worker) {
    doubt(revision, key, sign, Condition::failures, worker);
}

fn doubt(revision: &Arc<Revision>, key: PodKey, sign: Sign, failures: fn(&Condition) -> u32, worker: &Worker) {
    if let (Some(prober), Sign::Unreachable) = (&revision.prober, sign) {
        // No part of the share either, so that the pods that can be reached are
        // shared out anew.
        return prober.doubt(revision, key);
    }
    if let Some(doubted) = revision.pods.doubt(key, sign, failures) {
        tracing::debug!(revision = %revision.id, pod = %doubted.pod.name, ?sign, rest = ?doubted.rest, "a pod is doubted");
        worker.spawn(watch(revision.clone(), doubted, worker.clone()));
    }
}

/// Asks once.
pub(crate) async fn is_ready(revision: &Revision, pod: &Pod, worker: &Worker) -> bool {
    let Heard { answer, fields } = question::probe(revision, pod, ATTEMPT_MAX, worker).await;
    let passed = answer == Answer::Passed;
    if passed {
        pod.condition.heard(&fields);
    }
    passed
}
