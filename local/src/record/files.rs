//! Writes a recording to rotating files, each of which can be replayed on its own.

use anyhow::{Context, bail};
use std::collections::VecDeque;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

/// How a file begins.
const HEAD: &[u8] = b"{\"head\":";
/// How a gap is marked.
const GAP: &[u8] = b"{\"gap\":";

/// Limit on a buffered partial line.
const LINE_MAX: usize = autoscaler::diagnostics::explain::LINE_MAX;

pub(super) struct Files {
    folder: PathBuf,
    files_max: usize,
    kept: VecDeque<PathBuf>,
    file: Option<File>,
    partial_line: Vec<u8>,
    pub(super) counts: Counts,
}

/// Totals, including files deleted by rotation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) files: u64,
    pub(super) lines: u64,
    pub(super) bytes: u64,
    pub(super) gaps: u64,
}

impl Files {
    /// Creates `folder` if needed. Fails if it already contains a recording.
    pub(super) fn new(folder: &Path, files_max: usize) -> anyhow::Result<Files> {
        std::fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
        if !of(folder)?.is_empty() {
            bail!("{} already contains a recording; choose another --out", folder.display());
        }
        let folder = folder.to_owned();
        let kept = VecDeque::new();
        Ok(Files { folder, files_max, kept, file: None, partial_line: Vec::new(), counts: Counts::default() })
    }

    /// Writes complete lines unbuffered, so that a killed recorder truncates at most its last line.
    pub(super) fn write(&mut self, mut chunk: &[u8]) -> anyhow::Result<()> {
        while let Some(end) = chunk.iter().position(|byte| *byte == b'\n') {
            // All lines up to the next head go together.
            let mut end = end + 1;
            if self.partial_line.is_empty() {
                self.note(&chunk[..end])?;
                while let Some(more) = chunk[end..].iter().position(|byte| *byte == b'\n') {
                    let line = &chunk[end..=end + more];
                    if line.starts_with(HEAD) {
                        break;
                    }
                    self.note(line)?;
                    end += more + 1;
                }
                self.put(&chunk[..end])?;
            } else {
                let mut line = std::mem::take(&mut self.partial_line);
                line.extend_from_slice(&chunk[..end]);
                self.note(&line)?;
                self.put(&line)?;
            }
            chunk = &chunk[end..];
        }
        if self.partial_line.len() + chunk.len() > LINE_MAX {
            bail!("a line is longer than {LINE_MAX} bytes");
        }
        self.partial_line.extend_from_slice(chunk);
        Ok(())
    }

    /// Counts a line; begins a file with a head.
    fn note(&mut self, line: &[u8]) -> anyhow::Result<()> {
        if line.starts_with(HEAD) || self.file.is_none() {
            self.begin()?;
        }
        self.counts.lines += 1;
        self.counts.gaps += u64::from(line.starts_with(GAP));
        Ok(())
    }

    fn begin(&mut self) -> anyhow::Result<()> {
        self.close()?;
        self.counts.files += 1;
        let path = self.folder.join(format!("{:06}.jsonl", self.counts.files));
        self.file = Some(File::create_new(&path).with_context(|| format!("cannot create {}", path.display()))?);
        self.kept.push_back(path);
        while self.kept.len() > self.files_max {
            if let Some(oldest) = self.kept.pop_front() {
                std::fs::remove_file(&oldest).with_context(|| format!("cannot remove {}", oldest.display()))?;
            }
        }
        Ok(())
    }

    fn put(&mut self, lines: &[u8]) -> anyhow::Result<()> {
        self.counts.bytes += lines.len() as u64;
        let file = self.file.as_mut().context("no recording file is open")?;
        file.write_all(lines).with_context(|| format!("cannot write to {}", self.folder.display()))
    }

    /// Syncs and closes the current file.
    pub(super) fn close(&mut self) -> anyhow::Result<()> {
        match self.file.take() {
            Some(file) => file.sync_all().with_context(|| format!("cannot write to {}", self.folder.display())),
            None => Ok(()),
        }
    }
}

/// The files of a recording, in their order.
pub(crate) fn of(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(folder).with_context(|| format!("cannot read {}", folder.display()))?;
    let paths = entries.map(|entry| entry.map(|entry| entry.path())).collect::<std::io::Result<Vec<_>>>();
    let mut paths = paths.with_context(|| format!("cannot read {}", folder.display()))?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "jsonl"));
    paths.sort();
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_begin_with_heads_and_the_oldest_go() {
        let here = tempfile::tempdir().unwrap();
        let folder = here.path().join("recording");
        let text = "{\"head\":1}\n{\"a\"}\n{\"gap\":1}\n{\"head\":2}\n{\"b\"}\n{\"head\":3}\n{\"c\"}\n";
        let half = "{\"never whole";
        // In pieces of every size, whole lines or not.
        for size in 1..text.len() {
            let mut files = Files::new(&folder, 2).unwrap();
            let bytes = [text.as_bytes(), half.as_bytes()].concat();
            bytes.chunks(size).for_each(|chunk| files.write(chunk).unwrap());
            files.close().unwrap();
            let counts = Counts { files: 3, lines: 7, bytes: text.len() as u64, gaps: 1 };
            assert_eq!(files.counts, counts, "{size}");
            let left: Vec<String> =
                of(&folder).unwrap().iter().map(|path| std::fs::read_to_string(path).unwrap()).collect();
            assert_eq!(left, ["{\"head\":2}\n{\"b\"}\n", "{\"head\":3}\n{\"c\"}\n"], "{size}");
            assert!(Files::new(&folder, 2).err().unwrap().to_string().contains("already contains a recording"));
            std::fs::remove_dir_all(&folder).unwrap();
        }
    }
}
