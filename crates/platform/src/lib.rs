//! The platforms that need no cluster: [`process`] runs pods as child processes, and [`mod@file`]
//! exchanges files with a supervisor of the user's.
//!
//! A platform is a pair of channels rather than a trait. It publishes snapshots and receives orders.

#[cfg(not(target_os = "linux"))]
compile_error!("Zeroscale runs on Linux only: it relies on subreapers, death signals and /proc");

mod cgroup;
pub mod file;
#[doc(hidden)]
pub mod internal;
pub mod process;
mod released;

pub use released::Platform;
