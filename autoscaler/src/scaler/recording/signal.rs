//! The recorded form of signals: their settings, their readings and their state.
//!
//! Times are Unix nanoseconds, durations are nanoseconds, and quantities are thousandths of their unit.

use super::number::{Number, nanos};
use super::usage::RecordedUsage;
use model::moment::Moment;
use policy::hpa::{
    Behavior, Controller, Policy, PolicyKind, Recommendations, Resource, ResourceTarget, Rules, ScaleEvent,
    ScaleEvents, Select,
};
use policy::signal::{
    Fallback, FallbackBehavior, MetricType, Reading, Requests, ResourceSpec, SignalSpec, Signals, TriggerSpec,
    TriggerState, TriggerValue, UsageState,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// The recorded form of [`SignalSpec`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecordedSpec {
    requests: String,
    resources: Vec<ResourceRow>,
    usage_max_age: u64,
    triggers: Vec<TriggerRow>,
    scale_up: RecordedRules,
    scale_down: RecordedRules,
    cooldown: u64,
    fallback: Option<FallbackRow>,
}

/// A [`ResourceSpec`] as an array: the resource, the container and the target.
type ResourceRow = (String, Option<Arc<str>>, Target);
/// A [`TriggerSpec`] as an array: the name, the type and the maximum age of a reading.
type TriggerRow = (Arc<str>, Arc<str>, u64);
/// A [`Fallback`] as an array: the failure threshold, the replicas and the behaviour.
type FallbackRow = (u32, i32, String);
/// A [`Policy`] as an array: the type, the value and the period.
type PolicyRow = (String, i32, u64);
/// A [`ScaleEvent`] as an array: the time, the change in pods, and whether the event is outdated.
type EventRow = (i64, i32, bool);

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Target {
    Utilization(i32),
    AverageValue(i64),
}

/// The recorded form of [`Rules`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordedRules {
    window: Option<u64>,
    select: String,
    policies: Vec<PolicyRow>,
    tolerance: Option<Number>,
}

/// The recorded form of [`Reading`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) enum RecordedReading {
    Usage(Result<RecordedUsage, Arc<str>>),
    Trigger { name: Arc<str>, value: Polled },
    Activated { name: Arc<str> },
}

/// The result of polling a trigger: its value, or an error message.
type Polled = Result<RecordedValue, Arc<str>>;

/// The recorded form of [`TriggerValue`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecordedValue {
    value: Number,
    target: Number,
    per_pod: bool,
    active: bool,
}

/// The recorded form of [`Signals`]. It omits the HPA's status, which decisions do not read.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecordedSignals {
    spec: RecordedSpec,
    /// The time of the last usage reading, and its value or error message.
    usage: Option<(i64, Result<RecordedUsage, Arc<str>>)>,
    triggers: Vec<RecordedTrigger>,
    last_active: Option<i64>,
    blind_until: Option<i64>,
    /// The time and the pod count of the HPA's recent recommendations.
    recommendations: Vec<(i64, i32)>,
    /// The recent increases, and then the recent decreases.
    events: [Vec<EventRow>; 2],
}

/// The recorded form of [`TriggerState`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordedTrigger {
    at: i64,
    value: Option<Polled>,
    ready: u32,
    failures: u32,
    pushed: bool,
}

/// Parses the name of a variant. The error message names `field`.
fn parse_variant<T>(field: &str, name: &str, parse: fn(&str) -> Option<T>) -> Result<T, String> {
    parse(name).ok_or_else(|| format!("`{field}`: unknown value `{}`", name.escape_debug()))
}

impl RecordedSpec {
    pub(crate) fn of(spec: &SignalSpec) -> RecordedSpec {
        let SignalSpec { requests, resources, usage_max_age, triggers, behavior, cooldown, fallback } = spec;
        RecordedSpec {
            requests: requests.as_str().to_owned(),
            resources: resources.iter().map(resource_row).collect(),
            usage_max_age: nanos(*usage_max_age),
            triggers: triggers.iter().map(trigger_row).collect(),
            scale_up: RecordedRules::of(&behavior.scale_up),
            scale_down: RecordedRules::of(&behavior.scale_down),
            cooldown: nanos(*cooldown),
            fallback: fallback.map(fallback_row),
        }
    }

