//! Reads the files that people write, and quotes them safely in messages.

pub mod file;
mod message;
pub mod yaml;

pub use message::{closest, printable};
