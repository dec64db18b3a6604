//! Released code that no program uses, kept so that its users compile.

pub mod hpa;
pub(crate) mod sks;
