//! Replaces activators in the slices of all services, without a deadline.
//!
//! A terminating activator keeps accepting until the leader confirms that no slice lists it. So a planned
//! change can wait for the next one and share its writes, and only a failure is urgent. A rollout of the activators
//! therefore usually takes two writes for each slice.

use super::liveness;
use kube_api::names::{ACTIVATOR, UNLISTED};
use kube_state::context::{Context, Listed};
use kube_state::objects::listed_key;
use kube_state::queue::Due;
use kube_watch::cluster::activators::Activators;
use kube_watch::cluster::pod::PodInfo;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// How long the activators must be unchanged before a planned change is written.
const SETTLE: Duration = Duration::from_secs(5);
/// The longest wait, which is also that of a change that moves no traffic.
const SETTLE_MAX: Duration = Duration::from_secs(30);
/// How long unused services keep an activator that has crashed. Its socket keeper holds their connections meanwhile.
const RESTART_WAIT: Duration = Duration::from_secs(15);
/// The slices of fewer unused services are rewritten too quickly to delay a restart.
const UNUSED_MIN: usize = 500;
const UNLISTED_POLL: Duration = Duration::from_millis(500);

/// How long a change may wait for the next.
pub(super) fn settle(listed: &Activators, current: &Activators) -> Duration {
    let awaits_unlisting = |pod: &PodInfo| pod.ready && pod.has_gate && !pod.is_hurried && !pod.unlisted;
    let accepts = |old: &Arc<PodInfo>| {
        old.is_serving()
            && current
                .all()
                .any(|new| (&new.uid, &new.ips) == (&old.uid, &old.ips) && (new.is_serving() || awaits_unlisting(new)))
    };
    let serving = |of: &Activators| Activators { ready: of.ready.clone(), departing: Vec::new() };
    if serving(listed) == serving(current) {
        SETTLE_MAX
    } else if !listed.ready.is_empty() && listed.ready.iter().all(accepts) {
        SETTLE
    } else {
        Duration::ZERO
    }
}

/// The listed activators that no longer serve, if all of them have crashed and are about to restart. `pods` are the
/// activators' pods now.
pub(super) fn restarting(listed: &Activators, pods: &[Arc<PodInfo>]) -> Option<Vec<String>> {
    let mut crashed = Vec::new();
    for old in &listed.ready {
        let pod = pods.iter().find(|pod| (&pod.uid, &pod.ips) == (&old.uid, &old.ips))?;
        if pod.is_serving() {
            continue;
        }
        let is_gone = pod.terminating || pod.node_is_down || pod.is_silent();
        // An activator in a crash loop is not waited for.
        if is_gone || pod.exited.is_none() || pod.has_exited_again || pod.failure.is_some() {
            return None;
        }
        crashed.push(pod.uid.clone());
    }
    (!crashed.is_empty()).then_some(crashed)
}

/// Rewrites the slices of the services in use at once, and the others only if the `crashed` do not return.
///
/// A restarted activator must list all pods first. Thousands of writes would slow that down, and be undone afterwards.
async fn sweep_after_crash(context: &Context, crashed: &[String], mut changes: watch::Receiver<Activators>) {
    let mut used = context.cluster.scaled.names();
    let unused = used.extract_if(.., |name| !context.is_used(name)).count();
    if unused >= UNUSED_MIN {
        for name in used {
            context.queue.scheduled.add(&(name, Due::UrgentSweep));
        }
        let _ = timeout(RESTART_WAIT, changes.changed()).await;
        let activators = changes.borrow();
        if crashed.iter().all(|uid| activators.ready.iter().any(|pod| pod.uid == *uid && pod.is_serving())) {
            return;
        }
    }
    context.schedule_all(Due::UrgentSweep);
}

/// A standby follows too, so that it continues a sweep with the same activators.
pub(super) async fn follow(context: Arc<Context>) {
    let mut changes = context.cluster.activators.subscribe();
    context.synced().await;
    let mut due = Due::Sweep;
    let mut crashed = None::<Vec<String>>;
    loop {
        let listed = changes.borrow_and_update().clone();
        *context.findings.listed.lock() = Some(Listed { activators: listed.clone(), due });
        match &crashed {
            Some(crashed) => sweep_after_crash(&context, crashed, changes.clone()).await,
            None => context.schedule_all(due),
        }
        let _ = changes.changed().await;
        let latest = Instant::now() + SETTLE_MAX;
        let mut pause = settle(&listed, &changes.borrow_and_update());
        while !pause.is_zero() && timeout_at(latest.min(Instant::now() + pause), changes.changed()).await.is_ok() {
            pause = settle(&listed, &changes.borrow_and_update());
        }
        due = if pause.is_zero() { Due::UrgentSweep } else { Due::Sweep };
        crashed = restarting(&listed, &context.cluster.replicas(ACTIVATOR));
    }
}

/// Tells each terminating activator when it may close its ports.
pub(super) async fn release(context: Arc<Context>) {
    loop {
        sleep(UNLISTED_POLL).await;
        let is_listed = |pod: &PodInfo| {
            // Anybody can write a slice with our label, but only those of scaled Services are ours.
            let mut slices = context.caches.slices.find(listed_key(&pod.uid)).into_iter();
            context.activators().ready.iter().any(|ready| ready.uid == pod.uid)
                || slices.any(|slice| context.cluster.holders(slice.service).next().is_some())
        };
        for pod in context.cluster.replicas(ACTIVATOR) {
            if context.is_leading() && pod.terminating && pod.has_gate && !pod.unlisted && !is_listed(&pod) {
                let condition = liveness::condition(UNLISTED, "True", "SlicesRewritten", "");
                liveness::set_conditions(&context, &pod, vec![condition]).await;
            }
        }
    }
}
