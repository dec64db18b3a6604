//! Reads the activator's settings from environment variables, and reports all errors together.
//!
//! Names and formats are Knative's; our additions start with `ZEROSCALE_`. `Env::own` and `Env::own_form` parse an
//! optional variable. They return `None` if it is unset, empty or invalid, and record an invalid value in the `Env`.

mod domain;
pub(crate) mod ingress;
#[cfg(test)]
mod tests;

use crate::config::{AuthServers, Cluster, Config};
use crate::stats::websocket;
use http_proxy::message::trust::Trust;
use http_proxy::net::tls;
use http_proxy::server::client_timeouts::ClientTimeouts;
use model::compat::Compat;
use model::duration;
use policy::discovery::mesh::MeshMode;
use policy::discovery::probing;
use request_telemetry::config::{Metrics, Rules, Tracing};
use request_telemetry::{Component, Identity};
use runtime::config::env::Env;
use runtime::config::flags::{AUTOSCALER, METRICS_LISTEN};
use runtime::telemetry::Format;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

// These ports are Knative's.
const HTTP_PORT: u16 = 8012;
const HTTP2_PORT: u16 = 8013;
const HTTPS_PORT: u16 = 8112;
const PROFILING_PORT: u16 = 8008;
const METRICS_PORT: u16 = 9090;
const AUTOSCALER_PORT: u16 = 8080;
/// Our autoscaler's default port for gRPC.
const AUTOSCALER_GRPC_PORT: u16 = 8081;
/// On one machine, the autoscaler and the sidecar have the two ports before this one.
const STANDALONE_METRICS_PORT: u16 = 9092;

/// How long Knative's activator keeps accepting requests after SIGTERM.
const SETTLE: Duration = Duration::from_secs(45);
/// Requests still held this long after the listeners close are rejected, well within the pod's 600 s
/// termination grace period.
const DRAIN_WAIT: Duration = Duration::from_secs(120);
/// By default there is one worker thread per core, up to this many.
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
pub struct Settings {
    /// The activator's settings. They allow no auth server until the platform changes that.
    pub config: Config,
    /// The namespace, name and address used in telemetry.
    pub identity: Identity,
    /// The settings of request metrics, traces and logs.
    pub observe: request_telemetry::Config,
    pub ports: Ports,
    /// The value of `--metrics-listen`, which overrides the other settings of that port.
    pub metrics_address: Option<SocketAddr>,
    /// The settings of the HTTPS port, or `None` if there are no certificates.
    pub tls: Option<tls::Settings>,
    /// Where stats are sent.
    pub autoscaler: Autoscaler,
    /// The number of threads that serve requests.
    pub workers: usize,
    /// How long the activator keeps accepting requests after SIGTERM.
    pub settle: Duration,
    /// The log's format and level.
    pub log: (Format, tracing::Level),
}

/// The addresses of the listeners. Port 0 lets the system choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    /// The address on which all ports listen (`ZEROSCALE_BIND`, by default every address).
    pub bind: IpAddr,
    /// The port for requests (`ZEROSCALE_HTTP_PORT`, by default 8012).
    pub http: u16,
    /// A second port that behaves exactly like `http` (`ZEROSCALE_HTTP2_PORT`, by default 8013).
    pub http2: u16,
    /// The port for requests over TLS (`ZEROSCALE_HTTPS_PORT`, by default 8112).
    pub https: u16,
    /// Knative's profiling port (`PROFILING_PORT`). It responds with 404, as in Knative with profiling off.
    pub profiling: u16,
    /// The port for metrics (`METRICS_PROMETHEUS_PORT`), or `None` if it stays closed.
    pub metrics: Option<u16>,
}

impl Ports {
    /// Returns the socket address on which `port` listens.
    pub fn address(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.bind, port)
    }
}

