//! Reads the process tree from /proc and attributes orphans to pods.

use super::{POD_VARIABLE, SWEEP_LIMIT};
use crate::inspect;
use procfs::process::Stat;
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, waitpid};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::{Duration, Instant};

/// One process in /proc.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) pid: Pid,
    /// The parent's PID, or 0 if there is none.
    parent: i32,
    /// The group and session are `None` if they began outside our PID namespace (0 in /proc), or if
    /// the process is being removed (-1).
    pub(super) group: Option<Pid>,
    session: Option<Pid>,
    zombie: bool,
    /// It has the name of one of [`SHARED_DAEMONS`].
    may_be_shared: bool,
}

impl Entry {
    fn of(stat: &Stat) -> Option<Entry> {
        Some(Entry {
            pid: pid_of(stat.pid)?,
            parent: stat.ppid,
            group: pid_of(stat.pgrp),
            session: pid_of(stat.session),
            zombie: matches!(stat.state, 'Z' | 'X'),
            may_be_shared: SHARED_DAEMONS.contains(&stat.comm.as_str()),
        })
    }
}

/// Podman's client starts these for all containers of the user: the DNS server of its networks, and the holder of
/// its rootless namespaces. Killing one with a pod would break the other containers.
const SHARED_DAEMONS: [&str; 3] = ["aardvark-dns", "catatonit", "podman pause"];

/// A snapshot of all processes.
pub(super) struct ProcessTable {
    by_parent: BTreeMap<i32, Vec<Entry>>,
}

/// The most scans of /proc for one table.
const SCANS_MAX: usize = 5;

impl ProcessTable {
    /// Scans /proc. A scan is not atomic, so it is repeated if a process's parent exited meanwhile,
    /// which would disconnect that process from the tree.
    pub(super) fn read() -> ProcessTable {
        let mut table = ProcessTable::scan();
        for _ in 1..SCANS_MAX {
            if table.is_consistent() {
                break;
            }
            table = ProcessTable::scan();
        }
        table
    }

    fn scan() -> ProcessTable {
        ProcessTable::new(inspect::all_pids().filter_map(inspect::stat).filter_map(|stat| Entry::of(&stat)))
    }

    fn new(entries: impl Iterator<Item = Entry>) -> ProcessTable {
        let mut by_parent: BTreeMap<i32, Vec<Entry>> = BTreeMap::new();
        for entry in entries {
            by_parent.entry(entry.parent).or_default().push(entry);
        }
        ProcessTable { by_parent }
    }

    fn is_consistent(&self) -> bool {
        let all: BTreeSet<i32> = self.by_parent.values().flatten().map(|entry| entry.pid.as_raw_pid()).collect();
        self.by_parent.keys().all(|parent| *parent == 0 || all.contains(parent))
    }

    /// Children of `pid`, zombies included.
    fn children(&self, pid: Pid) -> &[Entry] {
        self.by_parent.get(&pid.as_raw_pid()).map_or(&[], Vec::as_slice)
    }

    /// The children of a subreaper that are its to kill. A shared daemon has left its session, and a command of
    /// the same name has not.
    pub(super) fn own_children(&self, reaper: Pid) -> impl Iterator<Item = &Entry> {
        let session = entry_of(reaper).and_then(|entry| entry.session);
        self.children(reaper).iter().filter(move |child| !child.may_be_shared || child.session == session)
    }

    /// `top` and its descendants, without zombies.
    pub(super) fn subtree(&self, top: Entry) -> Vec<Entry> {
        let mut found = vec![top];
        let mut next = 0;
        while let Some(entry) = found.get(next).copied() {
            // PIDs that were reused during the scan could form a cycle.
            let fresh = self.children(entry.pid).iter().filter(|child| !found.contains(child));
            let fresh: Vec<Entry> = fresh.copied().collect();
            found.extend(fresh);
            next += 1;
        }
        found.retain(|entry| !entry.zombie);
        found
    }

    /// The descendants of `pid`, without zombies.
    pub(super) fn descendants(&self, pid: Pid) -> Vec<Entry> {
        self.own_children(pid).flat_map(|child| self.subtree(*child)).collect()
    }
}

fn entry_of(pid: Pid) -> Option<Entry> {
    Entry::of(&inspect::stat(pid.as_raw_pid().cast_unsigned())?)
}

/// Returns `None` for 0 and for negative numbers, on which `Pid::from_raw` panics.
fn pid_of(number: i32) -> Option<Pid> {
    (number > 0).then(|| Pid::from_raw(number))?
}

