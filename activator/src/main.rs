//! The activator as a program: environment, listeners, signals, exit code.

#[cfg(feature = "kube")]
mod on_kubernetes;

use activator::env::{self, Autoscaler, Platform, Settings};
use activator::link::{self, Reach};
use activator::{Activator, Links, Sockets, uplink};
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Method, Response, StatusCode};
use metrics_exporter_prometheus::PrometheusHandle;
use observe::config::Metrics;
use observe::{Component, Sending, Setup};
use platform::file;
use plumbing::body::Body;
use plumbing::env::{Env, help_or_version};
use plumbing::fault::Faults;
use plumbing::fds::{self, Budget};
use plumbing::listen::listen;
use plumbing::log_writer::{self, FlushGuard};
use plumbing::serve::Port;
use plumbing::shutdown::Shutdown;
use plumbing::signals::Signals;
use plumbing::stats::{self, StatSource};
use plumbing::tls::Acceptor;
use plumbing::trust::Ranges;
use plumbing::worker::Workers;
use plumbing::{clock, critical, duration, metrics, side, telemetry};
use policy::world::{Holding, Snapshot};
use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// How long the last report may take on its way.
const LAST_REPORT: Duration = Duration::from_secs(1);
/// How long a caller of a side port may hold its end.
const SIDE_PORT_MAX: Duration = Duration::from_millis(200);

fn main() -> ExitCode {
    if let Some(text) = help_or_version(std::env::args_os().skip(1), "activator", include_str!("help.txt")) {
        let _ = write!(std::io::stdout(), "{text}");
        return ExitCode::SUCCESS;
    }
    let _flush = FlushGuard::install();
    // The clock's anchor: before anything is measured.
    let _ = clock::now();
    if std::env::args_os().nth(1).is_some_and(|argument| argument == "--keep-sockets") {
        telemetry::install(telemetry::Format::Json, tracing::Level::INFO);
        return block_on(async {
            keep_sockets().await.map_or_else(|error| not_brought_up(&error.to_string()), |()| ExitCode::SUCCESS)
        });
    }
    let (settings, token_file) = match read_settings() {
        Ok(settings) => settings,
        Err(faults) => {
            let _ = write!(std::io::stderr(), "{faults}");
            return ExitCode::FAILURE;
        }
    };
    let (format, level) = settings.log;
    telemetry::install(format, level);
    block_on(serve(settings, token_file))
}

/// The settings and, on Kubernetes alone, the file with the pod's token.
fn read_settings() -> Result<(Settings, Option<PathBuf>), Faults> {
    const PLATFORM: &str = "ZEROSCALE_PLATFORM";
    let on_kubernetes = cfg!(feature = "kube") && std::env::var_os(PLATFORM).is_some_and(|name| name == "kubernetes");
    // A new variant of the public `Platform` would break its users' matches.
    let placeholder = on_kubernetes.then(|| (PLATFORM.into(), "file:unused".into()));
    let mut env = Env::new(std::env::vars_os().chain(placeholder));
    let mut settings = env::read(&mut env, &std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default());
    let token_file = on_kubernetes.then(|| env.required("ZEROSCALE_TOKEN_FILE").into());
    if on_kubernetes {
        // Callers are the users' own clients, never an ingress that sets internal headers.
        settings.config.trust.peers = Ranges::nobody();
    }
    env.finish((settings, token_file))
}

async fn keep_sockets() -> std::io::Result<()> {
    let mut signals = Signals::new()?;
    fds::raise()?;
    tokio::select! {
        failed = activator::keeper::serve() => failed,
        _ = signals.next() => Ok(()),
    }
}

fn block_on(program: impl Future<Output = ExitCode>) -> ExitCode {
    match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => {
            let code = runtime.block_on(program);
            // A name that is being looked up would hold the end otherwise.
            runtime.shutdown_background();
            code
        }
        Err(error) => not_brought_up(&error.to_string()),
    }
}

