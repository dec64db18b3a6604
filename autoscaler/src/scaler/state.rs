//! Persists the scaler's state (`policy::scaling::saved`) across restarts.
//!
//! The file is a journal of JSON values. The first value has all revisions, and every few seconds another one is
//! appended with the changes. An invalid file is logged and ignored. The history goes to `FILE.history`, and the
//! profiles to `FILE.profiles`.

use super::Autoscaler;
use super::archive::Archive;
use super::journal::{self, Extent, Journal, with_suffix};
use model::moment::Moment;
use model::revision::RevisionId;
use model::service;
use parking_lot::Mutex;
use policy::scaling::active::{Active, Activity};
use policy::scaling::decider::Status;
use policy::scaling::saved::{Saved, SavedLoad};
use policy::scaling::scale::SavedMemory;
use policy::scaling::steady::Steady;
use runtime::clock;
use runtime::shutdown::Shutdown;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Interval between writes of the state file.
pub const EVERY: Duration = Duration::from_secs(5);
/// The least pause after a failed save, as a multiple of the time that the save took. On a full disk a save fails only
/// at its end, so quick retries would keep the disk busy.
pub const RETRY_PAUSE: u32 = 20;
/// The size limit of one JSON value.
const BYTES_MAX: u64 = 256 << 20;
/// The most seconds of load that one revision may have.
const SECONDS_MAX: usize = 3600;
/// The most entries that the window of the scale-down delay may have: an hour of ticks.
const DELAY_MAX: usize = 1800;

const VERSION: u32 = 1;
const PROFILES_SUFFIX: &str = ".profiles";

/// One JSON value of the file: either all revisions, or only those that have changed.
#[derive(Serialize, Deserialize)]
struct Whole {
    version: u32,
    revisions: BTreeMap<String, Revision>,
    /// The revisions that earlier values have, and that no longer exist.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    removed: Vec<String>,
}

/// The stored form of [`Saved`]. Times are Unix nanoseconds.
#[derive(Serialize, Deserialize)]
struct Revision {
    at: i64,
    /// The concurrency and the arrivals of each second, oldest first.
    seconds: Vec<(f64, f64)>,
    /// The seconds between the newest sample and the save.
    #[serde(rename = "silent")]
    silent_seconds: u32,
    panic_since: Option<i64>,
    max_panic_pods: i32,
    after_panic: Option<i32>,
    /// The fields of [`Steady`]: `pods`, `credit`, `at` and `since`.
    steady: (i32, f64, Option<i64>, Option<i64>),
    /// The window of the scale-down delay, as pairs of a bucket index and a pod count.
    delay: Vec<(i64, i32)>,
    desired: i32,
    excess_burst_capacity: i32,
    /// The status and the reason of [`Active`].
    active: (String, String),
    active_since: i64,
    initialized: bool,
    ordered: Option<u32>,
    direct: bool,
}

impl Revision {
    fn of(saved: &Saved) -> Revision {
        let Saved { at, load, memory, status, activity, ordered, path } = saved;
        let Steady { pods, credit, at: decided, since } = memory.steady;
        Revision {
            at: at.unix_nanos(),
            seconds: load.seconds.clone(),
            silent_seconds: load.silent,
            panic_since: memory.panic_since.map(Moment::unix_nanos),
            max_panic_pods: memory.max_panic_pods,
            after_panic: memory.after_panic,
            steady: (pods, credit, decided.map(Moment::unix_nanos), since.map(Moment::unix_nanos)),
            delay: memory.delay.clone(),
            desired: status.desired,
            excess_burst_capacity: status.excess_burst_capacity,
            active: (activity.active().status().to_owned(), activity.active().reason().to_owned()),
            active_since: activity.since().unix_nanos(),
            initialized: activity.initialized(),
            ordered: *ordered,
            direct: *path == service::Path::Direct,
        }
    }

    /// Returns `None` for invalid state.
    fn saved(self) -> Option<Saved> {
        let (pods, credit, decided, since) = self.steady;
        let is_load_finite = self.seconds.iter().all(|(concurrency, rps)| concurrency.is_finite() && rps.is_finite());
        let is_too_long = self.seconds.len() > SECONDS_MAX || self.delay.len() > DELAY_MAX;
        if !is_load_finite || !credit.is_finite() || is_too_long {
            return None;
        }
        let (status, reason) = &self.active;
        let active = Active::parse(status, reason)?;
        let moment = Moment::from_unix_nanos;
        Some(Saved {
            at: moment(self.at),
            load: SavedLoad { seconds: self.seconds, silent: self.silent_seconds },
            memory: SavedMemory {
                panic_since: self.panic_since.map(moment),
                max_panic_pods: self.max_panic_pods,
                after_panic: self.after_panic,
                steady: Steady { pods, credit, at: decided.map(moment), since: since.map(moment) },
                delay: self.delay,
            },
            status: Status { desired: self.desired, excess_burst_capacity: self.excess_burst_capacity },
            activity: Activity::restore(active, moment(self.active_since), self.initialized),
            ordered: self.ordered,
            path: if self.direct { service::Path::Direct } else { service::Path::Activator },
        })
    }
}

