//! Starts and connects the process platform, sidecars, activator and autoscaler.

use crate::instance::actions::Actions;
use crate::instance::activities::Activities;
use crate::instance::demand::Commands;
use crate::instance::holds::Holds;
use crate::instance::logs::Logs;
use crate::settings::Settings;
use crate::sidecars::Sidecars;
use activator::config::{AuthServers, Config, FirstRequestListener, Routes};
use activator::{Activator, IngressSettings};
use anyhow::Context;
use autoscaler::Autoscaler;
use http_proxy::server::worker::Workers;
use metrics_exporter_prometheus::PrometheusHandle;
use model::compat::Compat;
use model::revision::RevisionId;
use model::service::{Holding, Snapshot};
use parking_lot::Mutex;
use policy::load::collect::Silence;
use request_telemetry::{Component, Identity, Sending, Setup};
use routes::config::RouteConfig;
use routes::service::ServiceRules;
use runtime::net::fds::Budget;
use runtime::platform::Platform;
use runtime::shutdown::Shutdown;
use runtime::telemetry::{metrics, stats};
use runtime::{cgroup, clock, critical};
use status::Overview;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use supervisor::Sink;
use supervisor::callers::Callers;
use supervisor::config::ReaperCommand;
use supervisor::control::Control;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;

/// Pending sidecar requests; further pod starts wait.
const SIDECAR_REQUESTS_MAX: usize = 64;
/// Time for the platform to stop all pods, in addition to their stop timeouts. A busy lease takes 10 s of it.
const PLATFORM_MARGIN: Duration = Duration::from_secs(15);

/// The running components of an instance.
pub(crate) struct Components {
    /// Port 0 without a listener.
    pub(crate) address: SocketAddr,
    pub(crate) activator: Activator,
    pub(crate) autoscaler: Autoscaler,
    pub(crate) snapshots: watch::Receiver<Arc<Snapshot>>,
    /// Changes the revisions, and knows their processes.
    pub(crate) pods: Control,
    /// What `up` has made of its files.
    pub(crate) overview: watch::Sender<Overview>,
    pub(crate) actions: Actions,
    pub(crate) fds: Budget,
    front: Shutdown,
    served: tokio::task::JoinHandle<()>,
    platform_ended: tokio::task::JoinHandle<()>,
    /// Stops after the last pod.
    pub(crate) control: Shutdown,
    settings: Settings,
    pub(crate) recorder: PrometheusHandle,
    autoscaler_task: AbortHandle,
    sidecar_task: AbortHandle,
    telemetry: Sending,
}

/// The ingress ports of an instance that has routes.
pub(crate) struct Ingress {
    pub(crate) routes: Routes,
    pub(crate) settings: IngressSettings,
}

impl Ingress {
    /// Gives the activator only the rules of one service.
    pub(crate) fn without_ports(revision: RevisionId, rules: ServiceRules) -> Ingress {
        let services = [(revision, Arc::new(rules))].into();
        let (_, config) = watch::channel(Arc::new(RouteConfig { version: 1, services, ..RouteConfig::default() }));
        Ingress {
            routes: Routes::new(config, std::net::Ipv4Addr::LOCALHOST.into()),
            settings: IngressSettings::default(),
        }
    }
}

/// A task that must run until shutdown.
#[derive(Clone, Debug)]
pub(crate) struct Part {
    pub(crate) name: &'static str,
    pub(crate) task: AbortHandle,
}

