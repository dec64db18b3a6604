//! What releases made public and the product no longer uses. It converts to the current model.

pub(crate) mod file;
pub(crate) mod process;

use policy::world::{Order, Snapshot};
use runtime::released::bridge;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

#[derive(Debug)]
pub struct Platform {
    /// Its snapshots. A pod without a sidecar yet has the address 127.0.0.1:0 and is not ready.
    pub world: watch::Receiver<Arc<Snapshot>>,
    /// An order for an unknown revision is logged and dropped.
    pub orders: mpsc::Sender<Order>,
    /// Resolves after the shutdown, once every child process is gone. After a panic of the
    /// platform's task it is an error, and the reaper has killed the children.
    pub ended: JoinHandle<()>,
}

impl From<runtime::platform::Platform> for Platform {
    fn from(platform: runtime::platform::Platform) -> Platform {
        let world = bridge::export(platform.world);
        let orders = bridge::relay(platform.orders, Into::into);
        Platform { world, orders, ended: platform.ended }
    }
}