    pub(crate) fn spec(self) -> Result<SignalSpec, String> {
        Ok(SignalSpec {
            requests: parse_variant("requests", &self.requests, Requests::parse)?,
            resources: self.resources.into_iter().map(resource_from_row).collect::<Result<_, _>>()?,
            usage_max_age: Duration::from_nanos(self.usage_max_age),
            triggers: self.triggers.into_iter().map(trigger_from_row).collect(),
            behavior: Behavior { scale_up: self.scale_up.rules()?, scale_down: self.scale_down.rules()? },
            cooldown: Duration::from_nanos(self.cooldown),
            fallback: self.fallback.map(fallback_from_row).transpose()?,
        })
    }
}

fn resource_row(spec: &ResourceSpec) -> ResourceRow {
    let target = match spec.target {
        ResourceTarget::Utilization(percent) => Target::Utilization(percent),
        ResourceTarget::AverageValue(value) => Target::AverageValue(value),
    };
    (spec.resource.as_str().to_owned(), spec.container.clone(), target)
}

fn resource_from_row((resource, container, target): ResourceRow) -> Result<ResourceSpec, String> {
    let target = match target {
        Target::Utilization(percent) => ResourceTarget::Utilization(percent),
        Target::AverageValue(value) => ResourceTarget::AverageValue(value),
    };
    Ok(ResourceSpec { resource: parse_variant("resources", &resource, Resource::parse)?, container, target })
}

fn trigger_row(trigger: &TriggerSpec) -> TriggerRow {
    (trigger.name.clone(), trigger.kind.clone(), nanos(trigger.max_age))
}

fn trigger_from_row((name, kind, max_age): TriggerRow) -> TriggerSpec {
    TriggerSpec { name, kind, max_age: Duration::from_nanos(max_age) }
}

fn fallback_row(fallback: Fallback) -> FallbackRow {
    (fallback.failure_threshold, fallback.replicas, fallback.behavior.as_str().to_owned())
}

fn fallback_from_row((failure_threshold, replicas, behavior): FallbackRow) -> Result<Fallback, String> {
    Ok(Fallback {
        failure_threshold,
        replicas,
        behavior: parse_variant("fallback", &behavior, FallbackBehavior::parse)?,
    })
}

impl RecordedRules {
    fn of(rules: &Rules) -> RecordedRules {
        RecordedRules {
            window: rules.stabilization_window.map(nanos),
            select: rules.select.as_str().to_owned(),
            policies: rules.policies.iter().map(policy_row).collect(),
            tolerance: rules.tolerance.map(Number),
        }
    }

    fn rules(self) -> Result<Rules, String> {
        Ok(Rules {
            stabilization_window: self.window.map(Duration::from_nanos),
            select: parse_variant("select", &self.select, Select::parse)?,
            policies: self.policies.into_iter().map(policy_from_row).collect::<Result<_, _>>()?,
            tolerance: self.tolerance.map(Number::get),
        })
    }
}

fn policy_row(policy: &Policy) -> PolicyRow {
    (policy.kind.as_str().to_owned(), policy.value, nanos(policy.period))
}

fn policy_from_row((kind, value, period): PolicyRow) -> Result<Policy, String> {
    Ok(Policy {
        kind: parse_variant("policies", &kind, PolicyKind::parse)?,
        value,
        period: Duration::from_nanos(period),
    })
}

impl RecordedReading {
    pub(crate) fn of(reading: &Reading) -> RecordedReading {
        match reading.clone() {
            Reading::Usage(usage) => RecordedReading::Usage(usage.map(RecordedUsage::of)),
            Reading::Trigger { name, value } => RecordedReading::Trigger { name, value: value.map(RecordedValue::of) },
            Reading::Activated { name } => RecordedReading::Activated { name },
        }
    }

