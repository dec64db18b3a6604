//! The reaper's state: each pod's processes, stop deadline and orphans.

use super::protocol::{Event, Exit, ProcessId, Request, Spawn};
use super::sweep::{Entry, ProcessTable, pod_of};
use super::{SWEEP_LIMIT, spawn};
use crate::stop_order::{self, Member};
use runtime::host_limit::HostLimit;
use rustix::fs::{Mode, OFlags};
use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, getpid, kill_process, kill_process_group, wait};
use std::collections::{BTreeMap, HashSet};
use std::os::fd::{AsRawFd, OwnedFd};
use std::process::ChildStdin;
use std::time::{Duration, Instant};

/// The processes that the reaper has started.
#[derive(Default)]
pub(super) struct Children {
    by_id: BTreeMap<ProcessId, Child>,
    /// Events to send to `zeroscale`, in order; at most four per process.
    events: Vec<Event>,
    held: Vec<OwnedFd>,
}

/// One process of a pod, with its descendants.
struct Child {
    pod: String,
    /// The main process, until it is reaped.
    main: Option<Pid>,
    /// The process group, whose ID stays valid while any member lives.
    group: Pid,
    stop_signal: Signal,
    stop_limit: Duration,
    member: Member,
    /// Second read ends of its output. Without a reader, its next line after the end of `zeroscale` would kill it.
    output: Vec<OwnedFd>,
    stop: Option<Stop>,
    /// The main process has ended unasked, and its descendants have not been looked for yet.
    has_just_ended: bool,
    /// Never written to; holding it keeps the app from reading end of file.
    _stdin: Option<ChildStdin>,
}

/// The state of a stop in progress.
struct Stop {
    began: Instant,
    /// When SIGKILL is due.
    deadline: Instant,
    /// When to scan for remaining processes next.
    next_scan: Instant,
    pause: Duration,
    /// Processes outside the group that were sent the stop signal individually.
    signalled: HashSet<Pid>,
}

/// The first interval between scans, and the longest one in the first second of a stop.
const PAUSE_FIRST: Duration = Duration::from_millis(1);
const PAUSE_CAP: Duration = Duration::from_millis(50);
/// The longest one later, because a stop may take hours.
const LATE_PAUSE_CAP: Duration = Duration::from_secs(2);

impl Children {
    pub(super) fn handle(&mut self, request: Request, fds: Vec<OwnedFd>, now: Instant) {
        match request {
            Request::Spawn(id, spawn) => self.spawn(id, spawn, fds),
            Request::Stop(id, grace) => self.stop(id, grace, now),
            Request::Hold => self.held.extend(fds),
        }
    }

    pub(super) fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    fn spawn(&mut self, id: ProcessId, spawn: Spawn, fds: Vec<OwnedFd>) {
        let Ok([stdout, stderr]) = <[OwnedFd; 2]>::try_from(fds) else {
            return self.events.push(Event::Failed(id, "the reaper got no descriptors for the output".to_owned()));
        };
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let reopen =
            |pipe: &OwnedFd| rustix::fs::open(format!("/proc/self/fd/{}", pipe.as_raw_fd()), flags, Mode::empty());
        let output = [&stdout, &stderr].into_iter().flat_map(reopen).collect();
        let event = match spawn::spawn(&spawn, stdout, stderr) {
            Ok((pid, _stdin)) => {
                let child = Child {
                    stop_signal: spawn.signal(),
                    pod: spawn.pod,
                    main: Some(pid),
                    group: pid,
                    stop_limit: spawn.stop_limit,
                    member: *spawn.member,
                    output,
                    stop: None,
                    has_just_ended: false,
                    _stdin,
                };
                self.by_id.insert(id, child);
                Event::Started(id, pid.as_raw_pid().cast_unsigned())
            }
            Err(error) if let Some(limit) = HostLimit::of(&error) => Event::AtLimit(id, limit),
            Err(error) => Event::Failed(id, spawn::explain(&spawn, &error)),
        };
        self.events.push(event);
    }

    fn stop(&mut self, id: ProcessId, grace: Duration, now: Instant) {
        let Some(child) = self.by_id.get_mut(&id) else {
            return;
        };
        if child.main.is_some() && !grace.is_zero() && child.stop.is_none() {
            let _ = kill_process_group(child.group, child.stop_signal);
        }
        let deadline = now.checked_add(grace);
        child.stop_by(deadline.unwrap_or(now), now);
    }

