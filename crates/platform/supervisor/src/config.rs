//! The process platform's configuration, defaults and channels.

use crate::backoff::Backoff;
use crate::container::existing::Container;
use crate::container::is_run_command;
use crate::output::Output;
use http::header::HOST;
use http::{HeaderName, HeaderValue};
use http_proxy::server::callee::Callee;
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::{Dependency, Holding, PodName, Routes, ServiceSpec};
use runtime::net::fds::Budget;
use std::ffi::OsString;
use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

#[derive(Clone, Debug)]
pub struct Config {
    /// Each revision at most once.
    pub apps: Vec<App>,
    /// Passed on in every snapshot.
    pub routes: Routes,
    /// Most pods of all services together, terminating ones included; 0 = `HARD_MAX_PODS`.
    pub max_pods: u32,
    pub reaper: ReaperCommand,
    /// Pauses between failed starts.
    pub backoff: Backoff,
    pub output: Output,
    /// Longest wait for a sidecar to close.
    pub sidecar_timeout: Duration,
    /// Gives apps a stdin that never ends instead of `/dev/null`. Development
    /// servers such as esbuild exit at end of file.
    pub keep_stdin_open: bool,
    /// Fails [`Check::Tcp`] while the port closes new connections at once, as
    /// a port forwarder does until the app behind it listens.
    pub wait_for_forwarders: bool,
    /// Opens a port for each server's busy lease, and names it in `ZEROSCALE_LEASE_PORT`.
    pub lease_ports: bool,
    /// Does not restart a server that exits with 0 until [`crate::control::Control::resume`] asks for it.
    pub rest_after_exit: bool,
    /// The process's descriptors, which the pods draw on too.
    pub fds: Budget,
    /// Without it, no pod counts as busy.
    pub activity: Option<Arc<dyn Activity>>,
}

/// Tells what the pods are doing, which only their sidecars know.
pub trait Activity: Debug + Send + Sync {
    fn work(&self, pod: &PodName) -> Work;
}

/// What may keep an app from responding to its probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    None,
    /// A stream, a WebSocket or use of the CPU. A hung app may keep these up for ever.
    Endless,
    /// A request or a busy lease. If the app hangs, a timeout ends it.
    Finite,
}

impl Config {
    pub fn new(apps: Vec<App>, routes: Routes, reaper: ReaperCommand) -> Config {
        Config {
            apps,
            routes,
            max_pods: 64,
            reaper,
            backoff: Backoff::default(),
            output: Output::default(),
            sidecar_timeout: Duration::from_secs(10),
            keep_stdin_open: true,
            wait_for_forwarders: true,
            lease_ports: false,
            rest_after_exit: false,
            fds: Budget::unlimited(),
            activity: None,
        }
    }
}

/// One revision, and how its processes are started and probed.
#[derive(Clone, Debug)]
pub struct App {
    pub revision: RevisionId,
    pub spec: Arc<ServiceSpec>,
    /// Program and arguments; `{port}` is replaced in each.
    pub command: Vec<OsString>,
    /// An existing container that runs in place of a command.
    pub container: Option<Container>,
    /// Working directory; `None` = that of `zeroscale`.
    pub cwd: Option<PathBuf>,
    /// Added to the inherited environment, before `PORT` and the `K_` variables.
    pub env: Vec<(OsString, OsString)>,
    /// Expands `$(NAME)` in the command and the variables, as Kubernetes does.
    pub expand: bool,
    /// It serves no requests, so it gets no port or sidecar. Without a `worker_probe` it is ready once started.
    pub worker: bool,
    pub worker_probe: Option<WorkerProbe>,
    pub needs: Arc<[Dependency]>,
    /// Another service lists it in its needs.
    pub is_dependency: bool,
    /// The port of an app that ignores `PORT`, which then can have only one pod.
    pub fixed_port: Option<u16>,
    /// A port that the app may open instead of `PORT`. If it does, it can have only one pod.
    pub container_port: Option<u16>,
    /// Another revision of its service starts in its place, once its pods have drained. None start meanwhile.
    pub standby: bool,
    /// Why it must not start. It gets no pod, and its requests are refused as after a failed start.
    pub failure: Option<String>,
    /// The user has set no stop timeout, so a process that stops is killed only if something waits for its place.
    pub may_stop_slowly: bool,
    /// Its service's names, for an HTTP probe's `Host`.
    pub hosts: Vec<HeaderValue>,
    pub startup: Option<Startup>,
    pub readiness: Check,
    pub probing: Probing,
    /// A pod that takes longer to start, or stays unready for as long without work, is replaced. One whose
    /// port has closed is replaced sooner.
    pub start_timeout: Duration,
    /// Pods to start before the autoscaler first sets a pod count.
    pub initial: u32,
    pub form: Form,
}