/// Serializes the state as JSON.
///
/// # Errors
/// If the result exceeds the file's size limit.
pub fn text(saved: &BTreeMap<RevisionId, Saved>) -> io::Result<String> {
    let removed = Vec::new();
    text_of(saved.iter().collect(), removed)
}

fn text_of(saved: Vec<(&RevisionId, &Saved)>, removed: Vec<String>) -> io::Result<String> {
    let revisions = saved.iter().map(|(id, saved)| (id.to_string(), Revision::of(saved))).collect();
    let text = serde_json::to_string(&Whole { version: VERSION, revisions, removed })?;
    if text.len() as u64 > BYTES_MAX {
        return Err(io::Error::other(format!("{} revisions need more than {BYTES_MAX} bytes", saved.len())));
    }
    Ok(text)
}

/// Writes the revisions that have changed or been removed since `written`, if there are any.
fn write_changes(
    saved: &BTreeMap<RevisionId, Saved>,
    written: &BTreeMap<RevisionId, Saved>,
    to: &mut dyn Write,
) -> io::Result<()> {
    let mut changed = Vec::new();
    for (id, current) in saved {
        let is_up_to_date = written.get(id).is_some_and(|earlier| earlier.stands_for(current));
        if !is_up_to_date {
            changed.push((id, current));
        }
    }
    let removed = Vec::from_iter(written.keys().filter(|id| !saved.contains_key(id)).map(RevisionId::to_string));
    if changed.is_empty() && removed.is_empty() {
        return Ok(());
    }
    writeln!(to, "{}", text_of(changed, removed)?)
}

/// Reads a state file, skipping invalid revisions.
///
/// # Errors
/// If the file is unreadable, too large, malformed or of another version.
pub fn read(path: &Path) -> io::Result<BTreeMap<RevisionId, Saved>> {
    // A journal may grow to a little over twice the size of its first value.
    const FILE_BYTES_MAX: u64 = 3 * BYTES_MAX;
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("the file is longer than {FILE_BYTES_MAX} bytes")));
    }
    let mut latest = BTreeMap::new();
    for Whole { version, revisions, removed } in journal::values(&bytes)? {
        if version != VERSION {
            return Err(io::Error::other(format!("unsupported format {version}; expected {VERSION}")));
        }
        latest.extend(revisions);
        for id in &removed {
            latest.remove(id);
        }
    }
    let valid = latest.into_iter().filter_map(|(id, revision)| {
        let (namespace, name) = id.split_once('/')?;
        Some((RevisionId::new(namespace, name), revision.saved()?))
    });
    Ok(valid.collect())
}

/// The state file, and the files of the history and the profiles beside it.
struct Files {
    state: Journal,
    /// The state at the previous save.
    written: BTreeMap<RevisionId, Saved>,
    archive: Archive,
}

impl Files {
    fn new(path: &Path) -> Files {
        let archive = Archive::new(history_of(path), with_suffix(path, PROFILES_SUFFIX));
        Files { state: Journal::new(path.to_owned()), written: BTreeMap::new(), archive }
    }

    /// Writes the changes to all three files. `is_last` marks the save at shutdown, which rewrites them.
    fn save(&mut self, autoscaler: &Autoscaler, is_last: bool) -> io::Result<()> {
        let folder = journal::folder_of(self.state.path());
        if !folder.is_dir() {
            std::fs::create_dir_all(folder)?;
        }
        let saved = autoscaler.save(clock::now());
        let extent = if is_last { Extent::Whole } else { Extent::Changes };
        self.state.save(extent, |extent, to| match extent {
            Extent::Whole => writeln!(to, "{}", text(&saved)?),
            Extent::Changes => write_changes(&saved, &self.written, to),
        })?;
        self.written = saved;
        self.archive.save(autoscaler, is_last)
    }
}

/// Saves the changes periodically, and the whole state when `shutdown` stops.
pub async fn keep(autoscaler: Autoscaler, path: PathBuf, shutdown: Shutdown) {
    let files = Arc::new(Mutex::new(Files::new(&path)));
    let mut pause = EVERY;
    let mut is_last = false;
    while !is_last {
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = shutdown.stopping() => is_last = true,
        }
        let began = Instant::now();
        let result = save_on_blocking_thread(files.clone(), autoscaler.clone(), is_last).await;
        pause = if result.is_err() { EVERY.max(began.elapsed() * RETRY_PAUSE) } else { EVERY };
        report_save(&autoscaler, &path, result.err());
    }
}

