//! Reads the files that people write, and quotes them safely in messages.

#[doc(hidden)]
pub mod dialect;
#[doc(hidden)]
pub mod error;
#[doc(hidden)]
pub mod expand;
#[doc(hidden)]
pub mod field;
pub mod file;
#[doc(hidden)]
pub mod message;
#[doc(hidden)]
pub mod shape;
#[doc(hidden)]
pub mod stream;
pub mod yaml;

pub use message::{closest, printable};
