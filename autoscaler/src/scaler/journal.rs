//! A file whose later lines replace earlier ones, so that a save writes only what has changed.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// A file is written anew once it has twice its first size, and this much more.
const SLACK_BYTES: u64 = 64 << 10;

/// What to write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extent {
    Whole,
    /// What has changed since the last write, which may be nothing.
    Changes,
}

#[derive(Debug)]
pub(crate) struct Journal {
    path: PathBuf,
    /// `None` until a save has succeeded, and after one has failed.
    written: Option<Written>,
}

#[derive(Clone, Copy, Debug)]
struct Written {
    inode: u64,
    bytes: u64,
    bytes_max: u64,
}

impl Journal {
    pub(crate) fn new(path: PathBuf) -> Journal {
        Journal { path, written: None }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Writes at least `extent`. A file that is not as the last save has left it is replaced.
    pub(crate) fn save(
        &mut self,
        extent: Extent,
        mut fill: impl FnMut(Extent, &mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        let is_intact =
            |it: &Written| fs::metadata(&self.path).is_ok_and(|file| (file.ino(), file.len()) == (it.inode, it.bytes));
        if let Some(written) = self.written.take().filter(|it| extent == Extent::Changes && is_intact(it)) {
            let mut changes = Vec::new();
            fill(Extent::Changes, &mut changes)?;
            let bytes = written.bytes + changes.len() as u64;
            if bytes <= written.bytes_max {
                self.append(&changes)?;
                self.written = Some(Written { bytes, ..written });
                return Ok(());
            }
        }
        replace(&self.path, &with_end(&self.path, ".new"), |to| fill(Extent::Whole, to))?;
        let file = fs::metadata(&self.path)?;
        self.written = Some(Written { inode: file.ino(), bytes: file.len(), bytes_max: 2 * file.len() + SLACK_BYTES });
        Ok(())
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

/// Replaces a file by way of the file `beside`, so that a crash or a full disk leaves the old or the new content.
///
/// # Errors
/// When a step fails. `beside` is then removed.
pub fn replace(path: &Path, beside: &Path, fill: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> io::Result<()> {
    let steps = || {
        let mut to = BufWriter::new(File::create(beside)?);
        fill(&mut to)?;
        to.into_inner()?.sync_all()?;
        fs::rename(beside, path)?;
        File::open(folder_of(path))?.sync_all()
    };
    steps().inspect_err(|_| drop(fs::remove_file(beside)))
}

pub(crate) fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

pub(crate) fn with_end(path: &Path, end: &str) -> PathBuf {
    let mut longer = path.as_os_str().to_owned();
    longer.push(end);
    PathBuf::from(longer)
}

/// The first JSON value of a journal, and those after it up to one that a crash has cut short.
pub(crate) fn values<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> io::Result<Vec<T>> {
    let mut values = serde_json::Deserializer::from_slice(bytes).into_iter();
    let first = values.next().ok_or_else(|| io::Error::other("the file is empty"))??;
    Ok([first].into_iter().chain(values.map_while(Result::ok)).collect())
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
