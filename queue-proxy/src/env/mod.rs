//! Reads the sidecar's settings from environment variables, and reports all errors together.
//!
//! Names and formats are Knative's; our additions start with `ZEROSCALE_`. The default mode
//! also rejects values that Knative accepts but that cannot work, such as an empty `USER_PORT`.
//!
//! [`Env::own`] and [`Env::own_form`] parse one of the `ZEROSCALE_` variables, and return `None` if it is unset, empty
//! or invalid. [`Env::fault`] records an error.

mod legacy;
mod ports;
mod telemetry;
#[cfg(test)]
mod tests;

use model::service::HoldSlot;
pub use ports::Ports;
use ports::parse_target;

use crate::config::{Config, QUEUE_DEPTH_PER_SLOT};
use crate::readiness::Readiness;
use http_proxy::message::headers::NamePeer;
use http_proxy::message::trust::Trust;
use http_proxy::server::client_timeouts::ClientTimeouts;
use model::compat::Compat;
use model::revision::{NO_LIMIT, RevisionId, Timeouts};
use model::service::DEFAULT_REQUEST_TIMEOUT;
use policy::sidecar::drain::Rules;
use request_telemetry::Identity;
use runtime::config::env::Env;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

/// Where the controller mounts certificates.
const CERT_DIR: &str = "/var/lib/knative/certs";

const PROGRESS_TIMEOUT: &str = "ZEROSCALE_PROGRESS_TIMEOUT";

