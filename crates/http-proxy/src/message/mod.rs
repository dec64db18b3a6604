//! Request and response heads: header rules, trust and reason codes.

#[doc(hidden)]
pub mod browser;
pub mod flags;
pub mod forwarded;
pub mod grpc_status;
pub mod head;
pub mod headers;
pub(crate) mod host;
pub mod login;
#[doc(hidden)]
pub mod offer;
#[doc(hidden)]
pub mod raw_head;
pub mod reason_code;
#[doc(hidden)]
pub mod scrape;
pub mod secret;
pub mod spelling;
pub mod target;
pub(crate) mod trailers;
pub mod trust;
pub mod upgrade;
pub mod view;
