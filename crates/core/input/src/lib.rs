//! Reads the files that people write, and quotes them safely in messages.

pub mod dialect;
pub mod error;
pub mod expand;
pub mod field;
pub mod file;
pub mod message;
pub mod shape;
pub mod stream;
pub mod yaml;

pub use message::{closest, printable};
