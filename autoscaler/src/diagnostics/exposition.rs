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
/// The duration of a round of scrapes.
const DURATION: &str = "kn_autoscaler_scrape_duration_seconds";

/// A copy of one revision's values, so that rendering does not hold the deciders' lock.
pub(crate) struct Row {
    id: RevisionId,
    view: Arc<ServiceView>,
    desired: i32,
    excess: i32,
    panics: bool,
    averages: Option<(f64, f64)>,
    ready: Option<u32>,
    requested: Option<i32>,
    decisions: u64,
    wakes: u64,
    durations: Durations,
    signals: Option<Arc<SignalsReport>>,
}

impl Row {
    pub(crate) fn of(id: &RevisionId, decider: &Decider) -> Row {
        Row {
            id: id.clone(),
            view: decider.view.clone(),
            desired: decider.status.desired,
            excess: decider.status.excess_burst_capacity,
            panics: decider.is_in_panic(),
            averages: decider.averages(),
            ready: decider.ready_then(),
            requested: decider.requested,
            decisions: decider.decisions,
            wakes: decider.wakes.count,
            durations: decider.durations.clone(),
            signals: decider.signals_report().cloned(),
        }
    }
}

const OWN: &[Family] = &[
    ("zeroscale_autoscaler_desired_pods", "Desired pods, before bounds.", |d| {
        (d.desired >= 0).then_some(f64::from(d.desired))
    }),
    ("zeroscale_autoscaler_wanted_pods", "Desired pods, after bounds and scale-to-zero.", |d| {
        d.requested.map(f64::from)
    }),
    ("zeroscale_autoscaler_ready_pods", "Ready pods at the last decision.", |d| d.ready.map(f64::from)),
    ("zeroscale_autoscaler_stable_load", "Average load over the stable window.", |d| d.averages.map(|of| of.0)),
    ("zeroscale_autoscaler_panic_load", "Average load over the panic window.", |d| d.averages.map(|of| of.1)),
    ("zeroscale_autoscaler_panic_mode", "1 in panic mode.", |d| Some(if d.panics { 1.0 } else { 0.0 })),
    (
        "zeroscale_autoscaler_excess_burst_capacity",
        "Spare load before the activator must be in the path; negative = it must.",
        |d| Some(f64::from(d.excess)),
    ),
    ("zeroscale_autoscaler_decisions_total", "Decisions made.", |d| Some(d.decisions as f64)),
    ("zeroscale_autoscaler_wakes_total", "Wake-ups from zero or from a doze, whatever caused them.", |d| {
        Some(d.wakes as f64)
    }),
    ("zeroscale_autoscaler_dozing", "1 while the last pod dozes; only for services that may doze.", |d| {
        doze::is_enabled(&d.view.spec).then(|| doze::dozing_state(&d.view).is_some().into())
    }),
    ("zeroscale_autoscaler_doze_before_bytes", "A dozing pod's memory before it was paged out.", |d| {
        Some(doze::dozing_state(&d.view)?.memory?.0 as f64)
    }),
    ("zeroscale_autoscaler_doze_after_bytes", "A dozing pod's memory after its warm-up.", |d| {
        Some(doze::dozing_state(&d.view)?.memory?.1 as f64)
    }),
];

const DOZE_PROBLEMS: &[Family<String>] =
    &[("zeroscale_autoscaler_doze_problem", "1 for each reason why a dozing pod gives less back.", |_| Some(1.0))];

/// One series for each resource and trigger.
const SIGNALS: &[Family<SignalReport>] = &[
    (
        "zeroscale_autoscaler_signal_value",
        "A signal's value at the last decision; a resource's is in percent of its request, cores or bytes.",
        |signal| signal.value,
    ),
    ("zeroscale_autoscaler_signal_target", "A signal's target, in the unit of its value.", |signal| signal.target),
    ("zeroscale_autoscaler_signal_desired_pods", "Pods that a signal asks for.", |signal| signal.pods.map(f64::from)),
    ("zeroscale_autoscaler_signal_active", "1 while a trigger is active.", |signal| is(signal, &[State::Active])),
    ("zeroscale_autoscaler_signal_failing", "1 while a signal fails or its reading is too old.", |signal| {
        is(signal, &[State::Failing, State::Stale, State::Fallback])
    }),
    ("zeroscale_autoscaler_signal_fallback", "1 while a trigger's fallback applies.", |signal| {
        is(signal, &[State::Fallback])
    }),
];

fn is(signal: &SignalReport, states: &[State]) -> Option<f64> {
    Some(states.iter().any(|state| signal.is(*state)).into())
}

/// A metric's name, help text and value. `None` omits the series.
type Family<T = Row> = (&'static str, &'static str, fn(&T) -> Option<f64>);

