//! The process platform's released configuration and entry points.

use super::Platform;
use http::{HeaderName, HeaderValue};
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::{ServiceSpec, Snapshot};
use model::world::{Holding, PodName, Protocol, Routes};
use policy::revision::RevisionSpec;
use policy::world;
use runtime::released::bridge;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use supervisor::config::{App, Check, Probing, ReaperCommand, RunningSidecar as Seat, SidecarRequest};
use supervisor::{Backoff, Output, PodProcess};
use supervisor::{config, control, setup};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

#[derive(Clone, Debug)]
pub struct Config {
    /// The services; each revision at most once.
    pub services: Vec<Service>,
    /// Passed on in every snapshot.
    pub routes: Routes,
    /// Most pods of all services together, terminating ones included (default 64); 0 =
    /// [`supervisor::HARD_MAX_PODS`].
    pub max_pods: u32,
    /// How the reaper process is started.
    pub guard: ReaperCommand,
    /// Waits between failed starts.
    pub backoff: Backoff,
    pub probing: Probing,
    /// Where the apps' output goes, and how much of it.
    pub output: Output,
    /// Longest wait for a sidecar to close.
    pub seat_timeout: Duration,
}

impl Config {
    /// The defaults for these services.
    pub fn new(services: Vec<Service>, routes: Routes, guard: ReaperCommand) -> Config {
        Config {
            services,
            routes,
            max_pods: 64,
            guard,
            backoff: Backoff::default(),
            probing: Probing::default(),
            output: Output::default(),
            seat_timeout: Duration::from_secs(10),
        }
    }
}

/// Settings for [`start_with`]; all are off by default.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Options {
    /// Gives apps a stdin that never ends instead of `/dev/null`. Development
    /// servers such as esbuild exit at end of file.
    pub keep_stdin_open: bool,
    /// Fails [`Readiness::Tcp`] while the port closes new connections at once, as
    /// a port forwarder does until the app behind it listens.
    pub wait_for_forwarders: bool,
    /// The ports of apps that ignore `PORT`. Their `max_scale` should be 1.
    pub fixed_ports: BTreeMap<RevisionId, u16>,
    /// Further settings of the revisions in [`Config::services`].
    pub extras: BTreeMap<RevisionId, Extras>,
}

/// Optional settings of one [`Service`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Extras {
    /// It serves no requests, so it has no port, sidecar or probe, and is ready once started.
    pub worker: bool,
    /// Expands `$(NAME)` in its command and variables, as Kubernetes does.
    pub expand: bool,
    /// Replaces [`Config::probing`].
    pub probing: Option<Probing>,
    /// Sent with each [`Readiness::Http`] probe.
    pub probe_headers: Vec<(HeaderName, HeaderValue)>,
    /// The app's declared protocol, for the sidecar launcher.
    pub protocol: Option<Protocol>,
}

/// One revision, and how a process of it is started and stopped.
#[derive(Clone, Debug)]
pub struct Service {
    pub revision: RevisionId,
    pub spec: Arc<RevisionSpec>,
    /// Program and arguments; `{port}` is replaced in each.
    pub command: Vec<OsString>,
    /// Working directory; `None` = that of `zeroscale`.
    pub cwd: Option<PathBuf>,
    /// Added to the inherited environment; `PORT`, `K_SERVICE`, `K_REVISION`
    /// and `K_CONFIGURATION` are set after these.
    pub env: Vec<(OsString, OsString)>,
    /// What makes a pod ready.
    pub readiness: Readiness,
    /// A start that takes longer has failed, and is tried again. A pod that turns
    /// unready for as long is replaced.
    pub start_timeout: Duration,
    /// The grace period between SIGTERM and SIGKILL.
    pub stop_timeout: Duration,
    /// Pods to start before the first order (0, or the lower bound).
    pub initial: u32,
}

impl Service {
    /// The defaults for this command.
    pub fn new(revision: RevisionId, spec: Arc<RevisionSpec>, command: Vec<OsString>) -> Service {
        Service {
            revision,
            spec,
            command,
            cwd: None,
            env: Vec::new(),
            readiness: Readiness::Tcp,
            start_timeout: Duration::from_secs(60),
            stop_timeout: Duration::from_secs(10),
            initial: 0,
        }
    }
}

/// The process platform's channels and clock.
#[derive(Clone, Debug)]
pub struct Links {
    /// Gets a sidecar request at each start of a process, so that sidecar and app start together.
    pub seats: mpsc::Sender<SeatRequest>,
    /// The terminating pods that still serve requests; none once its sender is gone.
    pub holding: watch::Receiver<Arc<Holding>>,
    /// The clock for the times in snapshots.
    pub now: fn() -> Moment,
}

/// Requests a sidecar in front of one process.
#[derive(Debug)]
pub struct SeatRequest {
    pub pod: PodName,
    pub revision: RevisionId,
    /// Where the app listens, or will.
    pub app: SocketAddr,
    pub spec: Arc<RevisionSpec>,
    /// Receives the sidecar. If the pod is gone by then, the [`Seat`] is dropped, which stops it.
    pub reply: oneshot::Sender<io::Result<Seat>>,
}

/// Starts the reaper process and the platform's tasks, on the current tokio runtime. Cancelling
/// `shutdown` stops all pods. This process becomes a child subreaper.
///
/// # Errors
/// If the reaper cannot be started, or a service is listed twice, has no command or has an invalid readiness path.
pub fn start(config: Config, links: Links, shutdown: CancellationToken) -> io::Result<Platform> {
    start_with(config, Options::default(), links, shutdown)
}

pub fn start_with(config: Config, options: Options, links: Links, shutdown: CancellationToken) -> io::Result<Platform> {
    start_controlled(config, options, links, shutdown).map(|(platform, _)| platform)
}

