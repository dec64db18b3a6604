//! The library behind the socket tests and the `replay` tool. The package in `tests/extended` builds on it.

pub mod replay;
pub mod scenarios;
pub mod support;

pub use support::skip::skip;
