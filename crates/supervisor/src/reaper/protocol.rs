//! Messages between `zeroscale` and the reaper: one per datagram on a Unix socket pair, with
//! little-endian integers and length-prefixed strings.

use model::service::StopSignal;
use runtime::host_limit::HostLimit;
use rustix::io::{Result, retry_on_intr};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
    recvmsg, sendmsg,
};
use std::ffi::OsString;
use std::io::{IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::PathBuf;
use std::time::Duration;

/// The longest message in bytes. The kernel's default socket buffer holds 208 KiB.
pub(crate) const MESSAGE_LIMIT: usize = 128 << 10;

/// Identifies one process of a pod, and is never reused.
pub(super) type ProcessId = u64;

/// From `zeroscale` to the reaper.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Request {
    /// Starts a process. The write ends of its stdout and stderr pipes are attached.
    Spawn(ProcessId, Spawn),
    /// Sends the stop signal, and SIGKILL after the grace period. A zero period skips the stop signal.
    Stop(ProcessId, Duration),
}

/// How a process is started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Spawn {
    pub(crate) pod: String,
    pub(crate) program: OsString,
    pub(crate) args: Vec<OsString>,
    /// Added to the reaper's own environment.
    pub(crate) env: Vec<(OsString, OsString)>,
    pub(crate) cwd: Option<PathBuf>,
    /// The cgroup to join before `exec`, since pages stay charged where they were first used.
    pub(crate) cgroup: Option<PathBuf>,
    /// Soft limit of file descriptors.
    pub(crate) soft_nofile: Option<u64>,
    pub(crate) keep_stdin_open: bool,
    pub(crate) stop_signal: StopSignal,
}

/// From the reaper to `zeroscale`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The process started with this PID.
    Started(ProcessId, u32),
    /// The process could not be started, with a message for users.
    Failed(ProcessId, String),
    /// The process could not be started because of a limit of the host.
    AtLimit(ProcessId, HostLimit),
    /// The main process exited.
    Exited(ProcessId, Exit),
    /// Descendants have outlived a main process that ended by itself.
    Outlived(ProcessId),
    /// All descendants are gone, except this many that could not be killed.
    Swept(ProcessId, u32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    Code(i32),
    Signal(i32),
    /// The reaper died, and the process with it. Or somebody else has stopped or changed a container.
    Lost,
}

impl Request {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Writer::default();
        match self {
            Request::Spawn(id, spawn) => {
                out.number(0).number(*id).text(spawn.pod.as_bytes());
                out.text(spawn.program.as_bytes()).number(spawn.args.len() as u64);
                for arg in &spawn.args {
                    out.text(arg.as_bytes());
                }
                out.number(spawn.env.len() as u64);
                for (name, value) in &spawn.env {
                    out.text(name.as_bytes()).text(value.as_bytes());
                }
                for path in [&spawn.cwd, &spawn.cgroup] {
                    let path = path.as_ref().map(|path| path.as_os_str().as_bytes());
                    out.number(u64::from(path.is_some())).text(path.unwrap_or_default());
                }
                out.number(u64::from(spawn.soft_nofile.is_some()));
                out.number(spawn.soft_nofile.unwrap_or_default());
                out.number(u64::from(spawn.keep_stdin_open)).text(spawn.stop_signal.to_string().as_bytes());
            }
            Request::Stop(id, grace) => {
                let millis = u64::try_from(grace.as_millis()).unwrap_or(u64::MAX);
                out.number(1).number(*id).number(millis);
            }
        }
        out.0
    }

    /// Returns `None` for a malformed request.
    pub(super) fn decode(bytes: &[u8]) -> Option<Request> {
        let mut from = Reader(bytes);
        match from.number()? {
            0 => {
                let id = from.number()?;
                let pod = String::from_utf8(from.text()?).ok()?;
                let program = from.os_text()?;
                let args = (0..from.number()?).map(|_| from.os_text()).collect::<Option<_>>()?;
                let env =
                    (0..from.number()?).map(|_| Some((from.os_text()?, from.os_text()?))).collect::<Option<_>>()?;
                let cwd = (from.number()? == 1, from.os_text()?);
                let cgroup = (from.number()? == 1, from.os_text()?);
                let nofile = (from.number()? == 1, from.number()?);
                let spawn = Spawn {
                    pod,
                    program,
                    args,
                    env,
                    cwd: cwd.0.then(|| PathBuf::from(cwd.1)),
                    cgroup: cgroup.0.then(|| PathBuf::from(cgroup.1)),
                    soft_nofile: nofile.0.then_some(nofile.1),
                    keep_stdin_open: from.number()? != 0,
                    stop_signal: String::from_utf8(from.text()?).ok()?.parse().ok()?,
                };
                Some(Request::Spawn(id, spawn))
            }
            1 => Some(Request::Stop(from.number()?, Duration::from_millis(from.number()?))),
            _ => None,
        }
    }
}

