//! Delivers decoded stats to the scaler, directly or through a queue.

use super::rows::Row;
use crate::Autoscaler;
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::Order;
use model::stat::StatBatch;
use proto::balance::Balance;
use runtime::clock;
use runtime::telemetry::stats::{Report, StatSink};
use tokio::sync::mpsc;

/// The destination of received stats.
pub enum Intake {
    /// A channel, from which stats are forwarded to the replica that owns them.
    Link(StatSink),
    /// This process's autoscaler, with the channel for the urgent orders that a stat may cause between two ticks.
    Decisions(Autoscaler, mpsc::Sender<Order>),
}

impl Intake {
    /// Returns the number of known pods, each of which may keep a connection.
    pub(super) fn pod_count(&self) -> usize {
        match self {
            Intake::Link(_) => 0,
            Intake::Decisions(autoscaler, _) => autoscaler.pod_count(),
        }
    }

    /// Returns the reply to a stat that a sidecar of the revision has pushed.
    pub(super) fn balance(&self, revision: &RevisionId, pod: &str) -> Option<Balance> {
        match self {
            Intake::Link(_) => None,
            Intake::Decisions(autoscaler, _) => autoscaler.balance(revision, pod, clock::now()),
        }
    }

    /// Delivers a report. Returns false if the queue is full.
    pub(super) fn deliver(&self, report: Report) -> bool {
        match self {
            Intake::Link(sink) => sink.send_report(report),
            Intake::Decisions(autoscaler, orders) => {
                let urgent_orders = autoscaler.record_report(&report, clock::now());
                autoscaler.give(urgent_orders, orders);
                true
            }
        }
    }

    /// Delivers a stream's cached rows, which were measured at `at`. Returns false if the queue is full.
    pub(super) fn deliver_rows(&self, at: Moment, rows: &mut [Row]) -> bool {
        match self {
            Intake::Link(sink) => {
                let stats = rows.iter().map(|row| (row.revision.clone(), row.stat.clone())).collect();
                sink.send(StatBatch { at, stats, poke: false })
            }
            Intake::Decisions(autoscaler, orders) => {
                let urgent_orders = autoscaler.record_rows(at, rows, clock::now());
                autoscaler.give(urgent_orders, orders);
                true
            }
        }
    }
}
