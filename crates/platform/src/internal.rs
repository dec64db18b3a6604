//! What the workspace's crates share beyond the public API. It may change in any release.

pub use crate::released::bridge;

use model::service::{Order, Snapshot};
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

#[derive(Debug)]
pub struct Platform {
    pub world: watch::Receiver<Arc<Snapshot>>,
    /// An order for an unknown revision is logged and dropped.
    pub orders: mpsc::Sender<Order>,
    /// Resolves once the platform has shut down.
    pub ended: JoinHandle<()>,
}

pub mod cgroup {
    pub use crate::cgroup::{Cgroup, Reclaimed, machine_bytes, problem, swap_bytes};
    pub use crate::process::cgroups::memory_limit;
}

pub mod file {
    pub use crate::file::follow::{Snapshots, follow};
    pub use crate::file::orders::write_orders;
}

pub mod process {
    pub use crate::process::callers::Callers;
    pub use crate::process::config::{App, Check, Config, Links, SidecarRequest, Startup, WorkerProbe};
    pub use crate::process::container::ContainerCgroup;
    pub use crate::process::container::existing::{Container, ContainerRequest, ContainerState, Endpoint};
    pub use crate::process::control::{Control, Limit};
    pub use crate::process::doze::obstacle as doze_obstacle;
    pub use crate::process::drain::{Urgency, drain_limit};
    pub use crate::process::program::obstacle as program_obstacle;
    pub use crate::process::setup::start;
}
