//! Starts a reaper process, waits for it, and kills the orphans that it leaves.

use super::client::SLACK;
use super::{SWEEP_LIMIT, sweep};
use crate::config::ReaperCommand;
use parking_lot::Mutex;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};
use std::collections::BTreeSet;
use std::io;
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
        ours.set_nonblocking(true)?;
        let socket = UnixDatagram::from_std(ours)?;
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
        Ok(Running { child, socket })
    }

    pub(super) fn socket(&self) -> &UnixDatagram {
        &self.socket
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Closes the socket, which makes the reaper kill everything and exit. Then waits for the reaper
    /// and kills any survivors.
    pub(super) async fn finish(self) {
        let Running { child, socket } = self;
        drop(socket);
        let waited = tokio::task::spawn_blocking(move || {
            let pid = child.id().cast_signed();
            let outcome = wait_or_kill(child);
            REAPERS.lock().remove(&pid);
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
