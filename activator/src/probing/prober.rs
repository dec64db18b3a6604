//! The task that sends one revision's readiness probes when they are due.
//!
//! Each probe needs a permit from the process's budget. If the budget runs out, the task waits for one permit and then
//! asks again which probes are due.
//!
//! Any call to the revision's `Readiness` may change which pods get requests. Each call therefore takes
//! [`Revision::share_applier`], the callback that applies such a change.

use crate::probing::probe;
use crate::revision::Revision;
use crate::revision::pods::Pod;
use crate::revision::probe_budget::ProbePermit;
use crate::revision::readiness::{DueProbes, ProbeResult};
use http_proxy::server::worker::Worker;
use policy::discovery::probing::{Answer, Probe};
use runtime::clock;
use std::future::pending;
use std::sync::Arc;

/// Sends the revision's probes until its probing stops.
pub(crate) async fn run(revision: Arc<Revision>, worker: Worker) {
    let Some(readiness) = &revision.readiness else { return };
    // The permit that the previous round has waited for, if it ran out of permits.
    let mut awaited_permit = None;
    while let Some(due) = readiness.due_probes(awaited_permit.take(), revision.share_applier()) {
        let DueProbes { probes, unidentified, next_check, needs_permit } = due;
        for (due_probe, permit) in probes {
            worker.spawn(probe_readiness(revision.clone(), due_probe, permit, worker.clone()));
        }
        for (pod, permit) in unidentified {
            worker.spawn(identify_sidecar(revision.clone(), pod, permit, worker.clone()));
        }
        let timer = async {
            match next_check {
                Some(at) => worker.wheel().sleep(at.since(clock::now())).await,
                None => pending().await,
            }
        };
        tokio::select! {
            () = readiness.changed.notified() => {}
            () = timer => {}
            permit = readiness.budget.acquire(), if needs_permit => awaited_permit = permit,
        }
    }
}

/// Sends one readiness probe, and records its result.
async fn probe_readiness(revision: Arc<Revision>, due_probe: Probe, permit: ProbePermit, worker: Worker) {
    let Some(readiness) = &revision.readiness else { return };
    let timeout = readiness.settings.answer_max;
    let result = if let Some(pod) = readiness.pod_at(&due_probe.to) {
        probe::to_pod(&revision, &pod, timeout, &worker).await
    } else if let Ok(address) = due_probe.to.parse() {
        // The address is the cluster IP, or that of a pod which is no longer listed.
        probe::to_address(&revision, address, timeout, &worker).await
    } else {
        ProbeResult::failed()
    };
    drop(permit);
    readiness.record_probe(&due_probe, &result, revision.share_applier());
}

/// Identifies the sidecar of a pod that gets requests without a readiness probe.
async fn identify_sidecar(revision: Arc<Revision>, pod: Arc<Pod>, permit: ProbePermit, worker: Worker) {
    let result = probe::to_address(&revision, pod.address, probe::TIMEOUT, &worker).await;
    drop(permit);
    if let Some(readiness) = revision.readiness.as_ref()
        && result.outcome == Answer::Passed
    {
        readiness.record_sidecar(&pod, &result, revision.share_applier());
    }
}
