//! Runs a probe's command as its app is run: through the reaper, with the app's directory and variables.

use super::describe;
use super::launch::CommandLine;
use super::reaper::{End, Exit, Launch, Reaper, Spawn};
use std::ffi::OsString;
use std::fs::File;
use std::os::fd::OwnedFd;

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

    /// Passes if the command exits with 0. Dropping the future kills the command.
    pub(super) async fn run(&self, command: &[OsString]) -> Result<(), String> {
        let (program, args) = self.line.fill(command, &self.spawn.env);
        let null = || File::options().write(true).open("/dev/null").map(OwnedFd::from).map_err(|it| it.to_string());
        let launch = Launch { spawn: Spawn { program, args, ..self.spawn.clone() }, stdout: null()?, stderr: null()? };
        match self.reaper.spawn(launch).await.ended().await {
            End::Exited(Exit::Code(0)) => Ok(()),
            End::Exited(exit) => Err(format!("it {}", describe::exit(exit))),
            End::Failed(text) => Err(text.to_string()),
        }
    }
}
