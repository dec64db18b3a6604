//! Measures a memory cgroup and pages it out, under cgroup v2 and v1. The app keeps running.

use model::doze::Problems;
use policy::scaling::doze::reason;
use rustix::io::Errno;
use rustix::process::{Signal, kill_process};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

const STEP: &str = "16M";
/// A running app faults pages back in, so a reclaim may never finish by itself.
const TIME_PER_256_MIB: Duration = Duration::from_secs(2);
/// A step that frees less has freed nothing.
const PROGRESS_MIN: u64 = 1 << 20;
/// Written pages stay in memory until their write has ended and they are scanned again.
const WRITEBACK_PAUSE: Duration = Duration::from_millis(20);
/// A container's scope, and the two levels that crun may add.
const LEVELS_MAX: usize = 3;
const SWAP_MAX: &str = "memory.swap.max";
/// What a `memory.swap.max` of 0 is raised to. Nobody else writes this value, so it is recognized after a crash.
const SWAP_RAISED: &str = "1125899889999872";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cgroup {
    path: PathBuf,
    is_v2: bool,
}

/// The result of a reclaim.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reclaimed {
    /// Bytes in memory at its start.
    pub before: u64,
    /// Whether anonymous memory, such as a heap, is in swap now.
    pub is_paged_out: bool,
    pub problems: Problems,
}