/// The pod that a process was started for, by its environment.
pub(crate) fn pod_of(pid: Pid) -> Option<String> {
    let environment = fs::read(format!("/proc/{}/environ", pid.as_raw_pid())).ok()?;
    let pod_name = |entry: &[u8]| {
        let value = entry.strip_prefix(POD_VARIABLE.as_bytes())?.strip_prefix(b"=")?;
        String::from_utf8(value.to_vec()).ok()
    };
    environment.split(|byte| *byte == 0).find_map(pod_name)
}

const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Kills the orphans that this process adopted when its reaper died, with their descendants, and
/// returns how many orphans remain. Blocks for at most [`SWEEP_LIMIT`].
///
/// Adopted children are those outside our session, because the reaper starts its own session. The
/// current `reapers` are spared.
pub(super) fn kill_adopted(reapers: impl Fn() -> BTreeSet<i32>) -> usize {
    let ours = entry_of(getpid()).and_then(|entry| entry.session);
    let deadline = Instant::now() + SWEEP_LIMIT;
    loop {
        let table = ProcessTable::read();
        // Read after the scan, so that every reaper in the table is known.
        let reapers = reapers();
        let orphans = table
            .own_children(getpid())
            .filter(|child| child.session != ours && !reapers.contains(&child.pid.as_raw_pid()));
        let mut left = 0;
        for orphan in orphans {
            for entry in table.subtree(*orphan) {
                let _ = kill_process(entry.pid, Signal::KILL);
            }
            let reaped = waitpid(Some(orphan.pid), WaitOptions::NOHANG);
            left += usize::from(!matches!(reaped, Ok(Some(_))));
        }
        if left == 0 || Instant::now() >= deadline {
            return left;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use procfs::FromRead;

    fn pids(found: &[Entry]) -> Vec<i32> {
        found.iter().map(|entry| entry.pid.as_raw_pid()).collect()
    }

    /// Completes the first five fields of a stat line.
    fn parse(start: &str) -> Option<Entry> {
        Entry::of(&Stat::from_read(format!("{start}{}", " 0".repeat(47)).as_bytes()).unwrap())
    }

    fn table(stats: &[&str]) -> ProcessTable {
        ProcessTable::new(stats.iter().filter_map(|stat| parse(stat)))
    }

    #[test]
    fn no_number_in_a_stat_line_panics() {
        let numbers = [i32::MIN, -2, -1, 0, 1, i32::MAX];
        for [pid, parent, group, session] in numbers.iter().flat_map(|a| {
            let rest = numbers.iter().flat_map(|b| numbers.iter().map(|c| [*b, *c]));
            rest.map(|[b, c]| [*a, b, c, c]).collect::<Vec<_>>()
        }) {
            let entry = parse(&format!("{pid} (a) X {parent} {group} {session}"));
            assert_eq!(entry.is_some(), pid > 0, "{pid}");
            let named = |found: Option<Pid>| found.map_or(0, Pid::as_raw_pid);
            let seen = entry.map(|entry| (entry.parent, named(entry.group), named(entry.session)));
            assert!(seen.is_none_or(|seen| seen == (parent, group.max(0), session.max(0))));
        }
    }

    #[test]
    fn descendants_are_found_below_other_groups_and_sessions() {
        let table = table(&[
            "10 (reaper) S 1 10 10",
            "11 (app) S 10 11 10",
            "12 (worker) S 11 11 10",
            "13 (daemon) S 12 13 13",
            "14 (gone) Z 11 11 10",
            "20 (other) S 1 20 20",
        ]);
        assert_eq!(pids(&table.descendants(Pid::from_raw(10).unwrap())), [11, 12, 13]);
        assert!(pids(&table.descendants(Pid::from_raw(20).unwrap())).is_empty());
    }

    #[test]
    fn a_scan_with_a_missing_parent_is_inconsistent() {
        assert!(table(&["1 (init) S 0 1 1", "10 (a) S 1 10 10"]).is_consistent());
        assert!(!table(&["1 (init) S 0 1 1", "10 (a) S 9 10 10"]).is_consistent());
    }

    #[test]
    fn a_cycle_of_reused_pids_terminates() {
        let table = table(&["11 (a) S 12 11 11", "12 (b) S 11 11 11"]);
        assert_eq!(pids(&table.descendants(Pid::from_raw(11).unwrap())), [12, 11]);
    }

    #[test]
    fn a_process_without_the_variable_has_no_pod() {
        assert_eq!(pod_of(getpid()), None);
    }
}