    pub(crate) fn reading(self) -> Reading {
        match self {
            RecordedReading::Usage(usage) => Reading::Usage(usage.map(RecordedUsage::usage)),
            RecordedReading::Trigger { name, value } => {
                Reading::Trigger { name, value: value.map(RecordedValue::value) }
            }
            RecordedReading::Activated { name } => Reading::Activated { name },
        }
    }
}

impl RecordedValue {
    fn of(TriggerValue { value, target, metric_type, active }: TriggerValue) -> RecordedValue {
        let per_pod = metric_type == MetricType::AverageValue;
        RecordedValue { value: Number(value), target: Number(target), per_pod, active }
    }

    fn value(self) -> TriggerValue {
        let metric_type = if self.per_pod { MetricType::AverageValue } else { MetricType::Value };
        TriggerValue { value: self.value.get(), target: self.target.get(), metric_type, active: self.active }
    }
}

impl RecordedSignals {
    pub(crate) fn of(signals: &Signals) -> RecordedSignals {
        let Signals { spec, usage, triggers, last_active, blind_until, controller } = signals.clone();
        let Recommendations(recommendations) = controller.recommendations;
        RecordedSignals {
            spec: RecordedSpec::of(&spec),
            usage: usage.map(|usage| (usage.at.unix_nanos(), usage.value.map(RecordedUsage::of))),
            triggers: triggers.into_iter().map(RecordedTrigger::of).collect(),
            last_active: last_active.map(Moment::unix_nanos),
            blind_until: blind_until.map(Moment::unix_nanos),
            recommendations: recommendations.iter().map(|&(at, pods)| (at.unix_nanos(), pods)).collect(),
            events: [event_rows(&controller.events.up), event_rows(&controller.events.down)],
        }
    }

    pub(crate) fn signals(self) -> Result<Signals, String> {
        let spec = Arc::new(self.spec.spec()?);
        if self.triggers.len() != spec.triggers.len() {
            return Err("`triggers`: expected one state for each trigger of `spec`".to_owned());
        }
        let moment = Moment::from_unix_nanos;
        let recommendations = self.recommendations.iter().map(|&(at, pods)| (moment(at), pods)).collect();
        let [up, down] = self.events.map(events_from_rows);
        Ok(Signals {
            spec,
            usage: self.usage.map(|(at, usage)| UsageState { at: moment(at), value: usage.map(RecordedUsage::usage) }),
            triggers: self.triggers.into_iter().map(RecordedTrigger::state).collect(),
            last_active: self.last_active.map(moment),
            blind_until: self.blind_until.map(moment),
            controller: Controller {
                recommendations: Recommendations(recommendations),
                events: ScaleEvents { up, down },
            },
        })
    }
}

impl RecordedTrigger {
    fn of(state: TriggerState) -> RecordedTrigger {
        let TriggerState { at, value, ready, failures, pushed } = state;
        let value = value.map(|polled| polled.map(RecordedValue::of));
        RecordedTrigger { at: at.unix_nanos(), value, ready, failures, pushed }
    }

    fn state(self) -> TriggerState {
        let RecordedTrigger { at, value, ready, failures, pushed } = self;
        let value = value.map(|polled| polled.map(RecordedValue::value));
        TriggerState { at: Moment::from_unix_nanos(at), value, ready, failures, pushed }
    }
}

fn event_rows(events: &[ScaleEvent]) -> Vec<EventRow> {
    events.iter().map(|event| (event.at.unix_nanos(), event.change, event.outdated)).collect()
}

fn events_from_rows(rows: Vec<EventRow>) -> Vec<ScaleEvent> {
    rows.into_iter()
        .map(|(at, change, outdated)| ScaleEvent { at: Moment::from_unix_nanos(at), change, outdated })
        .collect()
}
