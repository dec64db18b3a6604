//! Reads the files that people write, and quotes them safely in messages.

mod dialect;
mod error;
mod field;
pub mod file;
mod message;
mod stream;
pub mod yaml;

pub use message::{closest, printable};

/// What the workspace's other crates need of this one beyond its public API. It may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::dialect::Dialect;
    pub use crate::error::{Error, Errors};
    pub use crate::field::Field;
    pub use crate::message::is_unprintable;
    pub use crate::stream::without_utf16;
}