impl Cgroup {
    /// # Errors
    /// If the directory is not a cgroup with the memory controller.
    pub fn open(path: PathBuf) -> io::Result<Cgroup> {
        let cgroup = Cgroup { is_v2: path.join("cgroup.controllers").exists(), path };
        cgroup.usage().map(|_| cgroup)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    fn read(&self, file: &str) -> io::Result<String> {
        Ok(fs::read_to_string(self.path.join(file))?.trim().to_owned())
    }

    /// One system call, because `write_all` would repeat an interrupted one.
    fn write(&self, file: &str, value: &str) -> io::Result<()> {
        let written = File::options().write(true).open(self.path.join(file))?.write(value.as_bytes());
        written.map(drop)
    }

    /// Bytes in memory, including the page cache and the kernel's share.
    ///
    /// # Errors
    /// If the cgroup is gone.
    pub fn usage(&self) -> io::Result<u64> {
        let file = if self.is_v2 { "memory.current" } else { "memory.usage_in_bytes" };
        self.read(file)?.parse().map_err(io::Error::other)
    }

    /// [`Cgroup::usage`] without the inactive page cache.
    pub fn working_set(&self) -> io::Result<u64> {
        let inactive = if self.is_v2 { "inactive_file" } else { "total_inactive_file" };
        Ok(self.usage()?.saturating_sub(self.stat([inactive, ""])))
    }

    pub fn processes(&self) -> usize {
        self.levels().map(|level| level.own_processes()).sum()
    }

    fn own_processes(&self) -> usize {
        self.read("cgroup.procs").map_or(0, |list| list.lines().count())
    }

    /// This cgroup, and those that it only wraps. crun puts a container's process in a child of its scope, and its
    /// limits on both. Cgroups that the app has made keep their own limits.
    fn levels(&self) -> impl Iterator<Item = Cgroup> {
        std::iter::successors(Some(self.clone()), Cgroup::wrapped).take(LEVELS_MAX)
    }

    /// Its only child, if it has no process itself.
    fn wrapped(&self) -> Option<Cgroup> {
        let entries = fs::read_dir(&self.path).ok()?.flatten();
        let mut children = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        let child = children.next()?;
        if children.next().is_some() || self.own_processes() > 0 {
            return None;
        }
        Cgroup::open(child.path()).ok()
    }

    fn denies_swap(&self) -> bool {
        self.read(SWAP_MAX).is_ok_and(|most| most == "0")
    }

    /// The sum of these entries of `memory.stat`, which each version names differently.
    fn stat(&self, keys: [&str; 2]) -> u64 {
        let stat = self.read("memory.stat").unwrap_or_default();
        let entries = stat.lines().filter_map(|line| line.split_once(' '));
        entries.filter(|(key, _)| keys.contains(key)).filter_map(|(_, bytes)| bytes.parse::<u64>().ok()).sum()
    }

    fn swapped(&self) -> u64 {
        let of_v2 = self.read("memory.swap.current").ok().and_then(|bytes| bytes.parse().ok());
        of_v2.unwrap_or_else(|| self.stat(["total_swap", ""]))
    }

    /// Whether it has a share of the swap, as the kubelet's `LimitedSwap` gives.
    pub fn has_swap_share(&self) -> bool {
        let is_share = |most: String| !["0", "max", SWAP_RAISED].contains(&most.as_str());
        self.levels().any(|level| level.read(SWAP_MAX).is_ok_and(is_share))
    }

    /// Undoes [`Cgroup::reclaim`]'s change of the swap limit, also that of a process that has died.
    pub fn restore_swap_limit(&self) {
        if self.read(SWAP_MAX).is_ok_and(|most| most == SWAP_RAISED)
            && let Err(error) = self.write(SWAP_MAX, "0")
        {
            tracing::warn!(cgroup = %self.path.display(), %error, "cannot restore {SWAP_MAX}");
        }
    }

    /// Pages out what it can, on a thread of its own. Dropping the future stops it.
    /// With `may_raise`, a swap limit of 0 is lifted meanwhile.
    pub async fn reclaim(&self, may_raise: bool) -> Reclaimed {
        let cgroup = self.clone();
        let (reply, result) = oneshot::channel();
        let work = move || {
            let reclaimed = cgroup.reclaim_while(may_raise, &|| !reply.is_closed());
            let _ = reply.send(reclaimed);
        };
        // Without a handler the kernel would discard the signal that interrupts a reclaim. The handler stays.
        let handled = signal(SignalKind::from_raw(Signal::URG.as_raw()));
        let result = match handled.and_then(|_| std::thread::Builder::new().name("reclaim".to_owned()).spawn(work)) {
            Ok(_) => result.await.map_err(io::Error::other).flatten(),
            Err(error) => Err(error),
        };
        result.unwrap_or_else(|error| {
            let problems = problem(reason::RECLAIM_FAILED, format!("memory cannot be reclaimed: {error}"));
            Reclaimed { before: self.usage().unwrap_or(0), is_paged_out: false, problems }
        })
    }

    fn reclaim_while(&self, may_raise: bool, is_wanted: &(dyn Fn() -> bool + Sync)) -> io::Result<Reclaimed> {
        let before = self.usage()?;
        let anonymous = self.stat(["anon", "total_rss"]);
        let deadline = Instant::now() + TIME_PER_256_MIB.mul_f64((before as f64 / f64::from(256 << 20)).max(1.0));
        let denying: Vec<_> = self.levels().filter(Cgroup::denies_swap).collect();
        let is_denied = !denying.is_empty();
        let raised = if may_raise { &denying[..] } else { &[] };
        let raising = raised.iter().try_for_each(|level| level.write(SWAP_MAX, SWAP_RAISED));
        let result = raising.and_then(|()| self.steps(&|| is_wanted() && Instant::now() < deadline));
        raised.iter().for_each(Cgroup::restore_swap_limit);
        result?;
        // A kernel without swap accounting shows only that the anonymous memory has left.
        let is_paged_out = self.swapped() > 0 || self.stat(["anon", "total_rss"]) < anonymous / 2;
        let (reason, cause) = match swap_bytes() {
            0 => (reason::NO_SWAP, "the machine has no swap"),
            _ if is_denied && !may_raise => (reason::SWAP_DENIED, "the pod may not use swap (memory.swap.max is 0)"),
            _ if is_paged_out => return Ok(Reclaimed { before, is_paged_out, problems: Problems::new() }),
            _ => (reason::SWAP_DENIED, "the swap is full, or a cgroup's limit or swappiness keeps the pod from it"),
        };
        let problems = problem(reason, format!("{cause}, so only cached files were given back"));
        Ok(Reclaimed { before, is_paged_out: false, problems })
    }

    fn steps(&self, may_go_on: &(dyn Fn() -> bool + Sync)) -> io::Result<()> {
        while may_go_on() {
            let before = self.usage()?;
            let result = if self.is_v2 { self.write("memory.reclaim", STEP) } else { self.force_empty(may_go_on) };
            match result {
                Err(error) if error.kind() == io::ErrorKind::NotFound && self.is_v2 => {
                    return Err(io::Error::other("memory.reclaim needs Linux 5.19"));
                }
                // These say that less was freed than asked for.
                Err(error) if !matches!(Errno::from_io_error(&error), Some(Errno::AGAIN | Errno::INTR)) => {
                    return Err(error);
                }
                _ if before.saturating_sub(self.usage()?) >= PROGRESS_MIN => {}
                _ if self.stat(["file_writeback", "total_writeback"]) > 0 => std::thread::sleep(WRITEBACK_PAUSE),
                _ => break,
            }
        }
        Ok(())
    }

    /// Under v1 the only way to reclaim goes on for as long as it frees anything, unless a signal arrives.
    fn force_empty(&self, may_go_on: &(dyn Fn() -> bool + Sync)) -> io::Result<()> {
        let writer = rustix::thread::gettid();
        let (writing, ended) = mpsc::channel::<()>();
        let interrupt = move || {
            while ended.recv_timeout(WRITEBACK_PAUSE) == Err(RecvTimeoutError::Timeout) {
                if !may_go_on() {
                    // Linux prefers the thread whose ID is given.
                    let _ = kill_process(writer, Signal::URG);
                }
            }
        };
        std::thread::scope(move |scope| {
            let _until_written = writing;
            std::thread::Builder::new().spawn_scoped(scope, interrupt)?;
            self.write("memory.force_empty", "1")
        })
    }
}

/// [`Problems`] with one entry.
pub fn problem(reason: &str, message: String) -> Problems {
    Problems::from([(reason.to_owned(), message)])
}

/// The size of the machine's swap.
pub fn swap_bytes() -> u64 {
    meminfo("SwapTotal:")
}

/// The size of the machine's memory.
pub fn machine_bytes() -> usize {
    meminfo("MemTotal:").try_into().unwrap_or(usize::MAX)
}

fn meminfo(key: &str) -> u64 {
    let info = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let total = info.lines().find_map(|line| line.strip_prefix(key)?.trim().strip_suffix(" kB")?.parse().ok());
    total.map_or(0, |kibibytes: u64| kibibytes << 10)
}

/// The lowest memory limit of this process's cgroup and of those above it, in bytes.
pub fn memory_limit() -> Option<usize> {
    let own = locate(
        "memory",
        &fs::read_to_string("/proc/self/cgroup").ok()?,
        &fs::read_to_string("/proc/self/mountinfo").ok()?,
    )?;
    let files =
        own.ancestors().flat_map(|cgroup| ["memory.max", "memory.limit_in_bytes"].map(|name| cgroup.join(name)));
    // Without a limit, v2 has the word `max` and v1 a huge number.
    files
        .filter_map(|file| fs::read_to_string(file).ok()?.trim().parse().ok())
        .filter(|bytes| *bytes < machine_bytes())
        .min()
}

/// The directory of a process's cgroup for a controller, from its `cgroup` and `mountinfo` files.
pub fn locate(controller: &str, cgroups: &str, mounts: &str) -> Option<PathBuf> {
    let has_controller = |list: &str| list.split(',').any(|name| name == controller);
    let entries = || cgroups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
    let of_v1 = entries().find(|(controllers, _)| has_controller(controllers));
    let (_, own) = of_v1.or_else(|| entries().find(|(controllers, _)| controllers.is_empty()))?;
    mounts.lines().find_map(|line| {
        let (place, source) = line.split_once(" - ")?;
        let mut place = place.split(' ').skip(3);
        let mut source = source.split(' ');
        let root = place.next()?;
        let point = place.next()?;
        let kind = source.next()?;
        let is_ours =
            if of_v1.is_some() { kind == "cgroup" && has_controller(source.nth(1)?) } else { kind == "cgroup2" };
        let below = Path::new(own).strip_prefix(root).ok()?;
        is_ours.then(|| Path::new(point).join(below))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::OnceLock;

    #[test]
    fn swap_is_allowed_down_to_the_containers_process_and_only_during_a_reclaim() {
        // Each cgroup with its processes, and whether its limit is raised.
        for layout in [
            &[("", "7", true)][..],
            &[("", "", true), ("container", "7", true)],
            &[("", "", true), ("container", "", true), ("container/init", "7", false), ("container/vault", "8", false)],
            &[("", "7", true), ("vault", "8", false)],
        ] {
            let scope = tempfile::tempdir().unwrap();
            for (path, processes, _) in layout {
                let folder = scope.path().join(path);
                fs::create_dir_all(&folder).unwrap();
                let empty = [("cgroup.controllers", ""), ("memory.reclaim", "")];
                for (file, text) in
                    [("cgroup.procs", *processes), ("memory.current", "1"), (SWAP_MAX, "0")].iter().chain(&empty)
                {
                    fs::write(folder.join(file), text).unwrap();
                }
            }
            // A write replaces only the start of an ordinary file.
            let is_raised = |(path, ..): &(&str, _, _)| {
                !fs::read(scope.path().join(path).join(SWAP_MAX)).unwrap().starts_with(b"0")
            };
            let during = OnceLock::new();
            let is_wanted = || during.set(Vec::from_iter(layout.iter().map(is_raised))).is_ok();
            Cgroup::open(scope.path().to_owned()).unwrap().reclaim_while(true, &is_wanted).unwrap();
            assert_eq!(during.get(), Some(&Vec::from_iter(layout.iter().map(|(.., raised)| *raised))), "{layout:?}");
            assert!(!layout.iter().any(is_raised), "{layout:?}");
        }
    }
}
