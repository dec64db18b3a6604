//! Whole syncs of one controller.

use super::input::{self, moment, optional};
use super::metrics::{Listed, measured, statuses};
use super::steps::each_step;
use crate::replay::row::{Miss, Verdict, list, part, same};
use model::compat::Compat;
use policy::hpa::{Controller, Spec, Synced};
use serde_json::Value;

/// What a step can make go wrong between Kubernetes' controller and its API server.
const API_FAULTS: [&str; 6] = [
    "another_hpa_selects_these_pods",
    "get_scale_error",
    "mapping_error",
    "selector",
    "update_conflicts",
    "update_scale_error",
];

pub(in crate::replay) fn syncs(row: &Value, _: Compat) -> Verdict {
    if !is_about_the_algorithm(row)? {
        return Err(Miss::NotJudged);
    }
    let (hpa, settings) = (&row["hpa_spec"], input::settings(row)?);
    let behavior = input::block(&hpa["behavior"])?;
    let (min, max) = (optional(&hpa["minReplicas"], part)?.unwrap_or(1), part(&hpa["maxReplicas"])?);
    let mut controller = Controller::default();
    let mut replicas = 0;
    each_step(row, |step| {
        let now = moment(&step["t"])?;
        let current = optional(&step["spec_replicas"], part)?.unwrap_or(replicas);
        let listed = Listed::read(&hpa["metrics"], step, now)?;
        let spec = Spec { min, max, metrics: &listed.metrics()?, behavior: behavior.as_ref() };
        let synced = controller.sync(&spec, &settings, current, now);
        replicas = synced.replicas;
        same_result(&step["out"], &synced, current)
    })
}

/// Zeroscale gives the algorithm one pod count and a minimum of at least 1, and orders the pods itself.
fn is_about_the_algorithm(row: &Value) -> Verdict<bool> {
    let is_set = |value: &Value| !(value.is_null() || *value == false || *value == 0);
    let is_plain = |step: &Value| {
        let has_one_count = step["status_replicas"].is_null() || step["status_replicas"] == step["spec_replicas"];
        has_one_count && !API_FAULTS.iter().any(|fault| is_set(&step[fault]))
    };
    let hpa = &row["hpa_spec"];
    let version = hpa["scaleTargetRef"]["apiVersion"].as_str().unwrap_or_default();
    let scales_to_zero = row["scale_to_zero_gate"] == true || hpa["minReplicas"] == 0;
    Ok(!scales_to_zero && version.matches('/').count() <= 1 && list(&row["steps"])?.iter().all(is_plain))
}

fn same_result(out: &Value, synced: &Synced, current: i32) -> Verdict {
    let written = (synced.replicas != current).then_some(synced.replicas);
    same("written replicas", part(&out["written_replicas"])?, written)?;
    same("error", !out["error"].is_null(), synced.proposals.iter().any(Result::is_err))?;
    same("metrics", statuses(&out["current_metrics"])?, measured(&synced.proposals))?;
    let conditions = list(&out["conditions"])?;
    let reason = |kind: &str| conditions.iter().find(|of| of["type"] == kind).and_then(|of| of["reason"].as_str());
    same("AbleToScale", reason("AbleToScale"), Some(able_to_scale(synced, current)))?;
    let Some(made) = synced.recommendation else { return Ok(()) };
    same("ScalingLimited", reason("ScalingLimited"), Some(&format!("{:?}", made.limit)))
}

/// The reason of Kubernetes' condition `AbleToScale` after such a sync.
pub(in crate::replay) fn able_to_scale(synced: &Synced, current: i32) -> &'static str {
    match synced.recommendation {
        _ if synced.replicas != current => "SucceededRescale",
        None => "SucceededGetScale",
        Some(made) if made.stabilized < made.proposed => "ScaleUpStabilized",
        Some(made) if made.stabilized > made.proposed => "ScaleDownStabilized",
        Some(_) => "ReadyForNewScale",
    }
}
