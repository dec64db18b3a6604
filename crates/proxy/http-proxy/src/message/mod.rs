//! Request and response heads: their representation, header rules, trust and reason codes.

pub mod address;
pub mod browser;
pub mod content_length;
pub mod convert;
pub mod fields;
pub mod forwarded;
pub mod grpc_status;
pub mod head;
pub mod headers;
pub(crate) mod host;
pub mod login;
pub mod name;
pub mod offer;
pub mod reason_code;
pub mod request;
pub mod response;
pub mod scrape;
pub mod secret;
pub mod spelling;
pub(crate) mod target;
pub(crate) mod trailers;
pub mod trust;
pub mod upgrade;
