//! Launches a pod's process with its port, arguments, environment and output pipes.

use super::Shared;
use super::config::App;
use super::expand::expand;
use super::guard::{Launch, Process, Spawn};
use super::output::{LastWords, Pump, Stream};
use super::port::Port;
use super::words;
use policy::world::PodName;
use rustix::fs::{Access, access};
use rustix::pipe::{PipeFlags, pipe_with};
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::unix::pipe;
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, timeout};

/// A process that was asked for, and what belongs to it.
pub(super) struct Launched {
    pub(super) process: Process,
    /// `None` for a worker.
    pub(super) port: Option<Port>,
    pub(super) since: Instant,
    /// As it was run, for texts.
    pub(super) command: String,
    last_words: Arc<LastWords>,
    /// The readers of its output.
    pumps: JoinSet<()>,
}

/// How long output that is on its way is waited for after the end of a process.
const OUTPUT_LIMIT: Duration = Duration::from_millis(100);

impl Launched {
    /// Asks the guard for a process of `app`.
    pub(super) async fn start(shared: &Shared, pod: &PodName, app: &App) -> io::Result<Launched> {
        let port = match app.fixed_port {
            _ if app.worker => None,
            Some(number) => Some(Port::fixed(number).await?),
            None => Some(Port::take()?),
        };
        let number = port.as_ref().map(Port::number);
        let env = environment(shared, app, number);
        let mut line = app.command.iter().map(|part| {
            let part = number.map_or_else(|| part.clone(), |number| with_port(part, number));
            if app.expand { expand(&part, &env) } else { part }
        });
        let program = line.next().unwrap_or_default();
        let args: Vec<OsString> = line.collect();
        let command = words::command_line(&program, &args);
        let last_words = Arc::default();
        let mut pumps = JoinSet::new();
        let mut open = |stream, last_words| -> io::Result<OwnedFd> {
            let (from, to) = pipe_with(PipeFlags::CLOEXEC)?;
            let pump = Pump {
                pod: Arc::clone(pod),
                revision: app.revision.clone(),
                stream,
                output: shared.config.output.clone(),
                last_words,
            };
            pumps.spawn(pump.run(pipe::Receiver::from_owned_fd(from)?));
            Ok(to)
        };
        let launch = Launch {
            stdout: open(Stream::Stdout, None)?,
            stderr: open(Stream::Stderr, Some(Arc::clone(&last_words)))?,
            spawn: Spawn {
                pod: pod.to_string(),
                program,
                args,
                env,
                cwd: app.cwd.clone(),
                soft_nofile: shared.config.guard.soft_nofile,
                keep_stdin_open: shared.config.keep_stdin_open,
            },
        };
        let since = Instant::now();
        let process = shared.guard.spawn(launch).await;
        // Lets the request go out before anything is made ready for the answer.
        yield_now().await;
        Ok(Launched { process, port, since, command, last_words, pumps })
    }

    /// Waits a little for the last output of a process that is gone.
    pub(super) async fn finish_output(&mut self) {
        let drained = async { while self.pumps.join_next().await.is_some() {} };
        let _ = timeout(OUTPUT_LIMIT, drained).await;
    }

    /// What the app wrote last on stderr, as the end of a sentence.
    pub(super) fn last_words(&self) -> String {
        words::last_words(&self.last_words.get())
    }
}

/// Reports a command that cannot run before any request needs it. This is not
/// fatal, because a build may still be producing the file.
pub(super) fn warn_if_missing(app: &App) {
    let Some(program) = app.command.first().filter(|program| !program.as_bytes().contains(&b'$')) else { return };
    let cwd = app.cwd.clone().unwrap_or_default();
    let runs = |file: PathBuf| file.is_file() && access(&file, Access::EXEC_OK).is_ok();
    let (found, problem) = if program.as_bytes().contains(&b'/') {
        (runs(cwd.join(program)), "is missing or not executable")
    } else {
        let own = app.env.iter().rfind(|(name, _)| name == "PATH").map(|(_, path)| path.clone());
        let Some(path) = own.or_else(|| std::env::var_os("PATH")) else { return };
        (std::env::split_paths(&path).any(|folder| runs(cwd.join(folder).join(program))), "is not in PATH")
    };
    if !found {
        tracing::error!("the command `{}` {problem}; requests will fail until it can run", program.display());
    }
}

/// Later entries take precedence.
fn environment(shared: &Shared, app: &App, port: Option<u16>) -> Vec<(OsString, OsString)> {
    let ours = [
        ("K_SERVICE", app.spec.service.to_string()),
        ("K_CONFIGURATION", app.spec.configuration.to_string()),
        ("K_REVISION", app.revision.name.to_string()),
    ];
    let ours = port.map(|port| ("PORT", port.to_string())).into_iter().chain(ours);
    let ours = ours.map(|(name, value)| (name.into(), value.into()));
    let mut all = shared.registry.lock().environment.clone();
    // Ours also come first, so that the service's variables can refer to them.
    all.extend(ours.clone());
    for (name, value) in &app.env {
        all.push((name.clone(), if app.expand { expand(value, &all) } else { value.clone() }));
    }
    all.extend(ours);
    all
}

/// `part` with each `{port}` replaced.
fn with_port(part: &OsStr, port: u16) -> OsString {
    const HOLE: &[u8] = b"{port}";
    let number = port.to_string();
    let mut rest = part.as_bytes();
    let mut whole = Vec::with_capacity(rest.len());
    while let Some((first, after)) = rest.split_first() {
        if let Some(after) = rest.strip_prefix(HOLE) {
            whole.extend_from_slice(number.as_bytes());
            rest = after;
        } else {
            whole.push(*first);
            rest = after;
        }
    }
    OsString::from_vec(whole)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_is_put_in_wherever_it_is_asked_for() {
        let cases = [
            ("{port}", "81"),
            ("--listen=[::]:{port},{port}", "--listen=[::]:81,81"),
            ("{{port}}", "{81}"),
            ("{por", "{por"),
            ("", ""),
        ];
        for (given, want) in cases {
            assert_eq!(with_port(OsStr::new(given), 81), want, "{given}");
        }
    }
}
