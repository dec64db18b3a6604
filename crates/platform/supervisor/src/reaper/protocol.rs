//! Messages between `zeroscale` and the reaper: one per datagram on a Unix socket pair. Both ends are the same
//! executable, so the encoding may change.

use crate::stop_order::Member;
use runtime::host_limit::HostLimit;
use rustix::io::{Result, retry_on_intr};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
    recvmsg, sendmsg,
};
use rustix::process::Signal;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::io::{IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::Duration;

/// The longest message in bytes. The kernel's default socket buffer holds 208 KiB.
pub(crate) const MESSAGE_LIMIT: usize = 160 << 10;

/// Identifies one process of a pod, and is never reused.
pub(super) type ProcessId = u64;

/// From `zeroscale` to the reaper.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Request {
    /// Starts a process. The write ends of its stdout and stderr pipes are attached.
    Spawn(ProcessId, Spawn),
    /// Sends the stop signal, and SIGKILL after the grace period. A zero period skips the stop signal.
    Stop(ProcessId, Duration),
    /// The reaper keeps the attached descriptor open until it exits.
    Hold,
}

/// How a process is started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Spawn {
    pub(crate) pod: String,
    pub(crate) program: OsString,
    pub(crate) args: Vec<OsString>,
    /// Added to the reaper's own environment.
    pub(crate) env: Vec<(OsString, OsString)>,
    /// Paths are no `PathBuf`, which serde refuses unless it is UTF-8.
    pub(crate) cwd: Option<OsString>,
    /// The cgroup to join before `exec`, since pages stay charged where they were first used.
    pub(crate) cgroup: Option<OsString>,
    /// Soft limit of file descriptors.
    pub(crate) soft_nofile: Option<u64>,
    pub(crate) keep_stdin_open: bool,
    /// The number of the signal that asks the process to stop.
    pub(crate) stop_signal: i32,
    /// If `zeroscale` ends first, the process gets this much time after its stop signal, and these decide when that is.
    pub(crate) stop_limit: Duration,
    pub(crate) member: Box<Member>,
}

impl Spawn {
    pub(super) fn signal(&self) -> Signal {
        Signal::from_named_raw(self.stop_signal).unwrap_or(Signal::TERM)
    }
}

/// From the reaper to `zeroscale`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Event {
    /// The process started with this PID.
    Started(ProcessId, u32),
    /// The process could not be started, with a message for users.
    Failed(ProcessId, String),
    /// The process could not be started because of a limit of the host.
    AtLimit(ProcessId, #[serde(with = "HostLimitDef")] HostLimit),
    /// The main process exited.
    Exited(ProcessId, Exit),
    /// Descendants have outlived a main process that ended by itself.
    Outlived(ProcessId),
    /// All descendants are gone, except this many that could not be killed.
    Swept(ProcessId, u32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Exit {
    Code(i32),
    Signal(i32),
    /// The reaper died, and the process with it. Or somebody else has stopped or changed a container.
    Lost,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "HostLimit")]
enum HostLimitDef {
    Processes,
    Descriptors,
}

pub(super) fn encode(message: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(message).expect("messages hold only numbers, bytes and lists of known length")
}

/// Returns `None` for a malformed message.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::from_bytes(bytes).ok()
}

/// File descriptors in one message: stdout and stderr.
const DESCRIPTORS: usize = 2;

pub(super) fn send(socket: BorrowedFd<'_>, bytes: &[u8], fds: &[OwnedFd]) -> Result<()> {
    let fds: Vec<BorrowedFd<'_>> = fds.iter().map(AsFd::as_fd).collect();
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(DESCRIPTORS))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if !fds.is_empty() && !control.push(SendAncillaryMessage::ScmRights(&fds)) {
        return Err(rustix::io::Errno::INVAL);
    }
    let parts = [IoSlice::new(bytes)];
    retry_on_intr(|| sendmsg(socket, &parts, &mut control, SendFlags::NOSIGNAL))?;
    Ok(())
}

/// Receives one message. A length of zero means end of file.
pub(super) fn receive(socket: BorrowedFd<'_>, buffer: &mut [u8]) -> Result<(usize, Vec<OwnedFd>)> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(DESCRIPTORS))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let flags = RecvFlags::CMSG_CLOEXEC;
    let message = recvmsg(socket, &mut [IoSliceMut::new(buffer)], &mut control, flags)?;
    let fds = control.drain().flat_map(|part| match part {
        RecvAncillaryMessage::ScmRights(fds) => fds.collect(),
        _ => Vec::new(),
    });
    Ok((message.bytes, fds.collect()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::service::StopSignal;
    use std::os::unix::ffi::OsStringExt;

    #[test]
    fn messages_round_trip_and_truncated_ones_are_rejected() {
        let spawn = Spawn {
            member: Box::default(),
            stop_limit: Duration::from_secs(90),
            pod: "web-1".into(),
            program: "sh".into(),
            args: vec!["-c".into(), OsString::from_vec(vec![0xff, b'x'])],
            env: vec![("PORT".into(), "1".into())],
            cwd: Some(OsString::from_vec(vec![b'/', 0xff])),
            cgroup: Some("/sys/fs/cgroup/a".into()),
            soft_nofile: Some(1024),
            keep_stdin_open: true,
            stop_signal: 2,
        };
        let requests =
            [Request::Spawn(7, spawn), Request::Spawn(8, Spawn::default()), Request::Stop(9, Duration::from_secs(10))];
        for request in requests {
            let bytes = encode(&request);
            assert_eq!(decode::<Request>(&bytes), Some(request));
            for length in 0..bytes.len() {
                assert_eq!(decode::<Request>(&bytes[..length]), None, "cut at {length}");
            }
        }
        let events = [
            Event::Started(1, 4_000_000),
            Event::Failed(2, "no such command".into()),
            Event::AtLimit(2, HostLimit::Processes),
            Event::AtLimit(2, HostLimit::Descriptors),
            Event::Exited(3, Exit::Code(-1)),
            Event::Exited(3, Exit::Signal(9)),
            Event::Exited(3, Exit::Lost),
            Event::Outlived(4),
            Event::Swept(4, 1),
        ];
        for event in events {
            assert_eq!(decode::<Event>(&encode(&event)), Some(event));
        }
        assert_eq!(decode::<Event>(&[]), None);
    }

    #[test]
    fn the_numbers_of_the_stop_signals_are_this_systems() {
        let signals = [Signal::TERM, Signal::INT, Signal::QUIT, Signal::HUP, Signal::USR1, Signal::USR2, Signal::WINCH];
        for (name, signal) in ["TERM", "INT", "QUIT", "HUP", "USR1", "USR2", "WINCH"].into_iter().zip(signals) {
            assert_eq!(name.parse::<StopSignal>().unwrap().number(), signal.as_raw(), "{name}");
        }
    }
}
