//! Reads `--triggers FILE`: a list of triggers, a ScaledObject or its `spec`. Secrets and
//! TriggerAuthentications may be further documents of the file.

use super::credentials::LocalCredentials;
use super::scaled_object::{Bounds, ScaledObject, Spec, triggers};
use crate::instance::on_runtime;
use input::dialect::Dialect;
use input::error::Errors;
use input::field::Field;
use input::shape::FromField;
use input::yaml::{self, Node};
use policy::signal::SignalSpec;
use std::path::Path;
use std::sync::Arc;
use triggers::{Config, Poller};

const MIB_MAX: u64 = 1;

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

/// # Errors
/// What is wrong, with the line and the field but never a value.
pub(crate) fn read(path: &Path) -> Result<File, String> {
    parse(&input::read_text(path, MIB_MAX)?)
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
        let ScaledObject { metadata, spec, .. } = ScaledObject::from_field(document.clone());
        metadata.validate();
        File { namespace: metadata.namespace, name: metadata.name, ..File::of_spec(spec) }
    }

    /// Reads the `spec` of one.
    pub(crate) fn of_spec(spec: Field<'_>) -> File {
        let spec = Spec::from_field(spec);
        spec.validate();
        File { bounds: spec.bounds(), config: spec.config, ..File::default() }
    }

    /// Reads a list of triggers.
    pub(crate) fn of_list(list: &Field<'_>) -> File {
        File { config: Config { triggers: triggers(list), ..Config::default() }, ..File::default() }
    }

    /// Whether a `cron` trigger asks for several pods.
    pub(crate) fn schedules_several_pods(&self) -> bool {
        let crons = self.config.triggers.iter().filter(|trigger| trigger.kind == "cron");
        let mut counts = crons.filter_map(|cron| cron.metadata.get("desiredReplicas")?.trim().parse::<u32>().ok());
        counts.any(|pods| pods > 1)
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
