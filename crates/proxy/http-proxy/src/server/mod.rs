//! Downstream connections, their workers, and the responses that we generate.

pub mod abandoned;
pub(crate) mod blocked_write;
pub mod callee;
pub mod client_timeouts;
pub(crate) mod close;
pub mod downstream;
pub mod graceful_close;
pub mod handled;
pub mod probe;
pub mod refusal;
pub mod serve;
pub mod side;
pub mod tunnel;
mod upstream_head;
pub mod worker;
