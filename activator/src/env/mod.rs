//! Reads the activator's settings from environment variables, and reports all errors together.
//!
//! Names and formats are Knative's; our additions start with `ZEROSCALE_`.

mod domain;
pub(crate) mod ingress;
#[cfg(test)]
mod tests;

pub use crate::released::env::{Settings, read};

use crate::config::{AuthServers, Cluster, Config};
use crate::stats::websocket;
use http_proxy::config::http1::Http1;
use http_proxy::message::trust::{Ranges, Trust};
use http_proxy::net::tls;
use model::compat::Compat;
use model::duration;
use observe::config::{Metrics, Tracing};
use observe::{Component, Identity};
use policy::discovery::mesh::MeshMode;
use policy::discovery::probing;
use runtime::config::env::Env;
use runtime::telemetry::Format;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Knative's fixed values.
const HTTP: u16 = 8012;
const HTTP2: u16 = 8013;
const HTTPS: u16 = 8112;
const PROFILING: u16 = 8008;
const METRICS: u16 = 9090;
const AUTOSCALER: u16 = 8080;
const SETTLE: Duration = Duration::from_secs(45);
/// Requests still held this long after the listeners close are rejected, well within the pod's 600 s
/// termination grace period.
const DRAIN_WAIT: Duration = Duration::from_secs(120);
/// The default is one worker per core, up to this many.
const WORKERS_MAX: usize = 4;

/// The destination of stats and pokes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Autoscaler {
    /// Knative's WebSocket protocol: `HOST:PORT`, also after `ws://`.
    Websocket(websocket::Settings),
    /// Our gRPC stream, which has acknowledgements: `grpc://HOST:PORT`.
    Stream(String),
}

/// Everything that the program reads from its environment.
#[derive(Clone)]
#[non_exhaustive]
#[doc(hidden)]
pub struct ProgramSettings {
    /// It allows no auth server until the platform has made its choice.
    pub config: Config,
    /// The namespace, name and address used in telemetry.
    pub identity: Identity,
    /// Request metrics, traces and logs.
    pub observe: observe::Config,
    pub ports: Ports,
    /// Settings of the HTTPS port; `None` when there are no certificates.
    pub tls: Option<tls::Settings>,
    /// Where stats are sent.
    pub autoscaler: Autoscaler,
    /// Where its snapshots come from.
    pub platform: Platform,
    /// The obsolete `ZEROSCALE_HTTP1`, which only causes a warning.
    pub http1: Http1,
    /// Threads that serve requests.
    pub workers: usize,
    /// How long it keeps accepting requests after SIGTERM.
    pub settle: Duration,
    pub log: (Format, tracing::Level),
}

/// Where snapshots come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Platform {
    /// A YAML file (`file:PATH`).
    File(PathBuf),
}

/// Addresses of the listeners. Port 0 lets the system choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    /// The address they are all on (`ZEROSCALE_BIND`); unset: every one.
    pub bind: IpAddr,
    /// Requests (8012; `ZEROSCALE_HTTP_PORT`).
    pub http: u16,
    /// The same (8013; `ZEROSCALE_HTTP2_PORT`): only the number differs.
    pub http2: u16,
    /// The same under TLS (8112; `ZEROSCALE_HTTPS_PORT`).
    pub https: u16,
    /// `PROFILING_PORT`: returns 404, as Knative does with profiling off.
    pub profiling: u16,
    /// `METRICS_PROMETHEUS_PORT`; `None` = nowhere.
    pub metrics: Option<u16>,
}

impl Ports {
    /// Where to listen on one of them.
    pub fn address(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.bind, port)
    }
}

/// Reads all settings. Invalid values are replaced so that one pass finds every error; use the result only if
/// `env` has none. `resolver` is the content of `/etc/resolv.conf`.
#[doc(hidden)]
pub fn read_settings(env: &mut Env, resolver: &str) -> ProgramSettings {
    let compat: Compat = env.own("ZEROSCALE_COMPAT", str::parse).unwrap_or_default();
    let pod = required_name(env, "POD_NAME", compat);
    let pod_ip = required_name(env, "POD_IP", compat);
    let namespace = required_name(env, "SYSTEM_NAMESPACE", compat);
    let domain = match env.text("CLUSTER_DOMAIN") {
        text if text.is_empty() => domain::of_resolver(resolver),
        text => text,
    };
    let mut config = Config::new(pod, trust(env, compat), AuthServers::Nowhere);
    config.compat = compat;
    config.drain_wait = Some(DRAIN_WAIT);
    config.cluster =
        Some(Cluster { domain: domain.as_str().into(), address: address(&pod_ip).into(), probing: probing(env) });
    bounds(env, &mut config);
    let websocket = |autoscaler| Autoscaler::Websocket(websocket::Settings { autoscaler, compat });
    let autoscaler = env
        .own("ZEROSCALE_AUTOSCALER", |text| match text.strip_prefix("grpc://") {
            Some(rest) => authority(rest).map(Autoscaler::Stream),
            None => authority(text.strip_prefix("ws://").unwrap_or(text)).map(websocket),
        })
        .unwrap_or_else(|| websocket(format!("autoscaler.{namespace}.svc.{domain}:{AUTOSCALER}")));
    idle_connections(env);
    let platform = platform(env);
    let mut observe = observability(env, compat);
    let identity = Identity {
        namespace: namespace.into(),
        pod: config.pod_name.clone(),
        pod_ip: pod_ip.into(),
        ..Identity::default()
    };
    ProgramSettings {
        config,
        identity,
        ports: ports(env, compat, &mut observe),
        observe,
        tls: certificates(env, compat),
        autoscaler,
        platform,
        http1: Http1::read(env),
        workers: env.own("ZEROSCALE_WORKERS", workers).unwrap_or_else(cores),
        settle: env.duration("ZEROSCALE_DRAIN_SETTLE").unwrap_or(SETTLE),
        log: log(env),
    }
}

