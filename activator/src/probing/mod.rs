//! Tasks that probe pods. The state that they update is in [`crate::revision`].

pub(crate) mod ejection;
pub(crate) mod free_slots;
pub(crate) mod probe;
pub(crate) mod prober;
