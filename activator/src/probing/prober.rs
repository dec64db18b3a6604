//! The task that sends one revision's readiness probes when they are due.

use crate::probing::probe;
use crate::revision::Revision;
use crate::revision::pods::Pod;
use crate::revision::probe_budget::ProbePermit;
use crate::revision::readiness::{Due, ProbeResult};
use http_proxy::server::worker::Worker;
use policy::discovery::probing::{Answer, Probe};
use runtime::clock;
use std::future::pending;
use std::sync::Arc;

/// Runs until the revision stops probing.
pub(crate) async fn run(revision: Arc<Revision>, worker: Worker) {
    let Some(readiness) = &revision.readiness else { return };
    let mut spare = None;
    while let Some(Due { probes, unidentified, next, starved }) = readiness.due(spare.take(), revision.selector()) {
        for (probe, permit) in probes {
            worker.spawn(send(revision.clone(), probe, permit, worker.clone()));
        }
        for (pod, permit) in unidentified {
            worker.spawn(identify(revision.clone(), pod, permit, worker.clone()));
        }
        let timer = async {
            match next {
                Some(at) => worker.wheel().sleep(at.since(clock::now())).await,
                None => pending().await,
            }
        };
        tokio::select! {
            () = readiness.changed.notified() => {}
            () = timer => {}
            permit = readiness.budget.acquire(), if starved => spare = permit,
        }
    }
}

async fn send(revision: Arc<Revision>, probe: Probe, permit: ProbePermit, worker: Worker) {
    let Some(readiness) = &revision.readiness else { return };
    let timeout = readiness.settings.answer_max;
    let result = match (readiness.pod_at(&probe.to), probe.to.parse()) {
        (Some(pod), _) => probe::probe(&revision, &pod, timeout, &worker).await,
        (None, Ok(address)) => probe::over_http(&revision, address, timeout, &worker).await,
        (None, Err(_)) => ProbeResult::failed(),
    };
    drop(permit);
    readiness.probed(&probe, &result, revision.selector());
}

/// Learns whose sidecar a pod has that gets requests without a readiness probe.
async fn identify(revision: Arc<Revision>, pod: Arc<Pod>, permit: ProbePermit, worker: Worker) {
    let result = probe::over_http(&revision, pod.address, probe::TIMEOUT, &worker).await;
    drop(permit);
    if let Some(readiness) = revision.readiness.as_ref()
        && result.outcome == Answer::Passed
    {
        readiness.identified(&pod, &result, revision.selector());
    }
}
