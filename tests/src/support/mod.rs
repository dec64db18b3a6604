//! The test kit: launchers, apps, clients and polling. Tests import its common names with `use tests::support::*`.

mod app;
pub mod apps;
pub mod binaries;
mod client;
pub mod cluster;
mod counter;
mod files;
pub mod fixtures;
pub mod host;
pub mod lags;
pub mod latency;
mod launch;
pub mod local;
pub mod otlp;
mod poll;
mod process;
pub mod report;
mod server;
pub(crate) mod skip;
pub mod sockets;
pub mod swap;
pub mod task;
pub mod testactivator;
pub mod testapp;
pub mod websocket;
pub mod wire;

pub use {app::*, client::*, counter::*, files::*, launch::*, poll::*, process::*, server::*};
