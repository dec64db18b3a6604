//! The reaper's main loop: one thread and no async runtime.

use super::children::Children;
use super::protocol::{MESSAGE_LIMIT, Request, decode, encode, receive, send};
use super::raw;
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use rustix::io::Errno;
use rustix::process::{Signal, getpid, set_child_subreaper, setsid};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Runs the reaper until its socket closes, then stops all descendants of this process. Call it
/// before starting any thread, in a process started by [`crate::config::ReaperCommand`]. The socket
/// is its standard input.
///
/// SIGINT, SIGTERM and SIGHUP have no effect: `zeroscale` receives them too, and decides.
pub fn serve() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("reaper: {error}");
            ExitCode::FAILURE
        }
    }
}

/// SIGCHLD wakes the loop. The others are handled only so that they do not end the reaper.
const HANDLED: [Signal; 4] = [Signal::CHILD, Signal::INT, Signal::TERM, Signal::HUP];

fn run() -> io::Result<()> {
    let socket = rustix::io::fcntl_dupfd_cloexec(io::stdin().as_fd(), 3)?;
    let flags = EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK;
    let wake = Arc::new(eventfd(0, flags)?);
    raw::wake_on(&HANDLED, &wake)?;
    // A new session detaches from the terminal, and distinguishes pods from `zeroscale`'s own children.
    setsid()?;
    set_child_subreaper(Some(getpid()))?;
    let mut children = Children::default();
    let outcome = event_loop(&mut children, &socket, &wake);
    stop_all(&mut children, &wake);
    children.kill_all();
    outcome
}

fn event_loop(children: &mut Children, socket: &OwnedFd, wake: &OwnedFd) -> io::Result<()> {
    let mut buffer = vec![0; MESSAGE_LIMIT];
    loop {
        let now = Instant::now();
        children.reap(now);
        let idle = children.advance(now);
        for event in children.take_events() {
            if send(socket.as_fd(), &encode(&event), &[]).is_err() {
                return Ok(());
            }
        }
        if !wait_for(socket, wake, idle)? {
            continue;
        }
        match receive(socket.as_fd(), &mut buffer) {
            // An empty message means end of file.
            Ok((0, _)) | Err(Errno::CONNRESET) => return Ok(()),
            Ok((length, fds)) => {
                if let Some(request) = decode::<Request>(&buffer[..length]) {
                    children.handle(request, fds, Instant::now());
                }
            }
            Err(Errno::INTR | Errno::AGAIN) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

/// Gives each pod that `zeroscale` has left behind its stop signal and its time, in the order of a shutdown.
fn stop_all(children: &mut Children, wake: &OwnedFd) {
    let mut buffer = vec![0; 64 << 10];
    while !children.is_empty() {
        let now = Instant::now();
        children.reap(now);
        children.stop_in_order(now);
        let idle = children.advance(now);
        // A process that has gone may have been the last that another waited for.
        if children.take_events().is_empty() {
            let open = children.discard_output(&mut buffer).into_iter().chain([wake]);
            let mut fds = Vec::from_iter(open.map(|fd| PollFd::new(fd, PollFlags::IN)));
            let _ = poll(&mut fds, idle.and_then(|idle| Timespec::try_from(idle).ok()).as_ref());
            let _ = rustix::io::read(wake, &mut [0; 8]);
        }
    }
}

/// Waits for a message, a signal or the timeout. Returns whether a message is ready.
fn wait_for(socket: &OwnedFd, wake: &OwnedFd, idle: Option<Duration>) -> io::Result<bool> {
    let mut fds = [PollFd::new(socket, PollFlags::IN), PollFd::new(wake, PollFlags::IN)];
    let limit = idle.and_then(|idle| Timespec::try_from(idle).ok());
    match poll(&mut fds, limit.as_ref()) {
        Ok(_) | Err(Errno::INTR) => {}
        Err(error) => return Err(error.into()),
    }
    let has_message = !fds[0].revents().is_empty();
    if !fds[1].revents().is_empty() {
        let _ = rustix::io::read(wake, &mut [0; 8]);
    }
    Ok(has_message)
}
