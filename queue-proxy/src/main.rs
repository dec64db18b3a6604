//! The `queue-proxy` program: settings, listeners, signals and exit code.
//!
//! It runs one worker on the main thread, leaving the other cores to the app.

mod flags;
mod startup;

use http_proxy::admission::memory;
use http_proxy::net::tls::Acceptor;
use http_proxy::server::worker::Worker;
use model::duration;
use queue_proxy::env::{Ports, Settings};
use queue_proxy::process_log::ProcessLog;
use queue_proxy::{Links, Sockets};
use request_telemetry::config::Metrics;
use request_telemetry::{Component, Sending, Setup};
use runtime::alarm::Alarm;
use runtime::cgroup;
use runtime::config::env::help_or_version;
use runtime::net::fds::{self, Budget};
use runtime::net::listen::{listen, warn_if_public};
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

const HELP: &str = include_str!("help.txt");

fn main() -> ExitCode {
    if let Some(text) = help_or_version(std::env::args_os().skip(1), "queue-proxy", HELP) {
        let _ = write!(std::io::stdout(), "{text}");
        return ExitCode::SUCCESS;
    }
    let _flush = FlushGuard::install();
    // The first reading initializes the clock, which must happen before anything is timed.
    let _ = clock::now();
    let startup = match startup::read() {
        Ok(startup) => startup,
        Err(errors) => {
            let _ = writeln!(std::io::stderr(), "{}", errors.join("\n"));
            return ExitCode::FAILURE;
        }
    };
    let settings = &startup.settings;
    let (log, config_error) = ProcessLog::new(&settings.log.config, &settings.log.level, &settings.identity, COMMIT);
    log.install();
    if let Some(error) = config_error {
        log.warn_of_fallback(&error, &settings.identity, COMMIT);
    }
    match runtime::executor::for_main() {
        Ok(runtime) => {
            let code = runtime.block_on(serve(startup));
            // Dropping the runtime would wait for any file read that is blocked.
            runtime.shutdown_background();
            code
        }
        Err(error) => startup_failed(&error.to_string()),
    }
}

