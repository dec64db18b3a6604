//! Reads the sidecar's settings from environment variables, and reports all errors together.
//!
//! Names and formats are Knative's; our additions start with `ZEROSCALE_`. The default mode
//! also rejects values that Knative accepts but that cannot work, such as an empty `USER_PORT`.

mod legacy;
mod ports;
#[cfg(test)]
mod tests;

pub use ports::Ports;
pub(crate) use ports::target;

use crate::config::{Config, QUEUE_DEPTH_PER_SLOT};
use crate::readiness::Readiness;
use http_proxy::config::http1::Http1;
use http_proxy::message::trust::{Ranges, Trust};
use model::compat::Compat;
use model::revision::{NO_LIMIT, RevisionId, Timeouts};
use model::service::DEFAULT_REQUEST_TIMEOUT;
use observe::{Component, Identity};
use policy::sidecar::drain::Rules;
use runtime::config::env::Env;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

/// Where the controller mounts certificates.
const CERT_DIR: &str = "/var/lib/knative/certs";

pub(crate) const PROGRESS_TIMEOUT: &str = "ZEROSCALE_PROGRESS_TIMEOUT";

#[derive(Clone)]
pub struct Settings {
    pub config: Config,
    /// The listen addresses.
    pub ports: Ports,
    /// TLS of the main port; `None` when there are no certificates.
    pub tls: Option<http_proxy::net::tls::Settings>,
    /// The pod and revision names, for telemetry.
    pub identity: Identity,
    /// Request metrics, traces and logs.
    pub observe: observe::Config,
    /// The obsolete `ZEROSCALE_HTTP1`, which only causes a warning.
    pub http1: Http1,
    pub log: Log,
}

/// The process log's settings, as the controller passes them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Log {
    /// `SERVING_LOGGING_CONFIG`: JSON, or empty.
    pub config: String,
    /// `SERVING_LOGGING_LEVEL`: a level, or empty.
    pub level: String,
}

/// Reads all settings. Invalid values are replaced so that one pass finds every error; use the result only if
/// `env` has none. `exists` checks for a file.
pub fn read(env: &mut Env, exists: impl Fn(&Path) -> bool) -> Settings {
    let compat: Compat = env.own("ZEROSCALE_COMPAT", str::parse).unwrap_or_default();
    let ports = Ports::read(env, compat);
    let app = app(env, compat);
    let tls = tls(env, compat, exists);
    ports::differ(env, &ports, tls.is_some(), app, compat);
    let configuration = env.required("SERVING_CONFIGURATION");
    let pod_ip = env.required("SERVING_POD_IP");
    let log = Log { config: env.required("SERVING_LOGGING_CONFIG"), level: env.required("SERVING_LOGGING_LEVEL") };
    let mut config = config(env, app, compat);
    if legacy::is_controller(env) {
        config.timeouts = legacy::timeouts(config.timeouts);
    }
    let mut observe = observability(env, compat);
    ports::disable_clashing_metrics(&mut observe, &ports, tls.is_some(), app);
    let identity = Identity {
        namespace: config.revision.namespace.clone(),
        service: env.text("SERVING_SERVICE").into(),
        configuration: configuration.into(),
        revision: config.revision.name.clone(),
        pod: config.pod.clone(),
        pod_ip: pod_ip.into(),
    };
    Settings { config, ports, tls, identity, observe, http1: Http1::read(env), log }
}

/// As in Knative, TLS is enabled, and its variables are read, only if certificates exist.
fn tls(env: &mut Env, compat: Compat, exists: impl Fn(&Path) -> bool) -> Option<http_proxy::net::tls::Settings> {
    let folder = env.raw("ZEROSCALE_CERT_DIR").filter(|text| !text.is_empty()).unwrap_or(CERT_DIR).to_owned();
    let files = http_proxy::net::tls::Settings::of(Path::new(&folder));
    let there = exists(&files.certificate) && exists(&files.key);
    there.then(|| http_proxy::net::tls::variables::read(env, "QUEUE_PROXY", Path::new(&folder), compat))
}

fn config(env: &mut Env, app: SocketAddr, compat: Compat) -> Config {
    let namespace = name(env, "SERVING_NAMESPACE", compat);
    let revision = name(env, "SERVING_REVISION", compat);
    let pod = name(env, "SERVING_POD", compat);
    let mut config = Config::new(pod, RevisionId::new(namespace, revision), app, trust(env, compat));
    config.compat = compat;
    config.in_pod = true;
    config.full_duplex = env.flag("ENABLE_HTTP_FULL_DUPLEX");
    config.limit_to(concurrency(env));
    if let Some(depth) = env.own_form("ZEROSCALE_QUEUE_DEPTH", "number of requests") {
        config.queue_depth = depth;
    }
    if let Some(limit) = http_proxy::config::head_limit::read_head_limit(env) {
        config.serve.head_bytes_max = limit;
    }
    let settle = env.duration("ZEROSCALE_DRAIN_SETTLE");
    config.timeouts = timeouts(env, compat);
    let limit = Some(config.timeouts.total).filter(|limit| *limit != NO_LIMIT);
    config.drain = Rules::new(compat, settle, limit);
    if let Some(limit) = env.duration("ZEROSCALE_DRAIN_TUNNEL_TIMEOUT") {
        config.tunnel_timeout = limit;
    }
    config.connect_retry = match (env.duration("ZEROSCALE_CONNECT_RETRY"), compat) {
        (Some(span), _) => span,
        (None, Compat::Better) => config.connect_retry,
        (None, Compat::Strict) => Duration::ZERO,
    };
    config.readiness = readiness(env, app, compat);
    config.stats_push = env.own("ZEROSCALE_STATS_ADDR", target);
    config
}

