//! What the workspace's crates share beyond the public API. It may change in any release.

pub use crate::model::service::{AdditionalPort, Order, OwnPort, Pod, PodState, ServiceSpec, ServiceView, Snapshot};
pub use crate::model::settings;
pub use crate::released::convert::{Converter, frontends};
pub use crate::scaling::{backlog, doze, evaluate, forecast};

use crate::moment::Moment;
use crate::reporters::{Heard, Reporters};
use crate::world::PodName;

/// Makes `reporters` forget the pods of `before` that are not in `after`.
pub fn set_pods(reporters: &mut Reporters, before: &[Pod], after: &[Pod], now: Moment) {
    reporters.set_pods(before, after, now);
}

/// Chooses `excess` pods to remove, by the load that they last reported.
pub fn surplus(reporters: &Reporters, pods: &[Pod], excess: usize, now: Moment) -> Vec<PodName> {
    reporters.surplus(pods, excess, now)
}

/// Whether a reporter is a pod, and not an activator.
pub fn is_pod(reporters: &Reporters, heard: &Heard) -> bool {
    reporters.is_pod(heard)
}
