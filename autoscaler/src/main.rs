//! The `autoscaler` program: settings, listeners, signals and exit code.
//!
//! | job | module |
//! | --- | --- |
//! | environment and flags | [`flags`], [`settings`], [`transports`] |
//! | connecting to a platform | [`on_files`], `on_kubernetes`, `on_knative` |
//! | health, status, metrics | [`admin`] |

mod admin;
mod flags;
mod on_files;
#[cfg(feature = "kube")]
mod on_knative;
#[cfg(feature = "kube")]
mod on_kubernetes;
mod settings;
mod transports;

use autoscaler::scaler::state;
use autoscaler::{Autoscaler, keda};
use model::service::Snapshot;
use runtime::net::fds::Budget;
use runtime::net::{fds, listen};
use runtime::shutdown::Shutdown;
use runtime::signals::Signals;
use runtime::telemetry::log_writer::FlushGuard;
use runtime::telemetry::metrics;
use runtime::{clock, critical, telemetry};
use settings::{Action, Platform, Settings};
use std::io::Write;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// Timeout for each step of the shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

fn main() -> ExitCode {
    let _flush = FlushGuard::install();
    // Initialize the clock before anything is timed.
    let _ = clock::now();
    match settings::read(std::env::args_os().skip(1), std::env::vars_os()) {
        Ok(Action::Run(settings)) => run(*settings),
        Ok(Action::Help(text)) => {
            let _ = write!(std::io::stdout(), "{text}");
            ExitCode::SUCCESS
        }
        #[cfg(feature = "kube")]
        Ok(Action::AwaitRelease) => {
            if let Err(error) = on_kubernetes::await_release() {
                let _ = writeln!(std::io::stderr(), "{error}");
                return ExitCode::FAILURE;
            }
            ExitCode::SUCCESS
        }
        #[cfg(feature = "kube")]
        Ok(Action::DozeAgent(options)) => {
            telemetry::install(telemetry::Format::Json, tracing::Level::INFO);
            if let Err(error) = on_kubernetes::doze_agent(options) {
                tracing::error!(error, "the agent ends");
                return ExitCode::FAILURE;
            }
            ExitCode::SUCCESS
        }
        Err(errors) => {
            let _ = write!(std::io::stderr(), "{errors}");
            ExitCode::FAILURE
        }
    }
}

fn run(settings: Settings) -> ExitCode {
    telemetry::install(settings.log_format, settings.log_level);
    for warning in &settings.warnings {
        tracing::warn!("{warning}");
    }
    let runtime = match runtime::executor::for_main() {
        Ok(runtime) => runtime,
        Err(error) => return startup_failed(&error.to_string()),
    };
    let code = runtime.block_on(serve(settings)).unwrap_or_else(|error| startup_failed(&error));
    // A file write may be blocked, so the exit does not wait for blocking tasks.
    runtime.shutdown_background();
    code
}

fn startup_failed(error: &str) -> ExitCode {
    tracing::error!(error, "cannot start the autoscaler");
    ExitCode::FAILURE
}

/// An autoscaler that is wired to its platform.
struct Running {
    autoscaler: Autoscaler,
    /// The platform's latest snapshot of revisions and pods.
    snapshots: watch::Receiver<Arc<Snapshot>>,
    /// The platform's task, which ends after its last write.
    platform: JoinHandle<()>,
}

/// Runs the autoscaler until a signal arrives or a critical task ends. Returns an error if it cannot start.
async fn serve(settings: Settings) -> Result<ExitCode, String> {
    let mut signals = Signals::new().map_err(|error| error.to_string())?;
    // Install the recorder first: metric handles created before it are no-ops.
    let recorder = metrics::install()?;
    let fd_budget = match fds::raise() {
        Ok((_previous_limit, fd_budget)) => fd_budget,
        Err(_) => Budget::unlimited(),
    };

    let shutdown = Shutdown::new();
    // The platform stops only after the servers have drained, so it has a token of its own.
    let platform_stop = CancellationToken::new();
    let stop = platform_stop.clone();
    tokio::spawn(metrics::upkeep(recorder.clone(), shutdown.clone()));
    let Running { autoscaler, snapshots, platform } = match &settings.platform {
        Platform::Files(options) => on_files::start(&settings, options, recorder, fd_budget, &shutdown, stop)?,
        #[cfg(feature = "kube")]
        Platform::Kubernetes(config) => on_kubernetes::start(&settings, config, recorder, &shutdown, stop)?,
        #[cfg(feature = "kube")]
        Platform::Knative(options) => tokio::select! {
            running = on_knative::start(&settings, options, recorder, fd_budget, &shutdown) => running?,
            _ = signals.next() => return Ok(ExitCode::SUCCESS),
        },
    };
    let platform_task = critical::spawn("platform", platform);
    if let Some(keda) = settings.keda {
        let listener = open("KEDA", flags::KEDA, keda.address)?;
        let server = keda::server::serve(listener, autoscaler.clone(), snapshots, keda.settings, shutdown.clone());
        critical::spawn("KEDA port", server);
    }
    let mut state_task = None;
    if let Some(path) = settings.state {
        // The state is restored before the first decision, because the spawned tasks share this thread and have not
        // run yet.
        state::restore(&autoscaler, &path);
        state_task = Some(critical::spawn("state file", state::keep(autoscaler.clone(), path, shutdown.clone())));
    }

    tokio::select! {
        _ = signals.next() => {}
        error = critical::ended() => {
            tracing::error!(error, "the autoscaler cannot continue");
            return Ok(ExitCode::FAILURE);
        }
    }
    tracing::info!("shutting down");
    tokio::select! {
        () = shut_down(&autoscaler, &shutdown, &platform_stop, platform_task, state_task) => Ok(ExitCode::SUCCESS),
        // A second signal cuts the shutdown short.
        _ = signals.next() => Ok(ExitCode::FAILURE),
    }
}

/// Drains the servers, stops the platform, and waits for the last writes of the platform and of the state file.
async fn shut_down(
    autoscaler: &Autoscaler,
    shutdown: &Shutdown,
    platform_stop: &CancellationToken,
    platform_task: impl Future,
    state_task: Option<impl Future>,
) {
    // The recordings are flushed and closed first, because their connections would delay the drain.
    autoscaler.end_recordings();
    shutdown.drain();
    let _ = timeout(SHUTDOWN_TIMEOUT, shutdown.finished()).await;
    shutdown.stop();
    platform_stop.cancel();
    let _ = timeout(SHUTDOWN_TIMEOUT, platform_task).await;
    if let Some(state_task) = state_task {
        let _ = timeout(SHUTDOWN_TIMEOUT, state_task).await;
    }
}

/// Opens the listener called `name`. An error advises the user to change the address with `variable`.
fn open(name: &str, variable: &str, address: SocketAddr) -> Result<TcpListener, String> {
    bind(name, address)
        .map_err(|error| format!("cannot listen on {address} ({name}): {error}; set {}", flags::spellings(variable)))
}

fn bind(name: &str, address: SocketAddr) -> std::io::Result<TcpListener> {
    let listener = listen::listen(address)?;
    let address = listener.local_addr()?;
    tracing::info!(%address, "listening for {name}");
    Ok(listener)
}
