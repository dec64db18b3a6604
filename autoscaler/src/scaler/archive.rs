//! Saves and restores the decision history and the services' profiles, each in a file of its own.

use super::decider::Decider;
use super::history::file::{self, Written};
use super::journal::{Extent, Journal};
use super::profiles::Profiles;
use super::{Autoscaler, COPY_BATCH};
use model::moment::Moment;
use runtime::clock;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};

/// The two files, and what the previous save wrote to each.
#[derive(Debug)]
pub struct Archive {
    history: Journal,
    written_history: Written,
    profiles: Journal,
    written_profiles: Profiles,
}

impl Archive {
    pub fn new(history: PathBuf, profiles: PathBuf) -> Archive {
        Archive {
            history: Journal::new(history),
            written_history: Written::new(),
            profiles: Journal::new(profiles),
            written_profiles: Profiles::default(),
        }
    }

    /// Loads both files into `autoscaler`, which must not have had a snapshot yet. An invalid file is logged and
    /// ignored. Returns the number of histories, if the history file could be read.
    pub fn restore(&self, autoscaler: &Autoscaler) -> Option<usize> {
        load(self.profiles.path(), "profiles", |file| autoscaler.read_profiles(file));
        load(self.history.path(), "history", |file| autoscaler.read_history(BufReader::new(file), clock::now()))
    }

    /// Writes what has changed, and blocks meanwhile. `is_last` marks the save at shutdown, which rewrites both files,
    /// so that the history also shows how long each revision's newest decision has lasted.
    ///
    /// # Errors
    /// If a file cannot be written. The next save then rewrites that file.
    pub fn save(&mut self, autoscaler: &Autoscaler, is_last: bool) -> io::Result<()> {
        let extent = if is_last { Extent::Whole } else { Extent::Changes };
        self.history.save(extent, |extent, to| autoscaler.write_histories(extent, &mut self.written_history, to))?;
        let profiles = autoscaler.current_profiles();
        self.profiles.save(extent, |extent, to| match extent {
            Extent::Whole => profiles.write(to),
            Extent::Changes => profiles.write_changes(&self.written_profiles, to),
        })?;
        self.written_profiles = profiles;
        Ok(())
    }
}

/// Opens a file and passes it to `read`. Logs any error, unless the file is merely missing.
fn load<T>(path: &Path, kind: &str, read: impl FnOnce(File) -> io::Result<T>) -> Option<T> {
    let result = File::open(path).and_then(read);
    if let Err(error) = &result
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(file = %path.display(), %error, "invalid {kind} file; starting without it");
    }
    result.ok()
}

impl Autoscaler {
    /// Writes all histories or only their changes, and updates `written` to match. A repeated decision only
    /// extends the newest record, which does not count as a change.
    pub(crate) fn write_histories(&self, extent: Extent, written: &mut Written, to: &mut dyn Write) -> io::Result<()> {
        if extent == Extent::Whole {
            written.clear();
            file::write_head(to)?;
        }
        let deciders = self.deciders.lock();
        let ids: Vec<_> =
            deciders.iter().map(Decider::id).chain(deciders.unclaimed_histories.keys().cloned()).collect();
        let removed: Vec<_> = written.extract_if(.., |id, _| deciders.history(id).is_none()).collect();
        drop(deciders);

        for (id, _) in removed {
            // A line without records removes the revision's history.
            file::write_line(to, &id, &[])?;
        }
        for batch in ids.chunks(COPY_BATCH) {
            // The records are copied, so that writing does not block the deciders.
            let mut changes = Vec::new();
            let deciders = self.deciders.lock();
            for id in batch {
                if let Some(history) = deciders.history(id) {
                    changes.push((id, history.changed_since(written.get(id).copied())));
                }
            }
            drop(deciders);

            for (id, records) in changes {
                let Some(newest) = records.last() else { continue };
                written.insert(id.clone(), newest.at);
                file::write_line(to, id, &records)?;
            }
        }
        Ok(())
    }

    /// Loads saved histories, which do not affect decisions, and returns their number.
    ///
    /// # Errors
    /// If the input cannot be read or is not a history.
    pub(crate) fn read_history(&self, from: impl BufRead, now: Moment) -> io::Result<usize> {
        let histories = file::read(from, now, self.config.history_bytes_max)?;
        let mut deciders = self.deciders.lock();
        let count = histories.len();
        deciders.unclaimed_histories = histories;
        deciders.trim_histories();
        Ok(count)
    }

    pub fn write_profiles(&self, to: &mut impl Write) -> io::Result<()> {
        self.current_profiles().write(to)
    }

    /// Reads what [`Autoscaler::write_profiles`] wrote. Call it before the first snapshot.
    pub fn read_profiles(&self, from: impl Read) -> io::Result<()> {
        *self.profiles.lock() = Profiles::read(from)?;
        Ok(())
    }

    fn current_profiles(&self) -> Profiles {
        let deciders = self.deciders.lock();
        let mut profiles = self.profiles.lock();
        profiles.update(&deciders);
        profiles.clone()
    }
}
