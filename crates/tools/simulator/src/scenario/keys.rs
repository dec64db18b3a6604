//! The keys of a scenario. `*` stands for a time or a list index.

use model::settings::{ALL, Setting};
use std::sync::LazyLock;

static KEYS: LazyLock<Vec<&str>> =
    LazyLock::new(|| settings().map(|setting| setting.name).chain(OWN.iter().copied()).collect());

/// The settings of a service that the model has a use for.
pub(super) fn settings() -> impl Iterator<Item = &'static &'static Setting> {
    ALL.iter().filter(|setting| setting.decides)
}

const OWN: &[&str] = &[
    "name",
    "duration",
    "policy",
    "compat",
    "replicas",
    "held-max",
    "sleep-after",
    // The app.
    "initial-pods",
    "pod-start",
    "first-pod-start",
    "pod-start-cpu",
    "pod-stop",
    "doze-cost",
    "cpu-request",
    "request-duration",
    "cpu-per-request",
    "clients",
    "client-timeout",
    "client-tries",
    "app-workers",
    "app-cancels",
    "failing-pods.count",
    "failing-pods.from",
    "arrivals",
    "seed",
    "profile.request",
    "profile.start",
    "load.unit",
    "load.scale",
    "load.constant",
    "load.steps.*",
    "load.ramp.*",
    "load.sine.min",
    "load.sine.max",
    "load.sine.period",
    "load.bursts.value",
    "load.bursts.from",
    "load.bursts.every",
    "load.bursts.for",
    "load.trace",
    "load.column",
    "load.service",
    "load.interval",
    "load.decimal",
    "load.gaps",
    "load.duration-unit",
    "nodes.cpu",
    "nodes.initial",
    "nodes.min",
    "nodes.max",
    "nodes.boot",
    "nodes.scan-interval",
    "nodes.scale-down-utilization-threshold",
    "nodes.scale-down-unneeded-time",
    "nodes.scale-down-delay-after-add",
    "nodes.delete-delay",
    "hpa.sync-period",
    "hpa.metric-window",
    "hpa.tolerance",
    "hpa.downscale-stabilization",
    "hpa.cpu-initialization-period",
    "hpa.initial-readiness-delay",
    "behavior.scale-up.stabilization-window-seconds",
    "behavior.scale-up.select-policy",
    "behavior.scale-up.tolerance",
    "behavior.scale-up.policies.*.type",
    "behavior.scale-up.policies.*.value",
    "behavior.scale-up.policies.*.period-seconds",
    "behavior.scale-down.stabilization-window-seconds",
    "behavior.scale-down.select-policy",
    "behavior.scale-down.tolerance",
    "behavior.scale-down.policies.*.type",
    "behavior.scale-down.policies.*.value",
    "behavior.scale-down.policies.*.period-seconds",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Value,
    Section,
}

impl Kind {
    /// The message for a key that has the wrong kind of content.
    pub(super) fn expectation(self, key: &str) -> String {
        let child = KEYS.iter().find_map(|known| below(known, key)?.split('.').next());
        match (self, child) {
            (Kind::Value, _) => "expected a single value".to_owned(),
            _ if is_list(key) => "expected a list".to_owned(),
            (_, Some("*")) => "expected a mapping from times to values, such as {0s: 1, 5m: 10}".to_owned(),
            (_, child) => format!("expected a mapping with keys such as `{}`", child.unwrap_or("type")),
        }
    }
}

/// A key in a section, as a flag names it.
pub(super) fn example(section: &str) -> String {
    let known = KEYS.iter().find(|known| below(known, section).is_some());
    known.map_or_else(|| format!("{section}.type"), |known| known.replace(".*.", ".0.").replace(".*", ".0s=1"))
}

/// Converts camelCase and snake_case to the kebab-case of the keys.
pub(super) fn normalize(name: &str) -> String {
    let mut key = String::new();
    let mut after_lowercase = false;
    for c in name.trim().trim_start_matches("--").chars() {
        if c.is_ascii_uppercase() && after_lowercase {
            key.push('-');
        }
        after_lowercase = c.is_ascii_lowercase();
        key.push(if c == '_' { '-' } else { c.to_ascii_lowercase() });
    }
    key
}

/// The rest of a key that lies below `section`.
pub(super) fn below<'a>(key: &'a str, section: &str) -> Option<&'a str> {
    key.strip_prefix(section)?.strip_prefix('.')
}

pub(super) fn is_list(key: &str) -> bool {
    key.ends_with(".policies")
}

/// Looks a key up. The error suggests the most similar one.
pub(super) fn check(key: &str) -> Result<Kind, String> {
    let is_index = |part: &str| part.parse::<u8>().is_ok();
    let pattern = key.split('.').map(|part| if is_index(part) { "*" } else { part }).collect::<Vec<_>>().join(".");
    let is_point = |known: &str| known.strip_suffix(".*").is_some_and(|section| below(key, section).is_some());
    if KEYS.iter().any(|known| *known == pattern || is_point(known)) {
        return Ok(Kind::Value);
    }
    if KEYS.iter().any(|known| below(known, &pattern).is_some()) {
        return Ok(Kind::Section);
    }
    let sections = KEYS.iter().filter_map(|known| Some(known.trim_end_matches(".*").rsplit_once('.')?.0));
    let mut known = KEYS.iter().map(|known| known.trim_end_matches(".*")).chain(sections);
    // The right name may be in the wrong section.
    let is_misplaced = |known: &&str| known.rsplit('.').next() == key.rsplit('.').next();
    Err(match input::closest(key, known.clone()).or_else(|| known.find(is_misplaced)) {
        Some(closest) => format!("unknown key; did you mean `{closest}`?"),
        _ => "unknown key; docs/reference/simulator.md lists them".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_names_every_key() {
        let manual = include_str!("../../../../../docs/reference/simulator.md");
        for key in OWN.iter().filter(|key| !key.starts_with("behavior.")) {
            let name = key.trim_end_matches(".*").rsplit('.').next().unwrap();
            assert!(manual.contains(&format!("`{name}`")) || manual.contains(&format!("{name}: ")), "{key}");
        }
    }
}
