//! The activator as a program: environment, listeners, signals, exit code.

mod metrics_port;
#[cfg(feature = "kube")]
mod on_knative;
#[cfg(feature = "kube")]
mod on_kubernetes;

use activator::config::{AuthServers, Routes};
use activator::env::{self, Autoscaler, Platform, Ports, ProgramSettings};
use activator::serve::Links;
use activator::stats::grpc;
use activator::stats::websocket::{self, Reach};
use activator::{Activator, IngressSettings, Sockets};
use futures::future::BoxFuture;
use http_proxy::message::trust::Ranges;
use http_proxy::net::tls::Acceptor;
use http_proxy::server::client_timeouts::ClientTimeouts;
use http_proxy::server::serve::Port;
use http_proxy::server::side;
use http_proxy::server::worker::Workers;
use model::duration;
use model::service::Snapshot;
use model::world::Holding;
use observe::config::Metrics;
use observe::{Component, Sending, Setup};
use runtime::config::env::{Env, help_or_version};
use runtime::config::errors::ConfigErrors;
use runtime::net::fds::{self, Budget};
use runtime::net::listen::listen;
use runtime::shutdown::Shutdown;
use runtime::signals::Signals;
use runtime::telemetry::log_writer::FlushGuard;
use runtime::telemetry::stats::{self, StatSource};
use runtime::telemetry::{self, metrics};
use runtime::{cgroup, clock, critical};
use std::io::Write;
use std::net::SocketAddr;
use std::pin::pin;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// How long the last report may delay the exit.
const LAST_REPORT: Duration = Duration::from_secs(1);
/// How long a client of a side port may delay it.
const SIDE_PORT_MAX: Duration = Duration::from_millis(200);
/// How long connections wait in the backlog for the first snapshot, without which they would get 404.
const FIRST_SNAPSHOT_WAIT: Duration = Duration::from_secs(1);
/// The least time that the nodes get to follow the rewritten EndpointSlices.
const PROXY_DELAY: Duration = Duration::from_secs(5);

/// A standalone activator serves only its own machine, and leaves the default ports to the autoscaler and a sidecar
/// there. No Service routes to it, so a drain need not wait for the traffic to move.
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
    // Anchors the clock before anything is measured.
    let _ = clock::now();
    if std::env::args_os().nth(1).is_some_and(|argument| argument == "--keep-sockets") {
        telemetry::install(telemetry::Format::Json, tracing::Level::INFO);
        return block_on(async {
            keep_sockets().await.map_or_else(|error| failed_to_start(&error.to_string()), |()| ExitCode::SUCCESS)
        });
    }
    let (settings, memory_limit, mode) = match read_settings() {
        Ok(settings) => settings,
        Err(errors) => {
            let _ = write!(std::io::stderr(), "{errors}");
            return ExitCode::FAILURE;
        }
    };
    let (format, level) = settings.log;
    telemetry::install(format, level);
    block_on(serve(settings, memory_limit, mode))
}

/// The platform, with the settings that only it has.
enum Mode {
    Files,
    #[cfg(feature = "kube")]
    Kubernetes(on_kubernetes::Options),
    #[cfg(feature = "kube")]
    Knative(on_knative::Options),
}

