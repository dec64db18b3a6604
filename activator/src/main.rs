//! The activator as a program: it reads its settings, starts on a platform, and drains at a signal.
//!
//! Each `on_` module connects the activator to one platform, and `wiring` has what they share.

mod metrics_port;
mod on_files;
#[cfg(feature = "kube")]
mod on_knative;
#[cfg(feature = "kube")]
mod on_kubernetes;
mod wiring;

use activator::env::{self, ProgramSettings};
use activator::serve::Links;
use activator::stats::websocket::Reach;
use activator::{Activator, IngressSettings, Sockets};
use http_proxy::message::trust::Ranges;
use http_proxy::server::client_timeouts::ClientTimeouts;
use http_proxy::server::worker::Workers;
use model::duration;
use model::world::Holding;
use observe::Sending;
use runtime::config::env::{Env, help_or_version};
use runtime::config::errors::ConfigErrors;
use runtime::net::fds::{self, Budget};
use runtime::shutdown::Shutdown;
use runtime::signals::Signals;
use runtime::telemetry::log_writer::FlushGuard;
use runtime::telemetry::{self, metrics, stats};
use runtime::{cgroup, clock, critical};
use std::io::Write;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use wiring::{Joined, Membership, Stages, StatsChannels};

/// How long the last report of stats may delay the exit.
const LAST_REPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a client of the metrics port or the profiling port may delay the exit.
const SIDE_PORT_TIMEOUT: Duration = Duration::from_millis(200);
/// How long connections may wait in the listen backlog for the first snapshot. Before it, every request would get 404.
const FIRST_SNAPSHOT_WAIT: Duration = Duration::from_secs(1);
/// The least time that the nodes get to stop routing here, after the EndpointSlices no longer list this activator.
const PROXY_DELAY: Duration = Duration::from_secs(5);

/// The defaults of an activator that was started by hand. It serves only its own machine, and avoids the usual ports,
/// which an autoscaler and a sidecar on that machine use. No Service routes to it, so a drain need not wait for the
/// traffic to move.
const STANDALONE_DEFAULTS: [(&str, &str); 10] = [
    ("POD_NAME", "activator"),
    ("POD_IP", "127.0.0.1"),
    ("SYSTEM_NAMESPACE", "default"),
    ("ZEROSCALE_BIND", "127.0.0.1"),
    ("ZEROSCALE_HTTP_PORT", "8010"),
    ("ZEROSCALE_HTTP2_PORT", "8011"),
    ("METRICS_PROMETHEUS_PORT", "9092"),
    ("PROFILING_PORT", "0"),
    ("ZEROSCALE_AUTOSCALER", "grpc://127.0.0.1:8081"),
    ("ZEROSCALE_DRAIN_SETTLE", "0s"),
];

fn main() -> ExitCode {
    if let Some(text) = help_or_version(std::env::args_os().skip(1), "activator", include_str!("help.txt")) {
        let _ = write!(std::io::stdout(), "{text}");
        return ExitCode::SUCCESS;
    }
    let _flush = FlushGuard::install();
    // The first reading anchors the clock, which must happen before anything is measured.
    let _ = clock::now();
    if std::env::args_os().nth(1).is_some_and(|argument| argument == "--keep-sockets") {
        telemetry::install(telemetry::Format::Json, tracing::Level::INFO);
        return block_on(async {
            match keep_sockets().await {
                Ok(()) => ExitCode::SUCCESS,
                Err(error) => failed_to_start(&error.to_string()),
            }
        });
    }
    let startup = match read_startup() {
        Ok(startup) => startup,
        Err(errors) => {
            let _ = write!(std::io::stderr(), "{errors}");
            return ExitCode::FAILURE;
        }
    };
    let (format, level) = startup.settings.log;
    telemetry::install(format, level);
    block_on(serve(startup))
}

/// Everything that the program needs to start.
struct Startup {
    settings: ProgramSettings,
    /// The limit on the memory that clients can make the process hold, in bytes.
    memory_limit: usize,
    mode: Mode,
}

/// The platform, with the settings that only it has.
enum Mode {
    Files,
    #[cfg(feature = "kube")]
    Kubernetes(on_kubernetes::Options),
    #[cfg(feature = "kube")]
    Knative(on_knative::Options),
}

