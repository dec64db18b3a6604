//! Reads `--triggers FILE`: a list of triggers, a ScaledObject or its `spec`. Secrets and
//! TriggerAuthentications may be further documents of the file.

use super::yaml;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;
use triggers::{Authentication, Behavior, Config, Credentials, Fallback, Lookup, Trigger};

const MIB_MAX: u64 = 1;

/// The content of a triggers file.
pub(crate) struct File {
    pub(crate) config: Config,
    pub(crate) bounds: Bounds,
    /// A ScaledObject's namespace and name, by which its external scalers know it.
    pub(crate) namespace: Option<String>,
    pub(crate) name: Option<String>,
    pub(crate) credentials: LocalCredentials,
}

/// The pod counts that a ScaledObject sets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Bounds {
    pub(crate) min: Option<u32>,
    pub(crate) max: Option<u32>,
    pub(crate) activation: Option<u32>,
}

/// The file's Secrets, and the environment of `zeroscale`, which the pods inherit.
#[derive(Default)]
pub(crate) struct LocalCredentials {
    secrets: BTreeMap<String, BTreeMap<String, String>>,
    authentications: BTreeMap<String, Authentication>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Spec {
    triggers: Vec<Trigger>,
    polling_interval: Option<u32>,
    cooldown_period: Option<u32>,
    initial_cooldown_period: Option<u32>,
    fallback: Option<Fallback>,
    behavior: Option<Behavior>,
    min_replica_count: Option<u32>,
    max_replica_count: Option<u32>,
    idle_replica_count: Option<u32>,
    advanced: Option<Advanced>,
    #[serde(rename = "scaleTargetRef")]
    _target: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Advanced {
    horizontal_pod_autoscaler_config: Option<HpaConfig>,
    /// KEDA's webhook leaves an empty one in every stored object.
    scaling_modifiers: Option<BTreeMap<String, IgnoredAny>>,
    #[serde(rename = "restoreToOriginalReplicaCount")]
    _restore: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HpaConfig {
    behavior: Option<Behavior>,
    #[serde(rename = "name")]
    _name: Option<IgnoredAny>,
}

/// # Errors
/// What is wrong, with the line or the field but never a value.
pub(crate) fn read(path: &Path) -> Result<File, String> {
    parse(&input::file::unicode(&input::file::read(path, MIB_MAX)?)?)
}

fn parse(text: &str) -> Result<File, String> {
    let (mut found, mut credentials) = (Vec::new(), LocalCredentials::default());
    for mut document in yaml::documents(text)? {
        let name = document["metadata"]["name"].as_str().unwrap_or_default().to_owned();
        match document["kind"].as_str() {
            Some("Secret") => {
                credentials.secrets.insert(name, secret(&document)?);
            }
            Some("TriggerAuthentication") => {
                let spec = yaml::typed(document["spec"].take(), "TriggerAuthentication.spec")?;
                credentials.authentications.insert(name, spec);
            }
            Some("ScaledObject") => found.push((document["spec"].take(), document["metadata"].take())),
            // Such as the Deployment that the ScaledObject scales.
            Some(_) => {}
            None if document.is_array() => found.push((json!({ "triggers": document }), Value::Null)),
            None if document.get("type").is_some() => found.push((json!({ "triggers": [document] }), Value::Null)),
            None => found.push((document, Value::Null)),
        }
    }
    let [(mut spec, metadata)] = <[_; 1]>::try_from(found).map_err(|found| match found.len() {
        0 => "expected a list of triggers, or a document with exactly `kind: ScaledObject`".to_owned(),
        count => format!("expected one list of triggers or one ScaledObject, found {count}"),
    })?;
    let mut annotations = metadata["annotations"].as_object().into_iter().flatten();
    let is_on = |value: &Value| *value != "false" && *value != false;
    if annotations.any(|(key, value)| key.starts_with("autoscaling.keda.sh/") && is_on(value)) {
        return Err("metadata.annotations: those under autoscaling.keda.sh/ are not supported".to_owned());
    }
    unquote_numbers("", &mut spec);
    let (config, bounds) = yaml::typed::<Spec>(spec, "")?.resolve()?;
    let text = |key: &str| metadata[key].as_str().map(str::to_owned);
    Ok(File { config, bounds, namespace: text("namespace"), name: text("name"), credentials })
}

/// Trigger metadata needs quotes in KEDA, so people quote the other numbers too, or give them a unit.
fn unquote_numbers(key: &str, value: &mut Value) {
    match value {
        _ if key == "triggers" => {}
        Value::Object(entries) => entries.iter_mut().for_each(|(key, value)| unquote_numbers(key, value)),
        Value::Array(items) => items.iter_mut().for_each(|item| unquote_numbers(key, item)),
        Value::String(text) => {
            let is_time = ["Interval", "Period", "Seconds"].iter().any(|suffix| key.ends_with(suffix));
            let time = policy::duration::parse(text).ok().filter(|time| is_time && time.subsec_nanos() == 0);
            if let Some(number) = text.trim().parse().ok().or(time.map(|time| time.as_secs())) {
                *value = number.into();
            }
        }
        _ => {}
    }
}

fn secret(document: &Value) -> Result<BTreeMap<String, String>, String> {
    let entries = |key: &str| document[key].as_object().into_iter().flatten();
    let mut data = BTreeMap::new();
    for (key, value) in entries("data") {
        let encoded: String = value.as_str().unwrap_or_default().split_whitespace().collect();
        let text = STANDARD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        let malformed = || format!("Secret.data.{}: is not base64; plain text goes in stringData", key.escape_debug());
        data.insert(key.clone(), text.ok_or_else(malformed)?);
    }
    data.extend(entries("stringData").map(|(key, value)| (key.clone(), value.as_str().unwrap_or_default().into())));
    Ok(data)
}

impl Spec {
    fn resolve(self) -> Result<(Config, Bounds), &'static str> {
        if self.triggers.is_empty() {
            return Err("triggers: must not be empty");
        }
        if self.initial_cooldown_period.is_some_and(|seconds| seconds > 0) {
            return Err("initialCooldownPeriod: is not supported; a local service starts at zero");
        }
        let (modifiers, hpa) = self
            .advanced
            .map_or((None, None), |advanced| (advanced.scaling_modifiers, advanced.horizontal_pod_autoscaler_config));
        if modifiers.is_some_and(|modifiers| !modifiers.is_empty()) {
            return Err("advanced.scalingModifiers: is not supported; the largest demand of all triggers applies");
        }
        let behavior = match (self.behavior, hpa.and_then(|hpa| hpa.behavior)) {
            (Some(_), Some(_)) => return Err("behavior: is also set under `advanced`"),
            (short, long) => short.or(long),
        };
        let (min, max) = (self.min_replica_count, self.max_replica_count);
        if max.is_some_and(|max| max < min.unwrap_or(0).max(1)) {
            return Err("maxReplicaCount: must be at least 1 and at least minReplicaCount");
        }
        let bounds = match self.idle_replica_count {
            None => Bounds { min, max, activation: None },
            Some(0) => Bounds { min: Some(0), max, activation: min.filter(|&min| min > 0) },
            Some(_) => return Err("idleReplicaCount: must be 0"),
        };
        let Spec { triggers, polling_interval, cooldown_period, fallback, .. } = self;
        Ok((Config { triggers, polling_interval, cooldown_period, fallback, behavior }, bounds))
    }
}

impl Credentials for LocalCredentials {
    fn secret<'a>(&'a self, name: &'a str) -> Lookup<'a, BTreeMap<String, String>> {
        Box::pin(async move { Ok(self.secrets.get(name).cloned()) })
    }

    fn variable<'a>(&'a self, name: &'a str) -> Lookup<'a, String> {
        let value = std::env::var_os(name).map(|value| value.into_string());
        Box::pin(async move { value.transpose().map_err(|_| "the variable is not UTF-8 text".to_owned()) })
    }

    fn authentication<'a>(&'a self, name: &'a str) -> Lookup<'a, Authentication> {
        Box::pin(async move { Ok(self.authentications.get(name).cloned()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRIGGER: &str = "{type: redis, metadata: {address: r, listName: 1.10, password: 0x1F, enableTLS: no}}";

    #[test]
    fn every_form_gives_the_metadata_as_written() {
        let object = format!(
            "kind: Deployment\nspec: {{replicas: 1}}\n---\nkind: ScaledObject\nspec:\n  triggers:\n  - {TRIGGER}"
        );
        for text in [format!("- {TRIGGER}"), format!("---\r\ntriggers: [{TRIGGER}]\r\n---\r\n"), object] {
            let config = parse(&text).unwrap().config;
            assert_eq!(Vec::from_iter(config.triggers[0].metadata.values()), ["r", "no", "1.10", "0x1F"], "{text}");
            assert_eq!(config.spec().unwrap().triggers.len(), 1);
        }
    }

    #[test]
    fn an_idle_count_of_zero_makes_the_minimum_an_activation_scale() {
        let file = parse(&format!("{{idleReplicaCount: 0, minReplicaCount: 2, triggers: [{TRIGGER}]}}")).unwrap();
        assert_eq!(file.bounds, Bounds { min: Some(0), max: None, activation: Some(2) });
    }

    #[test]
    fn numbers_may_have_quotes_and_times_a_unit() {
        let config =
            parse(&format!("{{pollingInterval: '5', cooldownPeriod: 2m, triggers: [{TRIGGER}]}}")).unwrap().config;
        assert_eq!((config.polling_interval, config.cooldown_period), (Some(5), Some(120)));
    }

    #[test]
    fn errors_name_the_place_and_hide_the_value() {
        let with = |rest: &str| format!("triggers: [{TRIGGER}]\n{rest}");
        for (text, expected) in [
            (String::new(), "expected a list"),
            ("- type: redis\n  metadata:\n    password: *hunter2".to_owned(), "line 3"),
            ("- type: redis\n  metadata:\n    password: \"hunter2\n  x".to_owned(), "line "),
            ("- type: redis\n  metadata: {password: hunter2, password: hunter2}".to_owned(), "line 2"),
            (
                "- type: redis\n  authenticationRef: hunter2".to_owned(),
                "triggers[0].authenticationRef: must be a mapping",
            ),
            ("- type: redis\n  password: hunter2".to_owned(), "triggers[0].password: unknown field"),
            (with("pollingInterval: hunter2"), "pollingInterval: must be a whole number"),
            (with("fallback: {replicas: 1}"), "fallback: missing field `failureThreshold`"),
            (with("advanced: {scalingModifiers: {formula: a}}"), "advanced.scalingModifiers: is not supported"),
            (with("---\nkind: Secret\ndata: {password: hunter2}"), "Secret.data.password: is not base64"),
        ] {
            let error = parse(&text).err().unwrap();
            assert!(error.starts_with(expected) && !error.contains("hunter2"), "{text}: {error}");
        }
    }
}
