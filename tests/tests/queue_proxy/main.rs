//! The sidecar over real sockets, as a library and as a program.

mod app_restart;
mod apps;
mod cluster;
mod drain;
mod early_answer;
mod fast_path;
mod floods;
mod grpc;
mod handback;
mod http1;
mod lease;
mod ports;
mod probes;
mod push;
mod requests;
mod restart_under_load;
mod retire;
mod reuse;
mod slow_readers;
mod smuggling;
mod standalone;
mod start;
mod telemetry;
mod tls;
mod waves;
mod websocket;