/// A required name. Like Knative, strict mode accepts an empty one.
fn required_name(env: &mut Env, name: &str, compat: Compat) -> String {
    let text = env.required(name);
    if text.is_empty() && env.raw(name).is_some() && compat == Compat::Better {
        env.fault(format!("{name}: must not be empty"));
    }
    text
}

/// Knative sets neither list, so an unset list trusts every peer: the activator's peers are then ingresses,
/// kubelets and controllers.
fn trust(env: &mut Env, compat: Compat) -> Trust {
    let mut list = |name| env.own(name, str::parse::<Ranges>).unwrap_or_else(Ranges::everybody);
    let trust = Trust { peers: list("ZEROSCALE_TRUSTED_PEERS"), proxies: list("ZEROSCALE_TRUSTED_PROXIES") };
    if compat == Compat::Strict { Trust::everybody() } else { trust }
}

fn probing(env: &mut Env) -> probing::Settings {
    let usual = probing::Settings::default();
    probing::Settings {
        mesh: env.own("ZEROSCALE_MESH", mesh).unwrap_or_default(),
        passthrough: env.flag("ZEROSCALE_POD_ADDRESSABILITY"),
        every: knative_duration(env, "PROBE_FREQUENCY").unwrap_or(usual.every),
        answer_max: knative_duration(env, "PROBE_TIMEOUT").unwrap_or(usual.answer_max),
        ..usual
    }
}

fn mesh(text: &str) -> Result<MeshMode, String> {
    match text {
        "auto" | "enabled" | "disabled" => Ok(MeshMode::from_setting(text)),
        _ => Err(format!("`{text}` is not one of `auto`, `enabled` or `disabled`")),
    }
}

/// Normalizes an IP address, so that it compares equal to the one in endpoint lists.
fn address(text: &str) -> String {
    text.parse::<IpAddr>().map_or_else(|_| text.to_owned(), |address| address.to_string())
}

fn bounds(env: &mut Env, config: &mut Config) {
    for (name, bound) in [
        ("ZEROSCALE_HELD_MAX", &mut config.held_per_revision_max),
        ("ZEROSCALE_HELD_ALL_MAX", &mut config.held_max),
        ("ZEROSCALE_HELD_BYTES_MAX", &mut config.held_bytes_per_revision_max),
        ("ZEROSCALE_HELD_BYTES_ALL_MAX", &mut config.held_bytes_max),
    ] {
        if let Some(most) = env.own_form::<usize>(name, "number") {
            *bound = most;
        }
    }
    if let Some(limit) = http_proxy::config::head_limit::read_head_limit(env) {
        config.serve.head_bytes_max = limit;
    }
    config.wakes_per_caller_max = env.own_form::<u32>("ZEROSCALE_WAKES_PER_CALLER", "number");
    config.charge_wait = env.flag("ZEROSCALE_CHARGE_WAIT");
    if let Some(limit) = env.duration("ZEROSCALE_WAIT_LIMIT") {
        config.wait_max = limit;
    }
    if let Some(limit) = env.duration("ZEROSCALE_DRAIN_WAIT") {
        config.drain_wait = Some(limit);
    }
    if let Some(limit) = env.duration("ZEROSCALE_DRAIN_TUNNEL_TIMEOUT") {
        config.tunnel_timeout = limit;
    }
}

/// Telemetry settings. `ZEROSCALE_TRACE_CONTEXT=continue` continues traces even when no spans are exported.
fn observability(env: &mut Env, compat: Compat) -> observe::Config {
    let goes_on = env.own("ZEROSCALE_TRACE_CONTEXT", |text| match text {
        "pass" => Ok(false),
        "continue" => Ok(true),
        _ => Err(format!("`{text}` is neither `pass` nor `continue`")),
    });
    let mut config = observe::Config::from_env(Component::Activator, &env.text("OBSERVABILITY_CONFIG"), env, compat);
    if goes_on == Some(true) && config.tracing == Tracing::Off {
        config.tracing = Tracing::Unrecorded;
    }
    config
}

