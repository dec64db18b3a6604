//! Supports the controllers of Knative 1.15 to 1.18. They pass the telemetry settings in separate variables, and their
//! request timeout ends when the response begins.

use model::revision::{NO_LIMIT, Timeouts};
use runtime::config::env::Env;
use serde_json::json;

const METRICS_BACKEND: &str = "SERVING_REQUEST_METRICS_BACKEND";

/// Returns whether a controller from before Knative 1.19 has set the variables. Such a controller always sets the
/// metrics backend, which `OBSERVABILITY_CONFIG` replaced in 1.19.
pub(super) fn is_legacy_controller(env: &Env) -> bool {
    env.raw(METRICS_BACKEND).is_some() && env.raw("OBSERVABILITY_CONFIG").is_none_or(str::is_empty)
}

/// Turns the total timeout into a timeout for the start of the response, so that long streams are not cut.
pub(super) fn timeouts(timeouts: Timeouts) -> Timeouts {
    let response_start = timeouts.response_start.map_or(timeouts.total, |start| start.min(timeouts.total));
    Timeouts { total: NO_LIMIT, response_start: Some(response_start), ..timeouts }
}

/// Returns the equivalent `OBSERVABILITY_CONFIG`. Settings without an equivalent are added to `notices`.
pub(super) fn observability_config(env: &Env, notices: &mut Vec<String>) -> String {
    let backend = env.text(METRICS_BACKEND).to_ascii_lowercase();
    if !matches!(backend.as_str(), "" | "none" | "prometheus") {
        notices.push(format!(
            "{METRICS_BACKEND}={backend} is not supported; no metrics are sent to METRICS_COLLECTOR_ADDRESS"
        ));
    }
    let tracing = env.text("TRACING_CONFIG_BACKEND");
    if !matches!(tracing.as_str(), "" | "none") {
        notices.push(format!(
            "TRACING_CONFIG_BACKEND={tracing} is not supported; TRACING_CONFIG_ZIPKIN_ENDPOINT, \
             TRACING_CONFIG_SAMPLE_RATE and TRACING_CONFIG_DEBUG have no effect"
        ));
    }
    if is_enabled(env, "ENABLE_PROFILING") {
        notices.push("ENABLE_PROFILING has no effect; there is no profiling port".to_owned());
    }
    let config = json!({
        "requestMetrics": { "protocol": if backend == "prometheus" { "prometheus" } else { "none" } },
        "enableRequestLog": is_enabled(env, "SERVING_ENABLE_REQUEST_LOG"),
        "enableProbeRequestLog": is_enabled(env, "SERVING_ENABLE_PROBE_REQUEST_LOG"),
        "requestLogTemplate": env.raw("SERVING_REQUEST_LOG_TEMPLATE"),
    });
    config.to_string()
}

/// Reads a boolean, which the controller writes as `true` or `false` with Go's `FormatBool`.
fn is_enabled(env: &Env, name: &str) -> bool {
    env.text(name).eq_ignore_ascii_case("true")
}
