//! Starts a guard process, waits for it, and kills the orphans that it leaves.

use super::client::SLACK;
use super::{SWEEP_LIMIT, sweep};
use crate::process::config::GuardCommand;
use parking_lot::Mutex;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};
use std::collections::BTreeSet;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tokio::net::UnixDatagram;
use tracing::{error, warn};

/// The PIDs of this process's guards, which are spared when orphans are killed.
static GUARDS: Mutex<BTreeSet<i32>> = Mutex::new(BTreeSet::new());

/// A guard process and our end of the socket.
pub(super) struct Running {
    child: Child,
    /// A `SOCK_SEQPACKET` socket, for which tokio's datagram type works.
    socket: UnixDatagram,
}

impl Running {
    pub(super) fn start(command: &GuardCommand) -> io::Result<Running> {
        let pair = socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None);
        let (ours, theirs) = pair?;
        let ours = std::os::unix::net::UnixDatagram::from(ours);
        ours.set_nonblocking(true)?;
        let socket = UnixDatagram::from_std(ours)?;
        // The lock is held across the spawn, so that no sweep mistakes the new guard for an orphan.
        let mut guards = GUARDS.lock();
        let child = Command::new(&command.program)
            .args(&command.args)
            .arg0("zeroscale-guard")
            .stdin(Stdio::from(theirs))
            .stdout(Stdio::null())
            .spawn()
            .map_err(|error| {
                let program = command.program.display();
                io::Error::new(error.kind(), format!("cannot start the guard ({program}): {error}"))
            })?;
        guards.insert(child.id().cast_signed());
        Ok(Running { child, socket })
    }

    pub(super) fn socket(&self) -> &UnixDatagram {
        &self.socket
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Closes the socket, which makes the guard kill everything and exit. Then waits for the guard
    /// and kills any survivors.
    pub(super) async fn finish(self) {
        let Running { child, socket } = self;
        drop(socket);
        let waited = tokio::task::spawn_blocking(move || {
            let pid = child.id().cast_signed();
            let outcome = wait_or_kill(child);
            GUARDS.lock().remove(&pid);
            (outcome, sweep::kill_adopted(|| GUARDS.lock().clone()))
        });
        match waited.await {
            Ok((Ok(()), 0)) => {}
            Ok((Ok(()), left)) => warn!(left, "some processes could not be killed"),
            Ok((Err(error), _)) => error!(%error, "cannot wait for the guard"),
            Err(error) => error!(%error, "cannot clean up the guard's orphans"),
        }
    }
}

const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Waits for the guard slightly longer than its own timeout, then kills it.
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
