//! Clients, apps and process handles that the tests and scenarios share.

pub mod apps;
pub mod bench;
pub mod binaries;
pub mod cluster;
pub mod cpu;
pub mod filehost;
pub mod front;
pub mod lags;
pub mod local;
pub mod otlp;
pub mod program;
pub mod report;
pub mod rig;
pub(crate) mod skip;
pub mod stock;
pub mod testapp;
pub mod websocket;
pub mod wire;
