//! Persists the scaler's state (`policy::saved`) across restarts.
//!
//! The file is bounded, and is replaced atomically every few seconds and at shutdown. An invalid
//! file is logged and ignored. The much larger history goes to `FILE.history`, at intervals that
//! limit writing it to 5% of the time.

use super::Autoscaler;
use model::moment::Moment;
use model::revision::RevisionId;
use model::world;
use policy::active::{Active, Activity};
use policy::decider::Status;
use policy::saved::{Saved, SavedLoad};
use policy::scale::SavedMemory;
use policy::steady::Steady;
use runtime::clock;
use runtime::shutdown::Shutdown;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Interval between writes of the state file.
pub const EVERY: Duration = Duration::from_secs(5);
/// The pause between history writes, as a multiple of the last write's duration.
const HISTORY_PAUSE: u32 = 20;
const BYTES_MAX: u64 = 256 << 20;
const SECONDS_MAX: usize = 3600;
/// Maximum candidates in a delay window: an hour of ticks.
const DELAY_MAX: usize = 1800;

const VERSION: u32 = 1;
/// The end of the name of the file that holds the services' profiles.
const PROFILES: &str = ".profiles";

#[derive(Serialize, Deserialize)]
struct Whole {
    version: u32,
    revisions: BTreeMap<String, Revision>,
}

/// Times are nanoseconds since 1970.
#[derive(Serialize, Deserialize)]
struct Revision {
    at: i64,
    seconds: Vec<(f64, f64)>,
    silent: u32,
    panic_since: Option<i64>,
    max_panic_pods: i32,
    after_panic: Option<i32>,
    steady: (i32, f64, Option<i64>, Option<i64>),
    delay: Vec<(i64, i32)>,
    desired: i32,
    excess_burst_capacity: i32,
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
            silent: load.silent,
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
            direct: *path == world::Path::Direct,
        }
    }

    /// Returns `None` for invalid state.
    fn saved(self) -> Option<Saved> {
        let is_valid = self.seconds.iter().all(|second| second.0.is_finite() && second.1.is_finite())
            && self.seconds.len() <= SECONDS_MAX
            && self.delay.len() <= DELAY_MAX
            && self.steady.1.is_finite();
        if !is_valid {
            return None;
        }
        let moment = Moment::from_unix_nanos;
        let (pods, credit, decided, since) = self.steady;
        let active = Active::parse(&self.active.0, &self.active.1)?;
        Some(Saved {
            at: moment(self.at),
            load: SavedLoad { seconds: self.seconds, silent: self.silent },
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
            path: if self.direct { world::Path::Direct } else { world::Path::Activator },
        })
    }
}

/// Serializes the state as JSON.
///
/// # Errors
/// If the result exceeds the file's size limit.
pub fn text(saved: &BTreeMap<RevisionId, Saved>) -> io::Result<String> {
    let revisions = saved.iter().map(|(id, saved)| (id.to_string(), Revision::of(saved))).collect();
    let text = serde_json::to_string(&Whole { version: VERSION, revisions })?;
    if text.len() as u64 > BYTES_MAX {
        return Err(io::Error::other(format!("{} revisions need more than {BYTES_MAX} bytes", saved.len())));
    }
    Ok(text)
}

/// Reads a state file, skipping invalid revisions.
///
/// # Errors
/// If the file is unreadable, too large, malformed or of another version.
pub fn read(path: &Path) -> io::Result<BTreeMap<RevisionId, Saved>> {
    let mut text = String::new();
    let read = File::open(path)?.take(BYTES_MAX + 1).read_to_string(&mut text)?;
    if read as u64 > BYTES_MAX {
        return Err(io::Error::other(format!("the file is longer than {BYTES_MAX} bytes")));
    }
    let Whole { version, revisions } = serde_json::from_str(&text)?;
    if version != VERSION {
        return Err(io::Error::other(format!("unsupported format {version}; expected {VERSION}")));
    }
    let known = revisions.into_iter().filter_map(|(id, revision)| {
        let (namespace, name) = id.split_once('/')?;
        Some((RevisionId::new(namespace, name), revision.saved()?))
    });
    Ok(known.collect())
}

