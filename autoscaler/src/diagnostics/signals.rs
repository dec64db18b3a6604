//! The signals' part of a decision, as `status`, `why`, the history and recordings hold it.

use super::status::LimitStatus;
use super::text;
use policy::signal::{Demand, Requests, SignalDemand, State, Unit};
use serde::{Deserialize, Serialize};
use std::fmt;

const MIB: f64 = 1024.0 * 1024.0;

/// What CPU, memory and triggers asked for in one decision.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SignalsReport {
    /// What requests do: `scale`, `wake` (they ask for one pod at most) or `never` (a worker).
    pub requests: String,
    /// Pods that requests ask for; `None` while the request load is not known.
    pub request_pods: Option<i32>,
    /// The resources, then the triggers.
    pub sources: Vec<SignalReport>,
    /// The rules that led from `request_pods` to the desired pods, in order.
    pub limits: Vec<LimitStatus>,
    /// Seconds left of the cooldown, if it is running.
    pub cooldown_seconds: Option<f64>,
}

/// One resource or trigger.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SignalReport {
    /// The trigger's name, or the resource with its container, as in `cpu` and `cpu/app`.
    pub name: String,
    /// The trigger's type, `cpu` or `memory`.
    #[serde(rename = "type")]
    pub kind: String,
    /// `active`, `inactive`, `measured`, `idle`, `unread`, `stale`, `failing` or `fallback`.
    pub state: String,
    /// `percent`, `cores` or `bytes`; for a trigger, whether its target is `per-pod` or `total`.
    pub unit: String,
    /// Its current value.
    pub value: Option<f64>,
    /// Its target.
    pub target: Option<f64>,
    /// Pods that it asks for.
    pub pods: Option<i32>,
    /// Failed or missed polls in a row.
    pub failures: u32,
    /// Why it has no value, in the source's words.
    pub error: Option<String>,
}

impl SignalsReport {
    pub(crate) fn of(demand: &Demand) -> SignalsReport {
        let limits = demand.steps.iter().map(|&(rule, from, to)| LimitStatus { limit: rule.as_str().into(), from, to });
        SignalsReport {
            requests: demand.requests.as_str().to_owned(),
            request_pods: demand.by_requests,
            sources: demand.signals.iter().map(SignalReport::of).collect(),
            limits: limits.collect(),
            cooldown_seconds: demand.cooldown.map(|left| left.as_millis() as f64 / 1000.0),
        }
    }

    /// One line for each signal, and one for a running cooldown.
    pub fn lines(&self) -> Vec<String> {
        let cooldown = self.cooldown_seconds.map(|left| format!("the cooldown ends in {} s", left.ceil()));
        self.sources.iter().map(SignalReport::to_string).chain(cooldown).collect()
    }

    /// Whether request load and its target set a pod count.
    pub fn scales_on_requests(&self) -> bool {
        self.requests == Requests::Scale.as_str()
    }

    /// What requests contribute, unless the usual calculation of the load applies.
    pub(super) fn instead_of_load(&self) -> Option<&'static str> {
        match (Requests::parse(&self.requests), self.request_pods) {
            (Some(Requests::Never), _) => Some("a worker receives no requests"),
            (_, None) => Some("the request load is not known"),
            (Some(Requests::Wake), Some(0)) => Some("no recent requests"),
            (Some(Requests::Wake), Some(_)) => Some("recent requests keep 1 pod"),
            _ => None,
        }
    }

    /// The inputs of a decision in one sentence. `load` is the calculation of the request load.
    pub(super) fn sentence(signals: Option<&SignalsReport>, load: String) -> String {
        let Some(signals) = signals else { return load };
        let requests = signals.instead_of_load().map_or(load, str::to_owned);
        let requests = Some(requests).filter(|_| signals.requests != Requests::Never.as_str());
        requests.into_iter().chain(signals.sources.iter().map(SignalReport::to_string)).collect::<Vec<_>>().join("; ")
    }

    /// Whether the same rules applied to signals in the same states.
    pub(crate) fn has_reasons_of(&self, other: &SignalsReport) -> bool {
        fn states(of: &SignalsReport) -> impl Iterator<Item = (&str, &str)> {
            of.sources.iter().map(|source| (&*source.name, &*source.state))
        }
        self.limits.iter().map(|of| &of.limit).eq(other.limits.iter().map(|of| &of.limit))
            && states(self).eq(states(other))
            && self.cooldown_seconds.is_some() == other.cooldown_seconds.is_some()
    }

    /// Memory in use, approximately.
    pub(crate) fn bytes(&self) -> usize {
        let texts = |of: &SignalReport| {
            of.name.len() + of.kind.len() + of.state.len() + of.unit.len() + of.error.as_ref().map_or(0, String::len)
        };
        let sources: usize = self.sources.iter().map(|of| size_of_val(of) + texts(of)).sum();
        let limits: usize = self.limits.iter().map(|of| size_of_val(of) + of.limit.len()).sum();
        size_of::<SignalsReport>() + sources + limits
    }
}

impl SignalReport {
    fn of(signal: &SignalDemand) -> SignalReport {
        SignalReport {
            name: signal.name.to_string(),
            kind: signal.kind.to_string(),
            state: signal.state.as_str().to_owned(),
            unit: signal.unit.as_str().to_owned(),
            value: signal.value,
            target: signal.target,
            pods: signal.pods,
            failures: signal.failures,
            error: signal.error.as_deref().map(str::to_owned),
        }
    }

    pub(super) fn is(&self, state: State) -> bool {
        self.state == state.as_str()
    }

    fn measurement(&self, value: f64, target: f64) -> String {
        let round = |number: f64| (number * 1000.0).round() / 1000.0;
        let is = |unit: Unit| self.unit == unit.as_str();
        if is(Unit::Percent) {
            format!("{value}% of the request / target {target}%")
        } else if is(Unit::Cores) {
            format!("{value} cores per pod / target {target}")
        } else if is(Unit::Bytes) {
            format!("{:.1} MiB per pod / target {}", value / MIB, round(target / MIB))
        } else {
            format!("{} / target {}{}", round(value), round(target), if is(Unit::PerPod) { " per pod" } else { "" })
        }
    }
}

impl fmt::Display for SignalReport {
    /// One line, such as `jobs (redis) active, 42 / target 5 per pod = 9 pods`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut line = self.name.clone();
        if !self.name.starts_with(&self.kind) {
            line += &format!(" ({})", self.kind);
        }
        let measured = self.value.zip(self.target).map(|(value, target)| self.measurement(value, target));
        line += &match measured {
            Some(measured) if self.is(State::Measured) => format!(" {measured}"),
            Some(measured) => format!(" {}, {measured}", self.state),
            None if self.is(State::Unread) => " not read yet".to_owned(),
            None if self.is(State::Idle) => " not used while idle".to_owned(),
            None => format!(" {}", self.state),
        };
        line.extend(self.pods.map(|pods| format!(" = {}", text::pods(pods.into()))));
        line.extend((self.failures > 1).then(|| format!(", {} failures in a row", self.failures)));
        line.extend(self.error.as_ref().map(|error| format!(" [{error}]")));
        // Names and errors come from users and servers, and must not control the terminal.
        f.write_str(&line.replace(char::is_control, " "))
    }
}
