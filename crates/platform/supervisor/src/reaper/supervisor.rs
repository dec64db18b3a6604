//! Supervises the reaper and exchanges messages with it. If the reaper dies, kills its orphans
//! and starts another.

use super::client::{Command, End, Status};
use super::protocol::{Event, Exit, MESSAGE_LIMIT, ProcessId, Request, decode, encode, receive, send};
use super::running::Running;
use crate::backoff::Backoff;
use crate::config::ReaperCommand;
use std::collections::BTreeMap;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::time::{Duration, Instant};
use tokio::io::Interest;
use tokio::net::UnixDatagram;
use tokio::sync::{mpsc, watch};
use tracing::{error, info, warn};

pub(super) struct Supervisor {
    command: ReaperCommand,
    inbox: mpsc::Receiver<Command>,
    statuses: BTreeMap<ProcessId, watch::Sender<Status>>,
}

/// Why the message exchange ended.
enum Disconnect {
    /// All handles were dropped.
    Done,
    /// The reaper died.
    Lost,
}

/// The backoff between restarts of the reaper.
const BACKOFF: Backoff =
    Backoff { first: Duration::from_millis(50), cap: Duration::from_secs(10), reset_after: Duration::from_secs(10) };

impl Supervisor {
    pub(super) fn new(command: ReaperCommand, inbox: mpsc::Receiver<Command>) -> Supervisor {
        Supervisor { command, inbox, statuses: BTreeMap::new() }
    }

    /// Runs until all handles are dropped and the reaper has exited.
    pub(super) async fn run(mut self, first: Running) {
        let mut running = first;
        let mut losses = 0;
        loop {
            let since = Instant::now();
            let reason = self.exchange(running.socket()).await;
            let alive = self.statuses.values().filter(|status| status.borrow().end.is_none());
            let orphans = alive.filter_map(|status| status.borrow().pid).collect();
            self.mark_lost();
            running.finish(orphans).await;
            self.mark_swept();
            if matches!(reason, Disconnect::Done) {
                return;
            }
            warn!("the reaper was lost and its pods were stopped; starting another one");
            losses = if since.elapsed() >= BACKOFF.reset_after { 0 } else { losses + 1 };
            running = match self.restart(losses).await {
                Some(running) => running,
                None => return,
            };
            info!(pid = running.pid(), "reaper started");
        }
    }

    /// Restarts the reaper after `losses` quick deaths in a row; `None` if all handles were dropped.
    async fn restart(&mut self, losses: u32) -> Option<Running> {
        // The first death may be an accident, so it is not delayed.
        let mut failures = losses.saturating_sub(1);
        let mut text = "the reaper process keeps exiting".to_owned();
        loop {
            let wait = BACKOFF.wait(failures);
            if !wait.is_zero() && !self.reject_for(wait, &text).await {
                return None;
            }
            match Running::start(&self.command) {
                Ok(running) => return Some(running),
                Err(error) => {
                    error!(%error, "cannot start the reaper");
                    failures = failures.saturating_add(1);
                    text = error.to_string();
                }
            }
        }
    }

    /// Forwards commands to the reaper and applies its events.
    async fn exchange(&mut self, socket: &UnixDatagram) -> Disconnect {
        let mut buffer = vec![0; MESSAGE_LIMIT];
        // A message that is waiting for buffer space. Events are still read, to avoid a deadlock.
        let mut pending: Option<(Vec<u8>, Vec<OwnedFd>)> = None;
        loop {
            tokio::select! {
                ready = socket.readable() => {
                    let read = || Ok(receive(socket.as_fd(), &mut buffer)?.0);
                    match ready.and_then(|()| socket.try_io(Interest::READABLE, read)) {
                        Ok(0) => return Disconnect::Lost,
                        Ok(length) => self.apply_event(&buffer[..length]),
                        Err(error) if is_transient(&error) => {}
                        Err(_) => return Disconnect::Lost,
                    }
                }
                ready = socket.writable(), if pending.is_some() => {
                    let Some((bytes, fds)) = &pending else { continue };
                    let write = || Ok(send(socket.as_fd(), bytes, fds)?);
                    match ready.and_then(|()| socket.try_io(Interest::WRITABLE, write)) {
                        Ok(()) => pending = None,
                        Err(error) if is_transient(&error) => {}
                        Err(_) => return Disconnect::Lost,
                    }
                }
                command = self.inbox.recv(), if pending.is_none() => match command {
                    Some(command) => pending = self.prepare(command),
                    None => return Disconnect::Done,
                },
            }
        }
    }

