//! The `/status` view of a revision: its pods and recent decisions.

use super::signals::SignalsReport;
use super::text::{self, Calculation};
use crate::scaler::decider::{Decider, path_name, ready};
pub use crate::scaler::demand::LimitStatus;
use crate::scaler::history::{Record, limit_name};
use model::moment::Moment;
use model::revision::{Metric, RevisionId};
use model::service::ServiceSpec;
use model::settings::DOZE;
use policy::scaling::doze;
use policy::scaling::limit::{LimitKind, Step};
use serde::{Deserialize, Deserializer, Serialize};

/// Decisions in a status; `why` has more.
pub(crate) const DECISIONS_SHOWN: usize = 32;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct RevisionStatus {
    /// `namespace/name`.
    pub revision: String,
    pub service: String,
    /// Pods wanted; `None` before the first decision.
    pub wanted: Option<u32>,
    pub ready: u32,
    /// All pods, in any phase.
    pub pods: Vec<PodStatus>,
    /// `stable` or `panic`.
    pub mode: String,
    /// `activator` or `direct`.
    pub path: String,
    /// What load is measured in: `concurrency` or `rps`.
    pub metric: String,
    /// Target load per pod.
    #[serde(deserialize_with = "number_or_null")]
    pub target: f64,
    /// Average load over the stable window.
    #[serde(deserialize_with = "number_or_null")]
    pub stable: f64,
    /// Length of the stable window, in seconds.
    pub stable_window_seconds: f64,
    /// Average load over the panic window.
    #[serde(deserialize_with = "number_or_null")]
    pub panic: f64,
    /// Length of the panic window, in seconds.
    pub panic_window_seconds: f64,
    /// Spare load before the activator must be in the path; negative = it must.
    pub excess_burst_capacity: i32,
    /// Wanted pods that `--max-pods` keeps from starting.
    pub no_room: u32,
    /// Why pods cannot be started, if they cannot.
    pub trouble: Option<String>,
    /// Stats dropped as invalid.
    pub dropped_stats: u64,
    /// The last decisions, newest first.
    pub decisions: Vec<DecisionStatus>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct PodStatus {
    pub name: String,
    /// `starting`, `ready` or `terminating`.
    pub phase: String,
    /// The address of the pod's sidecar.
    pub address: String,
    /// How long it has been in that phase, in seconds.
    pub for_seconds: f64,
    /// How long its app took to become ready, in seconds.
    pub start_took_seconds: Option<f64>,
}

/// One decision, or several equal ones in a row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct DecisionStatus {
    /// How long ago it was first made, in seconds.
    pub since_seconds: f64,
    /// How long ago it was last made, in seconds.
    pub last_seconds: f64,
    /// The number of merged decisions.
    pub times: u32,
    pub wanted: Option<u32>,
    /// Desired pods before the minimum and maximum apply; `None` without data.
    pub desired: Option<i32>,
    /// Ready pods at the time.
    pub ready: Option<u32>,
    /// Average load over the stable window at the time.
    pub stable: Option<f64>,
    /// Average load over the panic window at the time.
    pub panic: Option<f64>,
    pub panic_mode: bool,
    /// `activator` or `direct`.
    pub path: String,
    /// Each limit that applied, in order.
    pub limits: Vec<LimitStatus>,
    /// The calculation and the limits in one sentence.
    pub why: String,
}

/// JSON has `null` for a number that is not finite.
fn number_or_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or(f64::NAN))
}

pub(crate) fn of(id: &RevisionId, decider: &Decider, now: Moment, shown: usize) -> RevisionStatus {
    let view = &decider.view;
    let spec = &view.spec;
    let newest = decider.history.newest_first().next().and_then(|record| record.summary.as_ref().ok());
    RevisionStatus {
        revision: id.to_string(),
        service: spec.service.to_string(),
        wanted: decider.wanted(),
        ready: ready(view),
        pods: view.pods.iter().map(|pod| pod_status(pod, now)).collect(),
        mode: if newest.is_some_and(|summary| summary.in_panic) { "panic" } else { "stable" }.to_owned(),
        path: path_name(decider.path).to_owned(),
        metric: metric(spec.scale.metric).to_owned(),
        target: spec.scale.target,
        stable: newest.map_or(0.0, |summary| tidy(summary.stable)),
        stable_window_seconds: spec.windows.stable.as_secs_f64(),
        panic: newest.map_or(0.0, |summary| tidy(summary.panic)),
        panic_window_seconds: spec.windows.panic.as_secs_f64(),
        excess_burst_capacity: decider.status.excess_burst_capacity,
        no_room: view.over_limit,
        trouble: view.trouble.as_ref().map(|trouble| trouble.text.to_string()),
        dropped_stats: decider.dropped_stats,
        decisions: decider
            .history
            .newest_first()
            .take(shown)
            .map(|record| decision_status(record, spec, now))
            .collect(),
    }
}

