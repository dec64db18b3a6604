//! The activator over real sockets, as a library and as a program.

mod balancing;
mod drain;
mod first_requests;
mod floods;
mod frontends;
mod header_trust;
mod held_connections;
mod internal_tls;
mod limits;
mod pods;
mod program;
mod requests;
mod smuggling;
mod stats_websocket;
mod telemetry;
