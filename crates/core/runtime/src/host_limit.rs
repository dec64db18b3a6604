//! The host's limits that a program can reach while it runs, and what to tell its owner.

use parking_lot::Mutex;
use rustix::io::Errno;
use std::io;
use std::time::{Duration, Instant};

/// A limit that lasts is named this often.
const REPORT_EVERY: Duration = Duration::from_secs(3600);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostLimit {
    /// Threads count too.
    Processes,
    Descriptors,
}

impl HostLimit {
    /// The limit behind the error of a call that opens a descriptor, or starts a process or a thread.
    pub fn of(error: &io::Error) -> Option<HostLimit> {
        match Errno::from_io_error(error)? {
            Errno::AGAIN => Some(HostLimit::Processes),
            Errno::MFILE | Errno::NFILE => Some(HostLimit::Descriptors),
            _ => None,
        }
    }

    pub fn text(self) -> &'static str {
        match self {
            HostLimit::Processes => "the limit on processes is reached (TasksMax, pids_limit or ulimit -u)",
            HostLimit::Descriptors => "the limit on open files is reached (LimitNOFILE or ulimit -Hn)",
        }
    }

    /// Logs the limit, unless the log has named it lately.
    #[cold]
    pub fn report(self) {
        static REPORTED: Mutex<[Option<Instant>; 2]> = Mutex::new([None; 2]);
        let reported = &mut REPORTED.lock()[self as usize];
        if reported.is_none_or(|at| at.elapsed() >= REPORT_EVERY) {
            *reported = Some(Instant::now());
            tracing::warn!("{}", self.text());
        }
    }
}