/// Starts everything, on the current runtime and on worker threads. That runtime has one thread,
/// so the caller can still configure the autoscaler until it first awaits.
///
/// # Errors
/// When a thread, the reaper or the platform cannot be started.
pub(crate) fn start(
    settings: Settings,
    listeners: Vec<TcpListener>,
    ingress: Option<Ingress>,
    reaper: ReaperCommand,
    fds: Budget,
) -> anyhow::Result<Components> {
    let address = listeners.first().map_or(Ok((Ipv4Addr::LOCALHOST, 0).into()), TcpListener::local_addr)?;
    // Install the recorder first: metric handles created before it are no-ops.
    let recorder = metrics::install().map_err(anyhow::Error::msg)?;
    let control = Shutdown::new();
    tokio::spawn(metrics::upkeep(recorder.clone(), control.clone()));
    let workers = Workers::spawn(settings.workers, &control, &fds).context("cannot start the worker threads")?;
    workers.join_pools();
    let (sink, source) = stats::link();
    let (holding, held) = watch::channel(Arc::new(Holding::default()));

    let (sidecars, requests) = mpsc::channel(SIDECAR_REQUESTS_MAX);
    let platform_stop = CancellationToken::new();
    let links = supervisor::config::Links { sidecars, holding: held, now: clock::now };
    let mut config = supervisor::config::Config::new(settings.services.clone(), settings.routes.clone(), reaper);
    config.max_pods = settings.max_pods;
    config.fds = fds.clone();
    config.lease_ports = settings.compat == Compat::Better;
    config.rest_after_exit = settings.compat == Compat::Better;
    let activities = Activities::default();
    config.activity = Some(Arc::new(activities.clone()));
    let logs = Arc::<Mutex<Logs>>::default();
    let known = Arc::<OnceLock<Control>>::default();
    config.output.sink = keeping(config.output.sink, logs.clone(), known.clone());
    let (Platform { snapshots, orders, ended }, pods) =
        supervisor::setup::start(config, links, platform_stop.clone()).context("cannot start the process platform")?;
    let _ = known.set(pods.clone());
    let stopping = CancellationToken::new();
    let sidecars = Sidecars {
        workers: workers.clone(),
        stats: sink.clone(),
        settings: settings.clone(),
        activities: activities.clone(),
        stopping: stopping.clone(),
    };
    let sidecar_task = critical::spawn("sidecar", sidecars.run(requests)).abort_handle();

    let autoscaler = Autoscaler::new(autoscaler::Config {
        compat: settings.compat,
        silence: Silence::Idle,
        ..autoscaler::Config::default()
    });
    let links = autoscaler::Links { snapshots: snapshots.clone(), orders, stats: Some(source) };
    let autoscaler_task =
        critical::spawn("autoscaler", autoscaler::run(autoscaler.clone(), links, control.clone())).abort_handle();

    let front = Shutdown::with_drain(stopping);
    let mut config = activator_config(&settings, ingress);
    let setup = Setup { component: Component::Activator, who: Identity::default(), compat: settings.compat, app: None };
    let telemetry = Sending::start(settings.observe.clone(), setup);
    config.observer = telemetry.observer.clone();
    config.on_first_request = Some(naming_wakers(autoscaler.clone()));
    let platform = pods.clone();
    config.on_unavailable_wake = Some(Arc::new(move |revision| platform.woke_unavailable(revision)));
    http_proxy::admission::memory::set_limit(settings.memory_limit.unwrap_or_else(|| default_memory_limit(&config)));
    let activator = Activator::new(config, sink.clone(), holding);
    let links = activator::Links { snapshots: snapshots.clone(), workers };
    let sockets = activator::Sockets { serving: listeners.into_iter().map(Into::into).collect() };
    let served = critical::spawn("activator", activator::run(activator.clone(), sockets, links, front.clone()));

    let overview = watch::Sender::default();
    let actions = Actions {
        activator: activator.clone(),
        autoscaler: autoscaler.clone(),
        snapshots: snapshots.clone(),
        overview: overview.subscribe(),
        pods: pods.clone(),
        activities,
        stats: sink,
        logs,
        commands: Commands::default(),
        holds: Holds::default(),
        shutdown: platform_stop,
    };
    tokio::spawn(crate::instance::room::run(actions.clone()));
    tokio::spawn(crate::instance::rest::run(actions.clone()));
    tokio::spawn(crate::instance::holds::run(actions.clone()));
    if settings.compat == Compat::Better {
        tokio::spawn(crate::instance::give_up::run(actions.clone()));
    }
    tokio::spawn(crate::instance::busy_cpu::run(actions.clone()));
    Ok(Components {
        address,
        activator,
        autoscaler,
        snapshots,
        pods,
        overview,
        actions,
        fds,
        front,
        served,
        platform_ended: critical::spawn("platform", async { drop(ended.await) }),
        control,
        settings,
        recorder,
        autoscaler_task,
        sidecar_task,
        telemetry,
    })
}

