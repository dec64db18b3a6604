//! Runs load generators in short turns, so that a change of the host's speed affects them all alike.
//!
//! They are paused with signals, which keeps their connections open and works with any program.

use crate::process::{CLIENTS, on};
use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::io::{Read, Seek};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Long beside the requests that are in flight when a turn ends, and short beside the host's changes of speed.
const TURN: Duration = Duration::from_millis(50);
const POLL: Duration = Duration::from_millis(5);

/// What a program that ended well has left.
pub(crate) struct Finished {
    pub(crate) stdout: String,
    /// The sum of its turns.
    pub(crate) ran: Duration,
}

/// Runs the commands to their ends on the clients' processor, one at a time. The results are in their order.
pub(crate) fn run(commands: Vec<Command>, timeout: Duration) -> Vec<anyhow::Result<Finished>> {
    let deadline = Instant::now() + timeout;
    let mut programs: Vec<_> = commands.into_iter().map(Program::start_paused).collect();
    while Instant::now() < deadline {
        let mut running: Vec<_> = programs.iter_mut().flatten().filter(|program| !program.has_ended).collect();
        match &mut running[..] {
            [] => break,
            // The last one is never paused, so the latencies of a program that runs alone are right.
            [last] => last.run_until(deadline),
            several => several.iter_mut().for_each(|program| program.take_turn()),
        }
    }
    programs.into_iter().map(|program| program?.finish()).collect()
}

/// Like [`run`], but without turns.
pub(crate) fn run_together(commands: Vec<Command>, timeout: Duration) -> Vec<anyhow::Result<Finished>> {
    let began = Instant::now();
    let mut programs: Vec<_> = commands.into_iter().map(Program::start_paused).collect();
    programs.iter().flatten().for_each(|program| program.signal(Signal::CONT));
    for program in programs.iter_mut().flatten() {
        program.run_until(began + timeout);
        program.ran = began.elapsed();
    }
    programs.into_iter().map(|program| program?.finish()).collect()
}

struct Program {
    name: String,
    child: Child,
    /// Files, because a full pipe would block the program.
    stdout: File,
    stderr: File,
    ran: Duration,
    has_ended: bool,
}

impl Program {
    fn start_paused(mut command: Command) -> anyhow::Result<Program> {
        let name = command.get_program().to_string_lossy().into_owned();
        let stdout = tempfile::tempfile()?;
        let stderr = tempfile::tempfile()?;
        command.stdin(Stdio::null()).stdout(stdout.try_clone()?).stderr(stderr.try_clone()?);
        let child = on(CLIENTS, || command.spawn()).with_context(|| format!("starting {name}"))?;
        let program = Program { name, child, stdout, stderr, ran: Duration::ZERO, has_ended: false };
        program.signal(Signal::STOP);
        Ok(program)
    }

    fn take_turn(&mut self) {
        self.run_until(Instant::now() + TURN);
        self.signal(Signal::STOP);
    }

    fn run_until(&mut self, end: Instant) {
        let began = Instant::now();
        self.signal(Signal::CONT);
        while !self.has_ended && Instant::now() < end {
            std::thread::sleep(POLL);
            self.has_ended = !matches!(self.child.try_wait(), Ok(None));
        }
        self.ran += began.elapsed();
    }

    fn signal(&self, signal: Signal) {
        // Once the child is reaped, its id may be another process's. Until then the call cannot fail.
        if !self.has_ended {
            let _ = kill_process(Pid::from_child(&self.child), signal);
        }
    }

    fn finish(mut self) -> anyhow::Result<Finished> {
        self.signal(Signal::KILL);
        let status = self.child.wait()?;
        ensure!(self.has_ended, "{} does not end", self.name);
        let stdout = content(&mut self.stdout)?;
        let stderr = content(&mut self.stderr)?;
        ensure!(status.success(), "{} ended with {status}: {} {}", self.name, stderr.trim(), stdout.trim());
        Ok(Finished { stdout, ran: self.ran })
    }
}

fn content(file: &mut File) -> std::io::Result<String> {
    let mut text = String::new();
    file.rewind()?;
    file.read_to_string(&mut text)?;
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    fn texts(commands: Vec<Command>, timeout: Duration) -> Vec<String> {
        let text = |result: anyhow::Result<Finished>| result.map_or_else(|error| error.to_string(), |it| it.stdout);
        run(commands, timeout).into_iter().map(text).collect()
    }

    #[test]
    fn each_program_runs_while_the_other_is_paused() {
        let folder = tempfile::tempdir().unwrap();
        // Each ends only after it has seen the other one stopped, and the other has seen the same.
        let script = |own: &str, other: &str| {
            let mut command = shell(&format!(
                "echo $$ >{own}; until [ -s {other} ] && grep -q '^State:.T' /proc/$(cat {other})/status; do :; done
                 touch {own}.seen; until [ -e {other}.seen ]; do :; done; printf {own}"
            ));
            command.current_dir(folder.path());
            command
        };
        assert_eq!(texts(vec![script("a", "b"), script("b", "a")], Duration::from_secs(60)), ["a", "b"]);
    }

    #[test]
    fn a_failure_affects_only_its_own_program() {
        let commands = vec![shell("echo no >&2; exit 3"), Command::new("/missing"), shell("printf fine")];
        let texts = texts(commands, Duration::from_secs(60));
        assert_eq!(texts, ["sh ended with exit status: 3: no ", "starting /missing", "fine"]);
    }

    #[test]
    fn programs_that_outlast_the_timeout_are_killed() {
        let commands = vec![shell("exec sleep 600"), shell("exec sleep 600")];
        assert_eq!(texts(commands, Duration::from_millis(200)), ["sh does not end", "sh does not end"]);
    }
}
