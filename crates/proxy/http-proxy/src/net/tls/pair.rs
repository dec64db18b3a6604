//! Reads the files of a certificate and its key.

use runtime::tls::pem::certified_key;
use rustls::sign::CertifiedKey;
use std::fs::{self, Metadata};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// File times are coarse, on some file systems whole seconds. A file this young could change again undetected.
const YOUNG: Duration = Duration::from_secs(2);

/// Attempts to read a consistent pair.
const TRIES: u32 = 3;

/// The metadata that reveals a change of the files without reading them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp([Option<Mark>; 2]);

/// One file's device, inode, length, mtime and ctime.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Mark {
    file: (u64, u64),
    bytes: u64,
    changed: (i64, i64),
    written: (i64, i64),
}

impl Stamp {
    /// Follows symbolic links, because Kubernetes updates a mounted Secret by swapping one.
    pub(super) fn of(certificate: &Path, key: &Path) -> Stamp {
        Stamp([certificate, key].map(|path| fs::metadata(path).ok().map(Mark::of)))
    }

    /// Whether the files changed so recently that a further change might go undetected.
    pub(super) fn is_young(&self) -> bool {
        let latest = self.0.iter().flatten().map(|mark| mark.changed.0.max(mark.written.0)).max();
        let Some(latest) = latest.and_then(|seconds| u64::try_from(seconds).ok()) else { return false };
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        latest + YOUNG.as_secs() >= now
    }
}

impl Mark {
    fn of(found: Metadata) -> Mark {
        Mark {
            file: (found.dev(), found.ino()),
            bytes: found.len(),
            changed: (found.ctime(), found.ctime_nsec()),
            written: (found.mtime(), found.mtime_nsec()),
        }
    }
}

/// The contents of both files, or the read error.
pub(super) struct Files {
    /// The metadata of the contents that were read.
    pub(super) stamp: Stamp,
    content: Result<(Vec<u8>, Vec<u8>), String>,
}

impl Files {
    /// Reads both files, and retries if they were replaced meanwhile.
    pub(super) fn read(certificate: &Path, key: &Path) -> Files {
        let mut tries = 1;
        loop {
            let stamp = Stamp::of(certificate, key);
            let content = read(certificate).and_then(|chain| Ok((chain, read(key)?)));
            if stamp == Stamp::of(certificate, key) || tries == TRIES {
                return Files { stamp, content };
            }
            tries += 1;
        }
    }

    /// A hash of the contents or the error.
    pub(super) fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.content.hash(&mut hasher);
        hasher.finish()
    }

    /// The certificate with its key.
    pub(super) fn parse(self) -> Result<Arc<CertifiedKey>, String> {
        self.content.and_then(|(chain, key)| certified_key(&chain, &key))
    }
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    fs::read(path).map_err(|error| format!("{}: {error}", path.display()))
}
