//! Rewrites the slices of all services when the activators change. Such a round of writes is a *sweep*.
//!
//! A terminating activator keeps accepting until the leader confirms that no slice lists it. So a planned
//! change can wait for the next one and share its sweep, and only a failure is urgent. A rollout of the activators
//! therefore usually takes two writes for each slice.

use super::liveness;
use kube_api::names::{ACTIVATOR, UNLISTED};
use kube_checks::context::{Context, Listed};
use kube_checks::objects::listed_key;
use kube_checks::queue::Due;
use kube_watch::cluster::activators::Activators;
use kube_watch::cluster::pod::PodInfo;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// How long the activators must be unchanged before a planned change is written.
const SETTLE: Duration = Duration::from_secs(5);
/// The longest delay of a sweep. A change that moves no traffic may wait this long.
const SETTLE_MAX: Duration = Duration::from_secs(30);
/// How long the slices of services that have not been used lately keep listing a crashed activator. Its sockets stay
/// open, so new connections wait for the restart.
const RESTART_WAIT: Duration = Duration::from_secs(15);
/// How many unused services make [`RESTART_WAIT`] worthwhile. With fewer, the sweep's writes are too few to slow down
/// the activator's restart.
const UNUSED_MIN: usize = 500;
const UNLISTED_POLL: Duration = Duration::from_millis(500);

/// Starts a sweep after each change of the activators. A standby runs this too, so that as a new leader it continues a
/// sweep with the same activators.
pub(super) async fn follow(context: Arc<Context>) {
    let mut changes = context.cluster.activators.subscribe();
    context.synced().await;
    let mut listed = list_current(&context, &mut changes, Due::Sweep);
    context.schedule_all(Due::Sweep);
    loop {
        let due = next_settled_change(&listed, &mut changes).await;
        let crashed = restarting(&listed, &context.cluster.replicas(ACTIVATOR));
        listed = list_current(&context, &mut changes, due);
        match crashed {
            // `sweep_after_crash` may wait for a change. It gets a clone of the receiver, so that this loop sees that
            // change too and sweeps for it.
            Some(crashed) => sweep_after_crash(&context, &crashed, changes.clone()).await,
            None => context.schedule_all(due),
        }
    }
}

/// Makes the current activators the ones that slices list from now on, and returns them.
fn list_current(context: &Context, changes: &mut watch::Receiver<Activators>, due: Due) -> Activators {
    let activators = changes.borrow_and_update().clone();
    *context.findings.listed.lock() = Some(Listed { activators: activators.clone(), due });
    activators
}

/// Waits for a change, and then for further ones that can share its sweep. Returns the kind of sweep that is due.
async fn next_settled_change(listed: &Activators, changes: &mut watch::Receiver<Activators>) -> Due {
    let _ = changes.changed().await;
    let deadline = Instant::now() + SETTLE_MAX;
    loop {
        let wait = settle(listed, &changes.borrow_and_update());
        if wait.is_zero() {
            return Due::UrgentSweep;
        }
        let has_settled = timeout_at(deadline.min(Instant::now() + wait), changes.changed()).await.is_err();
        if has_settled {
            return Due::Sweep;
        }
    }
}

/// Returns how long the change from the `listed` to the `current` activators may wait for the next. A change
/// that breaks the slices may not wait at all.
pub(super) fn settle(listed: &Activators, current: &Activators) -> Duration {
    let moves_no_traffic = without_departing(listed) == without_departing(current);
    if moves_no_traffic {
        return SETTLE_MAX;
    }
    let slices_still_work = !listed.ready.is_empty() && listed.ready.iter().all(|pod| still_accepts(pod, current));
    if slices_still_work { SETTLE } else { Duration::ZERO }
}

fn without_departing(activators: &Activators) -> Activators {
    Activators { ready: activators.ready.clone(), departing: Vec::new() }
}

/// Whether an activator was serving when it was listed, and still accepts connections now.
fn still_accepts(listed: &PodInfo, current: &Activators) -> bool {
    let Some(pod) = current.all().find(|pod| is_same_endpoint(pod, listed)) else { return false };
    // A terminating activator keeps its ports open until `release` marks it as unlisted. One without the
    // readiness gate, or with a short grace period, might close them sooner.
    let waits_to_be_unlisted = pod.ready && pod.has_gate && !pod.is_hurried && !pod.unlisted;
    listed.is_serving() && (pod.is_serving() || waits_to_be_unlisted)
}

fn is_same_endpoint(pod: &PodInfo, other: &PodInfo) -> bool {
    pod.uid == other.uid && pod.ips == other.ips
}

/// Returns the UIDs of the listed activators that have crashed and are about to restart, given their `pods` now.
/// Returns `None` if no restart is worth waiting for: none has crashed, or a listed one is gone or keeps failing.
pub(super) fn restarting(listed: &Activators, pods: &[Arc<PodInfo>]) -> Option<Vec<String>> {
    let mut crashed = Vec::new();
    for listed_pod in &listed.ready {
        let pod = pods.iter().find(|pod| is_same_endpoint(pod, listed_pod))?;
        if pod.is_serving() {
            continue;
        }
        let is_gone = pod.terminating || pod.node_is_down || pod.is_out_of_service();
        // An activator in a crash loop is not waited for.
        let has_crashed_once = pod.exited.is_some() && !pod.has_exited_again && pod.failure.is_none();
        if is_gone || !has_crashed_once {
            return None;
        }
        crashed.push(pod.uid.clone());
    }
    (!crashed.is_empty()).then_some(crashed)
}

/// Rewrites the slices of the services in use at once. If the unused services are many, their slices are rewritten only
/// if the `crashed` activators do not return.
///
/// A restarted activator must first read all pods from the API server. Thousands of writes would slow that down, and
/// be undone afterwards.
async fn sweep_after_crash(context: &Context, crashed: &[String], mut changes: watch::Receiver<Activators>) {
    let services = context.cluster.scaled.names();
    let (used, unused): (Vec<_>, Vec<_>) = services.into_iter().partition(|name| context.is_used(name));
    if unused.len() >= UNUSED_MIN {
        for name in used {
            context.queue.scheduled.add(&(name, Due::UrgentSweep));
        }
        let _ = timeout(RESTART_WAIT, changes.changed()).await;
        let activators = changes.borrow();
        let is_back = |uid: &String| activators.ready.iter().any(|pod| pod.uid == *uid && pod.is_serving());
        if crashed.iter().all(is_back) {
            return;
        }
    }
    context.schedule_all(Due::UrgentSweep);
}

/// Tells each terminating activator when it may close its ports.
pub(super) async fn release(context: Arc<Context>) {
    loop {
        sleep(UNLISTED_POLL).await;
        for pod in context.cluster.replicas(ACTIVATOR) {
            let is_waiting = pod.terminating && pod.has_gate && !pod.unlisted;
            if is_waiting && context.is_leading() && !is_listed(&context, &pod) {
                let condition = liveness::condition(UNLISTED, "True", "SlicesRewritten", "");
                liveness::set_conditions(&context, &pod, vec![condition]).await;
            }
        }
    }
}

/// Whether a slice of ours lists the activator, or the next one that is written would.
fn is_listed(context: &Context, activator: &PodInfo) -> bool {
    if context.activators().ready.iter().any(|ready| ready.uid == activator.uid) {
        return true;
    }
    let slices = context.caches.slices.find(listed_key(&activator.uid));
    // Anybody can write a slice with our label, but only those of scaled Services are ours.
    slices.iter().any(|slice| context.cluster.holders(slice.service).next().is_some())
}
