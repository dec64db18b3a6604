//! The process platform with real child processes.

mod life;
mod output;
mod reaper;
#[path = "../../../../../tests/src/support/skip.rs"]
pub mod skip;
mod start_failures;
mod stop;
mod support;
