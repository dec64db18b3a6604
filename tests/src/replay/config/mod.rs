//! `autoscaler/config`: config maps, the admission of annotations, and what a
//! revision's settings come to.

mod admission;
mod map;
mod resolve;

use super::row::{Miss, Verdict, differs, part};
use knative::annotations::{Reachability, RequestedScaling};
use knative::config::{AutoscalerConfig, Data};
use model::compat::Compat;
use serde_json::Value;
use std::collections::BTreeMap;

pub(super) fn judge(row: &Value, mode: Compat) -> Verdict {
    match row["kind"].as_str() {
        Some("config") => map::judge(row, mode),
        Some("annotations") => admission::judge(row, mode),
        Some("resolve") => resolve::judge(row, mode),
        // Knative's own autoscaler-hpa makes the HorizontalPodAutoscalers.
        Some("hpa") => Err(Miss::NotJudged),
        _ => differs("malformed row: unknown kind"),
    }
}

/// The settings of `config-autoscaler` that a row starts from.
pub(super) fn config(value: &Value, mode: Compat) -> Verdict<AutoscalerConfig> {
    let data: Data = part(value)?;
    AutoscalerConfig::parse(&data, mode).or_else(|fault| differs(format!("config: {}", fault.as_str())))
}

/// Annotations, or any other map of texts.
pub(super) fn texts(value: &Value) -> Verdict<BTreeMap<String, String>> {
    part(value)
}

/// What a row's revision says of its scaling.
pub(super) fn requested<'a>(
    annotations: &'a BTreeMap<String, String>,
    concurrency: &Value,
    reachability: &Value,
) -> Verdict<RequestedScaling<'a>> {
    let limit: Option<u32> = part(concurrency)?;
    let reachability = Reachability::parse(reachability.as_str().unwrap_or_default());
    Ok(RequestedScaling { annotations, container_concurrency: limit.unwrap_or(0), reachability })
}
