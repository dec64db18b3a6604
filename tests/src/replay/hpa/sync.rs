//! Whole syncs of one controller, against a scale subresource that the row scripts.

use super::input::{self, moment, optional};
use super::metrics::{Listed, same_events, statuses};
use super::steps::each_step;
use crate::replay::row::{Verdict, at, differs, part, parts, same};
use model::compat::Compat;
use policy::hpa::{
    ConditionKind, Controller, ReadError, Reason, Scale, Selector, Spec, Status, SyncError, Synced, WriteError,
};
use regex::Regex;
use serde_json::Value;
use std::collections::BTreeSet;

const KINDS: [ConditionKind; 4] = [
    ConditionKind::AbleToScale,
    ConditionKind::ScalingActive,
    ConditionKind::ScalingLimited,
    ConditionKind::ScaledToZero,
];

/// The reasons that a condition can have.
const REASONS: [Reason; 24] = [
    Reason::SucceededGetScale,
    Reason::FailedGetScale,
    Reason::ReadyForNewScale,
    Reason::ScaleUpStabilized,
    Reason::ScaleDownStabilized,
    Reason::SucceededRescale,
    Reason::FailedUpdateScale,
    Reason::ValidMetricFound,
    Reason::ScalingDisabled,
    Reason::InvalidSelector,
    Reason::AmbiguousSelector,
    Reason::FailedGetResourceMetric,
    Reason::FailedGetContainerResourceMetric,
    Reason::FailedGetPodsMetric,
    Reason::FailedGetObjectMetric,
    Reason::FailedGetExternalMetric,
    Reason::InvalidMetricSourceType,
    Reason::DesiredWithinRange,
    Reason::TooFewReplicas,
    Reason::TooManyReplicas,
    Reason::ScaleUpLimit,
    Reason::ScaleDownLimit,
    Reason::ScaledToZero,
    Reason::NotScaledToZero,
];

pub(in crate::replay) fn syncs(row: &Value, _: Compat) -> Verdict {
    let (hpa, settings) = (&row["hpa_spec"], input::settings(row)?);
    let behavior = input::block(&hpa["behavior"])?;
    let (min, max) = (optional(&hpa["minReplicas"], part)?.unwrap_or(1), part(&hpa["maxReplicas"])?);
    let mut controller = Controller { status: prior(row)?, ..Controller::default() };
    let mut replicas = 0;
    each_step(row, |step| {
        let (now, out) = (moment(&step["t"])?, &step["out"]);
        replicas = optional(&step["spec_replicas"], part)?.unwrap_or(replicas);
        let listed = Listed::read(&hpa["metrics"], step, now)?;
        let spec = Spec { min, max, metrics: &listed.metrics()?, behavior: behavior.as_ref() };
        let (mut calls, conflicts) = (0, optional(&step["update_conflicts"], part)?.unwrap_or(0));
        let write = |_| {
            calls += 1;
            match step["update_scale_error"].as_str() {
                _ if calls <= conflicts => Err(WriteError::Conflict),
                Some(error) => Err(WriteError::Failed(error.to_owned())),
                None => Ok(()),
            }
        };
        let before = controller.status.clone();
        let synced = controller.sync(&spec, &settings, scale(hpa, step, replicas)?, write, now);
        same("update calls", part(&out["update_calls"])?, calls)?;
        same_result(out, &synced, replicas)?;
        replicas = synced.written.unwrap_or(replicas);
        same_status(out, &controller.status)?;
        same("status written", part(&out["status_written"])?, controller.status != before)
    })
}

fn prior(row: &Value) -> Verdict<Status> {
    let desired = optional(&row["prior_desired_replicas"], part)?.unwrap_or(0);
    let mut status = Status { desired, ..Status::default() };
    for condition in parts::<Value>(&row["prior_conditions"])? {
        let (kind, reason) = (named(&condition["type"], &KINDS)?, named(&condition["reason"], &REASONS)?);
        let message = condition["message"].as_str().unwrap_or_default().to_owned();
        status.set(kind, condition["status"] == "True", reason, message, at(-1));
    }
    Ok(status)
}

/// The variant with this name in the API.
fn named<T: Copy + std::fmt::Debug>(name: &Value, all: &[T]) -> Verdict<T> {
    match all.iter().find(|variant| *name == format!("{variant:?}")) {
        Some(variant) => Ok(*variant),
        None => differs(format!("malformed row: unknown name {name} in a prior condition")),
    }
}

/// What the API server would return for the target's scale.
fn scale(hpa: &Value, step: &Value, replicas: i32) -> Verdict<Result<Scale, ReadError>> {
    let version = hpa["scaleTargetRef"]["apiVersion"].as_str().unwrap_or_default();
    if version.matches('/').count() > 1 {
        return Ok(Err(ReadError::Reference(version.to_owned())));
    }
    if let Some(error) = step["mapping_error"].as_str().or(step["get_scale_error"].as_str()) {
        return Ok(Err(ReadError::Failed(error.to_owned())));
    }
    let selector = match step["selector"].as_str() {
        Some("") => Selector::Missing,
        Some(text) if !is_selector(text) => Selector::Malformed,
        _ if step["another_hpa_selects_these_pods"] == true => Selector::Ambiguous,
        _ => Selector::Valid,
    };
    Ok(Ok(Scale { replicas, status_replicas: optional(&step["status_replicas"], part)?.unwrap_or(replicas), selector }))
}

fn is_selector(text: &str) -> bool {
    let term = r"\s*(![\w./-]+|[\w./-]+(\s*(==?|!=|<|>)\s*[\w.-]*|\s+(not)?in\s*\([\w.,\s-]*\))?)\s*";
    Regex::new(&format!("^{term}(,{term})*$")).is_ok_and(|selector| selector.is_match(text))
}

fn same_result(out: &Value, synced: &Synced, current: i32) -> Verdict {
    same("written replicas", part(&out["written_replicas"])?, synced.written)?;
    same_events(&out["events"], synced.events.iter().map(|event| event.reason))?;
    let action = synced.written.map_or("none", |written| if written > current { "scale_up" } else { "scale_down" });
    same("action label", out["action_label"].as_str(), Some(action))?;
    let error = match synced.error {
        None => "none",
        Some(SyncError::Spec) => "spec",
        Some(SyncError::Internal) => "internal",
    };
    same("error label", out["error_label"].as_str(), Some(error))?;
    same("error", !out["error"].is_null(), synced.error.is_some())
}

fn same_status(out: &Value, status: &Status) -> Verdict {
    same("current", part(&out["status_current"])?, status.current)?;
    same("desired", part(&out["status_desired"])?, status.desired)?;
    same("last scale", optional(&out["last_scale_t"], moment)?, status.last_scale)?;
    same("metrics", &statuses(&out["current_metrics"])?, &status.metrics)?;
    let recorded = |of: &Value| Ok((part::<String>(&of["type"])?, of["status"] == "True", part(&of["reason"])?));
    let expected: Verdict<BTreeSet<_>> = parts(&out["conditions"])?.iter().map(recorded).collect();
    let got = status.conditions.iter().map(|of| (format!("{:?}", of.kind), of.status, of.reason.to_string()));
    same("conditions", expected?, got.collect())
}