/// Reads the environment, and returns all of its errors together.
fn read_startup() -> Result<Startup, ConfigErrors> {
    const PLATFORM: &str = "ZEROSCALE_PLATFORM";
    let is_kubernetes = cfg!(feature = "kube") && std::env::var_os(PLATFORM).is_some_and(|name| name == "kubernetes");
    #[cfg(feature = "kube")]
    let is_knative = kube_watch::knative::detected();
    #[cfg(not(feature = "kube"))]
    let is_knative = false;
    let is_in_cluster = is_kubernetes || is_knative;

    let mut variables: Vec<_> = std::env::vars_os().collect();
    if is_in_cluster {
        // The public `Platform` knows only files, and a new variant would break its users' matches. So the library
        // reads a placeholder, and `Mode` holds the real platform.
        variables.push((PLATFORM.into(), "file:unused".into()));
    }
    let mut env = Env::new(variables);
    if !is_in_cluster && env.is_standalone("POD_IP") {
        env.set_defaults(&STANDALONE_DEFAULTS);
    }
    let resolv_conf = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let mut settings = env::read_settings(&mut env, &resolv_conf);

    #[cfg(feature = "kube")]
    let mode = if is_kubernetes {
        Mode::Kubernetes(on_kubernetes::Options::read(&mut env))
    } else if is_knative {
        Mode::Knative(on_knative::Options::read(&mut env, settings.config.compat))
    } else {
        Mode::Files
    };
    #[cfg(not(feature = "kube"))]
    let mode = Mode::Files;
    if is_kubernetes {
        // Callers are the users' own clients, never an ingress that sets internal headers.
        settings.config.trust.peers = Ranges::nobody();
    }
    let memory_limit = env
        .own("ZEROSCALE_MEMORY_MIB_MAX", activator::memory_limit::parse)
        .unwrap_or_else(|| activator::memory_limit::default(&settings.config, cgroup::memory_limit()));
    settings.config.ingress = IngressSettings::read(&mut env);
    settings.config.client_timeouts = ClientTimeouts::read(&mut env);
    env.finish(Startup { settings, memory_limit, mode })
}

/// Runs the socket keeper in place of an activator, until a signal arrives.
async fn keep_sockets() -> std::io::Result<()> {
    let mut signals = Signals::new()?;
    fds::raise()?;
    tokio::select! {
        result = activator::keeper::serve() => result,
        _ = signals.next() => Ok(()),
    }
}

fn block_on(program: impl Future<Output = ExitCode>) -> ExitCode {
    match runtime::executor::for_main() {
        Ok(runtime) => {
            let code = runtime.block_on(program);
            // A pending DNS lookup would otherwise delay the exit.
            runtime.shutdown_background();
            code
        }
        Err(error) => failed_to_start(&error.to_string()),
    }
}

/// Serves until a signal arrives, and then drains. A second signal ends the program at once.
async fn serve(startup: Startup) -> ExitCode {
    let Startup { mut settings, memory_limit, mode } = startup;
    tracing::info!(version = env!("CARGO_PKG_VERSION"), "starting the activator");
    settings.http1.warn_if_deprecated();
    // The handlers are installed before a port opens, so that an early signal also causes a drain.
    let mut signals = match Signals::new() {
        Ok(signals) => signals,
        Err(error) => return failed_to_start(&error.to_string()),
    };
    let started = tokio::select! {
        biased;
        started = start(&mut settings, memory_limit, mode) => started,
        // No request has been accepted yet, so there is nothing to drain.
        _ = signals.next() => return ExitCode::SUCCESS,
    };
    let (mut running, telemetry) = match started {
        Ok(started) => started,
        Err(error) => return failed_to_start(&error),
    };
    tokio::select! {
        _ = signals.next() => {}
        error = critical::ended() => {
            tracing::error!(error, "the activator cannot continue");
            return ExitCode::FAILURE;
        }
    }

    tracing::info!(settle = duration::text(settings.settle), "terminating: serving until traffic has moved away");
    running.activator.terminate();
    // The last export of telemetry reads the activator's counters, so the activator must outlive that export.
    let activator = running.activator.clone();
    let shutting_down = async {
        running.wait_for_traffic_to_move(settings.settle).await;
        running.drain().await;
        telemetry.end().await;
        drop(activator);
    };
    tokio::select! {
        () = shutting_down => ExitCode::SUCCESS,
        _ = signals.next() => ExitCode::FAILURE,
    }
}

/// An activator that has started, with its tasks.
struct Running {
    activator: Activator,
    serving_task: JoinHandle<()>,
    stats_task: JoinHandle<()>,
    membership: Option<Membership>,
    stages: Stages,
}