/// Knative's controller sets neither list, so an unset list trusts every peer.
fn trust(env: &mut Env, compat: Compat) -> Trust {
    let mut list = |name| env.own(name, str::parse::<Ranges>).unwrap_or_else(Ranges::everybody);
    let trust = Trust { peers: list("ZEROSCALE_TRUSTED_PEERS"), proxies: list("ZEROSCALE_TRUSTED_PROXIES") };
    if compat == Compat::Strict { Trust::everybody() } else { trust }
}

/// A required name. Like Knative, strict mode accepts an empty one.
fn name(env: &mut Env, name: &str, compat: Compat) -> String {
    let text = env.required(name);
    if text.is_empty() && compat == Compat::Better && env.raw(name).is_some() {
        env.fault(format!("{name}: must not be empty"));
    }
    text
}

fn app(env: &mut Env, compat: Compat) -> SocketAddr {
    let ip = env.own_form("ZEROSCALE_APP_ADDR", "IP address").unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
    let port = match ports::required(env, "USER_PORT", compat) {
        // Knative's dialer treats an empty port as 80.
        0 if compat == Compat::Strict => 80,
        0 => {
            if env.raw("USER_PORT") == Some("0") {
                env.fault("USER_PORT: the app cannot listen on port 0");
            }
            80
        }
        port => port,
    };
    SocketAddr::new(ip, port)
}

/// The concurrency limit. Values below 1 mean unlimited.
fn concurrency(env: &mut Env) -> u32 {
    let limit = env.required_int("CONTAINER_CONCURRENCY").max(0);
    u32::try_from(limit)
        .ok()
        .filter(|limit| (*limit as usize).checked_mul(QUEUE_DEPTH_PER_SLOT + 1).is_some())
        .unwrap_or_else(|| {
            env.fault(format!("CONTAINER_CONCURRENCY: {limit} is too large; use 0 for no limit"));
            0
        })
}

fn timeouts(env: &mut Env, compat: Compat) -> Timeouts {
    let total = env.required_int("REVISION_TIMEOUT_SECONDS");
    let total = match (positive(env, "REVISION_TIMEOUT_SECONDS", total, compat), compat) {
        // A ScaledService without a request timeout gets Knative's.
        (None, Compat::Strict) if env.raw(PROGRESS_TIMEOUT).is_some() => DEFAULT_REQUEST_TIMEOUT,
        // Knative then times out every request immediately.
        (None, Compat::Strict) => Duration::ZERO,
        (None, Compat::Better) => NO_LIMIT,
        (Some(total), _) => total,
    };
    let mut optional = |name| {
        let seconds = env.int(name).unwrap_or_default();
        positive(env, name, seconds, compat)
    };
    let response_start = optional("REVISION_RESPONSE_START_TIMEOUT_SECONDS");
    let idle = optional("REVISION_IDLE_TIMEOUT_SECONDS");
    let upgrade = match env.duration("ZEROSCALE_UPGRADE_TIMEOUT") {
        Some(Duration::ZERO) => None,
        Some(limit) => Some(limit),
        None => Some(total).filter(|total| *total != NO_LIMIT),
    };
    Timeouts { total, response_start, idle, upgrade }
}

/// A timeout in seconds. `None` for 0, and for negative values, which only strict mode accepts.
fn positive(env: &mut Env, name: &str, seconds: i64, compat: Compat) -> Option<Duration> {
    if seconds < 0 && compat == Compat::Better {
        env.fault(format!("{name}: must not be negative, but is {seconds}"));
    }
    let seconds = u64::try_from(seconds).ok().filter(|seconds| *seconds > 0)?;
    Some(Duration::from_secs(seconds).min(NO_LIMIT))
}

fn observability(env: &mut Env, compat: Compat) -> observe::Config {
    let mut notices = Vec::new();
    let text = match legacy::is_controller(env) {
        true => legacy::observability_config(env, &mut notices),
        false => env.text("OBSERVABILITY_CONFIG"),
    };
    if let Some(port) = env.raw("AGGREGATE_PROMETHEUS_METRICS_PORT").filter(|port| !port.is_empty()) {
        notices.push(format!(
            "AGGREGATE_PROMETHEUS_METRICS_PORT: KServe's metrics aggregation is not supported and port {port} \
             stays closed; scrape the model server and the sidecar separately"
        ));
    }
    let mut config = observe::Config::from_env(Component::Sidecar, &text, env, compat);
    config.notices.append(&mut notices);
    config
}

fn readiness(env: &mut Env, app: SocketAddr, compat: Compat) -> Readiness {
    let several = env.flag("ENABLE_MULTI_CONTAINER_PROBES");
    let detect_http2 = env.flag("ENABLE_HTTP2_AUTO_DETECTION");
    match Readiness::parse(&env.text("SERVING_READINESS_PROBE"), several, app, compat) {
        Ok(readiness) => Readiness { detect_http2, ..readiness },
        Err(fault) => {
            env.fault(format!("SERVING_READINESS_PROBE: {fault}"));
            Readiness::none()
        }
    }
}
