//! The process platform with real child processes.

mod guard;
mod life;
mod output;
#[path = "../../../../tests/src/support/skip.rs"]
pub mod skip;
mod stop;
mod support;
mod trouble;
