//! The file platform's released entry points. All need a tokio runtime with I/O and time.

use policy::world::{Order, Snapshot};
use routes::RouteConfig;
use runtime::released::bridge;
use snapshot_file::follow::{self, follow};
use snapshot_file::orders::write_orders;
use snapshot_file::{Health, Source};
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

#[derive(Debug)]
pub struct Snapshots {
    /// Empty, with version 0, until the file is first valid. An invalid file leaves the last snapshot in place.
    pub world: watch::Receiver<Arc<Snapshot>>,
    /// Whether the file is valid.
    pub health: watch::Receiver<Health>,
    /// Resolves after the shutdown.
    pub ended: JoinHandle<()>,
}

/// Follows a file until `shutdown` is cancelled, and waits for one that is missing or invalid at first.
pub fn snapshots(source: Source, shutdown: CancellationToken) -> Snapshots {
    let (follow::Snapshots { world, health, ended }, _) = follow(source, shutdown.cancelled_owned());
    let (world, health) = bridge::export_with(world, health);
    Snapshots { world, health, ended }
}

/// [`snapshots`], and the file's routes for an activator, until `shutdown` resolves.
pub fn snapshots_and_routes(
    source: Source,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> (Snapshots, watch::Receiver<Arc<RouteConfig>>) {
    let (follow::Snapshots { world, health, ended }, routes) = follow(source, shutdown);
    let (world, routes) = bridge::export_with(world, routes);
    (Snapshots { world, health, ended }, bridge::convert(routes, routes::released::export))
}

/// Writes orders into a file until `shutdown` is cancelled and the queued ones are written.
/// The file's earlier orders stay until there are newer ones.
pub fn orders(path: PathBuf, shutdown: CancellationToken) -> (mpsc::Sender<Order>, JoinHandle<()>) {
    write_orders(path, watch::channel(Arc::default()).1, shutdown)
}

/// Like [`orders`], but removes the orders of revisions that are not in `world`.
/// Nothing is removed before the first valid snapshot.
pub fn pruned_orders(
    path: PathBuf,
    world: watch::Receiver<Arc<Snapshot>>,
    shutdown: CancellationToken,
) -> (mpsc::Sender<Order>, JoinHandle<()>) {
    write_orders(path, bridge::import(world), shutdown)
}
