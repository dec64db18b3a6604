//! Shared pieces of the tests.

pub mod apps;
pub mod bench;
pub mod campaign;
pub mod cluster;
pub mod cost;
pub mod counts;
pub mod differential;
pub mod filehost;
pub mod floor;
pub mod front;
pub mod fuzz;
pub mod held;
pub mod lags;
pub mod leaving;
pub mod loads;
pub mod otlp;
pub mod pod_end;
pub mod program;
pub mod replay;
pub mod rig;
pub mod scraped;
pub mod sidecar;
pub mod simulation;
mod skip;
pub mod soak;
pub mod stat_load;
pub mod stock;
pub mod testapp;
pub mod wake_signal;
pub mod websocket;

pub use skip::skip;
