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

use autoscaler::Autoscaler;
use autoscaler::scaler::state;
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
use tokio_util::sync::CancellationToken;

/// Timeout for each step of the shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

fn main() -> ExitCode {
    let _flush = FlushGuard::install();
    // Initialize the clock before anything is timed.
    let _ = clock::now();
    let settings = match settings::read(std::env::args_os().skip(1), std::env::vars_os()) {
        Ok(Action::Run(settings)) => settings,
        Ok(Action::Help(text)) => {
            let _ = write!(std::io::stdout(), "{text}");
            return ExitCode::SUCCESS;
        }
        #[cfg(feature = "kube")]
        Ok(Action::AwaitRelease) => {
            let result = on_kubernetes::await_release().inspect_err(|error| _ = writeln!(std::io::stderr(), "{error}"));
            return result.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
        }
        #[cfg(feature = "kube")]
        Ok(Action::DozeAgent(options)) => {
            telemetry::install(telemetry::Format::Json, tracing::Level::INFO);
            let result =
                on_kubernetes::doze_agent(options).inspect_err(|error| tracing::error!(error, "the agent ends"));
            return result.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
        }
        Err(errors) => {
            let _ = write!(std::io::stderr(), "{errors}");
            return ExitCode::FAILURE;
        }
    };
    telemetry::install(settings.log.0, settings.log.1);
    let runtime = match runtime::executor::for_main() {
        Ok(runtime) => runtime,
        Err(error) => return startup_failed(&error.to_string()),
    };
    let code = runtime.block_on(serve(*settings)).unwrap_or_else(|error| startup_failed(&error));
    // Do not wait for a blocked file write.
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
    world: watch::Receiver<Arc<Snapshot>>,
    /// Ends after the platform's last write.
    platform: JoinHandle<()>,
}

async fn serve(settings: Settings) -> Result<ExitCode, String> {
    let mut signals = Signals::new().map_err(|error| error.to_string())?;
    // Install the recorder first: metric handles created before it are no-ops.
    let recorder = metrics::install()?;
    let budget = fds::raise().map_or_else(|_| Budget::unlimited(), |(_, budget)| budget);

    let shutdown = Shutdown::new();
    let platform_stop = CancellationToken::new();
    let stop = platform_stop.clone();
    tokio::spawn(metrics::upkeep(recorder.clone(), shutdown.clone()));
    let Running { autoscaler, world, platform } = match &settings.platform {
        Platform::Files(options) => on_files::start(&settings, options, recorder, budget, &shutdown, stop)?,
        #[cfg(feature = "kube")]
        Platform::Kubernetes(options) => on_kubernetes::start(&settings, options, recorder, &shutdown, stop)?,
        #[cfg(feature = "kube")]
        Platform::Knative(options) => tokio::select! {
            running = on_knative::start(&settings, options, recorder, budget, &shutdown) => running?,
            _ = signals.next() => return Ok(ExitCode::SUCCESS),
        },
    };
    let written = critical::spawn("platform", platform);
    if let Some((address, served)) = settings.keda {
        let listener = open("KEDA", flags::KEDA, address)?;
        critical::spawn(
            "KEDA port",
            autoscaler::keda::server::serve(listener, autoscaler.clone(), world, served, shutdown.clone()),
        );
    }
    // No task has run yet: they share this thread.
    let keeping = settings.state.map(|path| {
        state::restore(&autoscaler, &path);
        critical::spawn("state file", state::keep(autoscaler.clone(), path, shutdown.clone()))
    });

    tokio::select! {
        _ = signals.next() => {}
        error = critical::ended() => {
            tracing::error!(error, "the autoscaler cannot continue");
            return Ok(ExitCode::FAILURE);
        }
    }
    tracing::info!("shutting down");
    let ended = async {
        // Flush and close recordings, or their connections would delay the drain.
        autoscaler.end_recordings();
        shutdown.drain();
        let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, shutdown.finished()).await;
        shutdown.stop();
        platform_stop.cancel();
        let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, written).await;
        if let Some(keeping) = keeping {
            let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, keeping).await;
        }
    };
    tokio::select! {
        () = ended => Ok(ExitCode::SUCCESS),
        _ = signals.next() => Ok(ExitCode::FAILURE),
    }
}

fn open(name: &str, variable: &str, address: SocketAddr) -> Result<TcpListener, String> {
    let fault = |error: std::io::Error| {
        format!("cannot listen on {address} ({name}): {error}; set {}", flags::spellings(variable))
    };
    let listener = listen::listen(address).map_err(fault)?;
    let address = listener.local_addr().map_err(fault)?;
    tracing::info!(%address, "listening for {name}");
    Ok(listener)
}
