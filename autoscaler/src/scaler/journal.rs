//! A file whose later lines replace earlier ones, so that a save appends only what has changed.
//!
//! The file is rewritten as a whole when it has grown too much, or when it is not as the last save left it.

use atomic_write_file::AtomicWriteFile;
use atomic_write_file::unix::OpenOptionsExt;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// A file may grow to twice the size that it had after its last rewrite, plus this many bytes.
const SLACK_BYTES: u64 = 64 << 10;

/// What a save writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extent {
    Whole,
    /// What has changed since the last write, which may be nothing.
    Changes,
}

#[derive(Debug)]
pub(crate) struct Journal {
    path: PathBuf,
    /// `None` until a save has succeeded, and again after a save has failed.
    written: Option<Written>,
}

/// The file as the last save left it.
#[derive(Clone, Copy, Debug)]
struct Written {
    inode: u64,
    bytes: u64,
    /// The size beyond which the file is rewritten.
    bytes_max: u64,
}

impl Journal {
    pub(crate) fn new(path: PathBuf) -> Journal {
        Journal { path, written: None }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Appends the changes if `extent` and the file allow that, and otherwise rewrites the file. `write` produces the
    /// content for the extent that it is given. If the changes turn out too large, it is called again for the whole.
    pub(crate) fn save(
        &mut self,
        extent: Extent,
        mut write: impl FnMut(Extent, &mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        // After an error `self.written` stays empty, so the next save rewrites the file.
        if let Some(written) = self.written.take()
            && extent == Extent::Changes
            && self.is_intact(&written)
        {
            let mut changes = Vec::new();
            write(Extent::Changes, &mut changes)?;
            let bytes = written.bytes + changes.len() as u64;
            if bytes <= written.bytes_max {
                self.append(&changes)?;
                self.written = Some(Written { bytes, ..written });
                return Ok(());
            }
        }
        replace(&self.path, |to| write(Extent::Whole, to))?;
        let metadata = fs::metadata(&self.path)?;
        let bytes = metadata.len();
        self.written = Some(Written { inode: metadata.ino(), bytes, bytes_max: 2 * bytes + SLACK_BYTES });
        Ok(())
    }

    /// Whether the file is still the same one, with the same length.
    fn is_intact(&self, written: &Written) -> bool {
        fs::metadata(&self.path).is_ok_and(|file| file.ino() == written.inode && file.len() == written.bytes)
    }

    fn append(&self, changes: &[u8]) -> io::Result<()> {
        if changes.is_empty() {
            return Ok(());
        }
        let mut file = File::options().append(true).open(&self.path)?;
        file.write_all(changes)?;
        file.sync_data()
    }
}

/// Replaces a file, so that a crash or a full disk leaves either the old or the new content.
///
/// # Errors
/// If a step fails.
pub fn replace(path: &Path, write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> io::Result<()> {
    let mut writer = BufWriter::new(AtomicWriteFile::options().preserve_owner(false).open(path)?);
    write(&mut writer)?;
    writer.into_inner()?.commit()
}

pub(crate) fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

pub(crate) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut longer = path.as_os_str().to_owned();
    longer.push(suffix);
    PathBuf::from(longer)
}

/// Parses the JSON values of a journal. The first value must be valid. A later one may have been cut short by a crash,
/// so parsing stops there without an error.
pub(crate) fn values<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> io::Result<Vec<T>> {
    let mut parsed = serde_json::Deserializer::from_slice(bytes).into_iter();
    let Some(first) = parsed.next() else { return Err(io::Error::other("the file is empty")) };
    let mut values = vec![first?];
    values.extend(parsed.map_while(Result::ok));
    Ok(values)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_grows_with_the_changes_and_a_damaged_file_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        let mut journal = Journal::new(path.clone());
        let mut save = |change_bytes: usize| {
            let mut written = 0;
            let fill = |extent, to: &mut dyn Write| {
                let bytes = if extent == Extent::Whole { 1 << 20 } else { change_bytes };
                written += bytes;
                to.write_all(&vec![b'x'; bytes])
            };
            journal.save(Extent::Changes, fill).unwrap();
            written
        };
        assert_eq!([save(0), save(0), save(7)], [1 << 20, 0, 7]);
        let mut total = 0;
        for _ in 0..100 {
            total += save(50_000);
            assert!(fs::metadata(&path).unwrap().len() <= (2 << 20) + SLACK_BYTES);
        }
        assert!(total <= 2 * 100 * 50_000, "{total}");
        fs::remove_file(&path).unwrap();
        assert_eq!(save(0), 1 << 20);
        fs::write(&path, "other").unwrap();
        assert_eq!([save(0), save(0)], [1 << 20, 0]);
    }

    #[test]
    fn a_value_that_is_cut_short_loses_only_itself() {
        assert_eq!(values::<Vec<u8>>(b"[1]\n[2]\n[3,").unwrap(), [[1], [2]]);
        assert!(values::<Vec<u8>>(b"[1,").is_err() && values::<Vec<u8>>(b"").is_err());
    }
}