/// How a user has described an app, which decides the settings that a message advises.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Form {
    #[default]
    Flags,
    /// The short form.
    Keys,
    Labels,
    Knative,
}

impl Form {
    /// The name in this form of a setting that has a flag.
    pub fn name(self, setting: &str) -> String {
        let row = model::settings::named(setting);
        match (self, row) {
            (Form::Flags, _) => format!("--{setting}"),
            (Form::Keys, _) => setting.to_owned(),
            (Form::Labels, Some(row)) if !row.compose.is_empty() => row.compose.to_owned(),
            (Form::Knative, Some(row)) if !row.annotation.is_empty() => row.annotation.to_owned(),
            (Form::Knative, _) if setting == "stop-timeout" => "terminationGracePeriodSeconds".to_owned(),
            (Form::Knative, _) if setting == "app-port" => "containerPort".to_owned(),
            (Form::Labels | Form::Knative, _) => format!("zeroscale.dev/{setting}"),
        }
    }

    /// The line, or the flag, that gives a setting this value.
    pub fn line(self, setting: &str, value: &str) -> String {
        let name = self.name(setting);
        match self {
            Form::Flags => format!("{name} {value}"),
            Form::Keys => format!("{name}: {value}"),
            Form::Labels | Form::Knative => format!("{name}: \"{value}\""),
        }
    }
}

impl App {
    pub fn new(revision: RevisionId, spec: ServiceSpec, command: Vec<OsString>) -> App {
        App {
            revision,
            command,
            container: None,
            cwd: None,
            env: Vec::new(),
            expand: false,
            worker: false,
            worker_probe: None,
            needs: Arc::default(),
            is_dependency: false,
            fixed_port: None,
            container_port: None,
            standby: false,
            failure: None,
            may_stop_slowly: false,
            hosts: Vec::new(),
            startup: None,
            readiness: Check::Tcp,
            probing: Probing::default(),
            start_timeout: spec.bounds.progress_deadline,
            initial: spec.bounds.min_scale.max(spec.scale.initial_scale).unsigned_abs(),
            form: Form::default(),
            spec: Arc::new(spec),
        }
    }

    /// Whether its pods are containers, as far as its settings show.
    pub fn is_in_container(&self) -> bool {
        self.container.is_some() || is_run_command(&self.command)
    }

    /// Whether its settings say that no other revision of its service may run beside it.
    pub fn is_exclusive(&self) -> bool {
        self.worker || self.spec.bounds.max_scale == 1
    }
}

/// What a probe tests. Each needs the pod's port to accept a connection, on 127.0.0.1 or ::1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Check {
    /// Nothing more. From then on the port must stay open.
    Tcp,
    /// A GET of this path and query returns 200 to 399.
    Http { path: String, headers: Vec<(HeaderName, HeaderValue)> },
    /// gRPC's health check of this service returns `SERVING`.
    Grpc(String),
    /// This command exits with 0. It has the app's directory and variables.
    Exec(Vec<OsString>),
}

impl Check {
    /// The `Host` that it sends in place of the app's address.
    pub(crate) fn host(&self) -> Option<&HeaderValue> {
        let Check::Http { headers, .. } = self else { return None };
        headers.iter().find(|(name, _)| name == HOST).map(|(_, value)| value)
    }

