//! Delivers decoded stats to the scaler, directly or through a queue.

use super::rows::Row;
use crate::Autoscaler;
use plumbing::runtime::clock;
use plumbing::telemetry::stats::StatSink;
use policy::internal::Order;
use policy::moment::Moment;
use policy::stat::StatBatch;
use tokio::sync::mpsc;

/// Where to.
pub enum Intake {
    /// Onto a link: to whoever owns them, among several replicas.
    Link(StatSink),
    /// Straight into the decisions of this process; what they order at once
    /// goes there.
    Decisions(Autoscaler, mpsc::Sender<Order>),
}

impl Intake {
    /// Pods that may each keep a connection, as far as is known here.
    pub(super) fn pod_count(&self) -> usize {
        match self {
            Intake::Link(_) => 0,
            Intake::Decisions(autoscaler, _) => autoscaler.pod_count(),
        }
    }

    /// False when they are not taken: the decisions stand still.
    pub(super) fn take(&self, batch: StatBatch) -> bool {
        match self {
            Intake::Link(sink) => sink.send(batch),
            Intake::Decisions(autoscaler, orders) => {
                autoscaler.give(autoscaler.record_stats(&batch, clock::now()), orders);
                true
            }
        }
    }

    /// The same of what a stream has sent in its usual order.
    pub(super) fn take_rows(&self, at: Moment, rows: &mut [Row]) -> bool {
        match self {
            Intake::Link(sink) => {
                let stats = rows.iter().map(|row| (row.revision.clone(), row.stat.clone())).collect();
                sink.send(StatBatch { at, stats, poke: false })
            }
            Intake::Decisions(autoscaler, orders) => {
                autoscaler.give(autoscaler.ingest_rows(at, rows, clock::now()), orders);
                true
            }
        }
    }
}
