//! The timers and wakers of a worker's requests.

pub mod in_place;
pub(crate) mod stall;
pub(crate) mod waker_set;
pub mod wheel;
pub(crate) mod when_woken;
