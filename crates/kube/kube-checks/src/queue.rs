//! The services that wait for the controller.

use kube_api::changes::Changes;
use kube_api::name::Name;
use std::sync::Arc;
use tokio::sync::Notify;

pub struct Queue {
    /// The services that need a pass.
    pub passes: Arc<Changes>,
    /// Those that need less, or need it later.
    pub scheduled: Changes<(Name, Due)>,
    /// Signals that an object of ours may have no ScaledService.
    pub orphans: Notify,
}

/// What a service needs. A pass includes the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Due {
    Pass,
    /// Its slices, because an activator has failed.
    UrgentSweep,
    /// Its slices.
    Sweep,
    /// A pass that nothing waits for.
    Resync,
}