async fn save_on_blocking_thread(files: Arc<Mutex<Files>>, autoscaler: Autoscaler, is_last: bool) -> io::Result<()> {
    tokio::task::spawn_blocking(move || files.lock().save(&autoscaler, is_last)).await?
}

/// Publishes a save's error for the status. Logs only the first failure of a series, and the recovery.
fn report_save(autoscaler: &Autoscaler, path: &Path, error: Option<io::Error>) {
    let message = error.as_ref().map(|error| format!("cannot save {} (--state): {error}", path.display()));
    let mut state_error = autoscaler.state_error.lock();
    let was_failing = state_error.is_some();
    *state_error = message;
    if let Some(error) = error {
        if !was_failing {
            tracing::error!(file = %path.display(), %error, "the state cannot be written; retrying");
        }
    } else if was_failing {
        tracing::info!(file = %path.display(), "the state is saved again");
    }
}

/// Restores the state, the history and the profiles. An invalid file is logged and ignored.
pub fn restore(autoscaler: &Autoscaler, path: &Path) {
    match read(path) {
        Ok(saved) => {
            tracing::info!(file = %path.display(), revisions = saved.len(), "restored the saved state");
            autoscaler.restore(saved);
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => tracing::warn!(file = %path.display(), %error, "invalid state file; starting without it"),
    }
    if let Some(revisions) = Files::new(path).archive.restore(autoscaler) {
        tracing::info!(file = %history_of(path).display(), revisions, "restored the decision history");
    }
}

/// The path of the history file that accompanies a state file.
pub fn history_of(path: &Path) -> PathBuf {
    with_suffix(path, ".history")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn saved() -> BTreeMap<RevisionId, Saved> {
        let at = Moment::from_unix_nanos(1_700_000_000_123_456_789);
        let saved = Saved {
            at,
            load: SavedLoad { seconds: vec![(1.5, 2.0), (0.1 + 0.2, 0.0)], silent: 1 },
            memory: SavedMemory {
                panic_since: Some(at),
                max_panic_pods: 9,
                after_panic: Some(3),
                steady: Steady { pods: 4, credit: 1.25, at: Some(at), since: None },
                delay: vec![(7, 9), (8, 2)],
            },
            status: Status { desired: 4, excess_burst_capacity: -3 },
            activity: Activity::restore(Active::Yes, at, true),
            ordered: Some(4),
            path: service::Path::Direct,
        };
        BTreeMap::from([(RevisionId::new("default", "shop"), saved)])
    }

    #[test]
    fn the_file_round_trips_and_invalid_state_is_rejected() {
        let folder = std::env::temp_dir().join(format!("zeroscale-state-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let path = folder.join("state.json");
        std::fs::write(&path, text(&saved()).unwrap()).unwrap();
        assert_eq!(read(&path).unwrap(), saved());
        for bad in ["", "{", "[]", "{\"version\":2,\"revisions\":{}}", "\u{0}"] {
            std::fs::write(&path, bad).unwrap();
            assert!(read(&path).is_err(), "{bad:?}");
        }
        let odd = text(&saved()).unwrap().replace("\"True\"", "\"Odd\"");
        std::fs::write(&path, odd).unwrap();
        assert!(read(&path).unwrap().is_empty());
        std::fs::remove_dir_all(folder).unwrap();
    }

    #[test]
    fn only_changes_are_added_and_a_crash_leaves_one_of_the_saves() {
        let busy = saved().into_values().next().unwrap();
        let quiet = |seconds| Saved {
            at: busy.at + Duration::from_secs(seconds),
            load: SavedLoad::default(),
            memory: SavedMemory::default(),
            status: Status { desired: 0, excess_burst_capacity: 0 },
            ..busy.clone()
        };
        let state = |all: &[(&str, &Saved)]| {
            BTreeMap::from_iter(all.iter().map(|(name, saved)| (RevisionId::new("default", *name), (*saved).clone())))
        };
        let saves = [
            state(&[("a", &busy), ("b", &busy), ("c", &busy)]),
            state(&[("a", &quiet(5)), ("b", &busy)]),
            state(&[("a", &quiet(5)), ("b", &quiet(10))]),
        ];
        let mut bytes = text(&saves[0]).unwrap().into_bytes();
        let first = bytes.len();
        saves.windows(2).for_each(|pair| write_changes(&pair[1], &pair[0], &mut bytes).unwrap());
        let length = bytes.len();
        write_changes(&state(&[("a", &quiet(99)), ("b", &quiet(99))]), &saves[2], &mut bytes).unwrap();
        assert_eq!(bytes.len(), length);

        let file = tempfile::NamedTempFile::new().unwrap();
        let read_after = |length: usize| {
            std::fs::write(&file, &bytes[..length]).unwrap();
            read(file.path()).unwrap()
        };
        let mut seen = Vec::from_iter((first..=length).map(read_after));
        seen.dedup();
        assert_eq!(seen, saves);
    }
}
