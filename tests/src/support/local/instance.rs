//! A running `zeroscale run` with a private folder, admin socket and environment marker.

use super::processes::{self, MARK, Marked};
use super::status::Status;
use crate::support::*;
use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, kill_process};
use std::ffi::OsString;
use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tempfile::TempDir;

/// The one line on stdout that tells where requests go.
const LISTENING: &str = "zeroscale: listening on http://";

/// An instance. Dropped, it is killed, with all that came from it.
pub struct Instance {
    /// Where it takes requests.
    pub address: SocketAddr,
    process: Process,
    mark: String,
    folder: TempDir,
}

/// How an instance ended, or that it never began.
#[derive(Debug)]
pub struct Ended {
    /// Its exit code; `None` = killed.
    pub code: Option<i32>,
    /// What it wrote on stderr.
    pub stderr: String,
}

impl Instance {
    /// Starts `zeroscale run FLAGS -- COMMAND` on a free port, and waits for
    /// its line.
    ///
    /// # Errors
    /// When it ends instead, with what it said.
    pub async fn start(flags: &str, command: &[OsString]) -> anyhow::Result<Instance> {
        Instance::listen(flags, command, "127.0.0.1:0").await
    }

    /// As [`Instance::start`], at an address.
    ///
    /// # Errors
    /// When it ends instead, with what it said.
    pub async fn listen(flags: &str, command: &[OsString], address: &str) -> anyhow::Result<Instance> {
        let mut run = zeroscale(["run", "--listen", address])?;
        Instance::launch(run.args(flags.split_ascii_whitespace()).arg("--").args(command)).await
    }

    /// Starts `zeroscale run --worker FLAGS -- COMMAND` with these variables, and waits for its admin socket.
    ///
    /// # Errors
    /// When it does not respond, with its log.
    pub async fn worker(flags: &str, command: &[OsString], variables: &[(&str, &str)]) -> anyhow::Result<Instance> {
        // Port 0 makes it a throwaway instance, so that tests can run the same command side by side.
        let mut run = zeroscale(["run", "--worker", "--listen=0"])?;
        let instance = Instance::spawn(
            run.args(flags.split_ascii_whitespace()).arg("--").args(command).envs(variables.iter().copied()),
        )?;
        let started = instance.until_status("the admin socket responds", |_| true).await;
        started.with_context(|| stderr_of(instance.folder.path()))?;
        Ok(instance)
    }

    /// Its process number.
    pub fn pid(&self) -> i32 {
        self.process.pid()
    }

    /// All that came from it and runs, itself and its reaper too.
    pub fn processes(&self) -> Vec<Marked> {
        processes::marked(&self.mark)
    }

    /// Its reaper, if one runs.
    pub fn reaper(&self) -> Option<i32> {
        reaper_among(&self.processes())
    }

    /// What runs for the service: all but itself and its reaper.
    pub fn apps(&self) -> Vec<Marked> {
        // One scan, or a reaper that starts between two would count as an app.
        let mut all = self.processes();
        let reaper = reaper_among(&all);
        all.retain(|process| process.pid != self.pid() && Some(process.pid) != reaper);
        all
    }

    /// Its own folder, for files of the test.
    pub fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Its standard output and standard error so far.
    pub fn output(&self) -> String {
        format!("{}\n{}", self.process.stdout().join("\n"), stderr_of(self.folder.path()))
    }

    /// What it says of itself.
    ///
    /// # Errors
    /// When it does not answer.
    pub async fn status(&self) -> anyhow::Result<Status> {
        Status::ask(&self.admin_socket()).await
    }

    /// Where it responds to the commands.
    pub fn admin_socket(&self) -> PathBuf {
        self.file("zeroscale").join(format!("{}.sock", self.pid()))
    }

    /// Waits until it says so of itself; how long that took.
    ///
    /// # Errors
    /// When that is not soon, or it does not answer.
    pub async fn until_status(&self, what: &str, mut holds: impl FnMut(&Status) -> bool) -> anyhow::Result<Duration> {
        wait_for(what, async || self.status().await.is_ok_and(|status| holds(&status))).await
    }

    /// Waits until the service is at zero: no pod, no process, none wanted.
    pub async fn until_zero(&self) -> anyhow::Result<Duration> {
        let waited = self.until_status("no pod is left", |status| status.is_at_zero()).await;
        let took = waited.with_context(|| format!("stderr of zeroscale:\n{}", stderr_of(self.folder.path())))?;
        Ok(took + wait_for("no process is left", async || self.apps().is_empty()).await?)
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        kill(self.pid(), signal)
    }

    /// Waits for its end.
    pub async fn ended(&self) -> anyhow::Result<Ended> {
        let code = poll(TIMEOUT, async || self.process.try_exit_code(), Option::is_some)
            .await
            .context("zeroscale does not exit")?;
        Ok(Ended { code: code.filter(|code| *code >= 0), stderr: stderr_of(self.folder.path()) })
    }

