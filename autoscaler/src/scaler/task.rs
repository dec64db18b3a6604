//! The decision loop.

use super::Autoscaler;
use crate::stats::forward::Owners;
use model::service::{Order, Snapshot};
use runtime::clock;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::StatSource;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

/// Revisions evaluated before yielding to stats and pokes.
const SLICE: usize = 256;

/// An autoscaler's input and output channels.
pub struct Links<O = Order> {
    pub world: watch::Receiver<Arc<Snapshot>>,
    /// Carries orders to the platform.
    pub orders: mpsc::Sender<O>,
    /// Stats of sidecars and activators.
    pub stats: StatSource,
}

/// Runs the decision loop until `shutdown` stops.
pub async fn run(autoscaler: Autoscaler, links: Links<impl From<Order>>, shutdown: Shutdown) {
    decision_loop(&autoscaler, links, shutdown).await;
    autoscaler.end_recordings();
}

async fn decision_loop(autoscaler: &Autoscaler, links: Links<impl From<Order>>, shutdown: Shutdown) {
    let Links { mut world, orders, mut stats } = links;
    let mut owners = autoscaler.owners.clone();
    let mut ticks = clock::ticks(autoscaler.config.tick, autoscaler.config.after_reports);
    let slice = SLICE.min(orders.max_capacity());
    world.mark_changed();
    loop {
        tokio::select! {
            changed = world.changed() => {
                if changed.is_err() {
                    return;
                }
                let snapshot = world.borrow_and_update().clone();
                autoscaler.apply(&snapshot, clock::now());
            }
            () = changed(&mut owners) => {
                let snapshot = world.borrow().clone();
                autoscaler.apply(&snapshot, clock::now());
            }
            report = stats.next_report() => {
                let Some(report) = report else { return };
                autoscaler.give(autoscaler.record_report(&report, clock::now()), &orders);
            }
            () = autoscaler.work_due.notified() => {}
            _ = ticks.tick() => autoscaler.tick(),
            // Evaluate only when the platform can accept the orders. Stats are recorded regardless.
            permits = orders.reserve_many(slice), if autoscaler.are_due() => {
                let Ok(mut permits) = permits else { return };
                autoscaler.evaluate_due(slice, clock::now(), |order| {
                    if let Some(permit) = permits.next() {
                        permit.send(order.into());
                    }
                });
            }
            () = shutdown.stopping() => return,
        }
    }
}

/// Resolves when bucket ownership changes.
async fn changed(owners: &mut Option<watch::Receiver<Arc<Owners>>>) {
    let changed = match owners {
        Some(owners) => owners.changed().await.is_ok(),
        None => false,
    };
    if !changed {
        std::future::pending::<()>().await;
    }
}
