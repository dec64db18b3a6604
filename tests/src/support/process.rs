//! A child process that ends with its test.

use super::{TIMEOUT, poll, poll_blocking};
use anyhow::Context;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Bounds on what is kept of each output, so that a flood cannot fill memory.
const LINES_MAX: usize = 5_000;
const LINE_BYTES_MAX: u64 = 64 << 10;

/// Environment variables, by name.
pub type Variables<'a> = [(&'a str, &'a str)];

/// The reader thread holds a second reference until the output ends.
type Lines = Arc<Mutex<Vec<String>>>;

/// A child process and its output. It is killed when dropped.
pub struct Process {
    child: Mutex<Child>,
    pid: Pid,
    leads_group: bool,
    outputs: [Lines; 2],
}

impl From<Child> for Process {
    /// Captures the outputs that are pipes.
    fn from(mut child: Child) -> Process {
        let outputs = [capture(child.stdout.take()), capture(child.stderr.take())];
        Process { pid: Pid::from_child(&child), child: Mutex::new(child), leads_group: false, outputs }
    }
}

impl Process {
    /// Starts `command` with pipes for its input and both outputs.
    pub fn spawn(command: &mut Command) -> Process {
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        child.unwrap_or_else(|error| panic!("{}: {error}", command.get_program().display())).into()
    }

    /// Like [`Process::spawn`], but its children are killed with it.
    pub fn spawn_group(command: &mut Command) -> Process {
        let mut process = Process::spawn(command.process_group(0));
        process.leads_group = true;
        process
    }

    /// The process id.
    pub fn pid(&self) -> i32 {
        self.pid.as_raw_pid()
    }

    /// The lines on standard output so far.
    pub fn stdout(&self) -> Vec<String> {
        self.outputs[0].lock().unwrap().clone()
    }

    /// The lines on standard error so far.
    pub fn stderr(&self) -> Vec<String> {
        self.outputs[1].lock().unwrap().clone()
    }

    /// The lines of both outputs so far.
    pub fn lines(&self) -> Vec<String> {
        [self.stdout(), self.stderr()].concat()
    }

    /// Waits for at least `count` lines that contain `text`, and returns all of them.
    pub async fn logged_lines(&self, text: &str, count: usize) -> Vec<String> {
        let matching = |lines: &Vec<String>| Vec::from_iter(lines.iter().filter(|line| line.contains(text)).cloned());
        matching(&poll(TIMEOUT, async || self.lines(), |lines| matching(lines).len() >= count).await.expect(text))
    }

    /// Waits for a line that contains `text`.
    pub async fn logged(&self, text: &str) -> String {
        self.logged_lines(text, 1).await.remove(0)
    }

    /// Blocks until `parse` accepts a line, such as one with a port. Panics if the process exits first.
    pub fn find_line<T>(&self, what: &str, parse: impl Fn(&str) -> Option<T>) -> T {
        let find = |lines: &Vec<String>| lines.iter().find_map(|line| parse(line));
        let lines = poll_blocking(TIMEOUT, || self.lines(), |lines| find(lines).is_some() || !self.is_running());
        find(&lines.expect(what)).unwrap_or_else(|| panic!("exited without {what}: {:#?}", self.lines()))
    }

    /// Writes a line to standard input.
    pub fn write_line(&self, line: &str) -> anyhow::Result<()> {
        Ok(writeln!(self.child.lock().unwrap().stdin.as_ref().context("stdin is not a pipe")?, "{line}")?)
    }

    /// Blocks for a line on standard output, and removes it from there.
    pub fn take_line(&self) -> anyhow::Result<String> {
        let waited = poll_blocking(TIMEOUT, || self.stdout(), |lines| !lines.is_empty());
        waited.with_context(|| format!("no output; stderr: {:#?}", self.stderr()))?;
        Ok(self.outputs[0].lock().unwrap().remove(0))
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) {
        kill_process(self.pid, signal).expect("the process runs");
    }

    /// Sends SIGTERM.
    pub fn terminate(&self) {
        self.signal(Signal::TERM);
    }

    /// Kills it, and waits for that.
    pub fn kill(&self) {
        let mut child = self.child.lock().unwrap();
        let _ = (child.kill(), child.wait());
    }

    /// True until it exits.
    pub fn is_running(&self) -> bool {
        self.try_exit_code().is_none()
    }

    /// The exit code if it has exited; -1 after a signal.
    pub fn try_exit_code(&self) -> Option<i32> {
        self.child
            .lock()
            .unwrap()
            .try_wait()
            .expect("the process is our child")
            .map(|status| status.code().unwrap_or(-1))
    }

    /// Waits for its exit and the end of its outputs. Returns the exit code.
    pub async fn exit_code_within(&self, timeout: Duration) -> Option<i32> {
        let code = poll(timeout, async || self.try_exit_code(), Option::is_some).await.ok()?;
        let readers = async || self.outputs.each_ref().map(Arc::strong_count);
        poll(TIMEOUT, readers, |references| *references == [1, 1]).await.expect("the outputs end");
        code
    }

    /// Like [`Process::exit_code_within`], but panics if it keeps running.
    pub async fn exit_code(&self) -> i32 {
        self.exit_code_within(TIMEOUT).await.unwrap_or_else(|| panic!("no exit: {:#?}", self.lines()))
    }

    /// Sends SIGTERM, and asserts that it exits with 0.
    pub async fn assert_stops(&self) {
        self.terminate();
        assert_eq!(self.exit_code().await, 0, "{:#?}", self.lines());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.leads_group {
            let _ = kill_process_group(self.pid, Signal::KILL);
        }
        self.kill();
    }
}

fn capture(output: Option<impl Read + Send + 'static>) -> Lines {
    let lines = Lines::default();
    let (Some(mut output), kept) = (output.map(BufReader::new), lines.clone()) else { return lines };
    std::thread::spawn(move || {
        let mut line = Vec::new();
        while let Ok(1..) = output.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line) {
            let mut kept = kept.lock().unwrap();
            if kept.len() < LINES_MAX {
                kept.push(String::from_utf8_lossy(line.strip_suffix(b"\n").unwrap_or(&line)).into_owned());
            }
            line.clear();
        }
    });
    lines
}

/// The loopback address whose port follows `marker` in `line`.
pub fn port_after(line: &str, marker: &str) -> Option<std::net::SocketAddr> {
    let port = line.split_once(marker)?.1.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()?;
    Some(([127, 0, 0, 1], port).into())
}
