//! Reads `--triggers FILE`: a list of triggers, a ScaledObject or its `spec`. Secrets and
//! TriggerAuthentications may be further documents of the file.

use crate::instance::on_runtime;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use input::dialect::Dialect;
use input::error::Errors;
use input::field::Field;
use input::yaml::{self, Node};
use policy::signal::SignalSpec;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use triggers::{Authentication, Config, Credentials, Lookup, Poller, Trigger};

const MIB_MAX: u64 = 1;
/// Longer text is not tried as a number.
const NUMBER_LENGTH_MAX: usize = 32;
const SPEC_KEYS: &str = "triggers pollingInterval cooldownPeriod initialCooldownPeriod fallback behavior \
                         minReplicaCount maxReplicaCount idleReplicaCount advanced scaleTargetRef";
const ADVANCED_KEYS: &str = "horizontalPodAutoscalerConfig scalingModifiers restoreToOriginalReplicaCount";

/// The content of a triggers file.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct File {
    pub(crate) config: Config,
    pub(crate) bounds: Bounds,
    /// A ScaledObject's namespace and name, by which its external scalers know it.
    pub(crate) namespace: Option<String>,
    pub(crate) name: Option<String>,
    pub(crate) credentials: Arc<LocalCredentials>,
}

/// The pod counts that a ScaledObject sets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Bounds {
    pub(crate) min: Option<u32>,
    pub(crate) max: Option<u32>,
    pub(crate) activation: Option<u32>,
}

/// The file's Secrets, and the environment of `zeroscale`, which the pods inherit.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct LocalCredentials {
    /// The container's own variables, as they are written and in their order.
    pub(crate) variables: Vec<(String, String)>,
    secrets: BTreeMap<String, BTreeMap<String, String>>,
    authentications: BTreeMap<String, Authentication>,
}

/// # Errors
/// What is wrong, with the line and the field but never a value.
pub(crate) fn read(path: &Path) -> Result<File, String> {
    parse(&input::file::unicode(&input::file::read(path, MIB_MAX)?)?)
}

fn parse(text: &str) -> Result<File, String> {
    let documents = Vec::from_iter(Dialect::Secret.trees(text)?.into_iter().map(as_mapping));
    let errors = Errors::default();
    let mut found = Vec::new();
    let mut credentials = LocalCredentials::default();
    for document in documents.iter().map(|document| Field::root(document, Path::new(""), &errors)) {
        match document.get("kind").text() {
            Some("ScaledObject") => found.push(File::of_object(&document)),
            // Others, such as the Deployment that the ScaledObject scales, are skipped.
            Some(_) => credentials.add(&document),
            None => found.push(File::of_spec(document)),
        }
    }
    match errors.or(found).map_err(|mut errors| errors.remove(0))?.as_slice() {
        [file] => Ok(File { credentials: Arc::new(credentials), ..file.clone() }),
        [] => Err("expected a list of triggers, or a document with exactly `kind: ScaledObject`".to_owned()),
        found => Err(format!("expected one list of triggers or one ScaledObject, found {}", found.len())),
    }
}

impl File {
    /// Reads a ScaledObject, without credentials.
    pub(crate) fn of_object(document: &Field<'_>) -> File {
        let metadata: Value = document.get("metadata").typed(as_written).unwrap_or_default();
        check_annotations(document, &metadata);
        let [namespace, name] = ["namespace", "name"].map(|key| metadata[key].as_str().map(str::to_owned));
        File { namespace, name, ..File::of_spec(document.get("spec")) }
    }

    /// Reads the `spec` of one.
    pub(crate) fn of_spec(spec: Field<'_>) -> File {
        let (config, bounds) = resolve(spec);
        File { config, bounds, ..File::default() }
    }

    /// Reads a list of triggers.
    pub(crate) fn of_list(list: &Field<'_>) -> File {
        File { config: Config { triggers: triggers(list), ..Config::default() }, ..File::default() }
    }

    /// Validates the triggers. Local credentials cannot appear later, so a missing one is an error too.
    pub(crate) fn check(&self) -> Result<SignalSpec, String> {
        let spec = self.config.spec().map_err(|invalid| invalid.to_string())?;
        on_runtime(async { Ok(self.poller("").check().await?) }).map_err(|error| error.to_string())?;
        Ok(spec)
    }

