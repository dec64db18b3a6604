//! A service's triggers and the settings that apply to all of them, under a ScaledObject's names.

use crate::plan::{self, Plan};
use crate::trigger::{Invalid, Trigger};
use policy::hpa;
use policy::signal::{self, FallbackBehavior, SignalSpec, TriggerSpec};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::time::Duration;

/// KEDA's default, in seconds.
const POLLING_INTERVAL: u32 = 30;

/// What a service scales on besides requests.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Config {
    pub triggers: Vec<Trigger>,
    /// `pollingInterval`, in seconds.
    pub polling_interval: Option<u32>,
    /// `cooldownPeriod`, in seconds.
    pub cooldown_period: Option<u32>,
    pub fallback: Option<Fallback>,
    pub behavior: Option<Behavior>,
}

/// The pod count while a trigger keeps failing, as in KEDA.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Fallback {
    /// The fallback applies after more than this many failed polls in a row.
    #[schemars(range(max = 1_000_000))]
    pub failure_threshold: u32,
    /// The pods that the failing trigger asks for.
    #[schemars(range(max = 100_000))]
    pub replicas: u32,
    /// static (the default), currentReplicas, currentReplicasIfHigher or currentReplicasIfLower.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub behavior: Option<String>,
}

/// Limits on how fast CPU, memory and triggers change the pod count, as in a HorizontalPodAutoscaler.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Behavior {
    /// Rules for adding pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    scale_up: Option<Rules>,
    /// Rules for removing pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    scale_down: Option<Rules>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Rules {
    /// How long a recommendation must hold before it applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = 3600))]
    stabilization_window_seconds: Option<u32>,
    /// Max (the default), Min or Disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    select_policy: Option<String>,
    /// The largest changes per period.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    policies: Vec<Policy>,
    /// The relative deviation from the target that changes nothing. Defaults to 0.1.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    #[schemars(schema_with = "number_or_quantity")]
    tolerance: Value,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Policy {
    /// Pods or Percent.
    #[serde(rename = "type")]
    kind: String,
    /// The size of the change.
    #[schemars(range(min = 1, max = 1_000_000))]
    value: i32,
    /// The length of the period.
    #[schemars(range(min = 1, max = 1800))]
    period_seconds: u32,
}

fn number_or_quantity(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "x-kubernetes-preserve-unknown-fields": true })
}

fn seconds(count: u32) -> Duration {
    Duration::from_secs(count.into())
}

impl Config {
    /// The time between two polls of a trigger.
    pub fn interval(&self) -> Duration {
        seconds(self.polling_interval.unwrap_or(POLLING_INTERVAL))
    }

    /// Validates everything without I/O, and returns what the autoscaler needs to know.
    ///
    /// # Errors
    /// The first invalid field.
    pub fn spec(&self) -> Result<SignalSpec, Invalid> {
        if self.interval().is_zero() {
            return Err(Invalid::new("pollingInterval", "must be at least 1"));
        }
        let mut spec = SignalSpec::default();
        for (trigger, plan) in self.triggers.iter().zip(plan::plans(&self.triggers)?) {
            match plan {
                Plan::Resource(resource) => spec.resources.push(resource),
                Plan::Poll(poll) => {
                    let longest = self.interval().max(poll.timeout);
                    spec.triggers.push(TriggerSpec::new(poll.name, trigger.kind.as_str(), longest));
                }
            }
        }
        spec.cooldown = self.cooldown_period.map_or(spec.cooldown, seconds);
        spec.fallback = self.fallback.as_ref().map(Fallback::spec).transpose()?;
        spec.behavior = self.behavior.as_ref().map(Behavior::spec).transpose()?.unwrap_or_default();
        Ok(spec)
    }
}

impl Fallback {
    fn spec(&self) -> Result<signal::Fallback, Invalid> {
        let behavior = FallbackBehavior::parse(self.behavior.as_deref().unwrap_or("static")).ok_or_else(|| {
            let known = FallbackBehavior::ALL.map(FallbackBehavior::as_str).join(", ");
            Invalid::new("fallback.behavior", format!("must be one of {known}"))
        })?;
        let replicas = i32::try_from(self.replicas).unwrap_or(i32::MAX);
        Ok(signal::Fallback { failure_threshold: self.failure_threshold, replicas, behavior })
    }
}

impl Behavior {
    /// The form that the HPA algorithm takes.
    ///
    /// # Errors
    /// The first invalid field, with a path that starts at `behavior`.
    pub(crate) fn spec(&self) -> Result<hpa::Behavior, Invalid> {
        let rules = |rules: &Option<Rules>, path: &str| rules.as_ref().map(|rules| rules.spec(path)).transpose();
        let behavior = hpa::Behavior {
            scale_up: rules(&self.scale_up, "behavior.scaleUp")?.unwrap_or_default(),
            scale_down: rules(&self.scale_down, "behavior.scaleDown")?.unwrap_or_default(),
        };
        behavior.validate().map_err(|error| {
            let (field, problem) = error.split_once(": ").unwrap_or(("", &error));
            Invalid::new(format!("behavior.{field}"), problem)
        })?;
        Ok(behavior)
    }
}

impl Rules {
    fn spec(&self, path: &str) -> Result<hpa::Rules, Invalid> {
        let select = hpa::Select::parse(self.select_policy.as_deref().unwrap_or("Max"))
            .ok_or_else(|| Invalid::new(format!("{path}.selectPolicy"), "must be Max, Min or Disabled"))?;
        let policy = |(index, policy): (usize, &Policy)| {
            let kind = hpa::PolicyKind::parse(&policy.kind)
                .ok_or_else(|| Invalid::new(format!("{path}.policies[{index}].type"), "must be Pods or Percent"))?;
            Ok(hpa::Policy { kind, value: policy.value, period: seconds(policy.period_seconds) })
        };
        // `validate` refuses NaN, and names the field.
        let tolerance = match &self.tolerance {
            Value::Null => None,
            Value::String(text) => Some(model::quantity::parse(text).unwrap_or(f64::NAN)),
            other => Some(other.as_f64().unwrap_or(f64::NAN)),
        };
        Ok(hpa::Rules {
            stabilization_window: self.stabilization_window_seconds.map(seconds),
            select,
            policies: self.policies.iter().enumerate().map(policy).collect::<Result<_, Invalid>>()?,
            tolerance,
        })
    }
}
