//! The process's one metrics recorder, and its upkeep.

use crate::shutdown::Shutdown;
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use std::sync::OnceLock;
use std::time::Duration;

/// Bounds of histograms in seconds, Knative's.
const SECONDS_BUCKETS: [f64; 14] = [0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1.0, 2.5, 5.0, 7.5, 10.0];
/// Bounds of each service's cold starts, in seconds. A start timeout may be minutes.
pub const START_BUCKETS: [f64; 11] = [0.25, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0, 600.0, 3600.0];

/// How often raw histogram samples are folded into buckets. Otherwise they grow without bound if nothing scrapes.
const UPKEEP_EVERY: Duration = Duration::from_secs(5);

const COLD_START: &str = "zeroscale_activator_cold_start_seconds";

/// HELP text of the recorder's families. A program shows only those that it uses.
const HELP: &[(&str, &str)] = &[
    (COLD_START, "Duration of cold starts, by phase."),
    ("zeroscale_activator_handbacks_total", "Offered requests that a sidecar handed back, by cause."),
    ("zeroscale_activator_local_responses_total", "Redirects, static responses and waiting pages, by reason."),
    ("zeroscale_activator_held_requests", "Requests waiting for a pod."),
    ("zeroscale_activator_in_flight_requests", "Requests in progress at pods."),
    ("zeroscale_activator_memory_bytes", "What connections and requests draw on the memory limit."),
    ("zeroscale_activator_memory_limit_bytes", "The memory limit for connections and requests."),
    ("zeroscale_activator_refusals_total", "Requests that the activator rejected, by reason."),
    ("zeroscale_activator_reports_dropped_total", "Reports dropped while the autoscaler was unreachable."),
    ("zeroscale_activator_stats_connected", "Autoscaler replicas with a connected stats stream."),
    ("zeroscale_activator_stats_failures_total", "Failed or lost connections to the autoscaler."),
    ("zeroscale_activator_stats_replaced_total", "Stat batches replaced by a newer one before being sent."),
    ("zeroscale_activator_wakes_total", "Cold starts begun."),
    ("zeroscale_autoscaler_forward_drops_total", "Stats that could not be forwarded, by cause."),
    ("zeroscale_autoscaler_forwarded_stats_total", "Stats forwarded to another replica."),
    ("zeroscale_autoscaler_scrape_faults_total", "Failed pod scrapes, by cause."),
    ("zeroscale_autoscaler_scrape_questions", "Pod scrapes in progress."),
    ("zeroscale_autoscaler_scrapes_total", "Scrape rounds, by outcome."),
    ("zeroscale_autoscaler_stat_connections", "Open connections on the gRPC stats port."),
    ("zeroscale_autoscaler_stat_drops_total", "Invalid stats dropped, by cause."),
    ("zeroscale_autoscaler_stat_messages_total", "Stat messages accepted, by call."),
    ("zeroscale_autoscaler_stat_refusals_total", "Stat messages and connections rejected, by limit."),
    ("zeroscale_autoscaler_stat_streams", "Open Report streams."),
    ("zeroscale_autoscaler_tick_seconds", "Time the last tick took to evaluate all revisions."),
    ("zeroscale_autoscaler_websockets", "Open connections on the websocket stats port."),
    ("zeroscale_file_changes_total", "Changes of the snapshot file that were applied."),
    ("zeroscale_file_faults_total", "Changes of the snapshot file that were invalid."),
    ("zeroscale_file_good", "1 while the snapshot file is valid."),
];

static RECORDER: OnceLock<PrometheusHandle> = OnceLock::new();

/// Installs the recorder; a process has one. Later calls return the first.
///
/// # Errors
/// When another recorder is there already.
pub fn install() -> Result<PrometheusHandle, String> {
    if let Some(handle) = RECORDER.get() {
        return Ok(handle.clone());
    }
    let longest = SECONDS_BUCKETS[SECONDS_BUCKETS.len() - 1];
    let of_starts =
        Vec::from_iter(SECONDS_BUCKETS.into_iter().chain(START_BUCKETS.into_iter().filter(|bound| *bound > longest)));
    let builder = PrometheusBuilder::new()
        .set_buckets_for_metric(Matcher::Suffix("_seconds".to_owned()), &SECONDS_BUCKETS)
        .and_then(|builder| builder.set_buckets_for_metric(Matcher::Full(COLD_START.to_owned()), &of_starts))
        .map_err(|error| error.to_string())?;
    let handle = builder.install_recorder().map_err(|error| error.to_string())?;
    for &(name, help) in HELP {
        // The exporter stores descriptions by name alone, so one macro serves every type.
        metrics::describe_gauge!(name, help);
    }
    Ok(RECORDER.get_or_init(|| handle).clone())
}

/// Folds samples until `shutdown` stops.
pub async fn upkeep(handle: PrometheusHandle, shutdown: Shutdown) {
    loop {
        tokio::select! {
            () = tokio::time::sleep(UPKEEP_EVERY) => handle.run_upkeep(),
            () = shutdown.stopping() => return,
        }
    }
}
