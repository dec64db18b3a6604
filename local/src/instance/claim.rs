//! Keeps two instances from running the same apps, and so two copies of each on the same files.
//!
//! A claim is a name in the abstract namespace of Unix sockets. That holds across users and state directories,
//! survives an editor's replacing the file, and ends with its last holder, however that ends.

use super::state::stable_hash;
use anyhow::Context;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const CHECK_EVERY: Duration = Duration::from_millis(50);

/// The claims of one instance.
#[derive(Clone, Debug, Default)]
pub(crate) struct Claims {
    instance: Vec<Arc<OwnedFd>>,
    /// The reaper holds these too, so that they last while it stops the pods of an instance that has died.
    pub(super) pods: Vec<Arc<OwnedFd>>,
}

impl Claims {
    /// Claims what `subject` names, once the pods of an earlier instance have ended. Returns false if another instance
    /// has it.
    pub(crate) async fn add(&mut self, subject: &Path) -> anyhow::Result<bool> {
        let take = |kind| match UnixDatagram::bind_addr(&name(kind, subject)?) {
            Ok(socket) => Ok(Some(Arc::new(OwnedFd::from(socket)))),
            Err(error) if error.kind() == ErrorKind::AddrInUse => Ok(None),
            Err(error) => Err(error).context("cannot make sure that this is the only instance"),
        };
        let Some(instance) = take("instance")? else { return Ok(false) };
        let mut pods = take("pods")?;
        if pods.is_none() {
            tracing::info!("waiting for the apps of the previous instance to stop");
        }
        while pods.is_none() {
            sleep(CHECK_EVERY).await;
            pods = take("pods")?;
        }
        self.instance.push(instance);
        self.pods.extend(pods);
        Ok(true)
    }
}

/// What each of these files and folders is claimed as. Of a file only the folder is resolved, because an edit may point
/// a link elsewhere.
pub(crate) fn subjects(arguments: &[PathBuf]) -> BTreeSet<PathBuf> {
    let subject = |path: &PathBuf| {
        if path.is_dir() {
            return path.canonicalize().ok();
        }
        let file = std::path::absolute(path).ok()?;
        Some(file.parent()?.canonicalize().ok()?.join(file.file_name()?))
    };
    arguments.iter().filter_map(subject).collect()
}

/// Whether another instance has a file of this folder, or the folder that has this file.
pub(crate) fn overlaps_another(subject: &Path) -> bool {
    let is_claimed = |path: &Path| {
        name("instance", path).and_then(|address| UnixDatagram::unbound()?.connect_addr(&address)).is_ok()
    };
    let files_in = |folder| snapshot_file::yaml_files(folder).unwrap_or_default();
    if subject.is_dir() {
        return files_in(subject).iter().any(|file| is_claimed(file));
    }
    subject.parent().is_some_and(|folder| is_claimed(folder) && files_in(folder).iter().any(|file| file == subject))
}

fn name(kind: &str, subject: &Path) -> io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(format!("zeroscale/{kind}/{:016x}", stable_hash(subject.as_os_str().as_bytes())))
}
