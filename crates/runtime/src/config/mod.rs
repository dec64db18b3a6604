//! Reading and validating settings.

pub mod env;
pub mod errors;
pub mod token;
