//! Sockets, listeners, TLS and file descriptors.

pub mod fds;
pub mod listen;
pub(crate) mod peer;
pub(crate) mod proxy_protocol;
pub mod socket;
pub mod tls;
pub(crate) mod unacked;