impl Event {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Writer::default();
        match self {
            Event::Started(id, pid) => out.number(0).number(*id).number(u64::from(*pid)),
            Event::Failed(id, text) => out.number(1).number(*id).text(text.as_bytes()),
            Event::Exited(id, exit) => {
                let (kind, value) = match exit {
                    Exit::Code(code) => (0, *code),
                    Exit::Signal(signal) => (1, *signal),
                    Exit::Lost => (2, 0),
                };
                out.number(2).number(*id).number(kind).number(u64::from(value.cast_unsigned()))
            }
            Event::AtLimit(id, HostLimit::Processes) => out.number(5).number(*id),
            Event::AtLimit(id, HostLimit::Descriptors) => out.number(6).number(*id),
            Event::Outlived(id) => out.number(4).number(*id),
            Event::Swept(id, left) => out.number(3).number(*id).number(u64::from(*left)),
        };
        out.0
    }

    /// Returns `None` for a malformed event.
    pub(super) fn decode(bytes: &[u8]) -> Option<Event> {
        let mut from = Reader(bytes);
        let kind = from.number()?;
        let id = from.number()?;
        match kind {
            0 => Some(Event::Started(id, from.short()?)),
            1 => Some(Event::Failed(id, String::from_utf8_lossy(&from.text()?).into_owned())),
            5 => Some(Event::AtLimit(id, HostLimit::Processes)),
            6 => Some(Event::AtLimit(id, HostLimit::Descriptors)),
            2 => {
                let kind = from.number()?;
                let value = from.short()?.cast_signed();
                let exit = match kind {
                    0 => Exit::Code(value),
                    1 => Exit::Signal(value),
                    _ => Exit::Lost,
                };
                Some(Event::Exited(id, exit))
            }
            3 => Some(Event::Swept(id, from.short()?)),
            4 => Some(Event::Outlived(id)),
            _ => None,
        }
    }
}

#[derive(Default)]
struct Writer(Vec<u8>);

impl Writer {
    fn number(&mut self, value: u64) -> &mut Writer {
        self.0.extend_from_slice(&value.to_le_bytes());
        self
    }

    fn text(&mut self, text: &[u8]) -> &mut Writer {
        self.number(text.len() as u64).0.extend_from_slice(text);
        self
    }
}

struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn number(&mut self) -> Option<u64> {
        let (value, rest) = self.0.split_first_chunk::<8>()?;
        self.0 = rest;
        Some(u64::from_le_bytes(*value))
    }

    fn short(&mut self) -> Option<u32> {
        u32::try_from(self.number()?).ok()
    }

    fn text(&mut self) -> Option<Vec<u8>> {
        let length = usize::try_from(self.number()?).ok()?;
        let (text, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(text.to_vec())
    }

    fn os_text(&mut self) -> Option<OsString> {
        self.text().map(OsString::from_vec)
    }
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

    #[test]
    fn messages_round_trip_and_truncated_ones_are_rejected() {
        let spawn = Spawn {
            pod: "web-1".into(),
            program: "sh".into(),
            args: vec!["-c".into(), OsString::from_vec(vec![0xff, b'x'])],
            env: vec![("PORT".into(), "1".into())],
            cwd: Some("/tmp".into()),
            cgroup: Some("/sys/fs/cgroup/a".into()),
            soft_nofile: Some(1024),
            keep_stdin_open: true,
            stop_signal: "INT".parse().unwrap(),
        };
        let requests =
            [Request::Spawn(7, spawn), Request::Spawn(8, Spawn::default()), Request::Stop(9, Duration::from_secs(10))];
        for request in requests {
            let bytes = request.encode();
            assert_eq!(Request::decode(&bytes), Some(request));
            for length in 0..bytes.len() {
                assert_eq!(Request::decode(&bytes[..length]), None, "cut at {length}");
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
            assert_eq!(Event::decode(&event.encode()), Some(event));
        }
        assert_eq!(Event::decode(&[]), None);
    }

    #[test]
    fn the_numbers_of_the_stop_signals_are_this_systems() {
        use rustix::process::Signal;
        let signals = [Signal::TERM, Signal::INT, Signal::QUIT, Signal::HUP, Signal::USR1, Signal::USR2, Signal::WINCH];
        for (name, signal) in ["TERM", "INT", "QUIT", "HUP", "USR1", "USR2", "WINCH"].into_iter().zip(signals) {
            assert_eq!(name.parse::<StopSignal>().unwrap().number(), signal.as_raw(), "{name}");
        }
    }
}
