//! The settings that both proxies read.

pub mod head_limit;