/// Reads all settings. Invalid values are replaced so that one pass finds every error; use the result only if
/// `env` has none. `resolv_conf` is the content of `/etc/resolv.conf`.
pub fn read(env: &mut Env, resolv_conf: &str) -> Settings {
    let compat: Compat = env.own("ZEROSCALE_COMPAT", str::parse).unwrap_or_default();
    let pod_name = env.required_name("POD_NAME", compat);
    let pod_ip = env.required_name("POD_IP", compat);
    let namespace = env.required_name("SYSTEM_NAMESPACE", compat);
    let mut domain = env.text("CLUSTER_DOMAIN");
    if domain.is_empty() {
        domain = domain::from_resolv_conf(resolv_conf);
    }

    let mut config = Config::new(pod_name, Trust::read(env, compat), AuthServers::Nowhere);
    let callers = env.own("ZEROSCALE_TRUSTED_CALLERS", str::parse);
    config.service_trust = callers.map(|proxies| Trust { proxies, ..config.trust.clone() });
    config.compat = compat;
    config.drain_wait = Some(DRAIN_WAIT);
    let probing = read_probing(env);
    config.cluster = Some(Cluster { domain: domain.as_str().into(), address: normalize_ip(&pod_ip).into(), probing });
    read_limits(env, &mut config);
    config.ingress = ingress::IngressSettings::read(env);
    config.client_timeouts = ClientTimeouts::read(env);

    let autoscaler = env.own("ZEROSCALE_AUTOSCALER", |text| parse_autoscaler(text, compat)).unwrap_or_else(|| {
        let autoscaler = format!("autoscaler.{namespace}.svc.{domain}:{AUTOSCALER_PORT}");
        Autoscaler::Websocket(websocket::Settings { autoscaler, compat })
    });
    let address = env.text("ZEROSCALE_AUTOSCALER");
    if !address.contains("://") && address.ends_with(&format!(":{AUTOSCALER_GRPC_PORT}")) {
        env.warn(format!(
            "ZEROSCALE_AUTOSCALER without a scheme names a WebSocket port; did you mean grpc://{address}?"
        ));
    }
    validate_idle_connections(env);
    let mut observe = read_observability(env, compat);
    let metrics_address = METRICS_LISTEN.read_address(env);
    if let Some(address) = metrics_address {
        observe.serve_metrics_at(address);
    }
    let ports = read_ports(env, compat, &mut observe);
    let identity = Identity {
        namespace: namespace.into(),
        pod: config.pod_name.clone(),
        pod_ip: pod_ip.into(),
        ..Identity::default()
    };
    Settings {
        config,
        identity,
        ports,
        metrics_address,
        observe,
        tls: read_tls(env, compat),
        autoscaler,
        workers: env.own("ZEROSCALE_WORKERS", parse_workers).unwrap_or_else(default_workers),
        settle: env.duration("ZEROSCALE_DRAIN_SETTLE").unwrap_or(SETTLE),
        log: read_log(env),
    }
}

fn read_probing(env: &mut Env) -> probing::Settings {
    let defaults = probing::Settings::default();
    probing::Settings {
        mesh: env.own("ZEROSCALE_MESH", parse_mesh).unwrap_or_default(),
        passthrough: env.flag("ZEROSCALE_POD_ADDRESSABILITY"),
        every: read_knative_duration(env, "PROBE_FREQUENCY").unwrap_or(defaults.every),
        answer_max: read_knative_duration(env, "PROBE_TIMEOUT").unwrap_or(defaults.answer_max),
        ..defaults
    }
}

fn parse_mesh(text: &str) -> Result<MeshMode, String> {
    match text {
        "auto" | "enabled" | "disabled" => Ok(MeshMode::from_setting(text)),
        _ => Err(format!("`{text}` is not one of `auto`, `enabled` or `disabled`")),
    }
}

/// Normalizes an IP address, so that it compares equal to the one in endpoint lists. Other text stays as it is.
fn normalize_ip(text: &str) -> String {
    text.parse::<IpAddr>().map_or_else(|_| text.to_owned(), |address| address.to_string())
}