fn pod_status(pod: &model::service::Pod, now: Moment) -> PodStatus {
    let phase = pod.state.as_str();
    PodStatus {
        name: pod.name.to_string(),
        phase: phase.to_owned(),
        address: pod.address.to_string(),
        for_seconds: now.since(pod.since).as_secs_f64(),
        start_took_seconds: pod.start_took.map(|span| span.as_secs_f64()),
    }
}

pub(crate) fn decision_status(record: &Record, spec: &ServiceSpec, now: Moment) -> DecisionStatus {
    let summary = record.summary.as_ref().ok();
    let mut limits = limits(record, spec);
    let mut why = sentence(record, spec.scale.metric, &limits);
    if let Some(kept) = record.kept() {
        limits.push(kept.limit());
        why = format!("{why}, {}", kept.phrase());
    }
    DecisionStatus {
        since_seconds: now.since(record.at).as_secs_f64(),
        last_seconds: now.since(record.last).as_secs_f64(),
        times: record.times,
        wanted: record.ordered,
        desired: summary.map(|summary| summary.desired),
        ready: summary.map(|summary| summary.ready),
        stable: summary.map(|summary| tidy(summary.stable)),
        panic: summary.map(|summary| tidy(summary.panic)),
        panic_mode: summary.is_some_and(|summary| summary.in_panic),
        path: path_name(record.path).to_owned(),
        why,
        limits,
    }
}

/// The limits of the revision's own order, as they applied: those of the request load, the signals and the bounds.
pub(super) fn limits(record: &Record, spec: &ServiceSpec) -> Vec<LimitStatus> {
    let name = |limit| match limit {
        // A doze extends the retention, and is the last to end.
        LimitKind::Retention if doze::is_enabled(spec) => DOZE.name,
        limit => limit_name(limit, record.is_by_capacity()),
    };
    let named = |step: &Step| LimitStatus { limit: name(step.limit).to_owned(), from: step.from, to: step.to };
    // `LimitKind` lists the limits in the order in which they apply.
    let bounds = record.steps().partition_point(|step| step.limit as u8 <= LimitKind::Override as u8);
    let (load, bounds) = record.steps().split_at(bounds);
    let signals = record.signals().into_iter().flat_map(|signals| signals.limits.iter().cloned());
    load.iter().map(named).chain(signals).chain(bounds.iter().map(named)).collect()
}

/// The decision in one sentence, with its numbers.
fn sentence(record: &Record, unit: Metric, limits: &[LimitStatus]) -> String {
    let start = match &record.summary {
        Ok(summary) => {
            let (window, load) =
                if summary.by_panic_window { ("panic", summary.panic) } else { ("stable", summary.stable) };
            let target = summary.target;
            let needed = summary.needed_pods(load);
            let in_panic = summary.in_panic;
            Calculation { metric: metric(unit), window, load: tidy(load), target, needed, in_panic }.to_string()
        }
        Err(reason) => text::no_decision(reason.as_str()),
    };
    let start = SignalsReport::sentence(record.signals().map(|signals| &**signals), start);
    limits.iter().fold(start, |line, limit| line + ", " + &text::limit(&limit.limit, limit.from, limit.to))
}

/// Rounds tiny averages to zero, so that floating-point error never prints as `-0.00`.
pub(crate) fn tidy(load: f64) -> f64 {
    if load.abs() < 0.005 { 0.0 } else { load }
}

pub(crate) fn metric(metric: Metric) -> &'static str {
    match metric {
        Metric::Concurrency => "concurrency",
        Metric::Rps => "rps",
    }
}
