//! The snapshot and order files of the file platform.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// A pod in a snapshot file: its name, its address, and `starting`, `ready` or `terminating`.
pub type PodEntry<'a> = (&'a str, SocketAddr, &'a str);

/// A temporary folder for both files. Neither exists at first.
pub struct PlatformFiles {
    /// Tests may put further files here.
    pub folder: TempDir,
    /// The file that the test or a host writes.
    pub snapshots: PathBuf,
    /// The file that the autoscaler writes.
    pub orders: PathBuf,
}

impl Default for PlatformFiles {
    fn default() -> PlatformFiles {
        let folder = tempfile::tempdir().expect("a temporary folder");
        PlatformFiles { snapshots: folder.path().join("world.yaml"), orders: folder.path().join("orders.yaml"), folder }
    }
}

impl PlatformFiles {
    /// Files with a first snapshot; see [`snapshot_text`].
    pub fn with(settings: &str, pods: &[PodEntry]) -> PlatformFiles {
        let files = PlatformFiles::default();
        files.publish(settings, pods);
        files
    }

    /// Replaces the snapshot; see [`snapshot_text`].
    pub fn publish(&self, settings: &str, pods: &[PodEntry]) {
        write_atomically(&self.snapshots, &snapshot_text(settings, pods));
    }

    /// The path of another file in the folder.
    pub fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    /// The pods that are ordered for the revision of that name.
    pub fn wanted(&self, name: &str) -> Option<u32> {
        let orders = snapshot_file::orders::read_orders(&self.orders).ok()?;
        orders.iter().find(|order| &*order.revision.name == name).map(|order| order.wanted)
    }
}

/// A snapshot with one revision, `default/rev`. `settings` are further lines of it, each indented by two.
pub fn snapshot_text(settings: &str, pods: &[PodEntry]) -> String {
    let entry =
        |(name, address, phase): &PodEntry| format!("\n  - {{name: {name}, address: '{address}', phase: {phase}}}");
    let pods: String = if pods.is_empty() { " []".into() } else { pods.iter().map(entry).collect() };
    format!("revisions:\n- name: default/rev\n  fallback: true\n{settings}  pods:{pods}\n...\n")
}

/// Replaces a file in one step, because a program may be reading it.
pub fn write_atomically(path: &Path, text: &str) {
    let partial = path.with_extension("new");
    std::fs::write(&partial, text).expect("the file is written");
    std::fs::rename(&partial, path).expect("the file is renamed");
}

/// The root of the checkout.
pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the package is in the workspace")
}