    /// The forms in which to try it: with each of `hosts`, and then as it is. An app may know only its names, as
    /// Django does, or only its address.
    pub(crate) fn for_hosts(&self, hosts: &[HeaderValue]) -> Vec<Check> {
        let mut forms = Vec::new();
        if let Check::Http { path, headers } = self
            && self.host().is_none()
        {
            for host in hosts {
                let headers = headers.iter().cloned().chain([(HOST, host.clone())]).collect();
                forms.push(Check::Http { path: path.clone(), headers });
            }
        }
        forms.push(self.clone());
        forms
    }
}

/// A worker's readiness probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkerProbe {
    /// The command exits with 0. `port` is the one that the worker opens, if that is known.
    Exec { command: Vec<OsString>, port: Option<u16> },
    /// The check passes on a port that the worker has chosen.
    Port(u16, Check),
}

impl WorkerProbe {
    pub(crate) fn port(&self) -> Option<u16> {
        match self {
            WorkerProbe::Exec { port, .. } => *port,
            WorkerProbe::Port(port, _) => Some(*port),
        }
    }
}

/// A probe that must pass once, before the readiness probe begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Startup {
    pub check: Check,
    /// The timeout of one probe.
    pub attempt: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probing {
    /// The timeout of one probe (default 1 s).
    pub attempt: Duration,
    /// The interval between probes of a ready pod (default 2 s).
    pub period: Duration,
    /// A failed probe makes a ready pod unready once none has passed for this many periods
    /// (default 3). A closed port does so at once.
    pub failures: u32,
}

impl Default for Probing {
    fn default() -> Probing {
        Probing { attempt: Duration::from_secs(1), period: Duration::from_secs(2), failures: 3 }
    }
}

/// How the reaper process is started: it must call [`crate::reaper::serve()`].
#[derive(Clone, Debug)]
pub struct ReaperCommand {
    pub program: PathBuf,
    /// The arguments that make it run the reaper.
    pub args: Vec<OsString>,
    /// Soft limit of file descriptors for pods: the one that `zeroscale` had
    /// before it raised its own. `None` = as inherited.
    pub soft_nofile: Option<u64>,
    /// What the reaper keeps open until its last pod has ended, also after the end of `zeroscale`.
    pub locks: Vec<Arc<OwnedFd>>,
}

impl ReaperCommand {
    /// Runs the current executable with `argument` as its only argument.
    pub fn own(argument: impl Into<OsString>) -> ReaperCommand {
        ReaperCommand {
            program: PathBuf::from("/proc/self/exe"),
            args: vec![argument.into()],
            soft_nofile: None,
            locks: Vec::new(),
        }
    }
}

#[derive(Clone, Debug)]
pub struct Links {
    /// Gets a request at each start of a process, so that sidecar and app start together.
    pub sidecars: mpsc::Sender<SidecarRequest>,
    /// The terminating pods that still serve requests; none once its sender is gone.
    pub holding: watch::Receiver<Arc<Holding>>,
    pub now: fn() -> Moment,
}

/// Requests a sidecar in front of one process.
#[derive(Debug)]
pub struct SidecarRequest {
    pub pod: PodName,
    pub app: Arc<App>,
    /// Where the process is going to listen.
    pub upstream: SocketAddr,
    /// The app's readiness probe, in the form that the process accepts.
    pub readiness: Check,
    /// The port for the process's busy lease. A process may get a second sidecar, with the same port.
    pub lease: Option<Arc<std::net::TcpListener>>,
    /// Cancelled when the container has exited. A process needs none, because its port then refuses connections.
    pub exited: Option<CancellationToken>,
    /// Cancelled when the pod's event streams get no further grace.
    pub hurry: CancellationToken,
    /// If the pod is gone by then, the [`RunningSidecar`] is dropped, which stops the sidecar.
    pub reply: oneshot::Sender<io::Result<RunningSidecar>>,
}

/// A handle to a running sidecar. Dropping it shuts the sidecar down.
#[derive(Debug)]
pub struct RunningSidecar {
    pub callee: Arc<Callee>,
    /// Cancel it to make the sidecar drain and close.
    pub shutdown: CancellationToken,
    /// Resolves, also by being dropped, when the sidecar has closed.
    pub ended: oneshot::Receiver<()>,
}

impl Drop for RunningSidecar {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}
