//! The files of the decision history and of the services' profiles.

use super::history::file;
use super::journal::{Extent, Journal};
use super::profiles::Profiles;
use super::{Autoscaler, COPY_BATCH, Decider};
use model::moment::Moment;
use model::revision::RevisionId;
use runtime::clock;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, Write};
use std::path::{Path, PathBuf};

/// When the newest record began that a file has of each revision.
pub(super) type Written = BTreeMap<RevisionId, Moment>;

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

    /// Call it before the autoscaler sees its first snapshot. An invalid file is logged and ignored. Returns the number
    /// of histories, if their file could be read.
    pub fn restore(&self, autoscaler: &Autoscaler) -> Option<usize> {
        read(self.profiles.path(), "profiles", |file| autoscaler.read_profiles(file));
        read(self.history.path(), "history", |file| autoscaler.read_history(BufReader::new(file), clock::now()))
    }

    /// Blocks while it writes what has changed. The last save also writes how long each newest decision has lasted.
    ///
    /// # Errors
    /// When a file cannot be written. The next save makes up for it.
    pub fn save(&mut self, autoscaler: &Autoscaler, is_last: bool) -> io::Result<()> {
        let extent = if is_last { Extent::Whole } else { Extent::Changes };
        self.history.save(extent, |extent, to| write_history(autoscaler, extent, &mut self.written_history, to))?;
        let profiles = autoscaler.current_profiles();
        self.profiles.save(extent, |extent, to| match extent {
            Extent::Whole => profiles.write(to),
            Extent::Changes => profiles.changed_since(&self.written_profiles).map_or(Ok(()), |it| it.write(to)),
        })?;
        self.written_profiles = profiles;
        Ok(())
    }
}

fn read<T>(path: &Path, kind: &str, take: impl FnOnce(File) -> io::Result<T>) -> Option<T> {
    let read = File::open(path).and_then(take);
    if let Some(error) = read.as_ref().err().filter(|error| error.kind() != io::ErrorKind::NotFound) {
        tracing::warn!(file = %path.display(), %error, "invalid {kind} file; starting without it");
    }
    read.ok()
}

/// Writes the histories of a few revisions at a time. A record that only lasts longer is no change.
pub(super) fn write_history(
    autoscaler: &Autoscaler,
    extent: Extent,
    written: &mut Written,
    to: &mut dyn Write,
) -> io::Result<()> {
    if extent == Extent::Whole {
        written.clear();
        file::write_head(to)?;
    }
    let (ids, removed) = {
        let deciders = autoscaler.deciders.lock();
        let ids = Vec::from_iter(deciders.iter().map(Decider::id).chain(deciders.earlier.keys().cloned()));
        (ids, Vec::from_iter(written.extract_if(.., |id, _| deciders.history(id).is_none())))
    };
    for (id, _) in removed {
        file::write_line(to, &id, &[])?;
    }
    for few in ids.chunks(COPY_BATCH) {
        let changed: Vec<_> = {
            let deciders = autoscaler.deciders.lock();
            few.iter()
                .filter_map(|id| Some((id, deciders.history(id)?.changed_since(written.get(id).copied()))))
                .collect()
        };
        for (id, records) in changed {
            let Some(newest) = records.last() else { continue };
            written.insert(id.clone(), newest.at);
            file::write_line(to, id, &records)?;
        }
    }
    Ok(())
}
