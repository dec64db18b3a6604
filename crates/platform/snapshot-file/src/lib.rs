//! The file platform: snapshots and routes come from one YAML file, and orders go into a second. A
//! supervisor of the user's writes the first and reads the second; docs/reference/file-platform.md
//! describes both.

pub mod check;
pub mod follow;
mod history;
mod ingress;
pub mod orders;
mod read;
mod resolve;
mod schema;
mod watch;
mod writers;

pub use watch::{Watch, yaml_files};

use model::moment::Moment;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How often the file is polled where the kernel may not report changes.
pub const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Where snapshots come from.
#[derive(Clone, Debug)]
pub struct Source {
    pub path: PathBuf,
    /// The clock for the times in snapshots.
    pub now: fn() -> Moment,
}

/// Whether the snapshot file is valid, and how often it was reloaded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Health {
    /// The file's current error, if any.
    pub fault: Option<Arc<str>>,
    /// Changes that were applied.
    pub good: u64,
    /// Changes that were rejected.
    pub bad: u64,
}

/// The folder that a file is in.
fn folder(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
