//! Launches a pod's process or container with its port, arguments, environment and output pipes.

use crate::cgroups::PodCgroup;
use crate::config::{App, WorkerProbe};
use crate::container::Located;
use crate::container::existing::Handle;
use crate::container::run::Run;
use crate::exec::Exec;
use crate::expand::{CommandLine, expand};
use crate::output::{LastWords, Pump, Stream};
use crate::port::Port;
use crate::reaper::{Launch, Spawn};
use crate::stop_order::Member;
use crate::workload::Workload;
use crate::{Shared, describe, drain};
use model::service::PodName;
use parking_lot::Mutex;
use runtime::net::fds::{Room, Taken};
use rustix::io::Errno;
use rustix::pipe::{PipeFlags, pipe_with};
use std::ffi::OsString;
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::unix::pipe;
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

/// A launched process or container with its port and output readers.
pub(super) struct Launched {
    pub(super) process: Workload,
    /// `None` for a worker, and for an existing container.
    pub(super) port: Option<Port>,
    /// Where the app takes its busy lease.
    pub(super) lease: Option<Arc<TcpListener>>,
    pub(super) since: Instant,
    /// When a server must have passed its probes.
    pub(super) deadline: Instant,
    /// The command line before its expansion, for messages.
    pub(super) command: String,
    /// Set for a process that may doze. The error says why it has none.
    pub(super) cgroup: Option<Result<PodCgroup, String>>,
    pub(super) container: Located,
    pub(super) exec: Arc<Exec>,
    /// Cancelled when it is replaced because it stays unready.
    pub(super) is_hung: CancellationToken,
    output: Readers,
    _fds: Taken,
}

/// A command's standard input.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Input {
    /// As [`crate::config::Config::keep_stdin_open`] says.
    OfApps,
    /// It ends at once, so that a question fails instead of waiting for ever.
    Empty,
}

/// The readers of an app's output.
#[derive(Default)]
struct Readers {
    pumps: JoinSet<()>,
    finish: CancellationToken,
    last_stdout: Arc<Mutex<LastWords>>,
    last_stderr: Arc<Mutex<LastWords>>,
}

/// A pod's port, its output, its lease port, its sidecar's copy of that, and a probe.
const POD_FDS: u64 = 7;

/// How long to wait for remaining output after a process exits.
const OUTPUT_LIMIT: Duration = Duration::from_millis(100);

impl Launched {
    pub(super) async fn start(shared: &Shared, pod: &PodName, app: &App, input: Input) -> io::Result<Launched> {
        let _fds = take_fds(shared)?;
        let Some(container) = app.container.clone() else {
            return Launched::start_command(shared, pod, app, input, _fds).await;
        };
        let (output, pipes) = Readers::open(shared, pod, app)?;
        let command = container.service.clone();
        let engine = shared.registry.lock().engine.clone();
        let since = Instant::now();
        let process = Workload::Container(Handle::request(engine, app, container, pipes).await);
        let line = CommandLine { port: None, expand: false };
        let exec = Arc::new(Exec::like(&Spawn::default(), shared.reaper.clone(), line));
        let container = Located::default();
        let deadline = since + app.start_timeout;
        Ok(Launched {
            process,
            port: None,
            lease: None,
            since,
            deadline,
            command,
            cgroup: None,
            container,
            exec,
            is_hung: CancellationToken::new(),
            output,
            _fds,
        })
    }

    /// Starts a process of `app` through the reaper.
    async fn start_command(
        shared: &Shared,
        pod: &PodName,
        app: &App,
        input: Input,
        _fds: Taken,
    ) -> io::Result<Launched> {
        if let Some(number) = app.worker_probe.as_ref().and_then(WorkerProbe::port) {
            // The owner of a socket is not always visible later, as for a database of the system.
            Port::until_unused(number, &app.form.name("app-port")).await?;
        }
        let port = match app.fixed_port {
            _ if app.worker => None,
            Some(number) => Some(Port::fixed(number, &app.form.name("app-port")).await?),
            None => Some(Port::take()?),
        };
        let number = port.as_ref().map(Port::number);
        let lease = (shared.config.lease_ports && !app.worker).then(lease_listener).transpose()?;
        let lease_port =
            lease.as_ref().map(|listener| listener.local_addr()).transpose()?.map(|address| address.port());
        let env = environment(shared, app, number, lease_port);
        let line = CommandLine { port: number, expand: app.expand };
        let (program, args) = line.fill(&app.command, &env);
        let command = describe::command_line(&app.command);
        let (output, [stdout, stderr]) = Readers::open(shared, pod, app)?;
        let cgroup = (!app.spec.doze.is_zero() && !app.is_in_container()).then(|| PodCgroup::create(pod));
        let mut spawn = Spawn {
            pod: pod.to_string(),
            program,
            args,
            env,
            cwd: app.cwd.clone().map(Into::into),
            cgroup: cgroup.iter().flatten().next().map(|cgroup| cgroup.0.path().into()),
            soft_nofile: shared.config.reaper.soft_nofile,
            keep_stdin_open: shared.config.keep_stdin_open && input == Input::OfApps,
            stop_signal: app.spec.stop_signal.number(),
            stop_limit: drain::stop_limit(app),
            member: Box::new(Member::of(app)),
        };
        let exec = Exec::like(&spawn, shared.reaper.clone(), line);
        let run = Arc::new(Run::prepare(&mut spawn, &exec, app.spec.stop_timeout)?);
        let since = Instant::now();
        let process = shared.reaper.spawn(Launch { spawn, stdout, stderr }).await;
        // Lets the spawn request go out before the caller sets up the probe and sidecar.
        yield_now().await;
        let exec = Arc::new(exec);
        let container = Located::default();
        let search = run.search(&process, number, exec.clone(), container.clone());
        let process = Workload::Command { process, run, search };
        let deadline = since + app.start_timeout;
        let is_hung = CancellationToken::new();
        Ok(Launched { process, port, lease, since, deadline, command, cgroup, container, exec, is_hung, output, _fds })
    }

