//! The signals that end a process.

use procfs::FromRead;
use procfs::process::Stat;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The signal that was received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// TERM or HUP: exit 0 after the drain.
    Terminated,
    /// INT (Ctrl-C): exit 130 after the drain.
    Interrupted,
}

/// TERM, INT and HUP, from when it is made.
pub struct Signals {
    term: Signal,
    interrupt: Signal,
    /// `None` under `nohup`, and after the first signal.
    hangup: Option<Signal>,
}

impl Signals {
    /// Installs the signal handlers.
    pub fn new() -> std::io::Result<Signals> {
        // With a handler, a log file at `ulimit -f` fails the write instead of killing the process.
        drop(signal(SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw()))?);
        let hangup = (!is_ignored(SignalKind::hangup())).then(|| signal(SignalKind::hangup())).transpose()?;
        Ok(Signals { term: signal(SignalKind::terminate())?, interrupt: signal(SignalKind::interrupt())?, hangup })
    }

    /// For a program that gives HUP another meaning.
    pub fn without_hangup(self) -> Signals {
        Signals { hangup: None, ..self }
    }

    /// The next signal. HUP counts only as the first: a closing terminal can send
    /// it twice, and a second signal would cut the drain short.
    pub async fn next(&mut self) -> Ending {
        let ending = tokio::select! {
            biased;
            _ = self.term.recv() => Ending::Terminated,
            _ = self.interrupt.recv() => Ending::Interrupted,
            Some(()) = async { self.hangup.as_mut()?.recv().await } => Ending::Terminated,
        };
        self.hangup = None;
        ending
    }
}

/// Reads the disposition from /proc, because `sigaction` needs unsafe code.
fn is_ignored(kind: SignalKind) -> bool {
    Stat::from_file("/proc/self/stat").is_ok_and(|stat| stat.sigignore & (1 << (kind.as_raw_value() - 1)) != 0)
}