/// Serves until a signal arrives, then drains. A second signal exits immediately.
async fn serve(Startup { settings, warnings }: Startup) -> ExitCode {
    tracing::info!("Starting queue-proxy");
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    let signals = Signals::new();
    let sockets = bind(&settings);
    let mut signals = match signals {
        Ok(signals) => signals,
        Err(error) => return startup_failed(&error.to_string()),
    };
    let sockets = match sockets {
        Ok(sockets) => sockets,
        Err(error) => return startup_failed(&error),
    };
    let app = settings.config.app;
    if settings.config.standalone {
        tracing::info!("Forwarding requests on {} to the app at {app}", settings.ports.bind);
        warn_of_public_ports(&sockets);
    }
    let setup = Setup {
        component: Component::Sidecar,
        who: settings.identity,
        compat: settings.config.compat,
        app: Some((app.ip().to_string(), app.port())),
    };
    let telemetry = Sending::start(settings.observe, setup);
    let fd_budget = match fds::raise() {
        Ok((_limit, budget)) => budget,
        Err(_) => Budget::unlimited(),
    };
    // The rest is for the program, the kernel's sockets and what the allocator keeps.
    memory::set_limit(cgroup::memory_limit().unwrap_or_else(|| cgroup::machine_bytes() / 4) / 16 * 11);
    let shutdown = Shutdown::new();
    let worker = Worker::with_alarm(&shutdown, fd_budget, Alarm::new());
    let links = Links { stats: None, observer: telemetry.observer.clone(), worker };
    let quiet_period = settings.config.drain.quiet;
    let mut running = std::pin::pin!(queue_proxy::run(settings.config, sockets, links, shutdown.clone()));
    tokio::select! {
        () = &mut running => return startup_failed("the sidecar stopped unexpectedly"),
        error = critical::ended() => return startup_failed(&error),
        _ = signals.next() => {}
    }
    tracing::info!("Received TERM signal, attempting to gracefully shutdown servers.");
    tracing::info!("Sleeping {} to allow K8s propagation of non-ready state", duration::text(quiet_period));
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

fn warn_of_public_ports(sockets: &Sockets) {
    for (listener, risk) in [
        (&sockets.admin, "reach the drain hook"),
        (&sockets.autometric, "read the pod's load"),
        (&sockets.user_metrics, "read the metrics"),
    ] {
        if let Some(Ok(address)) = listener.as_ref().map(TcpListener::local_addr) {
            warn_if_public(address, risk);
        }
    }
}

fn startup_failed(error: &str) -> ExitCode {
    tracing::error!(error, "Failed to bring up queue-proxy, shutting down.");
    ExitCode::FAILURE
}

/// Binds all listeners. The main port is bound last, so all ports are open once it accepts connections.
fn bind(settings: &Settings) -> Result<Sockets, String> {
    let is_standalone = settings.config.standalone;
    let ports = &settings.ports;
    // No kubelet or autoscaler calls a standalone sidecar, so the admin and stats ports default to 0 there, and
    // open only if the user has chosen a number.
    let mut admin = None;
    if !is_standalone || ports.admin != 0 {
        admin = Some(open("admin", "ZEROSCALE_ADMIN_PORT", ports.address(ports.admin))?);
    }
    let mut autometric = None;
    if !is_standalone || ports.autometric != 0 {
        autometric = Some(open("metrics", "ZEROSCALE_METRICS_PORT", ports.address(ports.autometric))?);
    }
    let mut lease = None;
    if let Some(port) = ports.lease {
        lease = Some(open("lease", "ZEROSCALE_LEASE_PORT", SocketAddr::new(ports.lease_ip(), port))?);
    }
    let user_metrics = open_user_metrics(ports, &settings.observe.metrics);
    let mut serving_tls = None;
    if let Some(tls) = &settings.tls {
        let acceptor = Acceptor::new(tls).map_err(|error| format!("main-tls server failed to serve: {error}"))?;
        let listener = open("main-tls", "QUEUE_SERVING_TLS_PORT", ports.address(ports.serving_tls))?;
        serving_tls = Some((listener, acceptor));
    }
    let serving = open("main", "--listen or QUEUE_SERVING_PORT", ports.address(ports.serving))?;
    Ok(Sockets { serving, serving_tls, admin, user_metrics, autometric, lease })
}

/// Binds the user metrics port. As in Knative, a failure does not stop the sidecar.
fn open_user_metrics(ports: &Ports, metrics: &Metrics) -> Option<TcpListener> {
    let Metrics::Prometheus(prometheus) = metrics else { return None };
    if prometheus.tls.is_some() {
        tracing::error!(
            "METRICS_PROMETHEUS_TLS_CERT: metrics over TLS are not supported; the user metrics port stays closed"
        );
        return None;
    }
    let address = prometheus.address(ports.bind);
    match address.and_then(|address| open("user-metrics", "--metrics-listen or METRICS_PROMETHEUS_PORT", address)) {
        Ok(listener) => Some(listener),
        Err(error) => {
            tracing::error!(error, "the user metrics port stays closed");
            None
        }
    }
}

/// Binds the listener of the server called `name`. If that fails, logs a hint to change `setting`.
fn open(name: &str, setting: &str, address: SocketAddr) -> Result<TcpListener, String> {
    let listener = match listen(address) {
        Ok(listener) => listener,
        Err(error) => {
            // The error keeps Knative's wording, so the hint gets a line of its own.
            tracing::error!("cannot listen on {address}; set {setting}");
            return Err(bind_error(name, address, &error));
        }
    };
    let port = listener.local_addr().map_err(|error| bind_error(name, address, &error))?.port();
    tracing::info!("Starting http server {name}:{port}");
    Ok(listener)
}

fn bind_error(name: &str, address: SocketAddr, error: &std::io::Error) -> String {
    format!("{name} server failed to serve: listen tcp :{}: bind: {error}", address.port())
}