    /// Waits until nothing runs that came from it; how long that took.
    ///
    /// # Errors
    /// Naming what is left.
    pub async fn until_nothing_is_left(&self) -> anyhow::Result<Duration> {
        let waited = wait_for("nothing is left", async || self.processes().is_empty()).await;
        waited.with_context(|| format!("left: {:?}", self.processes()))
    }

    /// Starts `zeroscale up FLAGS FILE` on a free port.
    ///
    /// # Errors
    /// When it ends instead, with what it said.
    pub async fn up(flags: &str, file: &Path) -> anyhow::Result<Instance> {
        let mut up = zeroscale(["up", "--listen", "127.0.0.1:0"])?;
        Instance::launch(up.args(flags.split_ascii_whitespace()).arg(file)).await
    }

    /// Starts a command that becomes `zeroscale`, and waits for its line.
    ///
    /// # Errors
    /// When it ends instead, with what it said.
    pub async fn launch(command: &mut Command) -> anyhow::Result<Instance> {
        let mut instance = Instance::spawn(command)?;
        let started = async || !instance.process.stdout().is_empty() || !instance.process.is_running();
        wait_for("zeroscale starts", started).await.with_context(|| stderr_of(instance.folder.path()))?;
        let address = instance.process.stdout().first().and_then(|line| line.strip_prefix(LISTENING)?.parse().ok());
        instance.address = address.with_context(|| format!("no start: {}", stderr_of(instance.folder.path())))?;
        Ok(instance)
    }

    fn spawn(command: &mut Command) -> anyhow::Result<Instance> {
        let (folder, mark) = (tempfile::tempdir()?, new_mark());
        command
            .env("XDG_RUNTIME_DIR", folder.path())
            .env("XDG_STATE_HOME", folder.path().join("state"))
            .env(MARK, &mark);
        let child = command.stdout(Stdio::piped()).stderr(File::create(folder.path().join("stderr"))?).spawn()?;
        Ok(Instance { address: ANY_PORT, process: child.into(), mark, folder })
    }
}

/// The program with these arguments, and without input.
///
/// # Errors
/// When it is not built.
pub fn zeroscale(arguments: impl IntoIterator<Item: AsRef<std::ffi::OsStr>>) -> anyhow::Result<Command> {
    let mut command = Command::new(binaries::zeroscale()?);
    command.args(arguments).stdin(Stdio::null());
    Ok(command)
}

impl Drop for Instance {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- stderr of zeroscale {}\n{}", self.pid(), stderr_of(self.folder.path()));
        }
        self.process.kill();
        for process in self.processes() {
            let _ = kill(process.pid, Signal::KILL);
        }
    }
}

/// Runs `zeroscale` with a command line that should end by itself.
pub async fn run_to_end(arguments: &[&str]) -> anyhow::Result<Ended> {
    let instance = Instance::spawn(&mut zeroscale(arguments)?)?;
    let (ended, left) = (instance.ended().await?, instance.processes());
    ensure!(left.is_empty(), "left running: {left:?}");
    Ok(ended)
}

/// Sends a signal to any process of a test.
pub fn kill(pid: i32, signal: Signal) -> anyhow::Result<()> {
    let pid = Pid::from_raw(pid).context("0 is no process")?;
    kill_process(pid, signal).with_context(|| format!("signal to {pid:?}"))
}

fn stderr_of(folder: &Path) -> String {
    std::fs::read_to_string(folder.join("stderr")).unwrap_or_default()
}

fn new_mark() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    format!("{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed))
}

/// The command line of the test app, and its journal.
pub struct TestApp {
    /// The whole command line.
    pub command: Vec<OsString>,
    journal: tempfile::NamedTempFile,
}

impl TestApp {
    /// With these options (see `tests::support::testapp`).
    pub fn new(options: &str) -> anyhow::Result<TestApp> {
        TestApp::at(binaries::testapp()?, options)
    }

    /// As [`TestApp::new`], with a program that may not be there.
    ///
    /// # Errors
    /// When there is no place for its journal.
    pub fn at(program: PathBuf, options: &str) -> anyhow::Result<TestApp> {
        let journal = tempfile::NamedTempFile::new()?;
        let mut command = vec![program.into_os_string(), "--log".into(), journal.path().into()];
        command.extend(options.split_ascii_whitespace().map(OsString::from));
        Ok(TestApp { command, journal })
    }

    /// One that does not hear TERM, and whose children do not either.
    pub fn deaf(options: &str) -> anyhow::Result<TestApp> {
        let mut app = TestApp::new(options)?;
        // What is ignored stays so over exec.
        let shell = ["sh", "-c", "trap '' TERM; exec \"$@\"", "sh"].map(OsString::from);
        app.command.splice(0..0, shell);
        Ok(app)
    }

    /// What the app wrote down so far.
    pub fn journal(&self) -> super::journal::Entries {
        super::journal::Entries::read(self.journal.path())
    }
}

fn reaper_among(processes: &[Marked]) -> Option<i32> {
    let is_reaper = |process: &&Marked| process.arguments.get(1).is_some_and(|first| first == "__guard");
    processes.iter().find(is_reaper).map(|reaper| reaper.pid)
}
