//! Each revision's own metrics. They are rendered from live state, so they come and go with the revision. Their
//! labels are the revision and values from fixed lists.
//!
//! Prometheus's `rate` misses the first value of a series, so each series is present from the start, with the value 0.
//! Only the series of a refusal appears with its first count, because there are too many reasons.

use super::responses::CLASSES;
use crate::revision::Revision;
use http_proxy::message::reason_code::ReasonCode;
use runtime::telemetry::metrics::START_BUCKETS;
use runtime::telemetry::prometheus::{self, Histogram, header, sample};
use std::sync::Arc;
use std::time::Duration;

/// The app's responses and Zeroscale's refusals, by `class`, from `1xx` to `5xx`. A gRPC server error in the response's
/// head counts as `5xx`.
const RESPONSES: &str = "zeroscale_service_responses_total";
/// Requests that were refused, and responses that were cut off, by `reason`.
const REFUSALS: &str = "zeroscale_service_refusals_total";
/// The time from the first request to the first ready pod, with buckets up to an hour.
const COLD_START: &str = "zeroscale_service_cold_start_seconds";

/// The cold starts' histogram has a bucket for each bound, and one for longer times.
const BUCKET_COUNT: usize = START_BUCKETS.len() + 1;

/// A metric with a single value for each revision.
struct Scalar {
    name: &'static str,
    help: &'static str,
    /// The metric's type in Prometheus.
    kind: &'static str,
    value: fn(&Row) -> u64,
}

const SCALARS: [Scalar; 5] = [
    Scalar {
        name: "zeroscale_service_abandoned_total",
        help: "Requests whose client left before a response began.",
        kind: "counter",
        value: |row| row.abandoned,
    },
    Scalar {
        name: "zeroscale_service_wakes_total",
        help: "Cold starts for which this activator held requests.",
        kind: "counter",
        value: |row| row.starts.wakes,
    },
    Scalar {
        name: "zeroscale_service_failed_starts_total",
        help: "Failed starts while no pod was ready; each activator sees the same.",
        kind: "counter",
        value: |row| row.starts.failures,
    },
    Scalar {
        name: "zeroscale_service_start_failing",
        help: "1 from a failed start until a pod is ready.",
        kind: "gauge",
        value: |row| row.starts.is_failing.into(),
    },
    Scalar {
        name: "zeroscale_service_ejected_pods",
        help: "Pods that get no requests because they fail.",
        kind: "gauge",
        value: |row| row.ejected_pods,
    },
];

/// The history of a revision's starts from zero pods.
#[derive(Clone, Default)]
pub(crate) struct Starts {
    pub(crate) wakes: u64,
    failures: u64,
    /// Whether a start has failed and no pod has been ready since.
    is_failing: bool,
    /// The number of cold starts in each bucket. It is empty before the first cold start, which keeps a sleeping
    /// revision small.
    bucket_counts: Vec<u64>,
    /// The sum of the cold starts' durations.
    total: Duration,
}

impl Starts {
    /// Records the time from the first request to the first ready pod.
    pub(crate) fn woke(&mut self, took: Duration) {
        self.bucket_counts.resize(BUCKET_COUNT, 0);
        let bucket = START_BUCKETS.partition_point(|bound| *bound < took.as_secs_f64());
        self.bucket_counts[bucket] += 1;
        self.total += took;
    }

    /// Records a failed start.
    pub(crate) fn failed(&mut self) {
        self.failures += 1;
        self.is_failing = true;
    }

    /// Records that a pod is ready, which ends a series of failed starts.
    pub(crate) fn note_ready_pod(&mut self) {
        self.is_failing = false;
    }
}

/// A copy of one revision's values, so that requests do not wait for the rendering.
struct Row {
    label: String,
    by_class: [u64; CLASSES.len()],
    refusals: Vec<(&'static str, u64)>,
    abandoned: u64,
    starts: Starts,
    ejected_pods: u64,
}

impl Row {
    fn of(revision: &Revision) -> Row {
        let ejected_pods = revision.pods.ejected().len() as u64;
        let events = revision.events.lock();
        // A client that has left was not refused. Its request counts as abandoned.
        let refusals = events.rejections.iter().filter(|(code, _)| **code != ReasonCode::ClientGone.name());
        Row {
            label: prometheus::labels([("revision", revision.id.to_string())]),
            by_class: events.responses.by_class,
            refusals: refusals.map(|(code, rejections)| (*code, rejections.count)).collect(),
            abandoned: events.responses.abandoned,
            starts: events.starts.clone(),
            ejected_pods,
        }
    }
}

/// Renders the metrics of `revisions` in the Prometheus text format.
pub(crate) fn render(revisions: &[Arc<Revision>]) -> String {
    let rows = Vec::from_iter(revisions.iter().map(|revision| Row::of(revision)));
    let mut out = String::new();
    if rows.is_empty() {
        return out;
    }
    header(&mut out, RESPONSES, "Responses of the app and our own, by class.", "counter");
    for Row { label, by_class, .. } in &rows {
        for (class, count) in CLASSES.iter().zip(by_class) {
            sample(&mut out, RESPONSES, &format!("{label},class=\"{class}\""), count);
        }
    }
    header(&mut out, REFUSALS, "Requests that were refused or cut off, by reason.", "counter");
    for Row { label, refusals, .. } in &rows {
        for (reason, count) in refusals {
            sample(&mut out, REFUSALS, &format!("{label},reason=\"{reason}\""), count);
        }
    }
    for Scalar { name, help, kind, value } in SCALARS {
        header(&mut out, name, help, kind);
        for row in &rows {
            sample(&mut out, name, &row.label, value(row));
        }
    }
    header(&mut out, COLD_START, "Time from the first request to the first ready pod.", "histogram");
    for Row { label, starts, .. } in &rows {
        let counts = if starts.bucket_counts.is_empty() { &[0; BUCKET_COUNT][..] } else { &starts.bucket_counts };
        let histogram = Histogram { bounds: &START_BUCKETS, counts, sum: starts.total.as_secs_f64() };
        histogram.write(&mut out, COLD_START, label, |number| number);
    }
    out
}
