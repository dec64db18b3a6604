//! Request and response heads: header rules, trust and reason codes.

#[doc(hidden)]
pub mod browser;
pub mod flags;
pub mod forwarded;
pub mod head;
pub mod headers;
pub(crate) mod host;
pub mod reason_code;
#[doc(hidden)]
pub mod scrape;
pub(crate) mod secret;
pub(crate) mod spelling;
pub mod target;
pub(crate) mod trailers;
pub mod trust;
pub(crate) mod upgrade;
pub mod view;

#[doc(hidden)]
pub use crate::released::reason;