/// Like [`start_with`], and also returns a handle that changes the running platform.
pub fn start_controlled(
    config: Config,
    options: Options,
    links: Links,
    shutdown: CancellationToken,
) -> io::Result<(Platform, Control)> {
    let Config { services, routes, max_pods, guard, backoff, probing, output, seat_timeout } = config;
    let Options { keep_stdin_open, wait_for_forwarders, fixed_ports, mut extras } = options;
    let app = |service: Service| {
        let extras = extras.remove(&service.revision).unwrap_or_default();
        app(service, extras, probing, &fixed_ports)
    };
    let apps = services.into_iter().map(app).collect();
    let sidecar_timeout = seat_timeout;
    let config = config::Config {
        apps,
        routes,
        max_pods,
        reaper: guard,
        backoff,
        output,
        sidecar_timeout,
        keep_stdin_open,
        wait_for_forwarders,
        lease_ports: false,
        rest_after_exit: false,
        sidecar_secret: None,
        fds: runtime::net::fds::Budget::unlimited(),
        activity: None,
    };
    let sidecars = bridge::relay(links.seats, |SidecarRequest { pod, app, upstream, reply, .. }| SeatRequest {
        pod,
        revision: app.revision.clone(),
        app: upstream,
        spec: Arc::new((&*app.spec).into()),
        reply,
    });
    let links = config::Links { sidecars, holding: links.holding, now: links.now };
    let (platform, current) = setup::start(config, links, shutdown)?;
    let published = platform.world.clone();
    let platform = Platform::from(platform);
    let control = Control { current, probing, fixed_ports, published, converted: platform.world.clone() };
    Ok((platform, control))
}

/// What makes a pod ready; probed on 127.0.0.1 and ::1 at the pod's port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// Its port accepts a connection. From then on it must stay open.
    Tcp,
    /// A GET of this path and query returns 200 to 399. The probe repeats while the pod is ready.
    Http(String),
}

fn app(service: Service, extras: Extras, probing: Probing, fixed_ports: &BTreeMap<RevisionId, u16>) -> App {
    let Service { revision, spec, command, cwd, env, readiness, start_timeout, stop_timeout, initial } = service;
    let Extras { worker, expand, probe_headers, protocol, .. } = extras;
    let fixed_port = fixed_ports.get(&revision).copied();
    let probing = extras.probing.unwrap_or(probing);
    let base = App::new(revision, ServiceSpec { stop_timeout, protocol, ..(&*spec).into() }, command);
    let readiness = match readiness {
        Readiness::Tcp => Check::Tcp,
        Readiness::Http(path) => Check::Http { path, headers: probe_headers },
    };
    App { cwd, env, expand, worker, fixed_port, readiness, probing, start_timeout, initial, ..base }
}

/// A handle to a process platform. Clones share it.
#[derive(Clone, Debug)]
pub struct Control {
    current: control::Control,
    probing: Probing,
    fixed_ports: BTreeMap<RevisionId, u16>,
    published: watch::Receiver<Arc<Snapshot>>,
    converted: watch::Receiver<Arc<world::Snapshot>>,
}

impl Control {
    /// How a revision's pods are started.
    pub fn service(&self, revision: &RevisionId) -> Option<(Arc<Service>, Arc<Extras>)> {
        let app = Arc::unwrap_or_clone(self.current.app(revision)?);
        let App { revision, command, cwd, env, readiness, start_timeout, initial, worker, expand, .. } = app;
        let (readiness, probe_headers) = match readiness {
            Check::Http { path, headers } => (Readiness::Http(path), headers),
            _ => (Readiness::Tcp, Vec::new()),
        };
        let spec = Arc::new((&*app.spec).into());
        let stop_timeout = app.spec.stop_timeout;
        let service = Service { revision, spec, command, cwd, env, readiness, start_timeout, stop_timeout, initial };
        let probing = Some(app.probing).filter(|own| *own != self.probing);
        Some((service.into(), Extras { worker, expand, probing, probe_headers, protocol: app.spec.protocol }.into()))
    }

    /// The processes of a revision's pods, from their first readiness until they exit.
    pub fn processes(&self, revision: &RevisionId) -> Vec<PodProcess> {
        self.current.processes(revision)
    }

    /// Sets variables for every pod that starts from now on. A service's own take precedence.
    pub fn set_environment(&self, environment: Vec<(OsString, OsString)>) {
        self.current.set_environment(environment);
    }

    /// Adds or replaces the revisions in `put`, and drains those in `remove`. Fails if the platform has stopped.
    pub async fn update(&self, put: Vec<(Service, Extras)>, remove: Vec<RevisionId>) -> Result<(), String> {
        let put = put.into_iter().map(|(service, extras)| app(service, extras, self.probing, &self.fixed_ports));
        self.shown(self.current.update(put.collect(), remove).await).await
    }

    /// While paused, a revision's pods drain and none start. Fails for an unknown revision.
    pub async fn pause(&self, revision: &RevisionId, paused: bool) -> Result<(), String> {
        self.shown(self.current.pause(revision, paused).await).await
    }

    /// Replaces a revision's pods. Fails, and keeps the remaining old ones, if a new one does not start.
    pub async fn restart(&self, revision: &RevisionId) -> Result<(), String> {
        self.shown(self.current.restart(revision).await).await
    }

    /// Returns `outcome` once the converted snapshots show it.
    async fn shown(&self, outcome: Result<(), String>) -> Result<(), String> {
        let version = self.published.borrow().version;
        let _ = self.converted.clone().wait_for(|snapshot| snapshot.version >= version).await;
        outcome
    }
}
