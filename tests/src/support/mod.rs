//! The test kit: launchers, apps, clients and polling. Tests import its common names with `use tests::support::*`.

mod app;
pub mod apps;
pub mod arguments;
pub mod binaries;
mod client;
pub mod cluster;
mod counter;
pub mod draw;
mod files;
pub mod fixtures;
pub mod host;
pub mod latency;
mod launch;
pub mod local;
pub mod otlp;
pub mod page;
mod poll;
mod process;
pub mod report;
mod server;
pub mod shell;
pub(crate) mod skip;
pub mod sockets;
pub mod streamapp;
pub mod swap;
pub mod task;
pub mod testactivator;
pub mod testapp;
pub mod websocket;
pub mod wire;

pub use {app::*, client::*, counter::*, files::*, launch::*, poll::*, process::*, server::*};
