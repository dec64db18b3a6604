//! Items that earlier releases made public and the programs no longer use. They convert to the current model.

#[doc(hidden)]
pub mod convert;
pub mod evaluate;
pub mod forecast;
pub mod overload;
#[cfg(test)]
mod tests;
pub(crate) mod types;

pub use crate::admission::{admit, eject, list, pick, wake};
pub use crate::discovery::{backends, endpoints, mesh, names, probing};
pub use crate::load::{collect, reporters, scrape, timeline, window};
pub use crate::scaling::{active, decider, limit, reconciler, saved, scale, steady, zero};
pub use crate::sharding::{assign, forward, own, subset};
pub use crate::sidecar::{drain, probe};

use crate::hpa::{self, MetricError};
use crate::load::reporters::Reporters;
use model::moment::Moment;
use model::world::PodName;
use types::Pod;

/// A revision's identity, limits and scaling settings.
pub mod revision {
    pub use super::types::RevisionSpec;
    #[doc(inline)]
    pub use model::revision::*;
}

/// Snapshots, orders and their parts.
pub mod world {
    pub use super::types::{Frontend, Frontends, Order, Pod, PodPhase, RevisionView, Snapshot};
    #[doc(inline)]
    pub use model::world::{
        Holding, Network, Path, PodName, Protocol, Routes, StartFailure as Trouble, StartFailureKind as TroubleKind,
    };
}

/// The earlier names of the items in [`evaluate`].
#[doc(hidden)]
pub mod judge {
    pub use super::evaluate::{Evaluation as Judged, ScaleInputs as Sight, ScalerState as Mind, evaluate as judge};
}

impl Reporters {
    /// Forgets the pods of `before` that are not in `after`.
    pub fn follow(&mut self, before: &[Pod], after: &[Pod], now: Moment) {
        self.set_pods(&import_pods(before), &import_pods(after), now);
    }

    /// Chooses `excess` pods to remove: starting ones, then those with the fewest requests, then the youngest.
    pub fn go_first(&self, pods: &[Pod], excess: usize, now: Moment) -> Vec<PodName> {
        self.surplus(&import_pods(pods), excess, now)
    }
}

impl MetricError {
    /// Returns whether the source responded, but had no sample that counts.
    pub fn lacks_samples(&self) -> bool {
        self.message == hpa::NO_PODS || self.message == hpa::NO_SAMPLES
    }
}

fn import_pods(pods: &[Pod]) -> Vec<model::service::Pod> {
    pods.iter().map(Into::into).collect()
}
