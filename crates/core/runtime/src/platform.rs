//! A platform is a pair of channels rather than a trait. It publishes snapshots and receives orders.

use model::service::{Order, Snapshot};
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

#[derive(Debug)]
pub struct Platform {
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// An order for an unknown revision is logged and dropped.
    pub orders: mpsc::Sender<Order>,
    /// Resolves once the platform has shut down.
    pub ended: JoinHandle<()>,
}
