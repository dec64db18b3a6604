//! Sockets, listeners, TLS and file descriptors.

pub mod fds;
pub mod listen;
pub(crate) mod peer;
pub(crate) mod proxy_protocol;
pub mod socket;
pub(crate) mod syn_filter;
pub mod tls;
pub(crate) mod unacked;
pub(crate) mod unread;
