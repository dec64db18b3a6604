//! Queues requests and balances them over pods.

pub mod abandoned;
pub mod admit;
pub mod eject;
mod line;
pub mod list;
pub mod pick;
mod queue;
pub mod retry;
pub mod server_errors;
mod subsets;
pub mod version;
pub mod wake;
mod waste;
