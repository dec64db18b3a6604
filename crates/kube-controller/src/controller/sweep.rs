//! Replaces activators in the slices of all services, without a deadline.
//!
//! A terminating activator keeps accepting until the leader confirms that no slice lists it. So a planned
//! change can wait for the next one and share its writes, and only a failure is urgent.

use super::liveness;
use kube_api::names::{ACTIVATOR, UNLISTED};
use kube_state::context::{Context, Listed};
use kube_state::objects::listed_key;
use kube_state::queue::Due;
use kube_watch::cluster::activators::Activators;
use kube_watch::cluster::pod::PodInfo;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// How long the activators must be unchanged before a planned change is written.
const SETTLE: Duration = Duration::from_secs(5);
/// The longest wait, which is also that of a change that moves no traffic.
const SETTLE_MAX: Duration = Duration::from_secs(30);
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

/// A standby follows too, so that it continues a sweep with the same activators.
pub(super) async fn follow(context: Arc<Context>) {
    let mut changes = context.cluster.activators.subscribe();
    context.synced().await;
    let mut due = Due::Sweep;
    loop {
        let listed = changes.borrow_and_update().clone();
        *context.findings.listed.lock() = Some(Listed { activators: listed.clone(), due });
        context.schedule_all(due);
        let _ = changes.changed().await;
        let latest = Instant::now() + SETTLE_MAX;
        let mut pause = settle(&listed, &changes.borrow_and_update());
        while !pause.is_zero() && timeout_at(latest.min(Instant::now() + pause), changes.changed()).await.is_ok() {
            pause = settle(&listed, &changes.borrow_and_update());
        }
        due = if pause.is_zero() { Due::UrgentSweep } else { Due::Sweep };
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
