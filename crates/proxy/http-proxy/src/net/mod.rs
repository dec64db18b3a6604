//! The sockets that carry requests, and their TLS.

pub(crate) mod outbox;
pub(crate) mod proxy_protocol;
pub mod socket;
pub(crate) mod syn_filter;
pub mod tls;
pub(crate) mod unacked;
pub(crate) mod unread;
