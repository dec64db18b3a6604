//! Reads the files that people write, and quotes them safely in messages.

pub mod dialect;
pub mod error;
pub mod expand;
pub mod field;
pub mod message;
pub mod shape;
mod text;
pub mod yaml;

pub use message::{closest, printable};
pub use text::{decode, decode_stream, read_bytes, read_text};