/// Returns the settings, the memory limit in bytes, and the platform.
fn read_settings() -> Result<(ProgramSettings, usize, Mode), ConfigErrors> {
    const PLATFORM: &str = "ZEROSCALE_PLATFORM";
    let on_kubernetes = cfg!(feature = "kube") && std::env::var_os(PLATFORM).is_some_and(|name| name == "kubernetes");
    #[cfg(feature = "kube")]
    let on_knative = kube_watch::knative::detected();
    #[cfg(not(feature = "kube"))]
    let on_knative = false;
    // A new variant of the public `Platform` would break its users' matches.
    let placeholder = (on_kubernetes || on_knative).then(|| (PLATFORM.into(), "file:unused".into()));
    let mut env = Env::new(std::env::vars_os().chain(placeholder));
    if !on_kubernetes && !on_knative && env.is_standalone("POD_IP") {
        env.set_defaults(&STANDALONE_DEFAULTS);
    }
    let mut settings = env::read_settings(&mut env, &std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default());
    let mode = match (on_kubernetes, on_knative) {
        #[cfg(feature = "kube")]
        (true, _) => Mode::Kubernetes(on_kubernetes::Options::read(&mut env)),
        #[cfg(feature = "kube")]
        (_, true) => Mode::Knative(on_knative::Options::read(&mut env, settings.config.compat)),
        _ => Mode::Files,
    };
    if on_kubernetes {
        // Callers are the users' own clients, never an ingress that sets internal headers.
        settings.config.trust.peers = Ranges::nobody();
    }
    let memory_limit = env.own("ZEROSCALE_MEMORY_MIB_MAX", activator::memory_limit::parse);
    let of_cgroup = || activator::memory_limit::default(&settings.config, cgroup::memory_limit());
    let memory_limit = memory_limit.unwrap_or_else(of_cgroup);
    settings.config.ingress = IngressSettings::read(&mut env);
    settings.config.client_timeouts = ClientTimeouts::read(&mut env);
    env.finish((settings, memory_limit, mode))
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

/// Serves until a signal, drains, and is done; a second signal ends at once.
async fn serve(mut settings: ProgramSettings, memory_limit: usize, mode: Mode) -> ExitCode {
    tracing::info!(version = env!("CARGO_PKG_VERSION"), "starting the activator");
    settings.http1.warn_if_deprecated();
    // Installed before a port opens, so that an early signal drains too.
    let mut signals = match Signals::new() {
        Ok(signals) => signals,
        Err(error) => return failed_to_start(&error.to_string()),
    };
    let running = tokio::select! {
        biased;
        running = start(&mut settings, memory_limit, mode) => running,
        // No request has been accepted yet.
        _ = signals.next() => return ExitCode::SUCCESS,
    };
    let (mut running, telemetry) = match running {
        Ok(running) => running,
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
    // The last export reads its counters, so it must live until then.
    let counted = running.activator.clone();
    let ended = async {
        let was_listed = match running.member.take() {
            Some(member) => member.unlisted.await,
            None => false,
        };
        sleep(if was_listed { settings.settle.max(PROXY_DELAY) } else { settings.settle }).await;
        running.end().await;
        telemetry.end().await;
        drop(counted);
    };
    tokio::select! {
        () = ended => ExitCode::SUCCESS,
        _ = signals.next() => ExitCode::FAILURE,
    }
}

struct Running {
    activator: Activator,
    serving: tokio::task::JoinHandle<()>,
    linked: tokio::task::JoinHandle<()>,
    member: Option<Member>,
    /// The stages of the shutdown, in order.
    requests: Shutdown,
    link: Shutdown,
    side_ports: Shutdown,
    workers: Shutdown,
}

impl Running {
    /// Requests finish, then the last stats are sent. The side ports close last.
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

/// Starts everything. Listeners open before the autoscaler is connected; only the health probe waits for
/// that.
async fn start(settings: &mut ProgramSettings, memory_limit: usize, mode: Mode) -> Result<(Running, Sending), String> {
    // First, because a metric handle created earlier would record nothing.
    let recorder = metrics::install()?;
    // Knative's config maps hold settings that everything below is built with.
    #[cfg(feature = "kube")]
    let knative = match &mode {
        Mode::Knative(options) => Some(on_knative::connect(options.clone(), settings).await?),
        _ => None,
    };
    let who = settings.identity.clone();
    let compat = settings.config.compat;
    let setup = Setup { component: Component::Activator, who, compat, app: None };
    let telemetry = Sending::start(settings.observe.clone(), setup);
    settings.config.observer = telemetry.observer.clone();
    let requests = Shutdown::new();
    let link = Shutdown::new();
    let side_ports = Shutdown::new();
    let workers = Shutdown::new();
    let budget = fds::raise().map_or_else(|_| Budget::unlimited(), |(_, budget)| budget);
    let threads = Workers::spawn(settings.workers, &workers, &budget).map_err(|error| error.to_string())?;
    let (holding, _) = watch::channel(Arc::new(Holding::default()));
    let (sink, source) = stats::link();
    http_proxy::admission::memory::set_limit(memory_limit);
    let (reach, reached) = watch::channel(Reach::NeverYet);
    let stats = (source, reach);
    #[cfg(feature = "kube")]
    let joined = match (knative, mode) {
        (Some(connected), _) => on_knative::join(settings, connected, stats, &link, &side_ports).await,
        (None, Mode::Kubernetes(options)) => on_kubernetes::join(settings, options, stats, &link),
        (None, _) => join_files(settings, stats, &link, &side_ports, &workers),
    };
    #[cfg(not(feature = "kube"))]
    let joined = match mode {
        Mode::Files => join_files(settings, stats, &link, &side_ports, &workers),
    };
    let Joined { world, serving, linked, member, on_created } = joined?;
    let activator = Activator::with_config(settings.config.clone(), sink, holding);
    activator.reaches(reached);
    if let Some(on_created) = on_created {
        on_created(activator.clone());
    }
    tokio::spawn(metrics::upkeep(recorder.clone(), workers.clone()));
    let page = page_address(settings)
        .and_then(|address| address.map(|address| open("metrics", "METRICS_PROMETHEUS_PORT", address)).transpose());
    let page = page.inspect_err(|error| tracing::error!(error, "the metrics port stays closed")).unwrap_or_default();
    if let Some(listener) = page {
        let activator = activator.clone();
        let contact = member.as_ref().map(|member| member.contact.clone());
        critical::spawn(
            "metrics port",
            side::serve(listener, side_ports.clone(), move |request| {
                let contact = contact.as_ref().map(|contact| *contact.borrow());
                let response = metrics_port::respond(&request, &recorder, &activator, contact);
                async move { response }
            }),
        );
    }
    let mut snapshots = world.clone();
    let links = Links { world, workers: threads };
    let run = activator::serve::run(activator.clone(), Sockets { serving }, links, requests.clone());
    let serving = critical::spawn("serving", async move {
        let _ = timeout(FIRST_SNAPSHOT_WAIT, snapshots.wait_for(|snapshot| snapshot.version > 0)).await;
        run.await;
    });
    Ok((Running { activator, serving, linked, member, requests, link, side_ports, workers }, telemetry))
}

/// What a platform contributes, besides completing the activator's settings.
struct Joined {
    world: watch::Receiver<Arc<Snapshot>>,
    /// Request ports that all revisions share.
    serving: Vec<Port>,
    /// The task that sends stats.
    linked: tokio::task::JoinHandle<()>,
    member: Option<Member>,
    /// Starts the platform's tasks that need the activator.
    on_created: Option<Box<dyn FnOnce(Activator)>>,
}

/// An activator that the leading autoscaler lists in EndpointSlices.
struct Member {
    /// Whether the API server responds.
    contact: watch::Receiver<bool>,
    /// After TERM, resolves once it is listed nowhere; to false if it never was.
    unlisted: BoxFuture<'static, bool>,
}

fn join_files(
    settings: &mut ProgramSettings,
    stats: (StatSource, watch::Sender<Reach>),
    link: &Shutdown,
    side_ports: &Shutdown,
    workers: &Shutdown,
) -> Result<Joined, String> {
    let ports = &settings.ports;
    let mut serving = clear_text_ports(ports)?;
    if let Some(tls) = &settings.tls {
        let acceptor = Acceptor::new(tls).map_err(|error| format!("https: {error}"))?;
        serving.push(Port::with_tls(open("https", "ZEROSCALE_HTTPS_PORT", ports.address(ports.https))?, acceptor));
    }
    let profiling = open("profiling", "PROFILING_PORT", ports.address(ports.profiling))?;
    tokio::spawn(side::serve(profiling, side_ports.clone(), |_| async { side::not_found() }));
    let linked = report(settings, stats, link);
    let Platform::File(path) = &settings.platform;
    let stop = workers.clone();
    let (snapshots, routes) =
        snapshot_file::follow::follow(snapshot_file::Source { path: path.clone(), now: clock::now }, async move {
            stop.stopping().await
        });
    critical::spawn("snapshot file", snapshots.ended);
    settings.config.routes = Some(Routes::new(routes, ports.bind));
    settings.config.auth_servers = AuthServers::Anywhere;
    Ok(Joined { world: snapshots.world, serving, linked, member: None, on_created: None })
}

fn clear_text_ports(ports: &Ports) -> Result<Vec<Port>, String> {
    let both = [("http", "ZEROSCALE_HTTP_PORT", ports.http), ("http2", "ZEROSCALE_HTTP2_PORT", ports.http2)];
    both.into_iter().map(|(name, variable, port)| Ok(open(name, variable, ports.address(port))?.into())).collect()
}

/// Starts the task that sends stats to the one configured autoscaler address.
fn report(
    settings: &ProgramSettings,
    (source, reach): (StatSource, watch::Sender<Reach>),
    link: &Shutdown,
) -> tokio::task::JoinHandle<()> {
    match settings.autoscaler.clone() {
        Autoscaler::Websocket(settings) => {
            critical::spawn("stats link", websocket::run(settings, source, reach, link.clone()))
        }
        Autoscaler::Stream(address) => critical::spawn("stats link", stream(address, source, reach, link.clone())),
    }
}

/// Where the page of metrics is served.
fn page_address(settings: &ProgramSettings) -> Result<Option<SocketAddr>, String> {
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

/// Sends stats over our gRPC stream.
async fn stream(autoscaler: String, source: StatSource, reach: watch::Sender<Reach>, link: Shutdown) {
    let (sender, mut connected) = watch::channel(false);
    let mut sending = pin!(grpc::run(autoscaler, source, sender, async move { link.draining().await }));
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

fn open(name: &str, variable: &str, address: SocketAddr) -> Result<TcpListener, String> {
    let failed = |error: std::io::Error| format!("{name}: cannot listen on {address}: {error}; set {variable}");
    let listener = listen(address).map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    tracing::info!(name, %address, "listening");
    Ok(listener)
}

fn failed_to_start(error: &str) -> ExitCode {
    tracing::error!(error, "the activator cannot start");
    ExitCode::FAILURE
}
