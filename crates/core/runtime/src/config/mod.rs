//! Reading and validating settings.

pub mod env;
pub mod errors;
pub mod flags;
pub mod token;
pub mod unused;
