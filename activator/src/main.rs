//! The activator as a program: it reads its settings, starts on a platform, and drains at a signal.
//!
//! Each `on_` module connects the activator to one platform, and `wiring` has what they share.

mod metrics_port;
mod on_files;
#[cfg(feature = "kube")]
mod on_knative;
#[cfg(feature = "kube")]
mod on_kubernetes;
mod startup;
mod wiring;

use activator::env::Settings;
use activator::stats::websocket::Reach;
use activator::{Activator, Links, Sockets};
use http_proxy::server::worker::Workers;
use model::duration;
use model::service::Holding;
use request_telemetry::Sending;
use runtime::config::env::help_or_version;
use runtime::net::fds::{self, Budget};
use runtime::shutdown::Shutdown;
use runtime::signals::Signals;
use runtime::telemetry::log_writer::FlushGuard;
use runtime::telemetry::{self, metrics, stats};
use runtime::{clock, critical};
use startup::{Platform, Startup};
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

const HELP: &str = include_str!("help.txt");

fn main() -> ExitCode {
    if let Some(text) = help_or_version(std::env::args_os().skip(1), "activator", HELP) {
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
    let startup = match startup::read() {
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
            // A blocked file read would otherwise delay the exit.
            runtime.shutdown_background();
            code
        }
        Err(error) => failed_to_start(&error.to_string()),
    }
}

/// Serves until a signal arrives, and then drains. A second signal ends the program at once.
async fn serve(startup: Startup) -> ExitCode {
    let Startup { mut settings, memory_limit, platform, warnings } = startup;
    tracing::info!(version = env!("CARGO_PKG_VERSION"), "starting the activator");
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    // The handlers are installed before a port opens, so that an early signal also causes a drain.
    let mut signals = match Signals::new() {
        Ok(signals) => signals,
        Err(error) => return failed_to_start(&error.to_string()),
    };
    let started = tokio::select! {
        biased;
        started = start(&mut settings, memory_limit, platform) => started,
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
async fn start(settings: &mut Settings, memory_limit: usize, platform: Platform) -> Result<(Running, Sending), String> {
    // The recorder comes first, because a metric handle that is created before it would record nothing.
    let recorder = metrics::install()?;
    // Knative's config maps change `settings`, so they must be read before anything uses the settings.
    #[cfg(feature = "kube")]
    let knative = match &platform {
        Platform::Knative(options) => Some(on_knative::connect(options.clone(), settings).await?),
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
    let joined = match platform {
        Platform::Files(options) => on_files::join(settings, options, stats, &stages),
        #[cfg(feature = "kube")]
        Platform::Kubernetes(options) => on_kubernetes::join(settings, options, stats, &stages.link),
        #[cfg(feature = "kube")]
        Platform::Knative(_) => {
            on_knative::join(settings, knative.ok_or("not connected to Knative")?, stats, &stages).await
        }
    };
    let Joined { snapshots, serving, stats_task, membership, on_created } = joined?;

    let (holding, _) = watch::channel(Arc::new(Holding::default()));
    let activator = Activator::new(settings.config.clone(), sink, holding);
    activator.reaches(reach);
    if let Some(on_created) = on_created {
        on_created(activator.clone());
    }
    tokio::spawn(metrics::upkeep(recorder.clone(), stages.workers.clone()));
    metrics_port::spawn(settings, recorder, &activator, membership.as_ref(), &stages.side_ports);
    let serving_task = spawn_serving(&activator, Sockets { serving }, Links { snapshots, workers }, &stages.requests);
    Ok((Running { activator, serving_task, stats_task, membership, stages }, telemetry))
}

/// Starts the task that serves requests. It first waits briefly for the platform's first snapshot.
fn spawn_serving(activator: &Activator, sockets: Sockets, links: Links, requests: &Shutdown) -> JoinHandle<()> {
    let mut snapshots = links.snapshots.clone();
    let serving = activator::run(activator.clone(), sockets, links, requests.clone());
    critical::spawn("serving", async move {
        let _ = timeout(FIRST_SNAPSHOT_WAIT, snapshots.wait_for(|snapshot| snapshot.version > 0)).await;
        serving.await;
    })
}

fn failed_to_start(error: &str) -> ExitCode {
    tracing::error!(error, "the activator cannot start");
    ExitCode::FAILURE
}
