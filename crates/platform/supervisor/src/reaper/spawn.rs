//! Spawns a pod's process, and explains why if that fails.

use super::protocol::Spawn;
use super::{POD_VARIABLE, SYSTEMD_VARIABLES, raw};
use rustix::process::{Pid, getpid};
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{ChildStdin, Command, Stdio};

/// Starts the process as the leader of a new group.
pub(super) fn spawn(spawn: &Spawn, stdout: OwnedFd, stderr: OwnedFd) -> io::Result<(Pid, Option<ChildStdin>)> {
    let mut command = Command::new(&spawn.program);
    for name in SYSTEMD_VARIABLES {
        command.env_remove(name);
    }
    command
        .args(&spawn.args)
        .envs(spawn.env.iter().map(|(name, value)| (name, value)))
        .env(POD_VARIABLE, &spawn.pod)
        .stdin(if spawn.keep_stdin_open { Stdio::piped() } else { Stdio::null() })
        .stdout(stdout)
        .stderr(stderr)
        .process_group(0);
    if let Some(cwd) = &spawn.cwd {
        command.current_dir(cwd);
    }
    let members = spawn
        .cgroup
        .as_ref()
        .and_then(|cgroup| File::options().write(true).open(Path::new(cgroup).join("cgroup.procs")).ok());
    raw::bind_to_parent(&mut command, getpid(), spawn.signal(), spawn.soft_nofile, members.map(OwnedFd::from));
    // Dropping the child neither kills nor reaps it; `Children` does both.
    let child = command.spawn()?;
    Ok((Pid::from_child(&child), child.stdin))
}

/// The cause of a failed start, for users. It does not quote the command, whose variables have been expanded.
pub(super) fn explain(spawn: &Spawn, error: &io::Error) -> String {
    let cwd = spawn.cwd.as_ref().map(Path::new);
    if let Some(cwd) = cwd.filter(|cwd| !cwd.is_dir()) {
        return format!("no directory {}", cwd.display());
    }
    let program = Path::new(&spawn.program);
    let is_path = program.components().count() > 1;
    let found = cwd.map_or_else(|| program.to_path_buf(), |cwd| cwd.join(program)).exists();
    if error.kind() == io::ErrorKind::NotFound && is_path && found {
        return "the file exists, but its interpreter does not".to_owned();
    }
    error.to_string()
}