/// Also keeps the apps' lines in `logs`, by the service that `pods` names.
fn keeping(sink: Sink, logs: Arc<Mutex<Logs>>, pods: Arc<OnceLock<Control>>) -> Sink {
    Arc::new(move |line| {
        if let Some(app) = pods.get().and_then(|pods| pods.app(line.revision)) {
            logs.lock().push(app.spec.service.clone(), line);
        }
        sink(line);
    })
}

/// Passes each first request on to the autoscaler, on this thread, so that no request waits for its lock.
fn naming_wakers(autoscaler: Autoscaler) -> FirstRequestListener {
    let runtime = tokio::runtime::Handle::current();
    Arc::new(move |revision, request| {
        let autoscaler = autoscaler.clone();
        let revision = revision.clone();
        runtime.spawn(async move { autoscaler.name_waker(&revision, request) });
    })
}

fn activator_config(settings: &Settings, ingress: Option<Ingress>) -> Config {
    // Whoever writes the routes also runs this process.
    let mut config = Config::new("activator", settings.trust.clone(), AuthServers::Anywhere);
    if let Some(Ingress { routes, settings }) = ingress {
        config.routes = Some(routes);
        config.ingress = settings;
    }
    config.ingress.access_log = settings.access_log;
    let callers = Callers::default();
    config.may_be_app = Some(Arc::new(move |socket| callers.may_be_app(socket)));
    config.shares_machine = true;
    config.client_timeouts = settings.client_timeouts;
    config.held_per_revision_max = settings.held_max;
    config.held_max = settings.held_all_max;
    config.held_bytes_per_revision_max = settings.held_mib_max.saturating_mul(1 << 20);
    config.held_bytes_max = settings.held_mib_all_max.saturating_mul(1 << 20);
    config.serve.head_bytes_max = settings.head_bytes_max;
    config.charge_wait = settings.charge_wait;
    config.wakes_per_caller_max = settings.wakes_per_caller;
    config.wait_max = settings.wait_limit.unwrap_or(config.wait_max);
    config.compat = settings.compat;
    // At the shutdown timeout, held requests are rejected.
    config.drain_wait = Some(settings.shutdown_timeout);
    // No service takes a request until the next start, and an upgraded connection would not end by itself.
    config.tunnel_timeout = Duration::ZERO;
    config
}

/// The apps share the machine, so without a cgroup's limit a quarter of it counts as ours.
fn default_memory_limit(config: &Config) -> usize {
    let available = cgroup::memory_limit().unwrap_or_else(|| cgroup::machine_bytes() / 4);
    activator::memory_limit::default(config, Some(available))
}

/// Time to send those rejections and close frames.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(600);

impl Components {
    /// What must run for requests to be served.
    pub(crate) fn parts(&self) -> Vec<Part> {
        let part = |name, task: &AbortHandle| Part { name, task: task.clone() };
        vec![
            part("activator", &self.served.abort_handle()),
            part("platform", &self.platform_ended.abort_handle()),
            part("autoscaler", &self.autoscaler_task),
            part("sidecar launcher", &self.sidecar_task),
        ]
    }

    /// Drains the activator, stops the sidecars and pods, then stops the autoscaler and workers.
    pub(crate) async fn stop(self) {
        self.front.drain();
        let mut served = self.served;
        if tokio::time::timeout(self.settings.shutdown_timeout + FLUSH_TIMEOUT, &mut served).await.is_err() {
            let left = self.front.unfinished();
            tracing::warn!(connections = left, "requests did not finish within the shutdown timeout");
            self.front.stop();
            let _ = served.await;
        }
        let snapshot = self.snapshots.borrow().clone();
        let apps = snapshot.revisions.keys().filter_map(|id| self.pods.app(id));
        let longest = apps.map(|app| supervisor::drain::stop_limit(&app)).max().unwrap_or_default();
        self.actions.shutdown.cancel();
        // The workers stop after the servers, and each dependency after its dependants.
        let dependants = snapshot.revisions.values().filter(|view| !view.needs.is_empty() && !view.pods.is_empty());
        let stages = 2 + 2 * dependants.count() as u32;
        if tokio::time::timeout(stages * longest + PLATFORM_MARGIN, self.platform_ended).await.is_err() {
            tracing::warn!("pods did not exit in time; the reaper will stop them");
        }
        self.telemetry.end().await;
        self.control.stop();
    }
}
