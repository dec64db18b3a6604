//! The only two `unsafe` calls of this crate.
#![allow(unsafe_code)]

use rustix::process::{Pid, Resource, Rlimit, Signal, getppid, getrlimit, set_parent_process_death_signal, setrlimit};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Arc;

/// Makes the child of `command` get `signal` when `parent`, the caller, dies, sets its soft limit of file
/// descriptors (the hard one stays), and adds it to the cgroup whose `cgroup.procs` is `members`.
pub(super) fn bind_to_parent(
    command: &mut Command,
    parent: Pid,
    signal: Signal,
    soft_nofile: Option<u64>,
    members: Option<OwnedFd>,
) {
    let limit = soft_nofile.map(|soft| {
        let hard = getrlimit(Resource::Nofile).maximum;
        let current = hard.map_or(soft, |hard| soft.min(hard));
        Rlimit { current: Some(current), maximum: hard }
    });
    let in_child = move || {
        set_parent_process_death_signal(Some(signal))?;
        if getppid() != Some(parent) {
            // The parent died before the death signal was set, so the signal will never come.
            return Err(io::Error::from(rustix::io::Errno::SRCH));
        }
        if let Some(members) = &members {
            // The app runs without its cgroup too, and its first doze reports that.
            let _ = rustix::io::write(members, b"0");
        }
        match limit {
            Some(limit) => Ok(setrlimit(Resource::Nofile, limit)?),
            None => Ok(()),
        }
    };
    // SAFETY: runs in the child between fork and exec, where only
    // async-signal-safe calls are allowed. It makes four system calls, touches
    // no memory but its own copies, allocates nothing and takes no lock.
    unsafe {
        command.pre_exec(in_child);
    }
}

/// Installs handlers that write to `wake`, a non-blocking eventfd. Unlike ignored signals, handlers
/// are reset by exec, so children are not affected.
pub(super) fn wake_on(signals: &[Signal], wake: &Arc<OwnedFd>) -> io::Result<()> {
    for signal in signals {
        let wake = Arc::clone(wake);
        let action = move || {
            // If the counter is full, a wake-up is already pending.
            let _ = rustix::io::write(wake.as_fd(), &1_u64.to_ne_bytes());
        };
        // SAFETY: the action may only make async-signal-safe calls; it makes
        // one, write(2), through rustix, which issues the system call directly
        // and leaves errno alone.
        unsafe {
            signal_hook_registry::register(signal.as_raw(), action)?;
        }
    }
    Ok(())
}
