//! Services that need each other wake together and sleep together.
//!
//! Each revision first gets its *own order*, as if no other service needed it. A [`Graph`] spreads that demand to the
//! dependencies, and [`NeedState::keep`] then raises their orders. Only own orders spread, so services that need each
//! other in a cycle still scale to zero. A platform asks [`start`] whether a first pod must wait for a dependency.

mod graph;
pub mod start;
#[cfg(test)]
mod tests;

pub use graph::{Edge, Graph, Keeper, State};

use model::service::{ServiceSpec, ServiceView};
use std::sync::Arc;

/// The most services that one service can need directly.
pub const NEEDS_MAX: usize = 256;
/// The name of the rule in orders, diagnostics and stored files. It must not change.
pub const RULE: &str = "needs";

/// What other services ask of a revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Need {
    /// No service lists the revision in its needs.
    #[default]
    None,
    /// The revision has dependants, but none of them runs. They would wake it, so even a worker without triggers can
    /// scale to zero.
    Idle,
    /// `service` needs the revision now, directly or through other services. `state` is the state of `service`.
    By { service: Arc<str>, state: State },
}

impl Need {
    /// Returns the service that needs the revision now.
    pub fn by(&self) -> Option<&Arc<str>> {
        match self {
            Need::By { service, .. } => Some(service),
            Need::None | Need::Idle => None,
        }
    }

    /// Whether a service needs the revision now.
    pub fn is_current(&self) -> bool {
        self.by().is_some()
    }

    /// Whether the revision may doze. It may not while a dependant is active, because that dependant can call it at any
    /// moment.
    pub fn allows_doze(&self) -> bool {
        !matches!(self, Need::By { state: State::Active, .. })
    }
}

/// What a revision remembers about its dependants between evaluations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NeedState {
    pub need: Need,
    /// The pod count to order for the dependants' sake, if that count exceeds the revision's own order.
    pub kept: Option<u32>,
}

impl NeedState {
    /// Updates [`NeedState::kept`] after an evaluation, and may set `own_order`. `by_signals` is the pod count that the
    /// revision's signals ask for, if it has signals.
    ///
    /// A needed revision that has neither an order nor a pod gets an `own_order` of zero. Otherwise the pod that starts
    /// for its dependants would later count as its own demand.
    pub fn keep(&mut self, view: &ServiceView, own_order: &mut Option<u32>, by_signals: Option<i32>) {
        self.kept = None;
        if !self.need.is_current() {
            return;
        }
        if own_order.is_none() && !has_staying_pod(view) {
            *own_order = Some(0);
        }
        let pods = needed_pods(&view.spec, by_signals);
        if own_order.is_some_and(|own_pods| own_pods < pods) {
            self.kept = Some(pods);
        }
    }
}

/// Returns the pods to run while another service needs the revision.
fn needed_pods(spec: &ServiceSpec, by_signals: Option<i32>) -> u32 {
    let pods = match by_signals {
        Some(pods) => pods.max(spec.scale.activation_scale),
        // Without signals, only one pod runs. The scale-down rate keeps a share of the ready pods, so further pods
        // would count as the revision's own demand.
        None => 1,
    };
    let max = if spec.bounds.max_scale > 0 { spec.bounds.max_scale } else { i32::MAX };
    pods.clamp(1, max).unsigned_abs()
}

/// Returns the revision's state in the [`Graph`]. `dozes` says whether `own_order` only keeps a dozing pod.
pub fn state(view: &ServiceView, own_order: Option<u32>, dozes: bool) -> State {
    if view.is_kept_awake {
        return State::Active;
    }
    let wants_pods = match own_order {
        Some(pods) => pods > 0,
        // Until a new autoscaler has decided, the pods that it finds count as wanted.
        None => has_staying_pod(view),
    };
    if wants_pods && !view.paused {
        if dozes { State::Dozing } else { State::Active }
    } else if view.pods.is_empty() {
        State::Asleep
    } else {
        State::HasPods
    }
}

fn has_staying_pod(view: &ServiceView) -> bool {
    view.pods.iter().any(|pod| !pod.is_leaving())
}
