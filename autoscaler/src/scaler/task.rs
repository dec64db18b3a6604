//! The decision loop.

use super::Autoscaler;
use crate::stats::forward::Owners;
use model::service::{Order, Snapshot};
use runtime::clock;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::StatSource;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

/// The most revisions that are evaluated in one slice, during which stats must wait.
const SLICE_MAX: usize = 256;

/// An autoscaler's input and output channels.
pub struct Links {
    /// The platform's snapshots.
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// Carries orders to the platform.
    pub orders: mpsc::Sender<Order>,
    /// The stats of sidecars and activators, or `None` if their server passes them to the autoscaler itself.
    pub stats: Option<StatSource>,
}

/// Runs the decision loop until `shutdown` stops.
pub async fn run(autoscaler: Autoscaler, links: Links, shutdown: Shutdown) {
    decision_loop(&autoscaler, links, shutdown).await;
    autoscaler.end_recordings();
}

async fn decision_loop(autoscaler: &Autoscaler, links: Links, shutdown: Shutdown) {
    let Links { mut snapshots, orders, mut stats } = links;
    let has_stats = stats.is_some();
    let mut owners = autoscaler.owners.clone();
    let mut ticks = clock::ticks(autoscaler.config.tick, autoscaler.config.after_reports);
    // A slice reserves room for all its orders in advance, so it must fit in the channel.
    let slice = SLICE_MAX.min(orders.max_capacity());
    // The first turn of the loop applies the snapshot that is already there.
    snapshots.mark_changed();
    loop {
        tokio::select! {
            changed = snapshots.changed() => {
                if changed.is_err() {
                    return;
                }
                let snapshot = snapshots.borrow_and_update().clone();
                autoscaler.apply(&snapshot, clock::now());
            }
            () = owners_changed(&mut owners) => {
                let snapshot = snapshots.borrow().clone();
                autoscaler.apply(&snapshot, clock::now());
            }
            report = async { stats.as_mut()?.next_report().await }, if has_stats => {
                let Some(report) = report else { return };
                let urgent_orders = autoscaler.record_report(&report, clock::now());
                autoscaler.give(urgent_orders, &orders);
            }
            // The next turn of the loop finds the revision that has become due.
            () = autoscaler.work_due.notified() => {}
            _ = ticks.tick() => autoscaler.tick(),
            // Revisions are evaluated only when the platform can accept their orders. Stats are recorded regardless.
            permits = orders.reserve_many(slice), if autoscaler.has_due_revisions() => {
                let Ok(mut permits) = permits else { return };
                autoscaler.evaluate_due(slice, clock::now(), |order| {
                    if let Some(permit) = permits.next() {
                        permit.send(order);
                    }
                });
            }
            () = shutdown.stopping() => return,
        }
    }
}

/// Resolves when the revisions are assigned to the replicas anew. It never resolves if there is only one replica, or
/// once the channel has closed.
async fn owners_changed(owners: &mut Option<watch::Receiver<Arc<Owners>>>) {
    if let Some(owners) = owners
        && owners.changed().await.is_ok()
    {
        return;
    }
    std::future::pending().await
}