const FAMILIES: &[Family] = &[
    ("kn_revision_pods_desired", "Desired pods, before bounds.", |d| (d.desired >= 0).then_some(f64::from(d.desired))),
    ("kn_revision_capacity_excess", "Spare capacity beyond the target burst capacity.", |d| Some(f64::from(d.excess))),
    ("kn_revision_panic_mode", "1 in panic.", |d| Some(if d.panics { 1.0 } else { 0.0 })),
    ("kn_revision_concurrency_stable", "Average over the stable window.", |d| {
        of(d, Metric::Concurrency, Number::Stable)
    }),
    ("kn_revision_concurrency_panic", "Average over the panic window.", |d| of(d, Metric::Concurrency, Number::Panic)),
    ("kn_revision_concurrency_target", "Load that one pod should carry.", |d| {
        of(d, Metric::Concurrency, Number::Target)
    }),
    ("kn_revision_rps_stable_per_second", "Average over the stable window.", |d| of(d, Metric::Rps, Number::Stable)),
    ("kn_revision_rps_panic_per_second", "Average over the panic window.", |d| of(d, Metric::Rps, Number::Panic)),
    ("kn_revision_rps_target_per_second", "Load that one pod should carry.", |d| of(d, Metric::Rps, Number::Target)),
    ("kn_revision_pods_requested", "Pods wanted.", |d| d.requested.map(f64::from)),
    ("kn_revision_pods_count", "Ready pods.", |d| Some(d.view.count(Pod::takes_requests).into())),
    ("kn_revision_pods_not_ready_count", "Pods that are not ready.", |d| {
        Some(d.view.count(|pod| !pod.takes_requests()).into())
    }),
    ("kn_revision_pods_pending_count", "Starting pods.", |d| Some(d.view.count(Pod::is_starting).into())),
    ("kn_revision_pods_terminating_count", "Terminating pods.", |d| Some(d.view.count(Pod::is_leaving).into())),
];

#[derive(Clone, Copy)]
enum Number {
    Stable,
    Panic,
    Target,
}

/// Renders Knative's metrics.
pub(crate) fn text(rows: &[Row]) -> String {
    let mut out = String::new();
    let labels: Vec<String> = rows.iter().map(|row| labels(row, true)).collect();
    families(FAMILIES, rows.iter(), &labels, &mut out);
    durations(rows, &mut out);
    out
}

/// Renders Zeroscale's own metrics.
pub(crate) fn own(rows: &[Row]) -> String {
    let mut out = String::new();
    let labels: Vec<String> = rows.iter().map(|row| prometheus::labels([("revision", row.id.to_string())])).collect();
    families(OWN, rows.iter(), &labels, &mut out);
    let signals = rows.iter().flat_map(|row| row.signals.iter().flat_map(|of| &of.sources).map(move |of| (row, of)));
    let labelled = |(row, of): (&Row, &SignalReport)| {
        prometheus::labels([("revision", &*row.id.to_string()), ("signal", &*of.name), ("type", &*of.kind)])
    };
    let labels: Vec<String> = signals.clone().map(labelled).collect();
    families(SIGNALS, signals.map(|(_, signal)| signal), &labels, &mut out);
    let dozing = rows.iter().filter_map(|row| Some((row, doze::dozing_state(&row.view)?)));
    let problems = dozing.flat_map(|(row, doze)| doze.problems.keys().map(move |reason| (row, reason)));
    let labelled =
        |(row, reason): (&Row, &String)| prometheus::labels([("revision", &row.id.to_string()), ("reason", reason)]);
    let labels: Vec<String> = problems.clone().map(labelled).collect();
    families(DOZE_PROBLEMS, problems.map(|(_, reason)| reason), &labels, &mut out);
    out
}

fn families<'a, T: 'a>(
    all: &[Family<T>],
    rows: impl Iterator<Item = &'a T> + Clone,
    labels: &[String],
    out: &mut String,
) {
    for (name, help, value) in all {
        let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
        let values = rows.clone().zip(labels).filter_map(|(row, labels)| Some((labels, value(row)?)));
        let mut begun = false;
        for (labels, value) in values {
            if !std::mem::replace(&mut begun, true) {
                header(out, name, help, kind);
            }
            sample(out, name, labels, value);
        }
    }
}

/// The histogram has no revision label, so revisions with otherwise equal labels are summed.
fn durations(rows: &[Row], out: &mut String) {
    let mut all: BTreeMap<String, Durations> = BTreeMap::new();
    for row in rows.iter().filter(|row| !row.durations.is_empty()) {
        all.entry(labels(row, false)).or_default().add(&row.durations);
    }
    if !all.is_empty() {
        header(out, DURATION, "Duration of a scrape round.", "histogram");
    }
    all.iter().for_each(|(labels, durations)| durations.histogram().write(out, DURATION, labels, |n| n));
}

fn of(row: &Row, metric: Metric, number: Number) -> Option<f64> {
    let spec = &row.view.spec.scale;
    if spec.metric != metric {
        return None;
    }
    match number {
        Number::Target => Some(spec.target),
        Number::Stable => row.averages.map(|(stable, _)| stable),
        Number::Panic => row.averages.map(|(_, panic)| panic),
    }
}

fn labels(row: &Row, with_revision: bool) -> String {
    let spec = &row.view.spec;
    let pairs = [
        ("k8s_namespace_name", &*row.id.namespace),
        ("kn_configuration_name", &*spec.configuration),
        ("kn_revision_name", &*row.id.name),
        ("kn_service_name", &*spec.service),
        ("otel_scope_name", SCOPE),
        ("otel_scope_schema_url", ""),
        ("otel_scope_version", ""),
    ];
    prometheus::labels(pairs.into_iter().filter(|(name, _)| with_revision || *name != "kn_revision_name"))
}