    pub(super) fn poller(&self, service: &str) -> Poller {
        Poller {
            namespace: self.namespace.as_deref().unwrap_or("default").to_owned(),
            name: self.name.as_deref().unwrap_or(service).to_owned(),
            interval: self.config.interval(),
            triggers: self.config.triggers.clone(),
            credentials: self.credentials.clone(),
            local_addresses: true,
        }
    }
}

impl LocalCredentials {
    /// Takes a Secret or a TriggerAuthentication, and ignores other kinds.
    pub(crate) fn add(&mut self, document: &Field<'_>) {
        let name = || document.get("metadata").get("name").text().unwrap_or_default().to_owned();
        match document.get("kind").text() {
            Some("Secret") => self.secrets.extend([(name(), secret(document))]),
            Some("TriggerAuthentication") => {
                self.authentications
                    .extend(document.get("spec").required().typed(as_written).map(|spec| (name(), spec)));
            }
            _ => {}
        }
    }
}

/// A list of triggers, or a single one, stands for a `spec` that has nothing else.
fn as_mapping(document: Node) -> Node {
    let has = |key| matches!(&document.value, yaml::Value::Map(entries) if entries.iter().any(|(own, _)| own == key));
    let line = document.line;
    match document.value {
        yaml::Value::List(_) => Node { line, value: yaml::Value::Map(vec![("triggers".into(), document)]) },
        _ if has("type") && !has("kind") => as_mapping(Node { line, value: yaml::Value::List(vec![document]) }),
        _ => document,
    }
}

/// YAML's own types would turn the password `0x1F` into 31 and the list name `1.10` into 1.1.
fn as_written(_: &str, _: &str) -> Option<Value> {
    None
}

/// Trigger metadata needs quotes in KEDA, so people quote the other numbers too, or give them a unit.
fn number(key: &str, text: &str) -> Option<Value> {
    let is_time = ["Interval", "Period", "Seconds"].iter().any(|suffix| key.ends_with(suffix));
    let time = model::duration::parse(text).ok().filter(|time| is_time && time.subsec_nanos() == 0);
    let whole = text.trim().parse().ok().or(time.map(|time| time.as_secs())).map(Value::from);
    whole.or_else(|| scalar(text).filter(Value::is_number))
}

/// What YAML makes of unquoted text, such as 16 of `0x10` and true of `yes`.
fn scalar(text: &str) -> Option<Value> {
    (text.len() <= NUMBER_LENGTH_MAX).then(|| Dialect::Standard.typed(text).ok())?
}

fn check_annotations(document: &Field<'_>, metadata: &Value) {
    let mut annotations = metadata["annotations"].as_object().into_iter().flatten();
    let is_on = |value: &Value| value.as_str().and_then(scalar) != Some(false.into());
    if annotations.any(|(key, value)| key.starts_with("autoscaling.keda.sh/") && is_on(value)) {
        document.get("metadata").get("annotations").error("those under autoscaling.keda.sh/ are not supported");
    }
}

fn secret(document: &Field<'_>) -> BTreeMap<String, String> {
    let text = |field: &Field<'_>| field.typed::<String>(as_written).unwrap_or_default();
    let mut data = BTreeMap::new();
    for (key, field) in document.get("data").entries() {
        let encoded: String = text(&field).split_whitespace().collect();
        match STANDARD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok()) {
            Some(decoded) => data.extend([(key.to_owned(), decoded)]),
            None => field.error("is not base64; plain text goes in stringData"),
        }
    }
    data.extend(document.get("stringData").entries().map(|(key, field)| (key.to_owned(), text(&field))));
    data
}

fn triggers(list: &Field<'_>) -> Vec<Trigger> {
    let triggers = list.typed(|key, text| (key == "useCachedMetrics").then(|| scalar(text))?);
    for trigger in list.items() {
        // `Trigger` takes an unquoted `{job="a"}`, which is a mapping, as its JSON text.
        trigger.get("metadata").typed::<BTreeMap<String, Option<String>>>(as_written);
    }
    triggers.unwrap_or_default()
}

