//! The timers and wakers of a worker's requests.

pub(crate) mod stall;
pub(crate) mod waker_set;
pub mod wheel;
pub(crate) mod when_woken;
