//! The `queue-proxy` program: settings, listeners, signals and exit code.
//!
//! It runs one worker on the main thread, leaving the other cores to the app.

mod flags;
mod startup;

use http_proxy::net::tls::Acceptor;
use http_proxy::server::worker::Worker;
use model::duration;
use observe::config::Metrics;
use observe::{Component, Sending, Setup};
use queue_proxy::env::{Ports, Settings};
use queue_proxy::process_log::ProcessLog;
use queue_proxy::{Links, Sockets};
use runtime::config::env::help_or_version;
use runtime::net::fds::{self, Budget};
use runtime::net::listen::listen;
use runtime::shutdown::Shutdown;
use runtime::signals::Signals;
use runtime::telemetry::log_writer::FlushGuard;
use runtime::{clock, critical};
use startup::Startup;
use std::io::Write;
use std::net::SocketAddr;
use std::process::ExitCode;
use tokio::net::TcpListener;

/// The `commit` field of log lines.
const COMMIT: &str = env!("CARGO_PKG_VERSION");

fn main() -> ExitCode {
    if let Some(text) = help_or_version(std::env::args_os().skip(1), "queue-proxy", include_str!("help.txt")) {
        let _ = write!(std::io::stdout(), "{text}");
        return ExitCode::SUCCESS;
    }
    let _flush = FlushGuard::install();
    // Initialize the clock before anything is timed.
    let _ = clock::now();
    let startup = match startup::read() {
        Ok(startup) => startup,
        Err(errors) => {
            let _ = writeln!(std::io::stderr(), "{}", errors.join("\n"));
            return ExitCode::FAILURE;
        }
    };
    let settings = &startup.settings;
    let (log, fault) = ProcessLog::new(&settings.log.config, &settings.log.level, &settings.identity, COMMIT);
    log.install();
    if let Some(fault) = fault {
        log.warn_of_fallback(&fault, &settings.identity, COMMIT);
    }
    match runtime::executor::for_main() {
        Ok(runtime) => {
            let code = runtime.block_on(serve(startup));
            // Do not wait for a blocked DNS lookup.
            runtime.shutdown_background();
            code
        }
        Err(error) => startup_failed(&error.to_string()),
    }
}

/// Serves until a signal arrives, then drains. A second signal exits immediately.
async fn serve(Startup { settings, options, is_standalone }: Startup) -> ExitCode {
    tracing::info!("Starting queue-proxy");
    let (mut signals, sockets) = match (Signals::new(), bind(&settings, is_standalone)) {
        (Ok(signals), Ok(sockets)) => (signals, sockets),
        (Err(error), _) => return startup_failed(&error.to_string()),
        (_, Err(error)) => return startup_failed(&error),
    };
    let app = settings.config.app;
    if is_standalone {
        tracing::info!("Forwarding requests on {} to the app at {app}", settings.ports.bind);
    }
    let setup = Setup {
        component: Component::Sidecar,
        who: settings.identity,
        compat: settings.config.compat,
        app: Some((app.ip().to_string(), app.port())),
    };
    let telemetry = Sending::start(settings.observe, setup);
    let budget = fds::raise().map_or_else(|_| Budget::unlimited(), |(_, budget)| budget);
    let shutdown = Shutdown::new();
    settings.http1.warn_if_deprecated();
    let worker = Worker::here(&shutdown, budget);
    let links = Links { stats: None, observer: telemetry.observer.clone(), worker };
    let quiet = settings.config.drain.quiet;
    let mut running = std::pin::pin!(queue_proxy::run_with(settings.config, options, sockets, links, shutdown.clone()));
    tokio::select! {
        () = &mut running => return startup_failed("the sidecar stopped unexpectedly"),
        error = critical::ended() => return startup_failed(&error),
        _ = signals.next() => {}
    }
    tracing::info!("Received TERM signal, attempting to gracefully shutdown servers.");
    tracing::info!("Sleeping {} to allow K8s propagation of non-ready state", duration::text(quiet));
    shutdown.drain();
    let ended = async {
        running.await;
        tracing::info!("Shutdown complete, exiting...");
        telemetry.end().await;
    };
    tokio::select! {
        () = ended => ExitCode::SUCCESS,
        _ = signals.next() => ExitCode::FAILURE,
    }
}

/// Binds the user metrics port. As in Knative, a failure does not stop the sidecar.
fn user_metrics(ports: &Ports, metrics: &Metrics) -> Option<TcpListener> {
    let Metrics::Prometheus(wanted) = metrics else { return None };
    if wanted.tls.is_some() {
        tracing::error!(
            "METRICS_PROMETHEUS_TLS_CERT: metrics over TLS are not supported; the user metrics port stays closed"
        );
        return None;
    }
    let listener =
        wanted.address(ports.bind).and_then(|address| open("user-metrics", "METRICS_PROMETHEUS_PORT", address));
    listener.inspect_err(|error| tracing::error!(error, "the user metrics port stays closed")).ok()
}

fn startup_failed(error: &str) -> ExitCode {
    tracing::error!(error, "Failed to bring up queue-proxy, shutting down.");
    ExitCode::FAILURE
}

/// Binds all listeners. The main port is last, so once it is open, all are.
fn bind(settings: &Settings, is_standalone: bool) -> Result<Sockets, String> {
    let ports = &settings.ports;
    // No kubelet or autoscaler calls a standalone sidecar, unless its owner has chosen a port for them.
    let open_side_port = |name, variable, port| match port {
        0 if is_standalone => Ok(None),
        _ => open(name, variable, ports.address(port)).map(Some),
    };
    let admin = open_side_port("admin", "ZEROSCALE_ADMIN_PORT", ports.admin)?;
    let autometric = open_side_port("metrics", "ZEROSCALE_METRICS_PORT", ports.autometric)?;
    let lease = |port| open("lease", "ZEROSCALE_LEASE_PORT", SocketAddr::new(ports.lease_ip(), port));
    let lease = ports.lease.map(lease).transpose()?;
    let user_metrics = user_metrics(ports, &settings.observe.metrics);
    let serving_tls = |tls| {
        let acceptor = Acceptor::new(tls).map_err(|error| format!("main-tls server failed to serve: {error}"))?;
        Ok::<_, String>((open("main-tls", "QUEUE_SERVING_TLS_PORT", ports.address(ports.serving_tls))?, acceptor))
    };
    let serving_tls = settings.tls.as_ref().map(serving_tls).transpose()?;
    let mut sockets = Sockets::serving(open("main", "--listen or QUEUE_SERVING_PORT", ports.address(ports.serving))?);
    sockets.admin = admin;
    sockets.autometric = autometric;
    sockets.lease = lease;
    sockets.user_metrics = user_metrics;
    sockets.serving_tls = serving_tls;
    Ok(sockets)
}

fn open(name: &str, variable: &str, address: SocketAddr) -> Result<TcpListener, String> {
    let fault =
        |error: std::io::Error| format!("{name} server failed to serve: listen tcp :{}: bind: {error}", address.port());
    // The error keeps Knative's wording, so the hint gets a line of its own.
    let hint = |_: &_| tracing::error!("cannot listen on {address}; set {variable}");
    let listener = listen(address).inspect_err(hint).map_err(fault)?;
    let port = listener.local_addr().map_err(fault)?.port();
    tracing::info!("Starting http server {name}:{port}");
    Ok(listener)
}
