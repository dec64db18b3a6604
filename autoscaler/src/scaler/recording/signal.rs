//! The recorded form of signals: their settings, their readings and their state.
//!
//! Times are nanoseconds since 1970, durations nanoseconds, and quantities thousandths.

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
    /// Resource, container, target.
    resources: Vec<(String, Option<Arc<str>>, Target)>,
    usage_max_age: u64,
    /// Name, type, maximum age.
    triggers: Vec<(Arc<str>, Arc<str>, u64)>,
    scale_up: RecordedRules,
    scale_down: RecordedRules,
    cooldown: u64,
    /// Failure threshold, replicas, behaviour.
    fallback: Option<(u32, i32, String)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Target {
    Utilization(i32),
    AverageValue(i64),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordedRules {
    window: Option<u64>,
    select: String,
    /// Type, value, period.
    policies: Vec<(String, i32, u64)>,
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

type Polled = Result<RecordedValue, Arc<str>>;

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
    usage: Option<(i64, Result<RecordedUsage, Arc<str>>)>,
    triggers: Vec<RecordedTrigger>,
    last_active: Option<i64>,
    blind_until: Option<i64>,
    recommendations: Vec<(i64, i32)>,
    /// Increases and decreases: time, size, outdated.
    events: [Vec<(i64, i32, bool)>; 2],
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordedTrigger {
    at: i64,
    value: Option<Polled>,
    ready: u32,
    failures: u32,
    pushed: bool,
}

fn named<T>(field: &str, name: &str, parse: fn(&str) -> Option<T>) -> Result<T, String> {
    parse(name).ok_or_else(|| format!("`{field}`: unknown value `{}`", name.escape_debug()))
}

impl RecordedSpec {
    pub(crate) fn of(spec: &SignalSpec) -> RecordedSpec {
        let SignalSpec { requests, resources, usage_max_age, triggers, behavior, cooldown, fallback } = spec;
        let resource = |of: &ResourceSpec| {
            let target = match of.target {
                ResourceTarget::Utilization(percent) => Target::Utilization(percent),
                ResourceTarget::AverageValue(value) => Target::AverageValue(value),
            };
            (of.resource.as_str().to_owned(), of.container.clone(), target)
        };
        RecordedSpec {
            requests: requests.as_str().to_owned(),
            resources: resources.iter().map(resource).collect(),
            usage_max_age: nanos(*usage_max_age),
            triggers: triggers.iter().map(|of| (of.name.clone(), of.kind.clone(), nanos(of.max_age))).collect(),
            scale_up: RecordedRules::of(&behavior.scale_up),
            scale_down: RecordedRules::of(&behavior.scale_down),
            cooldown: nanos(*cooldown),
            fallback: fallback.map(|of| (of.failure_threshold, of.replicas, of.behavior.as_str().to_owned())),
        }
    }

    pub(crate) fn spec(self) -> Result<SignalSpec, String> {
        let resources = self.resources.into_iter().map(|(name, container, target)| {
            let target = match target {
                Target::Utilization(percent) => ResourceTarget::Utilization(percent),
                Target::AverageValue(value) => ResourceTarget::AverageValue(value),
            };
            named("resources", &name, Resource::parse).map(|resource| ResourceSpec { resource, container, target })
        });
        let fallback = self.fallback.map(|(failure_threshold, replicas, name)| {
            let behavior = named("fallback", &name, FallbackBehavior::parse);
            behavior.map(|behavior| Fallback { failure_threshold, replicas, behavior })
        });
        let trigger = |(name, kind, max_age)| TriggerSpec { name, kind, max_age: Duration::from_nanos(max_age) };
        Ok(SignalSpec {
            requests: named("requests", &self.requests, Requests::parse)?,
            resources: resources.collect::<Result<_, _>>()?,
            usage_max_age: Duration::from_nanos(self.usage_max_age),
            triggers: self.triggers.into_iter().map(trigger).collect(),
            behavior: Behavior { scale_up: self.scale_up.rules()?, scale_down: self.scale_down.rules()? },
            cooldown: Duration::from_nanos(self.cooldown),
            fallback: fallback.transpose()?,
        })
    }
}

impl RecordedRules {
    fn of(rules: &Rules) -> RecordedRules {
        RecordedRules {
            window: rules.stabilization_window.map(nanos),
            select: rules.select.as_str().to_owned(),
            policies: rules
                .policies
                .iter()
                .map(|of| (of.kind.as_str().to_owned(), of.value, nanos(of.period)))
                .collect(),
            tolerance: rules.tolerance.map(Number),
        }
    }

    fn rules(self) -> Result<Rules, String> {
        let policies = self.policies.into_iter().map(|(name, value, period)| {
            let period = Duration::from_nanos(period);
            named("policies", &name, PolicyKind::parse).map(|kind| Policy { kind, value, period })
        });
        Ok(Rules {
            stabilization_window: self.window.map(Duration::from_nanos),
            select: named("select", &self.select, Select::parse)?,
            policies: policies.collect::<Result<_, _>>()?,
            tolerance: self.tolerance.map(|number| number.0),
        })
    }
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
        TriggerValue { value: self.value.0, target: self.target.0, metric_type, active: self.active }
    }
}

impl RecordedSignals {
    pub(crate) fn of(signals: &Signals) -> RecordedSignals {
        let Signals { spec, usage, triggers, last_active, blind_until, controller } = signals.clone();
        let trigger = |TriggerState { at, value, ready, failures, pushed }| {
            let value = value.map(|polled| polled.map(RecordedValue::of));
            RecordedTrigger { at: at.unix_nanos(), value, ready, failures, pushed }
        };
        let events =
            |list: Vec<ScaleEvent>| list.iter().map(|of| (of.at.unix_nanos(), of.change, of.outdated)).collect();
        RecordedSignals {
            spec: RecordedSpec::of(&spec),
            usage: usage.map(|usage| (usage.at.unix_nanos(), usage.value.map(RecordedUsage::of))),
            triggers: triggers.into_iter().map(trigger).collect(),
            last_active: last_active.map(Moment::unix_nanos),
            blind_until: blind_until.map(Moment::unix_nanos),
            recommendations: controller.recommendations.0.iter().map(|&(at, pods)| (at.unix_nanos(), pods)).collect(),
            events: [controller.events.up, controller.events.down].map(events),
        }
    }

    pub(crate) fn signals(self) -> Result<Signals, String> {
        let spec = Arc::new(self.spec.spec()?);
        if self.triggers.len() != spec.triggers.len() {
            return Err("`triggers`: expected one state for each trigger of `spec`".to_owned());
        }
        let moment = Moment::from_unix_nanos;
        let trigger = |RecordedTrigger { at, value, ready, failures, pushed }| {
            let value = value.map(|polled| polled.map(RecordedValue::value));
            TriggerState { at: moment(at), value, ready, failures, pushed }
        };
        let event = |(at, change, outdated)| ScaleEvent { at: moment(at), change, outdated };
        let [up, down] = self.events.map(|list| list.into_iter().map(event).collect());
        let recommendations =
            Recommendations(self.recommendations.iter().map(|&(at, pods)| (moment(at), pods)).collect());
        Ok(Signals {
            spec,
            usage: self.usage.map(|(at, usage)| UsageState { at: moment(at), value: usage.map(RecordedUsage::usage) }),
            triggers: self.triggers.into_iter().map(trigger).collect(),
            last_active: self.last_active.map(moment),
            blind_until: self.blind_until.map(moment),
            controller: Controller { recommendations, events: ScaleEvents { up, down }, ..Controller::default() },
        })
    }
}
