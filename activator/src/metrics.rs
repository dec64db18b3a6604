//! The names of the activator's metrics, and their handles, which are created once.
//!
//! The comments on the names are copied into `docs/reference/metrics.md`.

use http_proxy::admission::memory;
use http_proxy::message::reason_code::{ReasonCode, ReasonKind};
use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Requests that wait for a slot, of all revisions.
pub(crate) const HELD: &str = "zeroscale_activator_held_requests";
/// Requests that are at pods, of all revisions.
pub(crate) const IN_FLIGHT: &str = "zeroscale_activator_in_flight_requests";
/// The memory of connections and requests that counts toward the limit.
const MEMORY: &str = "zeroscale_activator_memory_bytes";
/// The memory limit. See docs/reference/activator.md#memory.
const MEMORY_LIMIT: &str = "zeroscale_activator_memory_limit_bytes";
/// How often the activator began to wake a revision.
pub(crate) const WAKES: &str = "zeroscale_activator_wakes_total";
/// The duration of each `phase` of a cold start. The phase `total` is the time from the first request to the first
/// ready pod, and `app_start` is the app's share of that time.
pub(crate) const COLD_START: &str = "zeroscale_activator_cold_start_seconds";
/// Rejected requests by `reason`.
pub(crate) const REFUSALS: &str = "zeroscale_activator_refusals_total";
/// Redirects, static responses and waiting pages, by `reason`.
const LOCAL_RESPONSES: &str = "zeroscale_activator_local_responses_total";
/// Requests that a sidecar handed back. The label `why` is `full` if the pod had no free slot, and `not-sent` if the
/// app was unreachable.
pub(crate) const HANDBACKS: &str = "zeroscale_activator_handbacks_total";
/// WebSocket reports that were dropped because too many were waiting to be sent.
const REPORTS_DROPPED: &str = "zeroscale_activator_reports_dropped_total";

/// The phases of a cold start in order, as metrics, logs and headers name them.
pub(crate) const PHASES: [&str; 6] = ["signal", "order", "start", "ready", "connect", "first_byte"];

pub(crate) struct Metrics {
    held: Gauge,
    in_flight: Gauge,
    memory: Gauge,
    memory_limit: Gauge,
    wakes: Counter,
    cold_start: Histogram,
    app_start: Histogram,
    phases: [Histogram; PHASES.len()],
    /// One counter for each [`ReasonCode`]. A code that no metric counts has a counter that records nothing.
    responses: Vec<Counter>,
    /// The handbacks of a sidecar that had no free slot.
    pub(crate) full: Counter,
    /// The handbacks of a sidecar that could not reach its app.
    pub(crate) not_sent: Counter,
}

impl Metrics {
    pub(crate) fn new() -> Metrics {
        Metrics {
            held: gauge!(HELD),
            in_flight: gauge!(IN_FLIGHT),
            memory: gauge!(MEMORY),
            memory_limit: gauge!(MEMORY_LIMIT),
            wakes: counter!(WAKES),
            cold_start: histogram!(COLD_START, "phase" => "total"),
            app_start: histogram!(COLD_START, "phase" => "app_start"),
            full: counter!(HANDBACKS, "why" => "full"),
            not_sent: counter!(HANDBACKS, "why" => "not-sent"),
            phases: PHASES.map(|phase| histogram!(COLD_START, "phase" => phase)),
            responses: ReasonCode::ALL.iter().copied().map(response_counter).collect(),
        }
    }

    /// Sets the gauges of held and in-flight requests, and those of the memory.
    pub(crate) fn update_gauges(&self, held: usize, in_flight: usize) {
        self.held.set(held as f64);
        self.in_flight.set(in_flight as f64);
        self.read_memory();
    }

    /// Sets the memory gauges to their current values.
    pub(crate) fn read_memory(&self) {
        self.memory.set(memory::used() as f64);
        self.memory_limit.set(memory::limit() as f64);
    }

    /// Counts the beginning of a wake.
    pub(crate) fn waking(&self) {
        self.wakes.increment(1);
    }

    /// Records how long a wake `took` until the first pod was ready, and the app's share of that time if known.
    pub(crate) fn woken(&self, took: Duration, app_start: Option<Duration>) {
        self.cold_start.record(took.as_secs_f64());
        if let Some(app_start) = app_start {
            self.app_start.record(app_start.as_secs_f64());
        }
    }

    /// Records the duration of each phase of a cold start.
    pub(crate) fn cold_start(&self, phases: &[Duration; PHASES.len()]) {
        for (histogram, duration) in self.phases.iter().zip(phases) {
            histogram.record(duration.as_secs_f64());
        }
    }

    /// Counts a response that the activator generated.
    pub(crate) fn responded(&self, reason: ReasonCode) {
        self.responses[reason as usize].increment(1);
    }
}

fn response_counter(reason: ReasonCode) -> Counter {
    match reason.kind() {
        ReasonKind::Refusal => counter!(REFUSALS, "reason" => reason.name()),
        ReasonKind::Local => counter!(LOCAL_RESPONSES, "reason" => reason.name()),
        _ => Counter::noop(),
    }
}

/// The number of lost connections to autoscalers, by WebSocket or by gRPC.
static LOST_CONNECTIONS: AtomicU64 = AtomicU64::new(0);

pub(crate) fn lost_connections() -> u64 {
    LOST_CONNECTIONS.load(Ordering::Relaxed)
}

pub(crate) fn count_lost_connection() {
    LOST_CONNECTIONS.fetch_add(1, Ordering::Relaxed);
}

/// The metrics of the WebSocket link to the autoscaler.
pub(crate) struct LinkMetrics {
    dropped: Counter,
}

impl LinkMetrics {
    pub(crate) fn new() -> LinkMetrics {
        LinkMetrics { dropped: counter!(REPORTS_DROPPED) }
    }

    pub(crate) fn count_dropped(&self, reports: u64) {
        self.dropped.increment(reports);
    }
}