fn resolve(spec: Field<'_>) -> (Config, Bounds) {
    let spec = spec.only(SPEC_KEYS);
    let advanced = spec.get("advanced").only(ADVANCED_KEYS);
    let hpa = advanced.get("horizontalPodAutoscalerConfig").only("behavior name");
    let count = |key: &str| spec.get(key).typed::<u32>(number);
    let check = |key: &str, is_invalid: bool, problem: &str| is_invalid.then(|| spec.get(key).error(problem));
    let config = Config {
        triggers: triggers(&spec.get("triggers")),
        polling_interval: count("pollingInterval"),
        cooldown_period: count("cooldownPeriod"),
        fallback: spec.get("fallback").typed(number),
        behavior: spec.get("behavior").typed(number).or(hpa.get("behavior").typed(number)),
    };
    // KEDA's webhook leaves an empty one in every stored object.
    if advanced.get("scalingModifiers").entries().count() > 0 {
        advanced.get("scalingModifiers").error("is not supported; the largest demand of all triggers applies");
    }
    let [min, max, idle, initial] =
        ["minReplicaCount", "maxReplicaCount", "idleReplicaCount", "initialCooldownPeriod"].map(count);
    check("triggers", config.triggers.is_empty(), "must not be empty");
    check("initialCooldownPeriod", initial > Some(0), "is not supported; a local service starts at zero");
    check("behavior", spec.get("behavior").exists() && hpa.get("behavior").exists(), "is also set under `advanced`");
    let is_too_low = max.is_some_and(|max| max < min.unwrap_or(0).max(1));
    check("maxReplicaCount", is_too_low, "must be at least 1 and at least minReplicaCount");
    check("idleReplicaCount", idle > Some(0), "must be 0");
    (config, Bounds { min: idle.or(min), max, activation: idle.and(min).filter(|&min| min > 0) })
}

impl Credentials for LocalCredentials {
    fn secret<'a>(&'a self, name: &'a str) -> Lookup<'a, BTreeMap<String, String>> {
        Box::pin(async move { Ok(self.secrets.get(name).cloned()) })
    }

    fn variable<'a>(&'a self, name: &'a str) -> Lookup<'a, String> {
        let mut own = BTreeMap::<&str, String>::new();
        for (name, text) in &self.variables {
            let value =
                input::expand::variable(text, |name| own.get(name).cloned().or_else(|| std::env::var(name).ok()));
            // A variable that only passes on an unset one is reported as unset, and is not sent as a password.
            let is_unset = value == *text && text.starts_with("$(") && text.ends_with(')');
            if !is_unset {
                own.insert(name, value);
            }
        }
        let value = own.remove(name).map(Ok).or_else(|| std::env::var_os(name).map(|value| value.into_string()));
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

    #[tokio::test]
    async fn a_variable_has_the_value_that_the_app_gets() {
        let variables =
            [("HOST", "redis"), ("ADDRESS", "$(HOST):6379"), ("PASSWORD", "a$$b"), ("KEY", "$(NO_SUCH_KEY)")];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
        let credentials = LocalCredentials { variables, ..LocalCredentials::default() };
        for (name, value) in [("ADDRESS", Some("redis:6379")), ("PASSWORD", Some("a$b")), ("KEY", None)] {
            assert_eq!(credentials.variable(name).await.unwrap().as_deref(), value);
        }
    }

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
    fn numbers_and_booleans_outside_the_metadata_have_yaml_s_spellings() {
        let text = "pollingInterval: 0x10\ntriggers: [{type: cpu, useCachedMetrics: yes, metadata: {value: &v 050}}]";
        let config = parse(text).unwrap().config;
        assert_eq!((config.polling_interval, config.triggers[0].use_cached_metrics), (Some(16), Some(true)));
        assert_eq!(config.triggers[0].metadata["value"], "050");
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
                "line 2: triggers[0].authenticationRef: must be a mapping",
            ),
            ("- type: redis\n  password: hunter2".to_owned(), "line 2: triggers[0].password: unknown field"),
            (
                "- type: redis\n  metadata:\n    a: {hunter2}".to_owned(),
                "line 3: triggers[0].metadata.a: must be a single",
            ),
            (with("pollingIntervall: 1"), "line 2: pollingIntervall: unknown field; did you mean pollingInterval?"),
            (with("idleReplicaCount: 1"), "line 2: idleReplicaCount: must be 0"),
            (with("pollingInterval: hunter2"), "line 2: pollingInterval: must be a whole number"),
            (with("fallback: {replicas: 1}"), "line 2: fallback: missing field `failureThreshold`"),
            (with("advanced: {scalingModifiers: {formula: a}}"), "line 2: advanced.scalingModifiers: is not supported"),
            (with("---\nkind: Secret\ndata: {password: hunter2}"), "line 4: data.password: is not base64"),
        ] {
            let error = parse(&text).err().unwrap();
            assert!(error.starts_with(expected) && !error.contains("hunter2"), "{text}: {error}");
        }
    }
}
