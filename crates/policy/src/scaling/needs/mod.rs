//! Services that need each other wake together and sleep together.
//!
//! Each revision first gets its own order, as if nothing needed it. A [`Graph`] spreads that demand to the
//! dependencies, and [`NeedState::keep`] then raises their orders. Raised orders spread nothing, so a cycle reaches
//! zero. A platform asks [`start`] whether a first pod must wait for a dependency.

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
    /// No service lists it.
    #[default]
    None,
    /// Services list it, and none of them runs. They would wake it, so even a worker without triggers can sleep.
    Idle,
    /// This service needs it, directly or through others.
    By { service: Arc<str>, state: State },
}

impl Need {
    /// The service that needs the revision now.
    pub fn by(&self) -> Option<&Arc<str>> {
        match self {
            Need::By { service, .. } => Some(service),
            Need::None | Need::Idle => None,
        }
    }

    pub fn is_current(&self) -> bool {
        self.by().is_some()
    }

    /// An active dependant may call at any moment, so its dependencies stay at full speed.
    pub fn allows_doze(&self) -> bool {
        !matches!(self, Need::By { state: State::Active, .. })
    }
}

/// What a revision keeps of its dependants between evaluations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NeedState {
    pub need: Need,
    /// The pods that the need keeps, if those are more than the revision's own order.
    pub kept: Option<u32>,
}

impl NeedState {
    /// Applies the need after an evaluation. `own` is the revision's own order, and `by_signals` the count of its
    /// signals if it has any.
    pub fn keep(&mut self, view: &ServiceView, own: &mut Option<u32>, by_signals: Option<i32>) {
        self.kept = None;
        if !self.need.is_current() {
            return;
        }
        // Without an order of its own, the pod that the need starts would later pass for its own demand.
        if !has_staying_pod(view) {
            own.get_or_insert(0);
        }
        let pods = needed_pods(&view.spec, by_signals);
        if own.is_some_and(|own| own < pods) {
            self.kept = Some(pods);
        }
    }
}

/// A revision without signals gets one pod. Its scale-down rate would turn more into demand of its own.
fn needed_pods(spec: &ServiceSpec, by_signals: Option<i32>) -> u32 {
    let pods = by_signals.map_or(1, |pods| pods.max(spec.scale.activation_scale));
    let most = if spec.bounds.max_scale > 0 { spec.bounds.max_scale } else { i32::MAX };
    pods.clamp(1, most).unsigned_abs()
}

/// What a revision asks of its dependencies. `own` is its own order, and `dozes` whether that is for a doze.
pub fn state(view: &ServiceView, own: Option<u32>, dozes: bool) -> State {
    // Pods that a new autoscaler finds count as wanted until it has decided.
    let is_wanted = own.map_or_else(|| has_staying_pod(view), |pods| pods > 0) && !view.paused;
    match is_wanted {
        _ if view.is_kept_awake => State::Active,
        true if dozes => State::Dozing,
        true => State::Active,
        false if view.pods.is_empty() => State::Asleep,
        false => State::HasPods,
    }
}

fn has_staying_pod(view: &ServiceView) -> bool {
    view.pods.iter().any(|pod| !pod.is_leaving())
}