impl Running {
    /// Waits until no EndpointSlice lists the activator, and then for `settle`. If the activator was listed, the second
    /// wait lasts at least [`PROXY_DELAY`]. Requests are served meanwhile.
    async fn wait_for_traffic_to_move(&mut self, settle: Duration) {
        let was_listed = match self.membership.take() {
            Some(membership) => membership.unlisted.await,
            None => false,
        };
        let delay = if was_listed { settle.max(PROXY_DELAY) } else { settle };
        sleep(delay).await;
    }

    /// Finishes the requests, sends the last stats, and then closes the side ports.
    async fn drain(self) {
        tracing::info!("draining");
        let stages = &self.stages;
        stages.requests.drain();
        let _ = self.serving_task.await;
        stages.link.drain();
        let _ = timeout(LAST_REPORT_TIMEOUT, self.stats_task).await;
        stages.side_ports.drain();
        let _ = timeout(SIDE_PORT_TIMEOUT, stages.side_ports.finished()).await;
        stages.side_ports.stop();
        stages.workers.stop();
        tracing::info!("ended");
    }
}

/// Starts the activator and its telemetry. The listeners open before the autoscaler is connected, and only the health
/// probe waits for that connection.
async fn start(settings: &mut ProgramSettings, memory_limit: usize, mode: Mode) -> Result<(Running, Sending), String> {
    // The recorder comes first, because a metric handle that is created before it would record nothing.
    let recorder = metrics::install()?;
    // Knative's config maps change `settings`, so they must be read before anything uses the settings.
    #[cfg(feature = "kube")]
    let knative = match &mode {
        Mode::Knative(options) => Some(on_knative::connect(options.clone(), settings).await?),
        _ => None,
    };
    let telemetry = Sending::start(settings.observe.clone(), wiring::telemetry_setup(settings));
    settings.config.observer = telemetry.observer.clone();
    let stages = Stages {
        requests: Shutdown::new(),
        link: Shutdown::new(),
        side_ports: Shutdown::new(),
        workers: Shutdown::new(),
    };
    let fd_budget = fds::raise().map_or_else(|_| Budget::unlimited(), |(_, budget)| budget);
    let workers = Workers::spawn(settings.workers, &stages.workers, &fd_budget).map_err(|error| error.to_string())?;
    http_proxy::admission::memory::set_limit(memory_limit);

    let (sink, source) = stats::link();
    let (reach_sender, reach) = watch::channel(Reach::NeverYet);
    let stats = StatsChannels { source, reach: reach_sender };
    #[cfg(feature = "kube")]
    let joined = if let Some(connected) = knative {
        on_knative::join(settings, connected, stats, &stages).await
    } else if let Mode::Kubernetes(options) = mode {
        on_kubernetes::join(settings, options, stats, &stages.link)
    } else {
        on_files::join(settings, stats, &stages)
    };
    #[cfg(not(feature = "kube"))]
    let joined = match mode {
        Mode::Files => on_files::join(settings, stats, &stages),
    };
    let Joined { world, serving, stats_task, membership, on_created } = joined?;

    let (holding, _) = watch::channel(Arc::new(Holding::default()));
    let activator = Activator::with_config(settings.config.clone(), sink, holding);
    activator.reaches(reach);
    if let Some(on_created) = on_created {
        on_created(activator.clone());
    }
    tokio::spawn(metrics::upkeep(recorder.clone(), stages.workers.clone()));
    metrics_port::spawn(settings, recorder, &activator, membership.as_ref(), &stages.side_ports);
    let serving_task = spawn_serving(&activator, Sockets { serving }, Links { world, workers }, &stages.requests);
    Ok((Running { activator, serving_task, stats_task, membership, stages }, telemetry))
}

/// Starts the task that serves requests. It first waits briefly for the platform's first snapshot.
fn spawn_serving(activator: &Activator, sockets: Sockets, links: Links, requests: &Shutdown) -> JoinHandle<()> {
    let mut snapshots = links.world.clone();
    let serving = activator::serve::run(activator.clone(), sockets, links, requests.clone());
    critical::spawn("serving", async move {
        let _ = timeout(FIRST_SNAPSHOT_WAIT, snapshots.wait_for(|snapshot| snapshot.version > 0)).await;
        serving.await;
    })
}

fn failed_to_start(error: &str) -> ExitCode {
    tracing::error!(error, "the activator cannot start");
    ExitCode::FAILURE
}
