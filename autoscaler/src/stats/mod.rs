//! The transports that bring load reports to the scaler.
//!
//! | module | stats that it handles |
//! | --- | --- |
//! | [`grpc`] | streamed by our activators and sidecars |
//! | [`websocket`] | sent over Knative's stat link |
//! | [`scrape`] | scraped every second from pods that do not push |
//! | [`forward`] | passed on to the replica that owns the revision |

pub mod forward;
pub mod grpc;
mod rate;
pub mod scrape;
pub mod websocket;
