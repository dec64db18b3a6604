//! Reads the settings of the process log, and of request metrics, traces and the access log.

use super::{Log, is_injected, legacy};
use crate::process_log::{self, Level};
use model::compat::Compat;
use request_telemetry::Component;
use request_telemetry::config::{Metrics, RequestLog, Rules, unused_keys};
use runtime::config::env::Env;
use runtime::config::flags::{ACCESS_LOG, LOG_FORMAT, LOG_LEVEL, METRICS_LISTEN};
use serde_json::{Map, Value};

const LOGGING_CONFIG: &str = "SERVING_LOGGING_CONFIG";
const LOGGING_LEVEL: &str = "SERVING_LOGGING_LEVEL";

/// Like the activator's access log, this leaves out the query, which often holds credentials.
const ACCESS_LOG_TEMPLATE: &str = concat!(
    r#"{"time":"{{.Time}}","peer":"{{.Request.RemoteAddr}}","method":"{{.Request.Method}}","#,
    r#""host":"{{js .Request.Host}}","path":"{{js .Request.URL.EscapedPath}}","user_agent":"{{js .Request.UserAgent}}","#,
    r#""status":{{.Response.Code}},"bytes":{{.Response.Size}},"duration_seconds":{{.Response.Latency}}}"#,
);

/// Reads Knative's variables for the process log, and overrides them with ours.
pub(super) fn read_log(env: &mut Env) -> Log {
    let mut log = Log { config: env.required(LOGGING_CONFIG), level: env.required(LOGGING_LEVEL) };
    if !log.level.is_empty() && Level::parse(&log.level).is_none() {
        env.has_no_effect(&[LOGGING_LEVEL], "because it is not one of error, warn, info, debug");
    }
    if env.is_by_hand() {
        for warning in unused_keys(LOGGING_CONFIG, &log.config, process_log::KEYS) {
            env.warn(warning);
        }
    }
    if let Some(level) = LOG_LEVEL.read(env) {
        // zap has no level below debug.
        log.level = level.replace("trace", "debug");
    }
    let json = if log.config.is_empty() { "{}" } else { &log.config };
    if let Some(format) = LOG_FORMAT.read(env)
        && let Ok(mut config) = serde_json::from_str::<Map<String, Value>>(json)
    {
        config.insert("encoding".to_owned(), format.replace("text", "console").into());
        log.config = Value::Object(config).to_string();
    }
    log
}

pub(super) fn read_observability(env: &mut Env, compat: Compat) -> request_telemetry::Config {
    let mut notices = Vec::new();
    let text = if legacy::is_legacy_controller(env) {
        legacy::observability_config(env, &mut notices)
    } else {
        env.text("OBSERVABILITY_CONFIG")
    };
    if let Some(port) = env.raw("AGGREGATE_PROMETHEUS_METRICS_PORT").filter(|port| !port.is_empty()) {
        notices.push(format!(
            "AGGREGATE_PROMETHEUS_METRICS_PORT: KServe's metrics aggregation is not supported and port {port} \
             stays closed; scrape the model server and the sidecar separately"
        ));
    }
    let rules = if env.is_by_hand() || is_injected(env) { Rules::Own } else { Rules::Knative };
    let mut config = request_telemetry::Config::read(Component::Sidecar, &text, env, compat, rules);
    config.notices.append(&mut notices);
    if ACCESS_LOG.read_switch(env) && config.request_log.is_none() {
        config.request_log = Some(RequestLog { template: ACCESS_LOG_TEMPLATE.to_owned(), probes: false });
    }
    if let Some(address) = METRICS_LISTEN.read_address(env) {
        config.serve_metrics_at(address);
    }
    match config.metrics {
        Metrics::Off => env.has_no_effect(&["METRICS_PROMETHEUS_PORT"], "while metrics are off; use --metrics-listen"),
        Metrics::Otlp { .. } => env.has_no_effect(&[METRICS_LISTEN.variable], "while the metrics go to a collector"),
        Metrics::Prometheus(_) => {}
    }
    config
}