/// Reads the limits on held requests, request heads, wakes, waiting and the drain into `config`.
fn read_limits(env: &mut Env, config: &mut Config) {
    for (name, field) in [
        ("ZEROSCALE_HELD_MAX", &mut config.held_per_revision_max),
        ("ZEROSCALE_HELD_ALL_MAX", &mut config.held_max),
        ("ZEROSCALE_HELD_BYTES_MAX", &mut config.held_bytes_per_revision_max),
        ("ZEROSCALE_HELD_BYTES_ALL_MAX", &mut config.held_bytes_max),
    ] {
        if let Some(limit) = env.own_form::<usize>(name, "number") {
            *field = limit;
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

/// Reads the telemetry settings. `ZEROSCALE_TRACE_CONTEXT=continue` continues traces even when no spans are exported.
fn read_observability(env: &mut Env, compat: Compat) -> request_telemetry::Config {
    let continues_traces = env.own("ZEROSCALE_TRACE_CONTEXT", |text| match text {
        "pass" => Ok(false),
        "continue" => Ok(true),
        _ => Err(format!("`{text}` is neither `pass` nor `continue`")),
    });
    let json: serde_json::Value = serde_json::from_str(&env.text("OBSERVABILITY_CONFIG")).unwrap_or_default();
    let has_endpoint = json["metrics"]["endpoint"].as_str().is_some_and(|endpoint| !endpoint.is_empty());
    if env.is_by_hand() && !has_endpoint && env.text("METRICS_PROMETHEUS_PORT").is_empty() {
        env.set("METRICS_PROMETHEUS_PORT", STANDALONE_METRICS_PORT.to_string());
    }
    // In Knative's Deployment, the program reads these settings again under Knative's rules.
    let mut config = request_telemetry::Config::read(
        Component::Activator,
        &env.text("OBSERVABILITY_CONFIG"),
        env,
        compat,
        Rules::Own,
    );
    if continues_traces == Some(true) && config.tracing == Tracing::Off {
        config.tracing = Tracing::Unrecorded;
    }
    config
}

/// Reads the ports, and reports an error for two ports with the same number. If the default metrics port is one of the
/// two, it stays closed instead, and `observe` gets a notice and loses its Prometheus exporter.
fn read_ports(env: &mut Env, compat: Compat, observe: &mut request_telemetry::Config) -> Ports {
    // Knative opens the metrics port only if a ConfigMap enables it.
    let default_metrics_port = match compat {
        Compat::Strict => None,
        Compat::Better if env.is_by_hand() => Some(STANDALONE_METRICS_PORT),
        Compat::Better => Some(METRICS_PORT),
    };
    let mut ports = Ports {
        bind: env.own_form("ZEROSCALE_BIND", "IP address").unwrap_or(IpAddr::V6(Ipv6Addr::UNSPECIFIED)),
        http: env.own_form("ZEROSCALE_HTTP_PORT", "port").unwrap_or(HTTP_PORT),
        http2: env.own_form("ZEROSCALE_HTTP2_PORT", "port").unwrap_or(HTTP2_PORT),
        https: env.own_form("ZEROSCALE_HTTPS_PORT", "port").unwrap_or(HTTPS_PORT),
        profiling: env.own_form("PROFILING_PORT", "port").unwrap_or(PROFILING_PORT),
        metrics: read_metrics_port(env, observe).or(default_metrics_port),
    };
    let variables = [
        ("ZEROSCALE_HTTP_PORT", ports.http),
        ("ZEROSCALE_HTTP2_PORT", ports.http2),
        ("ZEROSCALE_HTTPS_PORT", ports.https),
        ("PROFILING_PORT", ports.profiling),
    ];
    for (index, &(name, port)) in variables.iter().enumerate() {
        if let Some(owner) = find_port_owner(&variables[..index], port) {
            env.fault(format!("{name}: {port} is taken by {owner}"));
        }
    }
    if let Some(port) = ports.metrics
        && let Some(owner) = find_port_owner(&variables, port)
    {
        let problem = format!("METRICS_PROMETHEUS_PORT: {port} is taken by {owner}");
        if ports.metrics == default_metrics_port {
            observe.notices.push(format!("{problem}; the metrics port stays closed"));
        } else {
            env.fault(problem);
        }
        ports.metrics = None;
        if matches!(observe.metrics, Metrics::Prometheus(_)) {
            observe.metrics = Metrics::Off;
        }
    }
    ports
}

/// Returns the metrics port that the user has set.
fn read_metrics_port(env: &mut Env, observe: &request_telemetry::Config) -> Option<u16> {
    // With Prometheus as the exporter, `observe` has read `METRICS_PROMETHEUS_PORT` already.
    if let Metrics::Prometheus(listener) = &observe.metrics {
        return Some(listener.port);
    }
    env.own("METRICS_PROMETHEUS_PORT", request_telemetry::config::prometheus_port).flatten()
}

/// Returns the name of the first variable that is set to `port`. Port 0 has no owner, because the system chooses it.
fn find_port_owner<'v>(variables: &[(&'v str, u16)], port: u16) -> Option<&'v str> {
    if port == 0 {
        return None;
    }
    variables.iter().find(|(_, value)| *value == port).map(|(name, _)| *name)
}