/// Serves until a signal, drains, and is done; a second signal ends at once.
async fn serve(mut settings: Settings, token_file: Option<PathBuf>) -> ExitCode {
    tracing::info!(version = env!("CARGO_PKG_VERSION"), "starting the activator");
    // Before anybody can know that it runs, and end it.
    let mut signals = match Signals::new() {
        Ok(signals) => signals,
        Err(error) => return not_brought_up(&error.to_string()),
    };
    let (who, compat) = (settings.identity.clone(), settings.config.compat);
    let setup = Setup { component: Component::Activator, who, compat, app: None };
    let telemetry = Sending::start(settings.observe.clone(), setup);
    settings.config.observer = telemetry.observer.clone();
    let running = match start(&settings, token_file.as_deref()) {
        Ok(running) => running,
        Err(error) => return not_brought_up(&error),
    };
    tokio::select! {
        _ = signals.next() => {}
        error = critical::ended() => {
            tracing::error!(error, "the activator cannot continue");
            return ExitCode::FAILURE;
        }
    }
    tracing::info!(settle = duration::text(settings.settle), "asked to end: going on until nobody sends requests here");
    running.activator.terminate();
    // The last message has what it counted: it must be there until then.
    let counted = running.activator.clone();
    let ended = async {
        sleep(settings.settle).await;
        running.end().await;
        telemetry.end().await;
        drop(counted);
    };
    tokio::select! {
        () = ended => ExitCode::SUCCESS,
        _ = signals.next() => ExitCode::FAILURE,
    }
}

/// Everything that runs.
struct Running {
    activator: Activator,
    serving: tokio::task::JoinHandle<()>,
    linked: tokio::task::JoinHandle<()>,
    /// Stages of the end, in their order.
    requests: Shutdown,
    link: Shutdown,
    side_ports: Shutdown,
    workers: Shutdown,
}

impl Running {
    /// Listeners close and what runs finishes; then what is left goes to the
    /// autoscaler; the side ports answer until the last.
    async fn end(self) {
        tracing::info!("draining");
        self.requests.drain();
        let _ = self.serving.await;
        self.link.drain();
        let _ = timeout(LAST_REPORT, self.linked).await;
        self.side_ports.drain();
        let _ = timeout(SIDE_PORT_MAX, self.side_ports.finished()).await;
        self.side_ports.stop();
        self.workers.stop();
        tracing::info!("ended");
    }
}

/// Starts everything, or says what could not be had. Listeners open before the
/// autoscaler is reached: only the health answer waits for that.
fn start(settings: &Settings, token_file: Option<&Path>) -> Result<Running, String> {
    // First: a handle that is made before it counts nothing.
    let recorder = metrics::install()?;
    let (requests, link, side_ports, workers) = (Shutdown::new(), Shutdown::new(), Shutdown::new(), Shutdown::new());
    let budget = fds::raise().map_or_else(|_| Budget::unlimited(), |(_, budget)| budget);
    let threads =
        Workers::start(settings.workers, &workers, &budget, settings.http1).map_err(|error| error.to_string())?;
    let (holding, _) = watch::channel(Arc::new(Holding::default()));
    let (sink, source) = stats::link();
    let activator = Activator::new(settings.config.clone(), sink, holding);
    let (reach, reached) = watch::channel(Reach::NeverYet);
    activator.reaches(reached);
    let Joined { world, serving, linked } = match token_file {
        #[cfg(feature = "kube")]
        Some(token_file) => on_kubernetes::join(settings, token_file, &activator, (source, reach), &link)?,
        _ => join_files(settings, (source, reach), &link, &side_ports, &workers)?,
    };
    tokio::spawn(metrics::upkeep(recorder.clone(), workers.clone()));
    let page = page_address(settings)
        .and_then(|address| address.map(|address| open("metrics", "METRICS_PROMETHEUS_PORT", address)).transpose());
    let page = page.inspect_err(|error| tracing::error!(error, "the metrics port stays closed")).unwrap_or_default();
    if let Some(listener) = page {
        let activator = activator.clone();
        critical::spawn(
            "metrics port",
            side::serve(listener, side_ports.clone(), move |request| {
                let answer = exposition(request.method(), request.uri().path(), &recorder, &activator);
                async move { answer }
            }),
        );
    }
    let links = Links { world, workers: threads };
    let serving =
        critical::spawn("serving", activator::run(activator.clone(), Sockets { serving }, links, requests.clone()));
    Ok(Running { activator, serving, linked, requests, link, side_ports, workers })
}

/// What a platform contributes.
struct Joined {
    world: watch::Receiver<Arc<Snapshot>>,
    /// Request ports that all revisions share.
    serving: Vec<Port>,
    /// The task that sends stats.
    linked: tokio::task::JoinHandle<()>,
}

