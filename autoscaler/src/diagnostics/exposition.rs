//! Per-revision metrics, under Knative's names and ours. They are rendered from live state, so a
//! deleted revision leaves no series.

use super::signals::{SignalReport, SignalsReport};
use crate::scaler::decider::Decider;
use crate::scaler::durations::Durations;
use model::revision::{Metric, RevisionId};
use model::service::{Pod, ServiceView};
use policy::scaling::doze;
use policy::signal::State;
use runtime::telemetry::prometheus::{self, header, sample};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Knative's instrumentation scope, as its exporter writes it.
const SCOPE: &str = "knative.dev/serving/pkg/autoscaler";
/// How long a round of scrapes takes.
const SCRAPE_DURATION: &str = "kn_autoscaler_scrape_duration_seconds";
const REVISION_LABEL: &str = "kn_revision_name";

/// A copy of one revision's values, so that rendering does not hold the deciders' lock.
pub(crate) struct Row {
    id: RevisionId,
    view: Arc<ServiceView>,
    /// The pod count before the scale bounds; `None` while it is unknown.
    desired: Option<u32>,
    /// The pod count after the scale bounds.
    bounded_with_needs: Option<i32>,
    /// The ready pods at the last decision.
    ready: Option<u32>,
    excess_burst_capacity: i32,
    in_panic: bool,
    stable_load: Option<f64>,
    panic_load: Option<f64>,
    decisions: u64,
    wakes: u64,
    scrape_durations: Durations,
    signals: Option<Arc<SignalsReport>>,
}

impl Row {
    pub(crate) fn of(id: &RevisionId, decider: &Decider) -> Row {
        let (stable_load, panic_load) = decider.averages().unzip();
        Row {
            id: id.clone(),
            view: decider.view.clone(),
            desired: u32::try_from(decider.status.desired).ok(),
            bounded_with_needs: decider.bounded_with_needs,
            ready: decider.ready_at_last_decision(),
            excess_burst_capacity: decider.status.excess_burst_capacity,
            in_panic: decider.is_in_panic(),
            stable_load,
            panic_load,
            decisions: decider.decisions,
            wakes: decider.wakes.count,
            scrape_durations: decider.durations.clone(),
            signals: decider.signals_report().cloned(),
        }
    }

    /// Returns `value` only if the revision scales on `metric`.
    fn if_scaled_on(&self, metric: Metric, value: Option<f64>) -> Option<f64> {
        if self.view.spec.scale.metric == metric { value } else { None }
    }

    /// Returns whether a pod dozes, or `None` if the revision may not doze.
    fn is_dozing(&self) -> Option<bool> {
        if !doze::is_enabled(&self.view.spec) {
            return None;
        }
        Some(doze::dozing_state(&self.view).is_some())
    }

    /// Returns the dozing pod's memory in bytes, before and after it was paged out.
    fn doze_memory(&self) -> Option<(u64, u64)> {
        doze::dozing_state(&self.view)?.memory
    }
}

/// A counter or a gauge that has one series for each `T`.
struct Family<T> {
    name: &'static str,
    help: &'static str,
    /// Reads a series' value. `None` omits the series.
    value: fn(&T) -> Option<f64>,
}

/// The labels of one series, and the source of its value.
struct Series<'a, T> {
    labels: String,
    source: &'a T,
}

/// Renders Knative's metrics.
pub(crate) fn render_knative(rows: &[Row]) -> String {
    let mut revisions = Vec::new();
    for row in rows {
        revisions.push(Series { labels: prometheus::labels(knative_labels(row)), source: row });
    }
    let mut out = String::new();
    write_families(&mut out, KNATIVE_FAMILIES, &revisions);
    write_scrape_durations(&mut out, rows);
    out
}

/// Renders Zeroscale's own metrics.
pub(crate) fn render_zeroscale(rows: &[Row]) -> String {
    let mut revisions = Vec::new();
    let mut signals = Vec::new();
    let mut doze_problems = Vec::new();
    for row in rows {
        let revision = &row.id.to_string();
        revisions.push(Series { labels: prometheus::labels([("revision", revision)]), source: row });
        for signal in row.signals.iter().flat_map(|report| &report.sources) {
            let labels = prometheus::labels([("revision", revision), ("signal", &signal.name), ("type", &signal.kind)]);
            signals.push(Series { labels, source: signal });
        }
        if let Some(doze) = doze::dozing_state(&row.view) {
            for reason in doze.problems.keys() {
                let labels = prometheus::labels([("revision", revision), ("reason", reason)]);
                doze_problems.push(Series { labels, source: reason });
            }
        }
    }
    let mut out = String::new();
    write_families(&mut out, REVISION_FAMILIES, &revisions);
    write_families(&mut out, SIGNAL_FAMILIES, &signals);
    write_families(&mut out, DOZE_PROBLEM_FAMILIES, &doze_problems);
    out
}

