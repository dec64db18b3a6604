//! Queues requests and balances them over pods.

pub mod admit;
pub mod eject;
pub mod list;
pub mod pick;
pub mod retry;
pub mod wake;
