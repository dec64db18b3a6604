//! How `zeroscale up` and `zeroscale simulate` read a template's annotations, where one autoscaler serves both classes.

use super::{Annotations, Reachability, RequestedScaling, class, keys, metric};
use crate::config::AutoscalerConfig;
use crate::text;
use model::compat::Compat;
use model::settings::{Kind, Setting, UNBOUNDED};

/// The metric's name, or its class's default.
pub fn metric(annotations: &Annotations) -> String {
    RequestedScaling { annotations, container_concurrency: 0, reachability: Reachability::Reachable }
        .metric()
        .to_owned()
}

fn is_resource(annotations: &Annotations) -> bool {
    [metric::CPU, metric::MEMORY].contains(&metric(annotations).as_str())
}

/// What Knative would refuse: each annotation's key, and its problem.
pub fn refusals(annotations: &Annotations, compat: Compat) -> Vec<(String, String)> {
    // There is only one autoscaler here, so `cpu` and `memory` need no class.
    let class = if is_resource(annotations) { class::HPA } else { class::KPA };
    let config = AutoscalerConfig {
        pod_autoscaler_class: class.into(),
        allow_zero_initial_scale: true,
        ..AutoscalerConfig::default()
    };
    let mut errors = Vec::new();
    for refusal in super::admit(annotations, &config, compat) {
        errors.extend(refusal.paths.into_iter().map(|key| (key, refusal.message.clone())));
    }
    if let Some((key, text)) = keys::PROGRESS_DEADLINE.find(annotations)
        && !text::duration(text).is_ok_and(|nanos| nanos > 0)
    {
        errors.push((key.to_owned(), format!("{text:?} is not a duration such as 90s or 10m")));
    }
    errors
}

/// The key and the problem of a class or a metric that only a cluster can serve.
pub fn needs_cluster(annotations: &Annotations) -> Option<(&'static str, String)> {
    match keys::CLASS.find(annotations).map_or(class::KPA, |(_, class)| class) {
        class::KPA => None,
        class::HPA if is_resource(annotations) => None,
        class::HPA => Some((keys::METRIC.name, "must be cpu or memory; custom metrics need a cluster".to_owned())),
        _ => Some((keys::CLASS.name, format!("must be {} or {}", class::KPA, class::HPA))),
    }
}

/// A setting's annotation, in either of Knative's spellings: its key and its text.
pub fn find<'a>(setting: &Setting, annotations: &'a Annotations) -> Option<(&'static str, &'a str)> {
    if setting.annotation.is_empty() {
        return None;
    }
    let known = keys::ALL.iter().find(|key| key.name == setting.annotation).copied();
    known.unwrap_or(keys::Key { name: setting.annotation, old: None }).find(annotations)
}

/// The number in one of Knative's own annotations. Knative reads it by Go's rules, and accepts a target or a burst
/// capacity of any size.
pub fn number(setting: &Setting, text: &str) -> Option<f64> {
    if setting.annotation.is_empty() || setting.annotation.starts_with("zeroscale.dev/") {
        return None;
    }
    match setting.kind {
        Kind::Number => Some(text::float(text).ok()?.clamp(f64::MIN, UNBOUNDED)),
        Kind::Count | Kind::Percent => text::float(text).ok(),
        Kind::Duration => Some(text::duration(text).ok()? as f64 / 1e9),
        Kind::Choice(_) | Kind::Text { .. } | Kind::List { .. } => None,
    }
}
