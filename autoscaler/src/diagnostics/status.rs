//! The `/status` view of a revision: its pods and recent decisions.

use super::signals::describe_inputs;
use super::text::{self, Calculation};
use crate::scaler::decider::{Decider, path_name, ready};
pub use crate::scaler::demand::LimitStatus;
use crate::scaler::history::{Record, Summary};
use model::moment::Moment;
use model::revision::{Metric, RevisionId};
use model::service::{Pod, ServiceSpec};
use model::settings::DOZE;
use policy::scaling::doze;
use policy::scaling::limit::{LimitKind, Step};
use serde::{Deserialize, Deserializer, Serialize};
use std::sync::Arc;

/// The most decisions that a status lists. `why` reaches further back.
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
    /// The spare load beyond the burst capacity. If it is negative, requests must pass through the activator.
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
    /// How long the pod has been in that phase, in seconds.
    pub for_seconds: f64,
    /// How long the app took to become ready, in seconds.
    pub start_took_seconds: Option<f64>,
}

/// One decision, or several equal ones in a row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct DecisionStatus {
    /// How long ago the decision was first made, in seconds.
    pub since_seconds: f64,
    /// How long ago the decision was last made, in seconds.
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

/// Reads `null` as NaN, because JSON has `null` in place of a number that is not finite.
fn number_or_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or(f64::NAN))
}

impl RevisionStatus {
    pub(crate) fn of(id: &RevisionId, decider: &Decider, now: Moment, decisions_max: usize) -> RevisionStatus {
        let view = &decider.view;
        let spec = &view.spec;
        let newest = decider.history.newest_first().next().and_then(|record| record.summary.as_ref().ok());
        let mode = if newest.is_some_and(|summary| summary.in_panic) { "panic" } else { "stable" };
        let records = decider.history.newest_first().take(decisions_max);
        RevisionStatus {
            revision: id.to_string(),
            service: spec.service.to_string(),
            wanted: decider.wanted(),
            ready: ready(view),
            pods: view.pods.iter().map(|pod| pod_status(pod, now)).collect(),
            mode: mode.to_owned(),
            path: path_name(decider.path).to_owned(),
            metric: metric_name(spec.scale.metric).to_owned(),
            target: spec.scale.target,
            stable: newest.map_or(0.0, |summary| snap_to_zero(summary.stable)),
            stable_window_seconds: spec.windows.stable.as_secs_f64(),
            panic: newest.map_or(0.0, |summary| snap_to_zero(summary.panic)),
            panic_window_seconds: spec.windows.panic.as_secs_f64(),
            excess_burst_capacity: decider.status.excess_burst_capacity,
            no_room: view.over_limit,
            trouble: view.start_failure.as_ref().map(|failure| failure.text.to_string()),
            dropped_stats: decider.dropped_stats,
            decisions: records.map(|record| decision_status(record, spec, now)).collect(),
        }
    }
}

fn pod_status(pod: &Pod, now: Moment) -> PodStatus {
    PodStatus {
        name: pod.name.to_string(),
        phase: pod.state.as_str().to_owned(),
        address: pod.address.to_string(),
        for_seconds: now.since(pod.since).as_secs_f64(),
        start_took_seconds: pod.start_took.map(|duration| duration.as_secs_f64()),
    }
}

fn decision_status(record: &Record, spec: &ServiceSpec, now: Moment) -> DecisionStatus {
    let summary = record.summary.as_ref().ok();
    let mut limits = applied_limits(record, spec);
    let mut why = describe_decision(record, spec.scale.metric, &limits);
    if let Some(dependant) = record.kept() {
        limits.push(dependant.limit());
        why = format!("{why}, {}", dependant.phrase());
    }
    DecisionStatus {
        since_seconds: now.since(record.at).as_secs_f64(),
        last_seconds: now.since(record.last).as_secs_f64(),
        times: record.times,
        wanted: record.wanted,
        desired: summary.map(|summary| summary.desired),
        ready: summary.map(|summary| summary.ready),
        stable: summary.map(|summary| snap_to_zero(summary.stable)),
        panic: summary.map(|summary| snap_to_zero(summary.panic)),
        panic_mode: summary.is_some_and(|summary| summary.in_panic),
        path: path_name(record.path).to_owned(),
        why,
        limits,
    }
}

/// Returns a decision's limits in the order in which they applied: the limits of the request load, of the signals and
/// of the scale bounds. A dependant that keeps the revision awake ([`Record::kept`]) is not among them.
pub(super) fn applied_limits(record: &Record, spec: &ServiceSpec) -> Vec<LimitStatus> {
    // `LimitKind` lists the limits in the order in which they apply, and `Capacity` is the last before the bounds.
    let first_bound = record.steps().partition_point(|step| step.limit as u8 <= LimitKind::Capacity as u8);
    let (load_steps, bound_steps) = record.steps().split_at(first_bound);

    let mut limits = Vec::new();
    limits.extend(load_steps.iter().map(|step| limit_status(step, spec)));
    if let Some(signals) = record.signals() {
        limits.extend_from_slice(&signals.limits);
    }
    limits.extend(bound_steps.iter().map(|step| limit_status(step, spec)));
    limits
}

fn limit_status(step: &Step, spec: &ServiceSpec) -> LimitStatus {
    // If the revision may doze, the retention period includes the doze and ends with it. The limit is then named
    // after the doze.
    let is_doze = step.limit == LimitKind::Retention && doze::is_enabled(spec);
    let name = if is_doze { DOZE.name } else { step.limit.as_str() };
    LimitStatus { limit: name.to_owned(), from: step.from, to: step.to }
}

/// Describes a decision's inputs and limits in one sentence.
fn describe_decision(record: &Record, metric: Metric, limits: &[LimitStatus]) -> String {
    let load_calculation = match &record.summary {
        Ok(summary) => calculation(summary, metric).to_string(),
        Err(reason) => text::no_decision(reason.as_str()),
    };
    let mut parts = vec![describe_inputs(load_calculation, record.signals().map(Arc::as_ref))];
    parts.extend(limits.iter().map(|limit| text::limit(&limit.limit, limit.from, limit.to)));
    parts.join(", ")
}

fn calculation(summary: &Summary, metric: Metric) -> Calculation<'static> {
    let (window, load) = if summary.by_panic_window { ("panic", summary.panic) } else { ("stable", summary.stable) };
    Calculation {
        metric: metric_name(metric),
        window,
        load: snap_to_zero(load),
        target: summary.target,
        needed_pods: summary.needed_pods(load),
        in_panic: summary.in_panic,
    }
}

/// Returns zero for a load that rounds to zero at two decimals, so that floating-point error never prints as `-0.00`.
pub(crate) fn snap_to_zero(load: f64) -> f64 {
    if load.abs() < 0.005 { 0.0 } else { load }
}

pub(crate) fn metric_name(metric: Metric) -> &'static str {
    match metric {
        Metric::Concurrency => "concurrency",
        Metric::Rps => "rps",
    }
}