    /// Waits a little for the last output of a process that is gone.
    pub(super) async fn finish_output(&mut self) {
        let Readers { pumps, finish, .. } = &mut self.output;
        // A process that has escaped may keep a pipe open.
        let _ = timeout(OUTPUT_LIMIT, until_ended(pumps)).await;
        finish.cancel();
        until_ended(pumps).await;
    }

    /// The message for a process or a container that was never started. An engine's cause names its container.
    pub(super) fn cannot_run(&self, cause: &str) -> String {
        match self.process {
            Workload::Command { .. } => format!("cannot run `{}`: {cause}", self.command),
            Workload::Container(_) => cause.to_owned(),
        }
    }

    /// A message suffix that quotes the app. Some apps print their fatal error on stdout, so that stream stands in for
    /// an empty stderr.
    pub(super) fn output_suffix(&self) -> String {
        let of_stderr = self.output.last_stderr.lock().quote("stderr");
        let quote = of_stderr.or_else(|| self.output.last_stdout.lock().quote("stdout"));
        quote.map(|quote| format!("; {quote}")).unwrap_or_default()
    }
}

impl Readers {
    /// Also returns the write ends of standard output and standard error.
    fn open(shared: &Shared, pod: &PodName, app: &App) -> io::Result<(Readers, [OwnedFd; 2])> {
        let mut readers = Readers::default();
        let mut open = |stream, last_words: &Arc<Mutex<LastWords>>| -> io::Result<OwnedFd> {
            let (from, to) = pipe_with(PipeFlags::CLOEXEC)?;
            let pump = Pump {
                pod: Arc::clone(pod),
                revision: app.revision.clone(),
                stream,
                output: shared.config.output.clone(),
                last_words: last_words.clone(),
            };
            readers.pumps.spawn(pump.run(pipe::Receiver::from_owned_fd(from)?, readers.finish.clone()));
            Ok(to)
        };
        let pipes = [open(Stream::Stdout, &readers.last_stdout)?, open(Stream::Stderr, &readers.last_stderr)?];
        Ok((readers, pipes))
    }
}

async fn until_ended(pumps: &mut JoinSet<()>) {
    while pumps.join_next().await.is_some() {}
}

/// A pod must leave the running ones able to serve, and an edit able to be read.
fn take_fds(shared: &Shared) -> io::Result<Taken> {
    let fds = &shared.config.fds;
    let taken = fds.take(POD_FDS);
    let pods = shared.registry.lock().started.len() as u64 + 1;
    // Each sidecar counts its own listener.
    let fits = fds.can_spare(pods * (POD_FDS + 1)) && fds.room() != Room::Full;
    if fits { Ok(taken) } else { Err(Errno::MFILE.into()) }
}

/// It listens before the app starts, which may take a lease at once.
fn lease_listener() -> io::Result<Arc<TcpListener>> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    listener.set_nonblocking(true)?;
    Ok(Arc::new(listener))
}

/// Later entries take precedence.
fn environment(shared: &Shared, app: &App, port: Option<u16>, lease_port: Option<u16>) -> Vec<(OsString, OsString)> {
    let ours = [
        ("K_SERVICE", app.spec.service.to_string()),
        ("K_CONFIGURATION", app.spec.configuration.to_string()),
        ("K_REVISION", app.revision.name.to_string()),
    ];
    let ports = [("PORT", port), ("ZEROSCALE_LEASE_PORT", lease_port)];
    let ours = ports.into_iter().filter_map(|(name, port)| Some((name, port?.to_string()))).chain(ours);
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
