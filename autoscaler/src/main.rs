//! The autoscaler as a program of its own: settings, ports, signals, exit
//! code.
//!
//! | job | module |
//! | --- | --- |
//! | environment and flags | [`settings`] |
//! | how stats come, beside our own stream | [`transports`] |
//! | the wiring of each platform | [`on_files`], `on_kubernetes` |
//! | health, status, metrics | [`admin`] |

mod admin;
mod on_files;
#[cfg(feature = "kube")]
mod on_kubernetes;
mod settings;
mod transports;

use autoscaler::{Autoscaler, state};
use plumbing::fds::Budget;
use plumbing::log_writer::FlushGuard;
use plumbing::shutdown::Shutdown;
use plumbing::signals::Signals;
use plumbing::{clock, critical, fds, listen, metrics, telemetry};
use settings::{Asked, Platform, Settings};
use std::io::Write;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// How long connections and the last orders may take at the end.
const END_MAX: Duration = Duration::from_secs(5);

fn main() -> ExitCode {
    let _flush = FlushGuard::install();
    // The clock's anchor: before anything is measured.
    let _ = clock::now();
    let settings = match settings::read(std::env::args_os().skip(1), std::env::vars_os()) {
        Ok(Asked::Run(settings)) => settings,
        Ok(Asked::Help(text)) => {
            let _ = write!(std::io::stdout(), "{text}");
            return ExitCode::SUCCESS;
        }
        Err(faults) => {
            let _ = write!(std::io::stderr(), "{faults}");
            return ExitCode::FAILURE;
        }
    };
    telemetry::install(settings.log.0, settings.log.1);
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return not_brought_up(&error.to_string()),
    };
    let code = runtime.block_on(serve(*settings)).unwrap_or_else(|error| not_brought_up(&error));
    // A disc that hangs would hold the end otherwise.
    runtime.shutdown_background();
    code
}

fn not_brought_up(error: &str) -> ExitCode {
    tracing::error!(error, "the autoscaler cannot be brought up");
    ExitCode::FAILURE
}

/// An autoscaler that is wired to its platform.
struct Running {
    autoscaler: Autoscaler,
    /// Ends after the platform's last write.
    platform: JoinHandle<()>,
}

async fn serve(settings: Settings) -> Result<ExitCode, String> {
    let mut signals = Signals::new().map_err(|error| error.to_string())?;
    // First: a handle that is made before it counts nothing.
    let recorder = metrics::install()?;
    let budget = fds::raise().map_or_else(|_| Budget::unlimited(), |(_, budget)| budget);

    let shutdown = Shutdown::new();
    let platform_stop = CancellationToken::new();
    let stop = platform_stop.clone();
    tokio::spawn(metrics::upkeep(recorder.clone(), shutdown.clone()));
    let Running { autoscaler, platform } = match &settings.platform {
        Platform::Files(options) => on_files::start(&settings, options, recorder, budget, &shutdown, stop)?,
        #[cfg(feature = "kube")]
        Platform::Kubernetes(options) => on_kubernetes::start(&settings, options, recorder, &shutdown, stop)?,
    };
    let written = critical::spawn("platform", platform);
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
    tracing::info!("ending");
    let ended = async {
        // Whoever records gets what there is, and the end.
        autoscaler.end_recordings();
        shutdown.drain();
        let _ = tokio::time::timeout(END_MAX, shutdown.finished()).await;
        shutdown.stop();
        platform_stop.cancel();
        let _ = tokio::time::timeout(END_MAX, written).await;
        if let Some(keeping) = keeping {
            let _ = tokio::time::timeout(END_MAX, keeping).await;
        }
    };
    tokio::select! {
        () = ended => Ok(ExitCode::SUCCESS),
        _ = signals.next() => Ok(ExitCode::FAILURE),
    }
}

fn open(name: &str, variable: &str, address: SocketAddr) -> Result<TcpListener, String> {
    let fault = |error: std::io::Error| {
        format!("cannot listen on {address} ({name}): {error}; set {}", settings::spellings(variable))
    };
    let listener = listen::listen(address).map_err(fault)?;
    let address = listener.local_addr().map_err(fault)?;
    tracing::info!(%address, "listening for {name}");
    Ok(listener)
}
