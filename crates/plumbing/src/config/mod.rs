//! Reading and validating settings.

pub mod env;
pub mod errors;
pub(crate) mod head_limit;
pub mod http1;
pub mod token;
