//! The types that a ScaledObject is read into, and their validation. No message quotes a value.

use input::dialect::Dialect;
use input::field::Field;
use input::mapping;
use input::shape::{FromField, Others};
use serde_json::Value;
use std::collections::BTreeMap;
use triggers::{Config, Trigger};

/// Longer text is not tried as a number.
const NUMBER_LENGTH_MAX: usize = 32;

mapping! {
    pub(super) struct ScaledObject<'a> {
        "metadata" => metadata: Metadata<'a>,
        "spec" => spec: Field<'a>,
        _ => Others::Accepted,
    }

    struct SpecFields<'a> {
        "triggers" => triggers: Field<'a>,
        "pollingInterval" => polling_interval: Field<'a>,
        "cooldownPeriod" => cooldown_period: Field<'a>,
        "initialCooldownPeriod" => initial_cooldown_period: Field<'a>,
        "fallback" => fallback: Field<'a>,
        "behavior" => behavior: Field<'a>,
        "minReplicaCount" => min: Field<'a>,
        "maxReplicaCount" => max: Field<'a>,
        "idleReplicaCount" => idle: Field<'a>,
        "advanced" => advanced: Advanced<'a>,
        _ => Others::Among(&["scaleTargetRef"]),
    }

    struct Advanced<'a> {
        "horizontalPodAutoscalerConfig" => hpa: Hpa<'a>,
        "scalingModifiers" => scaling_modifiers: Field<'a>,
        _ => Others::Among(&["restoreToOriginalReplicaCount"]),
    }

    struct Hpa<'a> {
        "behavior" => behavior: Field<'a>,
        _ => Others::Among(&["name"]),
    }
}

/// Any shape is accepted, and what is not text counts as absent.
pub(super) struct Metadata<'a> {
    pub(super) namespace: Option<String>,
    pub(super) name: Option<String>,
    /// An annotation switches on one of KEDA's features.
    has_keda_annotation: bool,
    field: Field<'a>,
}

pub(super) struct Spec<'a> {
    pub(super) config: Config,
    min: Option<u32>,
    max: Option<u32>,
    idle: Option<u32>,
    initial_cooldown_period: Option<u32>,
    fields: SpecFields<'a>,
}

/// The pod counts that a ScaledObject sets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Bounds {
    pub(crate) min: Option<u32>,
    pub(crate) max: Option<u32>,
    pub(crate) activation: Option<u32>,
}

impl Metadata<'_> {
    pub(super) fn validate(&self) {
        if self.has_keda_annotation {
            self.field.get("annotations").error("those under autoscaling.keda.sh/ are not supported");
        }
    }
}

impl Spec<'_> {
    pub(super) fn validate(&self) {
        let fields = &self.fields;
        if self.config.triggers.is_empty() {
            fields.triggers.error("must not be empty");
        }
        if self.initial_cooldown_period > Some(0) {
            fields.initial_cooldown_period.error("is not supported; a local service starts at zero");
        }
        if fields.behavior.exists() && fields.advanced.hpa.behavior.exists() {
            fields.behavior.error("is also set under `advanced`");
        }
        if self.max.is_some_and(|max| max < self.min.unwrap_or(0).max(1)) {
            fields.max.error("must be at least 1 and at least minReplicaCount");
        }
        if self.idle > Some(0) {
            fields.idle.error("must be 0");
        }
    }

    pub(super) fn bounds(&self) -> Bounds {
        let Spec { min, max, idle, .. } = *self;
        Bounds { min: idle.or(min), max, activation: idle.and(min).filter(|&min| min > 0) }
    }
}

impl<'a> FromField<'a> for Metadata<'a> {
    fn from_field(field: Field<'a>) -> Self {
        let metadata: Value = field.typed(as_written).unwrap_or_default();
        let [namespace, name] = ["namespace", "name"].map(|key| metadata[key].as_str().map(str::to_owned));
        let mut annotations = metadata["annotations"].as_object().into_iter().flatten();
        let is_on = |value: &Value| value.as_str().and_then(scalar) != Some(false.into());
        let has_keda_annotation =
            annotations.any(|(key, value)| key.starts_with("autoscaling.keda.sh/") && is_on(value));
        Metadata { namespace, name, has_keda_annotation, field }
    }
}

impl<'a> FromField<'a> for Spec<'a> {
    fn from_field(field: Field<'a>) -> Self {
        let fields = SpecFields::from_field(field);
        let config = Config {
            triggers: triggers(&fields.triggers),
            polling_interval: fields.polling_interval.typed(number),
            cooldown_period: fields.cooldown_period.typed(number),
            fallback: fields.fallback.typed(number),
            behavior: fields.behavior.typed(number).or(fields.advanced.hpa.behavior.typed(number)),
        };
        // KEDA's webhook leaves an empty one in every stored object.
        if fields.advanced.scaling_modifiers.entries().count() > 0 {
            fields.advanced.scaling_modifiers.error("is not supported; the largest demand of all triggers applies");
        }
        Spec {
            config,
            min: fields.min.typed(number),
            max: fields.max.typed(number),
            idle: fields.idle.typed(number),
            initial_cooldown_period: fields.initial_cooldown_period.typed(number),
            fields,
        }
    }
}

pub(super) fn triggers(list: &Field<'_>) -> Vec<Trigger> {
    let triggers = list.typed(|key, text| (key == "useCachedMetrics").then(|| scalar(text))?);
    for trigger in list.items() {
        // `Trigger` takes an unquoted `{job="a"}`, which is a mapping, as its JSON text.
        trigger.get("metadata").typed::<BTreeMap<String, Option<String>>>(as_written);
    }
    triggers.unwrap_or_default()
}

/// YAML's own types would turn the password `0x1F` into 31 and the list name `1.10` into 1.1.
pub(super) fn as_written(_: &str, _: &str) -> Option<Value> {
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