    /// Encodes a command; `None` if nothing needs to be sent.
    fn prepare(&mut self, command: Command) -> Option<(Vec<u8>, Vec<OwnedFd>)> {
        match command {
            Command::Spawn(id, launch, status) => {
                let bytes = encode(&Request::Spawn(id, launch.spawn));
                if bytes.len() > MESSAGE_LIMIT {
                    reject(
                        &status,
                        End::Failed(
                            format!("command and environment have {} bytes, more than {MESSAGE_LIMIT}", bytes.len())
                                .into(),
                        ),
                    );
                    return None;
                }
                self.statuses.insert(id, status);
                Some((bytes, vec![launch.stdout, launch.stderr]))
            }
            Command::Stop(id, grace) => {
                let known = self.statuses.contains_key(&id);
                known.then(|| (encode(&Request::Stop(id, grace)), Vec::new()))
            }
        }
    }

    fn end_unstarted(&mut self, id: ProcessId, end: End) {
        if let Some(status) = self.statuses.remove(&id) {
            reject(&status, end);
        }
    }

    fn apply_event(&mut self, bytes: &[u8]) {
        match decode(bytes) {
            Some(Event::Started(id, pid)) => self.update(id, |status| status.pid = Some(pid)),
            Some(Event::Failed(id, text)) => self.end_unstarted(id, End::Failed(text.into())),
            Some(Event::AtLimit(id, limit)) => self.end_unstarted(id, End::AtLimit(limit)),
            Some(Event::Exited(id, exit)) => {
                self.update(id, |status| status.end = Some(End::Exited(exit)));
            }
            Some(Event::Outlived(id)) => self.update(id, |status| status.was_outlived = true),
            Some(Event::Swept(id, left)) => {
                if left > 0 {
                    warn!(left, "some processes of a pod could not be killed");
                }
                if let Some(status) = self.statuses.remove(&id) {
                    finish(&status);
                }
            }
            None => warn!("the reaper sent an invalid message"),
        }
    }

    fn update(&self, id: ProcessId, change: impl FnOnce(&mut Status)) {
        if let Some(status) = self.statuses.get(&id) {
            status.send_modify(change);
        }
    }

    fn mark_lost(&self) {
        for status in self.statuses.values() {
            status.send_modify(|status| {
                status.end.get_or_insert(End::Exited(Exit::Lost));
            });
        }
    }

    fn mark_swept(&mut self) {
        for status in std::mem::take(&mut self.statuses).into_values() {
            finish(&status);
        }
    }

    /// Rejects spawn commands for `wait`. Returns false if all handles were dropped.
    async fn reject_for(&mut self, wait: Duration, text: &str) -> bool {
        let deadline = Instant::now() + wait;
        loop {
            tokio::select! {
                () = tokio::time::sleep_until(deadline.into()) => return true,
                command = self.inbox.recv() => match command {
                    Some(Command::Spawn(_, _, status)) => reject(&status, End::Failed(text.into())),
                    Some(Command::Stop(..)) => {}
                    None => return false,
                },
            }
        }
    }
}

fn is_transient(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted)
}

fn reject(status: &watch::Sender<Status>, end: End) {
    status.send_modify(|status| {
        status.end = Some(end);
        status.swept = true;
    });
}

fn finish(status: &watch::Sender<Status>) {
    status.send_modify(|status| {
        status.end.get_or_insert(End::Exited(Exit::Lost));
        status.swept = true;
    });
}
