//! The files of the decision history and of the services' profiles.

use super::Autoscaler;
use super::history::file::Written;
use super::journal::{Extent, Journal};
use super::profiles::Profiles;
use runtime::clock;
use std::fs::File;
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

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
        self.history.save(extent, |extent, to| autoscaler.write_histories(extent, &mut self.written_history, to))?;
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