fn ports(env: &mut Env, compat: Compat, observe: &mut observe::Config) -> Ports {
    let metrics = match &observe.metrics {
        // That variable has been read with it.
        Metrics::Prometheus(listener) => Some(listener.port),
        Metrics::Off | Metrics::Otlp { .. } => {
            let text = env.text("METRICS_PROMETHEUS_PORT");
            let port = text.parse().ok();
            if port.is_none() && !text.is_empty() {
                observe.notices.push(format!("METRICS_PROMETHEUS_PORT: `{text}` is not a port; ignoring it"));
            }
            port
        }
    };
    // Knative opens the metrics port only if a ConfigMap enables it.
    let unset = if compat == Compat::Strict { None } else { Some(METRICS) };
    let mut ports = Ports {
        bind: env.own_form("ZEROSCALE_BIND", "IP address").unwrap_or(IpAddr::V6(Ipv6Addr::UNSPECIFIED)),
        http: env.own_form("ZEROSCALE_HTTP_PORT", "port").unwrap_or(HTTP),
        http2: env.own_form("ZEROSCALE_HTTP2_PORT", "port").unwrap_or(HTTP2),
        https: env.own_form("ZEROSCALE_HTTPS_PORT", "port").unwrap_or(HTTPS),
        profiling: env.own_form("PROFILING_PORT", "port").unwrap_or(PROFILING),
        metrics: metrics.or(unset),
    };
    let named = [
        ("ZEROSCALE_HTTP_PORT", Some(ports.http)),
        ("ZEROSCALE_HTTP2_PORT", Some(ports.http2)),
        ("ZEROSCALE_HTTPS_PORT", Some(ports.https)),
        ("PROFILING_PORT", Some(ports.profiling)),
    ];
    for (place, (name, port)) in named.iter().enumerate() {
        let earlier = named[..place].iter().find(|(_, other)| port.is_some_and(|port| port > 0) && other == port);
        if let (Some((taken, _)), Some(port)) = (earlier, port) {
            env.fault(format!("{name}: {port} is taken by {taken}"));
        }
    }
    if let Some((taken, Some(port @ 1..))) = named.iter().find(|(_, port)| *port == ports.metrics) {
        observe
            .notices
            .push(format!("METRICS_PROMETHEUS_PORT: {port} is taken by {taken}; the metrics port stays closed"));
        ports.metrics = None;
        if matches!(observe.metrics, Metrics::Prometheus(_)) {
            observe.metrics = Metrics::Off;
        }
    }
    ports
}

fn certificates(env: &mut Env, compat: Compat) -> Option<tls::Settings> {
    let folder = env.text("ZEROSCALE_CERT_DIR");
    (!folder.is_empty()).then(|| tls::variables::read(env, "ACTIVATOR", Path::new(&folder), compat))
}

fn platform(env: &mut Env) -> Platform {
    const NAME: &str = "ZEROSCALE_PLATFORM";
    let read = |text: &str| match text.strip_prefix("file:") {
        Some(path) if !path.is_empty() => Ok(Platform::File(path.into())),
        _ => Err(format!("`{text}` is neither file:PATH, kubernetes nor knative")),
    };
    let missing = env.raw(NAME).is_none_or(str::is_empty);
    if missing {
        env.fault(format!("required key {NAME} missing value"));
    }
    env.own(NAME, read).unwrap_or_else(|| Platform::File(PathBuf::new()))
}

fn authority(text: &str) -> Result<String, String> {
    let port =
        text.rsplit_once(':').filter(|(host, _)| !host.is_empty()).and_then(|(_, port)| port.parse::<u16>().ok());
    port.map(|_| text.to_owned()).ok_or_else(|| format!("`{text}` is not HOST:PORT"))
}

fn workers(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(count @ 1..) => Ok(count),
        _ => Err(format!("`{text}` is not a positive integer")),
    }
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from).min(WORKERS_MAX)
}

/// A duration in one of Knative's variables, where an empty value is an error.
fn knative_duration(env: &mut Env, name: &str) -> Option<Duration> {
    match env.raw(name).map(duration::parse)? {
        Ok(span) => Some(span),
        Err(fault) => {
            env.fault(format!("{name}: {fault}"));
            None
        }
    }
}

/// Validated for compatibility with Knative, but unused.
fn idle_connections(env: &mut Env) {
    for name in ["MAX_IDLE_PROXY_CONNS", "MAX_IDLE_PROXY_CONNS_PER_HOST"] {
        let _ = env.int(name);
    }
}

fn log(env: &mut Env) -> (Format, tracing::Level) {
    let format = env.own("ZEROSCALE_LOG_FORMAT", str::parse);
    let level = env.own_form("ZEROSCALE_LOG_LEVEL", "log level");
    (format.unwrap_or(Format::Json), level.unwrap_or(tracing::Level::INFO))
}