/// Writes each family's header and samples. A family without any value gets no header either.
fn write_families<T>(out: &mut String, families: &[Family<T>], all_series: &[Series<'_, T>]) {
    for family in families {
        let kind = if family.name.ends_with("_total") { "counter" } else { "gauge" };
        let mut has_header = false;
        for series in all_series {
            let Some(value) = (family.value)(series.source) else { continue };
            if !has_header {
                header(out, family.name, family.help, kind);
                has_header = true;
            }
            sample(out, family.name, &series.labels, value);
        }
    }
}

/// Writes the histogram of scrape durations. It has no revision label, so revisions whose other labels are equal
/// share one series.
fn write_scrape_durations(out: &mut String, rows: &[Row]) {
    let mut by_labels: BTreeMap<String, Durations> = BTreeMap::new();
    for row in rows.iter().filter(|row| !row.scrape_durations.is_empty()) {
        let labels = knative_labels(row).into_iter().filter(|(name, _)| *name != REVISION_LABEL);
        by_labels.entry(prometheus::labels(labels)).or_default().add(&row.scrape_durations);
    }
    if !by_labels.is_empty() {
        header(out, SCRAPE_DURATION, "Duration of a scrape round.", "histogram");
    }
    for (labels, durations) in &by_labels {
        durations.histogram().write(out, SCRAPE_DURATION, labels, |number| number);
    }
}

fn knative_labels(row: &Row) -> [(&'static str, &str); 7] {
    let spec = &row.view.spec;
    [
        ("k8s_namespace_name", &*row.id.namespace),
        ("kn_configuration_name", &*spec.configuration),
        (REVISION_LABEL, &*row.id.name),
        ("kn_service_name", &*spec.service),
        ("otel_scope_name", SCOPE),
        ("otel_scope_schema_url", ""),
        ("otel_scope_version", ""),
    ]
}

const KNATIVE_FAMILIES: &[Family<Row>] = &[
    Family {
        name: "kn_revision_pods_desired",
        help: "Desired pods, before bounds.",
        value: |row| row.desired.map(f64::from),
    },
    Family {
        name: "kn_revision_capacity_excess",
        help: "Spare capacity beyond the target burst capacity.",
        value: |row| Some(row.excess_burst_capacity.into()),
    },
    Family { name: "kn_revision_panic_mode", help: "1 in panic.", value: |row| Some(row.in_panic.into()) },
    Family {
        name: "kn_revision_concurrency_stable",
        help: "Average over the stable window.",
        value: |row| row.if_scaled_on(Metric::Concurrency, row.stable_load),
    },
    Family {
        name: "kn_revision_concurrency_panic",
        help: "Average over the panic window.",
        value: |row| row.if_scaled_on(Metric::Concurrency, row.panic_load),
    },
    Family {
        name: "kn_revision_concurrency_target",
        help: "Load that one pod should carry.",
        value: |row| row.if_scaled_on(Metric::Concurrency, Some(row.view.spec.scale.target)),
    },
    Family {
        name: "kn_revision_rps_stable_per_second",
        help: "Average over the stable window.",
        value: |row| row.if_scaled_on(Metric::Rps, row.stable_load),
    },
    Family {
        name: "kn_revision_rps_panic_per_second",
        help: "Average over the panic window.",
        value: |row| row.if_scaled_on(Metric::Rps, row.panic_load),
    },
    Family {
        name: "kn_revision_rps_target_per_second",
        help: "Load that one pod should carry.",
        value: |row| row.if_scaled_on(Metric::Rps, Some(row.view.spec.scale.target)),
    },
    Family {
        name: "kn_revision_pods_requested",
        help: "Pods wanted.",
        value: |row| row.bounded_with_needs.map(f64::from),
    },
    Family {
        name: "kn_revision_pods_count",
        help: "Ready pods.",
        value: |row| Some(row.view.count(Pod::takes_requests).into()),
    },
    Family {
        name: "kn_revision_pods_not_ready_count",
        help: "Pods that are not ready.",
        value: |row| Some(row.view.count(|pod| !pod.takes_requests()).into()),
    },
    Family {
        name: "kn_revision_pods_pending_count",
        help: "Starting pods.",
        value: |row| Some(row.view.count(Pod::is_starting).into()),
    },
    Family {
        name: "kn_revision_pods_terminating_count",
        help: "Terminating pods.",
        value: |row| Some(row.view.count(Pod::is_leaving).into()),
    },
];

const REVISION_FAMILIES: &[Family<Row>] = &[
    Family {
        name: "zeroscale_autoscaler_desired_pods",
        help: "Desired pods, before bounds.",
        value: |row| row.desired.map(f64::from),
    },
    Family {
        name: "zeroscale_autoscaler_wanted_pods",
        help: "Desired pods, after bounds and scale-to-zero.",
        value: |row| row.bounded_with_needs.map(f64::from),
    },
    Family {
        name: "zeroscale_autoscaler_ready_pods",
        help: "Ready pods at the last decision.",
        value: |row| row.ready.map(f64::from),
    },
    Family {
        name: "zeroscale_autoscaler_stable_load",
        help: "Average load over the stable window.",
        value: |row| row.stable_load,
    },
    Family {
        name: "zeroscale_autoscaler_panic_load",
        help: "Average load over the panic window.",
        value: |row| row.panic_load,
    },
    Family {
        name: "zeroscale_autoscaler_panic_mode",
        help: "1 in panic mode.",
        value: |row| Some(row.in_panic.into()),
    },
    Family {
        name: "zeroscale_autoscaler_excess_burst_capacity",
        help: "Spare load before the activator must be in the path; negative = it must.",
        value: |row| Some(row.excess_burst_capacity.into()),
    },
    Family {
        name: "zeroscale_autoscaler_decisions_total",
        help: "Decisions made.",
        value: |row| Some(row.decisions as f64),
    },
    Family {
        name: "zeroscale_autoscaler_wakes_total",
        help: "Wake-ups from zero or from a doze, whatever caused them.",
        value: |row| Some(row.wakes as f64),
    },
    Family {
        name: "zeroscale_autoscaler_dozing",
        help: "1 while the last pod dozes; only for services that may doze.",
        value: |row| row.is_dozing().map(f64::from),
    },
    Family {
        name: "zeroscale_autoscaler_doze_before_bytes",
        help: "A dozing pod's memory before it was paged out.",
        value: |row| row.doze_memory().map(|(before, _)| before as f64),
    },
    Family {
        name: "zeroscale_autoscaler_doze_after_bytes",
        help: "A dozing pod's memory after its warm-up.",
        value: |row| row.doze_memory().map(|(_, after)| after as f64),
    },
];

/// The metrics that have one series for each resource and trigger.
const SIGNAL_FAMILIES: &[Family<SignalReport>] = &[
    Family {
        name: "zeroscale_autoscaler_signal_value",
        help: "A signal's value at the last decision; a resource's is in percent of its request, cores or bytes.",
        value: |signal| signal.value,
    },
    Family {
        name: "zeroscale_autoscaler_signal_target",
        help: "A signal's target, in the unit of its value.",
        value: |signal| signal.target,
    },
    Family {
        name: "zeroscale_autoscaler_signal_desired_pods",
        help: "Pods that a signal asks for.",
        value: |signal| signal.pods.map(f64::from),
    },
    Family {
        name: "zeroscale_autoscaler_signal_active",
        help: "1 while a trigger is active.",
        value: |signal| Some(signal.has_state(State::Active).into()),
    },
    Family {
        name: "zeroscale_autoscaler_signal_failing",
        help: "1 while a signal fails or its reading is too old.",
        value: |signal| Some(is_failing(signal).into()),
    },
    Family {
        name: "zeroscale_autoscaler_signal_fallback",
        help: "1 while a trigger's fallback applies.",
        value: |signal| Some(signal.has_state(State::Fallback).into()),
    },
];

/// The metrics that have one series for each reason code among a dozing pod's problems.
const DOZE_PROBLEM_FAMILIES: &[Family<String>] = &[Family {
    name: "zeroscale_autoscaler_doze_problem",
    help: "1 for each reason why a dozing pod gives less back.",
    value: |_| Some(1.0),
}];

fn is_failing(signal: &SignalReport) -> bool {
    signal.has_state(State::Failing) || signal.has_state(State::Stale) || signal.has_state(State::Fallback)
}
