//! What every program stands on, apart from HTTP: time, shutdown, settings, sockets, TLS, logging and cgroups.

pub mod alarm;
pub mod backoff;
pub mod cgroup;
pub mod clock;
pub mod config;
pub mod critical;
pub mod executor;
pub mod host_limit;
pub mod net;
pub mod platform;
pub mod quota;
pub mod shutdown;
pub mod signals;
pub mod telemetry;
pub mod tls;

#[cfg(not(target_os = "linux"))]
compile_error!("Zeroscale runs on Linux only: it relies on subreapers, death signals and /proc");
