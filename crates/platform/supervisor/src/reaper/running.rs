//! Starts a reaper process, waits for it, and kills the orphans that it leaves.

use super::client::SLACK;
use super::protocol::{Request, encode, send};
use super::{SWEEP_LIMIT, sweep};
use crate::config::ReaperCommand;
use crate::inspect;
use parking_lot::Mutex;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use std::collections::BTreeSet;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tokio::net::UnixDatagram;
use tracing::{error, warn};

/// The PIDs of this process's reapers, which are spared when orphans are killed.
static REAPERS: Mutex<BTreeSet<i32>> = Mutex::new(BTreeSet::new());

/// A reaper process and our end of the socket.
pub(super) struct Running {
    child: Child,
    /// A `SOCK_SEQPACKET` socket, for which tokio's datagram type works.
    socket: UnixDatagram,
}

impl Running {
    pub(super) fn start(command: &ReaperCommand) -> io::Result<Running> {
        let pair = socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None);
        let (ours, theirs) = pair?;
        let ours = std::os::unix::net::UnixDatagram::from(ours);
        // The lock is held across the spawn, so that no sweep mistakes the new reaper for an orphan.
        let mut reapers = REAPERS.lock();
        let child = Command::new(&command.program)
            .args(&command.args)
            .arg0("zeroscale-guard")
            .stdin(Stdio::from(theirs))
            .stdout(Stdio::null())
            .spawn()
            .map_err(|error| {
                let program = command.program.display();
                io::Error::new(error.kind(), format!("cannot start the reaper ({program}): {error}"))
            })?;
        reapers.insert(child.id().cast_signed());
        for lock in &command.locks {
            send(ours.as_fd(), &encode(&Request::Hold), &[lock.try_clone()?])?;
        }
        ours.set_nonblocking(true)?;
        Ok(Running { child, socket: UnixDatagram::from_std(ours)? })
    }

    pub(super) fn socket(&self) -> &UnixDatagram {
        &self.socket
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Closes the socket, which makes the reaper exit. Then waits for the reaper and kills any survivors.
    /// `orphans` are the main processes that a lost reaper had, to which its death has sent their stop signals.
    pub(super) async fn finish(self, orphans: Vec<u32>) {
        let Running { child, socket } = self;
        drop(socket);
        let waited = tokio::task::spawn_blocking(move || {
            let pid = child.id().cast_signed();
            let outcome = wait_or_kill(child);
            REAPERS.lock().remove(&pid);
            let deadline = Instant::now() + ORPHAN_GRACE;
            let runs = |pid: &u32| inspect::stat(*pid).is_some_and(|stat| stat.state != 'Z');
            while orphans.iter().any(runs) && Instant::now() < deadline {
                std::thread::sleep(POLL_INTERVAL * 10);
            }
            (outcome, sweep::kill_adopted(|| REAPERS.lock().clone()))
        });
        match waited.await {
            Ok((Ok(()), 0)) => {}
            Ok((Ok(()), left)) => warn!(left, "some processes could not be killed"),
            Ok((Err(error), _)) => error!(%error, "cannot wait for the reaper"),
            Err(error) => error!(%error, "cannot clean up the reaper's orphans"),
        }
    }
}

/// Kills all pods at once, and blocks until they are gone. The caller is about to exit.
pub fn kill_pods() {
    let reapers = std::mem::take(&mut *REAPERS.lock());
    for reaper in reapers.into_iter().filter_map(Pid::from_raw) {
        let _ = kill_process(reaper, Signal::KILL);
        let _ = waitpid(Some(reaper), WaitOptions::empty());
    }
    sweep::kill_adopted(BTreeSet::new);
}

/// How long the apps get to exit after their reaper was lost. No pod starts meanwhile.
const ORPHAN_GRACE: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Waits for the reaper slightly longer than its own timeout, then kills it.
fn wait_or_kill(mut child: Child) -> io::Result<()> {
    let deadline = Instant::now() + SWEEP_LIMIT + SLACK;
    // As PID 1, the reaper of orphans may have collected it, which makes this an error.
    while let Ok(None) = child.try_wait() {
        if Instant::now() >= deadline {
            child.kill()?;
            child.wait()?;
            return Ok(());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}