/// Everything that the program reads from its environment.
#[derive(Clone)]
pub struct Settings {
    pub config: Config,
    /// The listen addresses.
    pub ports: Ports,
    /// The main port's TLS settings, or `None` if there are no certificates.
    pub tls: Option<http_proxy::net::tls::Settings>,
    /// The pod and revision names, for telemetry.
    pub identity: Identity,
    /// Request metrics, traces and logs.
    pub observe: request_telemetry::Config,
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

/// Reads all settings, and collects the errors in `env`. `exists` returns whether a file exists.
///
/// An invalid value is replaced by a valid one, so that one pass finds every error. Use the result only if `env` has no
/// errors.
pub fn read(env: &mut Env, exists: impl Fn(&Path) -> bool) -> Settings {
    let compat: Compat = env.own("ZEROSCALE_COMPAT", str::parse).unwrap_or_default();
    let ports = Ports::read(env, compat);
    let app = read_app_address(env, compat);
    let tls = read_tls(env, compat, exists);
    ports::reject_clashes(env, &ports, tls.is_some(), app, compat);
    let configuration = env.required("SERVING_CONFIGURATION");
    let pod_ip = env.required("SERVING_POD_IP");
    let log = telemetry::read_log(env);
    let mut config = read_config(env, app, compat);
    if legacy::is_legacy_controller(env) {
        config.timeouts = legacy::timeouts(config.timeouts);
    }
    let mut observe = telemetry::read_observability(env, compat);
    ports::disable_clashing_metrics(&mut observe, &ports, tls.is_some(), app);
    let identity = Identity {
        namespace: config.revision.namespace.clone(),
        service: env.text("SERVING_SERVICE").into(),
        configuration: configuration.into(),
        revision: config.revision.name.clone(),
        pod: config.pod.clone(),
        pod_ip: pod_ip.into(),
    };
    Settings { config, ports, tls, identity, observe, log }
}

/// Reads the TLS settings. As in Knative, TLS is enabled and its variables are read only if the certificate files
/// exist.
fn read_tls(env: &mut Env, compat: Compat, exists: impl Fn(&Path) -> bool) -> Option<http_proxy::net::tls::Settings> {
    let folder = env.raw("ZEROSCALE_CERT_DIR").filter(|text| !text.is_empty()).unwrap_or(CERT_DIR).to_owned();
    let files = http_proxy::net::tls::Settings::of(Path::new(&folder));
    if !exists(&files.certificate) || !exists(&files.key) {
        env.has_no_effect(
            &["ZEROSCALE_CERT_DIR", "QUEUE_SERVING_TLS_PORT"],
            &format!("without tls.crt and tls.key in {folder}"),
        );
        return None;
    }
    Some(http_proxy::net::tls::variables::read(env, "QUEUE_PROXY", Path::new(&folder), compat))
}

fn read_config(env: &mut Env, app: SocketAddr, compat: Compat) -> Config {
    let namespace = env.required_name("SERVING_NAMESPACE", compat);
    let revision = env.required_name("SERVING_REVISION", compat);
    let pod = env.required_name("SERVING_POD", compat);
    let mut config = Config::new(pod, RevisionId::new(namespace, revision), app, Trust::read(env, compat));
    config.compat = compat;
    config.in_pod = true;
    // Full duplex is always on, but Knative refuses an invalid value.
    env.flag("ENABLE_HTTP_FULL_DUPLEX");
    config.limit_to(read_concurrency(env));
    if let Some(depth) = env.own_form("ZEROSCALE_QUEUE_DEPTH", "number of requests") {
        config.queue_depth = depth;
    }
    if config.container_concurrency == 0 && !is_injected(env) {
        env.has_no_effect(&["ZEROSCALE_QUEUE_DEPTH"], "without --container-concurrency");
    }
    if compat == Compat::Strict && !is_injected(env) {
        env.has_no_effect(
            &["ZEROSCALE_TRUSTED_PEERS", "ZEROSCALE_TRUSTED_PROXIES", "ZEROSCALE_LEASE_PORT"],
            "in strict mode",
        );
    }
    if let Some(limit) = http_proxy::config::head_limit::read_head_limit(env) {
        config.serve.head_bytes_max = limit;
    }
    let quiet_period = env.duration("ZEROSCALE_DRAIN_SETTLE");
    config.timeouts = read_timeouts(env, compat);
    config.drain = Rules::new(compat, quiet_period, unless_unlimited(config.timeouts.total));
    if let Some(limit) = env.duration("ZEROSCALE_DRAIN_TUNNEL_TIMEOUT") {
        config.tunnel_timeout = limit;
    }
    if let Some(duration) = env.duration("ZEROSCALE_CONNECT_RETRY") {
        config.connect_retry = duration;
    } else if compat == Compat::Strict {
        config.connect_retry = Duration::ZERO;
    }
    config.readiness = read_readiness(env, app, compat);
    config.stats_push = env.own("ZEROSCALE_STATS_ADDR", parse_target);
    read_extensions(env, &mut config);
    config
}

/// Reads the settings of what Knative's sidecar lacks.
fn read_extensions(env: &mut Env, config: &mut Config) {
    config.app_protocol = env.own("ZEROSCALE_APP_PROTOCOL", str::parse).unwrap_or_default();
    config.has_h2c_port = env.raw("QUEUE_SERVING_PORT") == Some("8013");
    if !matches!(env.text("ZEROSCALE_HOLD_SLOT").as_str(), "" | "writes") {
        config.hold_slot = if env.flag("ZEROSCALE_HOLD_SLOT") { HoldSlot::Always } else { HoldSlot::Never };
    }
    config.awake_after_accepted = env.duration("ZEROSCALE_AWAKE_AFTER_202");
    config.token_file = env.own_form("ZEROSCALE_TOKEN_FILE", "path");
    config.announce_to = env.own("ZEROSCALE_ANNOUNCE_ADDR", parse_target);
    config.knative_namespace = Some(env.text("SYSTEM_NAMESPACE")).filter(|namespace| !namespace.is_empty());
    config.client_timeouts = ClientTimeouts::read(env);
    config.progress_timeout = env.duration(PROGRESS_TIMEOUT).filter(|timeout| !timeout.is_zero());
    config.drain_deadline = env.duration("ZEROSCALE_DRAIN_DEADLINE");
    config.stream_grace = env.duration("ZEROSCALE_DRAIN_STREAM_GRACE");
    config.drains_sessions = read_optional_flag(env, "ZEROSCALE_DRAIN_SESSIONS");
    config.last_resort = env.own("ZEROSCALE_DRAIN_LAST_RESORT", str::parse);
    config.name_peer = env.own("ZEROSCALE_FORWARDED_FOR", parse_forwarded_for).unwrap_or_default();
    config.app_fallbacks = env.own("ZEROSCALE_APP_FALLBACK_ADDRS", parse_ip_list).unwrap_or_default();
    config.app_sources = env.own("ZEROSCALE_APP_SOURCE_ADDRS", parse_ip_list).unwrap_or_default();
    config.drain_secret = env.own("ZEROSCALE_DRAIN_SECRET", str::parse);
    config.peer_secret = env.own("ZEROSCALE_PEER_SECRET", str::parse);
}

/// Reads a boolean for which an empty value means unset. [`Env::flag`] alone would report an empty value as invalid.
fn read_optional_flag(env: &mut Env, variable: &str) -> bool {
    !env.text(variable).is_empty() && env.flag(variable)
}

fn parse_forwarded_for(text: &str) -> Result<NamePeer, String> {
    match text {
        "append" => Ok(NamePeer::Always),
        "pass" => Ok(NamePeer::IfFirst),
        _ => Err("must be append or pass".to_owned()),
    }
}

fn parse_ip_list(text: &str) -> Result<Vec<IpAddr>, String> {
    let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
    items.map(|item| item.parse().map_err(|_| format!("`{item}` is not an IP address"))).collect()
}

fn read_app_address(env: &mut Env, compat: Compat) -> SocketAddr {
    let ip = env.own_form("ZEROSCALE_APP_ADDR", "IP address").unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
    let port = ports::read_required(env, "USER_PORT", compat);
    if compat == Compat::Better && env.raw("USER_PORT") == Some("0") {
        env.fault("USER_PORT: the app cannot listen on port 0");
    }
    // Strict mode accepts an empty port, which is read as 0. Knative then connects to port 80.
    SocketAddr::new(ip, if port == 0 { 80 } else { port })
}

/// Reads the concurrency limit. A value below 1 means no limit, and is returned as 0.
fn read_concurrency(env: &mut Env) -> u32 {
    let limit = env.required_int("CONTAINER_CONCURRENCY").max(0);
    // The slots and the places in the queue must together fit in a `usize`.
    if let Ok(slots) = u32::try_from(limit)
        && (slots as usize).checked_mul(QUEUE_DEPTH_PER_SLOT + 1).is_some()
    {
        return slots;
    }
    env.fault(format!("CONTAINER_CONCURRENCY: {limit} is too large; use 0 for no limit"));
    0
}

fn read_timeouts(env: &mut Env, compat: Compat) -> Timeouts {
    let total = read_request_timeout(env, compat);
    let response_start = read_optional_timeout(env, "REVISION_RESPONSE_START_TIMEOUT_SECONDS", compat);
    let idle = read_optional_timeout(env, "REVISION_IDLE_TIMEOUT_SECONDS", compat);
    let upgrade = match env.duration("ZEROSCALE_UPGRADE_TIMEOUT") {
        // Zero means no limit.
        Some(Duration::ZERO) => None,
        Some(timeout) => Some(timeout),
        None => unless_unlimited(total),
    };
    Timeouts { total, response_start, idle, upgrade }
}

fn read_request_timeout(env: &mut Env, compat: Compat) -> Duration {
    let seconds = env.required_int("REVISION_TIMEOUT_SECONDS");
    if let Some(timeout) = timeout_from_seconds(env, "REVISION_TIMEOUT_SECONDS", seconds, compat) {
        return timeout;
    }
    if compat == Compat::Better {
        return NO_LIMIT;
    }
    // Zeroscale's controller sets a progress timeout for a ScaledService without a request timeout. In strict mode
    // such a service gets Knative's default.
    if env.raw(PROGRESS_TIMEOUT).is_some() {
        return DEFAULT_REQUEST_TIMEOUT;
    }
    // Without a timeout, Knative times out every request immediately.
    Duration::ZERO
}

fn read_optional_timeout(env: &mut Env, variable: &str, compat: Compat) -> Option<Duration> {
    let seconds = env.int(variable).unwrap_or_default();
    timeout_from_seconds(env, variable, seconds, compat)
}

/// Converts the value of `variable` to a timeout. Returns `None` for 0 and for a negative value, which only strict mode
/// accepts.
fn timeout_from_seconds(env: &mut Env, variable: &str, seconds: i64, compat: Compat) -> Option<Duration> {
    if seconds < 0 && compat == Compat::Better {
        env.fault(format!("{variable}: must not be negative, but is {seconds}"));
    }
    if seconds <= 0 {
        return None;
    }
    Some(Duration::from_secs(seconds.unsigned_abs()).min(NO_LIMIT))
}

fn unless_unlimited(timeout: Duration) -> Option<Duration> {
    if timeout == NO_LIMIT { None } else { Some(timeout) }
}

fn is_injected(env: &Env) -> bool {
    !env.text("ZEROSCALE_TOKEN_FILE").is_empty()
}

fn read_readiness(env: &mut Env, app: SocketAddr, compat: Compat) -> Readiness {
    let is_list = env.flag("ENABLE_MULTI_CONTAINER_PROBES");
    let detect_http2 = env.flag("ENABLE_HTTP2_AUTO_DETECTION");
    let json = env.text("SERVING_READINESS_PROBE");
    if env.is_by_hand() {
        for warning in request_telemetry::config::unused_keys("SERVING_READINESS_PROBE", &json, Readiness::KEYS) {
            env.warn(warning);
        }
    }
    match Readiness::parse(&json, is_list, app, compat) {
        Ok(readiness) => Readiness { detect_http2, ..readiness },
        Err(fault) => {
            env.fault(format!("SERVING_READINESS_PROBE: {fault}"));
            Readiness::none()
        }
    }
}