fn join_files(
    settings: &Settings,
    (source, reach): (StatSource, watch::Sender<Reach>),
    link: &Shutdown,
    side_ports: &Shutdown,
    workers: &Shutdown,
) -> Result<Joined, String> {
    let ports = &settings.ports;
    let mut serving: Vec<Port> = Vec::new();
    for (name, variable, port) in
        [("http", "ZEROSCALE_HTTP_PORT", ports.http), ("http2", "ZEROSCALE_HTTP2_PORT", ports.http2)]
    {
        serving.push(open(name, variable, ports.address(port))?.into());
    }
    if let Some(tls) = &settings.tls {
        let acceptor = Acceptor::new(tls).map_err(|error| format!("https: {error}"))?;
        serving.push(Port::with_tls(open("https", "ZEROSCALE_HTTPS_PORT", ports.address(ports.https))?, acceptor));
    }
    let profiling = open("profiling", "PROFILING_PORT", ports.address(ports.profiling))?;
    tokio::spawn(side::serve(profiling, side_ports.clone(), |_| async { side::not_found() }));
    let linked = match settings.autoscaler.clone() {
        Autoscaler::Websocket(settings) => {
            critical::spawn("stats link", link::run(settings, source, reach, link.clone()))
        }
        Autoscaler::Stream(address) => critical::spawn("stats link", stream(address, source, reach, link.clone())),
    };
    Ok(Joined { world: world(&settings.platform, workers), serving, linked })
}

/// Where the page of metrics is served.
fn page_address(settings: &Settings) -> Result<Option<SocketAddr>, String> {
    let ports = &settings.ports;
    match &settings.observe.metrics {
        Metrics::Prometheus(wanted) if wanted.tls.is_some() => {
            tracing::error!(
                "METRICS_PROMETHEUS_TLS_CERT: this build serves no TLS here; the metrics port stays closed"
            );
            Ok(None)
        }
        Metrics::Prometheus(wanted) => wanted.address(ports.bind).map(Some),
        Metrics::Off | Metrics::Otlp { .. } => Ok(ports.metrics.map(|port| ports.address(port))),
    }
}

/// Stats by the stream that our autoscaler gives receipts for.
async fn stream(autoscaler: String, source: StatSource, reach: watch::Sender<Reach>, link: Shutdown) {
    let (tell, mut connected) = watch::channel(false);
    let mut sending = pin!(uplink::run(autoscaler, source, tell, async move { link.draining().await }));
    loop {
        tokio::select! {
            () = &mut sending => return,
            Ok(()) = connected.changed() => {
                let up = *connected.borrow_and_update();
                reach.send_replace(if up { Reach::Up } else { Reach::Lost });
            }
        }
    }
}

/// Where snapshots come from; followed until `stop` stops.
fn world(platform: &Platform, stop: &Shutdown) -> watch::Receiver<Arc<Snapshot>> {
    match platform {
        Platform::File(path) => {
            let (over, stop) = (CancellationToken::new(), stop.clone());
            let ended = over.clone();
            tokio::spawn(async move {
                stop.stopping().await;
                ended.cancel();
            });
            let snapshots = file::snapshots(file::Source { path: path.clone(), now: clock::now }, over);
            critical::spawn("snapshot file", snapshots.ended);
            snapshots.world
        }
    }
}

fn exposition(method: &Method, path: &str, recorder: &PrometheusHandle, activator: &Activator) -> Response<Body> {
    let status = match path {
        "/metrics" if method == Method::GET => None,
        "/metrics" => Some(StatusCode::METHOD_NOT_ALLOWED),
        "/readyz" if !activator.is_synced() => Some(StatusCode::SERVICE_UNAVAILABLE),
        "/readyz" | "/livez" => Some(StatusCode::OK),
        _ => return side::not_found(),
    };
    if let Some(status) = status {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = status;
        return response;
    }
    let text = recorder.render() + &log_writer::exposition() + &activator.exposition();
    let mut response = Response::new(Body::full(Bytes::from(text)));
    let plain = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, plain);
    response
}

fn open(name: &str, variable: &str, address: SocketAddr) -> Result<TcpListener, String> {
    let fault = |error: std::io::Error| format!("{name}: cannot listen on {address}: {error}; set {variable}");
    let listener = listen(address).map_err(fault)?;
    let address = listener.local_addr().map_err(fault)?;
    tracing::info!(name, %address, "listening");
    Ok(listener)
}

fn not_brought_up(error: &str) -> ExitCode {
    tracing::error!(error, "the activator cannot be brought up");
    ExitCode::FAILURE
}