fn read_tls(env: &mut Env, compat: Compat) -> Option<tls::Settings> {
    let folder = env.text("ZEROSCALE_CERT_DIR");
    if folder.is_empty() {
        return None;
    }
    Some(tls::variables::read(env, "ACTIVATOR", Path::new(&folder), compat))
}

fn parse_autoscaler(text: &str, compat: Compat) -> Result<Autoscaler, String> {
    if let Some(address) = text.strip_prefix("grpc://") {
        return Ok(Autoscaler::Stream(parse_host_and_port(address)?));
    }
    // A bare port means what it does in `--autoscaler`, and to the sidecar.
    if let Ok(port @ 1..) = text.parse::<u16>() {
        let url = (AUTOSCALER.parse)(&port.to_string())?;
        return parse_autoscaler(&url, compat);
    }
    let address = text.strip_prefix("ws://").unwrap_or(text);
    Ok(Autoscaler::Websocket(websocket::Settings { autoscaler: parse_host_and_port(address)?, compat }))
}

fn parse_host_and_port(text: &str) -> Result<String, String> {
    match text.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && port.parse::<u16>().is_ok() => Ok(text.to_owned()),
        _ => Err(format!("`{text}` is not HOST:PORT")),
    }
}

fn parse_workers(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(count @ 1..) => Ok(count),
        _ => Err(format!("`{text}` is not a positive integer")),
    }
}

fn default_workers() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from).min(WORKERS_MAX)
}

/// Reads a duration from one of Knative's variables, for which an empty value is an error.
fn read_knative_duration(env: &mut Env, name: &str) -> Option<Duration> {
    match duration::parse(env.raw(name)?) {
        Ok(duration) => Some(duration),
        Err(error) => {
            env.fault(format!("{name}: {error}"));
            None
        }
    }
}

/// Validates Knative's limits on idle connections, for compatibility. The activator does not use their values.
fn validate_idle_connections(env: &mut Env) {
    for name in ["MAX_IDLE_PROXY_CONNS", "MAX_IDLE_PROXY_CONNS_PER_HOST"] {
        let _ = env.int(name);
        env.has_no_effect(&[name], "because the connection pool has fixed limits");
    }
}

fn read_log(env: &mut Env) -> (Format, tracing::Level) {
    let format = env.own("ZEROSCALE_LOG_FORMAT", str::parse);
    let level = env.own_form("ZEROSCALE_LOG_LEVEL", "log level");
    (format.unwrap_or(Format::Json), level.unwrap_or(tracing::Level::INFO))
}