/// Writes the state and history files periodically, and a last time when `shutdown` stops.
pub async fn keep(autoscaler: Autoscaler, path: PathBuf, shutdown: Shutdown) {
    let mut failing = false;
    let mut last = false;
    let mut history_due = Instant::now();
    while !last {
        tokio::select! {
            () = tokio::time::sleep(EVERY) => {}
            () = shutdown.stopping() => last = true,
        }
        let autoscaler = autoscaler.clone();
        let target = path.clone();
        let with_history = last || Instant::now() >= history_due;
        let written = tokio::task::spawn_blocking(move || {
            write(&target, |to| to.write_all(text(&autoscaler.save(clock::now()))?.as_bytes()))?;
            let began = Instant::now();
            if with_history {
                write(&history_of(&target), |to| autoscaler.write_history(to))?;
                write(&with_end(&target, PROFILES), |to| autoscaler.write_profiles(to))?;
            }
            Ok::<_, io::Error>(began.elapsed())
        });
        let error = match written.await {
            Ok(Ok(took)) => {
                if with_history {
                    history_due = Instant::now() + took * HISTORY_PAUSE;
                }
                None
            }
            Ok(Err(error)) => Some(error.to_string()),
            Err(error) => Some(error.to_string()),
        };
        if !failing && let Some(error) = &error {
            tracing::error!(file = %path.display(), error, "the state cannot be written; retrying");
        }
        failing = error.is_some();
    }
}

/// Restores the state and history files. An invalid file is logged and ignored.
pub fn restore(autoscaler: &Autoscaler, path: &Path) {
    match read(path) {
        Ok(saved) => {
            tracing::info!(file = %path.display(), revisions = saved.len(), "restored the saved state");
            autoscaler.restore(saved);
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => tracing::warn!(file = %path.display(), %error, "invalid state file; starting without it"),
    }
    let profiles = with_end(path, PROFILES);
    let read = File::open(&profiles).and_then(|file| autoscaler.read_profiles(file));
    if let Some(error) = read.err().filter(|error| error.kind() != io::ErrorKind::NotFound) {
        tracing::warn!(file = %profiles.display(), %error, "invalid profiles file; starting without it");
    }
    let path = history_of(path);
    let read = File::open(&path).and_then(|file| autoscaler.read_history(BufReader::new(file), clock::now()));
    match read {
        Ok(revisions) => tracing::info!(file = %path.display(), revisions, "restored the decision history"),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => tracing::warn!(file = %path.display(), %error, "invalid history file; starting without it"),
    }
}

/// The path of the history file that accompanies a state file.
pub fn history_of(path: &Path) -> PathBuf {
    with_end(path, ".history")
}

fn with_end(path: &Path, end: &str) -> PathBuf {
    let mut longer = path.as_os_str().to_owned();
    longer.push(end);
    PathBuf::from(longer)
}

fn write(path: &Path, fill: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>) -> io::Result<()> {
    let beside = with_end(path, ".new");
    let mut to = BufWriter::new(File::create(&beside)?);
    fill(&mut to)?;
    to.flush()?;
    to.get_ref().sync_all()?;
    std::fs::rename(&beside, path)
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
            path: world::Path::Direct,
        };
        BTreeMap::from([(RevisionId::new("default", "shop"), saved)])
    }

    #[test]
    fn the_file_round_trips_and_invalid_state_is_rejected() {
        let folder = std::env::temp_dir().join(format!("zeroscale-state-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let path = folder.join("state.json");
        write(&path, |to| to.write_all(text(&saved()).unwrap().as_bytes())).unwrap();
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
}
