//! Listeners, socket options and file descriptors.

pub mod accept;
pub mod dns;
pub mod fds;
pub mod gateways;
pub mod keepalive;
pub mod listen;
pub mod peer;
