//! Turns load into a pod count and a request path, and explains the result. Start with [`evaluate`].

pub mod active;
pub mod backlog;
pub mod capacity;
pub mod decider;
pub mod doze;
pub mod evaluate;
pub mod forecast;
pub mod limit;
pub mod needs;
mod rates;
pub mod reconciler;
pub mod saved;
pub mod scale;
pub mod steady;
pub(crate) mod wish_bounds;
pub mod zero;
