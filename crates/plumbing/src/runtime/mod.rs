//! Time, timers, signals and shutdown.

pub mod alarm;
pub mod clock;
pub mod critical;
pub mod shutdown;
pub mod signals;
pub(crate) mod stall;
pub(crate) mod waker_set;
pub mod wheel;
pub(crate) mod when_woken;
