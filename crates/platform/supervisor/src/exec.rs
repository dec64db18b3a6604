//! Runs a probe's command as its app is run: through the reaper, with the app's directory and variables.

use crate::describe;
use crate::expand::CommandLine;
use crate::probe::Miss;
use crate::reaper::{End, Exit, Launch, Reaper, Spawn};
use runtime::host_limit::HostLimit;
use rustix::pipe::{PipeFlags, pipe_with};
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;

/// The most output that is read from a command.
const OUTPUT_BYTES_MAX: u64 = 1 << 20;

#[derive(Clone)]
pub(super) struct Exec {
    reaper: Reaper,
    spawn: Spawn,
    line: CommandLine,
}

impl Exec {
    pub(super) fn like(app: &Spawn, reaper: Reaper, line: CommandLine) -> Exec {
        // Under the pod's name, the end of a probe would also end the app's daemons.
        let spawn = Spawn { pod: format!("{}-probe", app.pod), cgroup: None, keep_stdin_open: false, ..app.clone() };
        Exec { reaper, spawn, line }
    }

    #[cfg(test)]
    pub(super) fn unconnected() -> Exec {
        Exec::like(&Spawn::default(), Reaper::unconnected(), CommandLine { port: None, expand: false })
    }

    pub(super) fn with_variables(&self, variables: Vec<(OsString, OsString)>) -> Exec {
        let mut exec = self.clone();
        exec.spawn.env.extend(variables);
        exec
    }

    /// The directory and the variables that its commands get.
    pub(super) fn spawn(&self) -> &Spawn {
        &self.spawn
    }

    /// Passes if the command exits with 0. Dropping the future kills the command.
    pub(super) async fn run(&self, command: &[OsString]) -> Result<(), Miss> {
        let (program, args) = self.line.fill(command, &self.spawn.env);
        self.launch(program, args, null()?).await
    }

    /// Like [`Exec::run`] for words in which nothing is replaced. Returns the standard output.
    pub(super) async fn output(&self, words: &[OsString]) -> Result<String, String> {
        let (program, args) = words.split_first().ok_or("the command is empty")?;
        let (from, to) = pipe_with(PipeFlags::CLOEXEC).map_err(|error| error.to_string())?;
        let read = async {
            let mut text = String::new();
            pipe::Receiver::from_owned_fd(from)?.take(OUTPUT_BYTES_MAX).read_to_string(&mut text).await?;
            io::Result::Ok(text)
        };
        let (ended, text) = tokio::join!(self.launch(program.clone(), args.to_vec(), to), read);
        ended.map_err(|miss| miss.to_string()).and(text.map_err(|error| error.to_string()))
    }

    async fn launch(&self, program: OsString, args: Vec<OsString>, stdout: OwnedFd) -> Result<(), Miss> {
        let stderr = null()?;
        let launch = Launch { spawn: Spawn { program, args, ..self.spawn.clone() }, stdout, stderr };
        match self.reaper.spawn(launch).await.ended().await {
            End::Exited(Exit::Code(0)) => Ok(()),
            End::Exited(exit) => Err(Miss::Failed(format!("it {}", describe::exit(exit)))),
            End::AtLimit(limit) => Err(Miss::AtLimit(limit)),
            End::Failed(cause) => Err(Miss::Failed(format!("it cannot run: {cause}"))),
        }
    }
}

fn null() -> Result<OwnedFd, Miss> {
    let file = File::options().write(true).open("/dev/null");
    file.map(OwnedFd::from)
        .map_err(|error| HostLimit::of(&error).map_or(Miss::Failed(error.to_string()), Miss::AtLimit))
}