    /// Reaps exited processes. Descendants that outlive the main process are killed at once, unless
    /// a stop's grace period is still running.
    pub(super) fn reap(&mut self, now: Instant) {
        while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
            let Some((id, child)) = self.by_id.iter_mut().find(|(_, child)| child.main == Some(pid)) else {
                continue;
            };
            child.main = None;
            child.has_just_ended = child.stop.is_none();
            child.scan_now(now);
            self.events.push(Event::Exited(*id, exit_of(status)));
        }
    }

    /// Advances the stops in progress, and returns the time until the next step.
    pub(super) fn advance(&mut self, now: Instant) -> Option<Duration> {
        if self.by_id.values().any(|child| child.is_due(now)) {
            let table = ProcessTable::read();
            let due = self.by_id.iter().filter(|(_, child)| child.is_due(now));
            let due: Vec<ProcessId> = due.map(|(id, _)| *id).collect();
            for id in due {
                self.scan(id, &table, now);
            }
            // A scan counts a zombie as gone, so none may be left when `Swept` is sent.
            self.reap(now);
        }
        let next = self.by_id.values().filter_map(Child::next).min();
        next.map(|next| next.saturating_duration_since(now))
    }

    fn scan(&mut self, id: ProcessId, table: &ProcessTable, now: Instant) {
        let members = self.members(id, table);
        let Some(child) = self.by_id.get_mut(&id) else { return };
        if std::mem::take(&mut child.has_just_ended) && !members.is_empty() {
            self.events.push(Event::Outlived(id));
        }
        let main = child.main;
        let signal = child.stop_signal;
        let group = child.group;
        let Some(stop) = &mut child.stop else { return };
        // Signals come before giving up, since a reaper that was stalled may not have sent any yet.
        for entry in &members {
            if now >= stop.deadline {
                let _ = kill_process(entry.pid, Signal::KILL);
            } else if entry.group != Some(group) && stop.signalled.insert(entry.pid) {
                let _ = kill_process(entry.pid, signal);
            }
        }
        let overdue = now.saturating_duration_since(stop.deadline);
        if members.is_empty() && main.is_none() || overdue > SWEEP_LIMIT {
            let left = u32::try_from(members.len()).unwrap_or(u32::MAX);
            self.by_id.remove(&id);
            self.events.push(Event::Swept(id, left));
            return;
        }
        // A deadline does not wait for the end of a long pause.
        stop.next_scan = (now + stop.pause).min(stop.deadline.max(now + PAUSE_FIRST));
        stop.pause = (stop.pause * 2).min(((now - stop.began) / 20).clamp(PAUSE_CAP, LATE_PAUSE_CAP));
    }

    /// A pod's live processes: its main process and group, their descendants, and orphans with its
    /// name in their environment. Orphans of removed pods are killed with any pod, and unattributed
    /// ones with the last pod.
    fn members(&self, id: ProcessId, table: &ProcessTable) -> Vec<Entry> {
        let alone = self.by_id.len() == 1;
        let children = table.own_children(getpid());
        let ours = children.filter(|entry| match self.owner(entry) {
            Owner::Child(owner) => owner == id,
            Owner::Dead => true,
            Owner::Unknown => alone,
        });
        ours.flat_map(|child| table.subtree(*child)).collect()
    }

    fn owner(&self, entry: &Entry) -> Owner {
        let find = |is: &dyn Fn(&Child) -> bool| {
            self.by_id.iter().find(|(_, child)| is(child)).map(|(id, _)| Owner::Child(*id))
        };
        let by_group = find(&|child| child.main == Some(entry.pid) || Some(child.group) == entry.group);
        by_group.unwrap_or_else(|| match pod_of(entry.pid) {
            Some(pod) => find(&|child| child.pod == pod).unwrap_or(Owner::Dead),
            None => Owner::Unknown,
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Stops the processes whose turn it is, after the end of `zeroscale`.
    pub(super) fn stop_in_order(&mut self, now: Instant) {
        let due = stop_order::due(&Vec::from_iter(self.by_id.values().map(|child| &child.member)));
        let due =
            self.by_id.iter().zip(due).filter(|(_, is_due)| *is_due).map(|((id, child), _)| (*id, child.stop_limit));
        for (id, limit) in Vec::from_iter(due) {
            self.stop(id, limit, now);
        }
    }

    /// Drops what the processes have written since the end of `zeroscale`, and returns the pipes that are still open.
    pub(super) fn discard_output(&mut self, buffer: &mut [u8]) -> Vec<&OwnedFd> {
        for child in self.by_id.values_mut() {
            child.output.retain(|pipe| rustix::io::read(pipe, &mut *buffer) != Ok(0));
        }
        self.by_id.values().flat_map(|child| &child.output).collect()
    }

    /// Kills all descendants of the reaper.
    pub(super) fn kill_all(&mut self) {
        for child in self.by_id.values().filter(|child| child.main.is_some()) {
            let _ = kill_process_group(child.group, Signal::KILL);
        }
        let deadline = Instant::now() + SWEEP_LIMIT;
        while Instant::now() < deadline {
            while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
            let left = ProcessTable::read().descendants(getpid());
            if left.is_empty() {
                return;
            }
            for entry in left {
                let _ = kill_process(entry.pid, Signal::KILL);
            }
            std::thread::sleep(PAUSE_FIRST);
        }
    }
}

/// The pod that an orphan belongs to.
enum Owner {
    Child(ProcessId),
    /// A pod that has been removed.
    Dead,
    Unknown,
}

impl Child {
    fn stop_by(&mut self, deadline: Instant, now: Instant) {
        let stop = self.stop.get_or_insert_with(|| Stop {
            began: now,
            deadline,
            next_scan: now,
            pause: PAUSE_FIRST,
            signalled: HashSet::new(),
        });
        stop.deadline = stop.deadline.min(deadline);
        stop.next_scan = stop.next_scan.min(deadline);
    }

    fn scan_now(&mut self, now: Instant) {
        self.stop_by(self.stop.as_ref().map_or(now, |stop| stop.deadline), now);
        if let Some(stop) = &mut self.stop {
            stop.next_scan = now;
        }
    }

    /// When the next scan is due. While the main process lives, that is not before the deadline.
    fn next(&self) -> Option<Instant> {
        let stop = self.stop.as_ref()?;
        let waits = self.main.is_some();
        Some(if waits { stop.deadline.max(stop.next_scan) } else { stop.next_scan })
    }

    fn is_due(&self, now: Instant) -> bool {
        self.next().is_some_and(|next| now >= next)
    }
}

fn exit_of(status: WaitStatus) -> Exit {
    match (status.exit_status(), status.terminating_signal()) {
        (Some(code), _) => Exit::Code(code),
        (None, Some(signal)) => Exit::Signal(signal),
        (None, None) => Exit::Lost,
    }
}
