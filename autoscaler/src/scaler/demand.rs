//! The signals' part of a decision, as the history, recordings and diagnostics store it.

use policy::signal::{Demand, SignalDemand};
use serde::{Deserialize, Serialize};

/// The demand of CPU, memory and triggers in one decision.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct SignalsReport {
    /// The role of requests: `scale`, `wake` (they need one pod at most) or `never` (a worker).
    pub requests: String,
    /// Pods that requests need; `None` while the request load is unknown.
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
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct SignalReport {
    /// The trigger's name, or the resource with its container, as in `cpu` and `cpu/app`.
    pub name: String,
    /// The trigger's type, `cpu` or `memory`.
    #[serde(rename = "type")]
    pub kind: String,
    /// `active`, `inactive`, `measured`, `idle`, `unread`, `stale`, `failing` or `fallback`.
    pub state: String,
    /// `percent`, `cores` or `bytes`; for a trigger, whether its target is `per-pod` or `total`.
    #[cfg_attr(feature = "typescript", ts(type = r#""percent" | "cores" | "bytes" | "per-pod" | "total""#))]
    pub unit: String,
    /// The latest reading, in `unit`.
    pub value: Option<f64>,
    /// The configured target, in `unit`.
    pub target: Option<f64>,
    /// Pods that the signal needs.
    pub pods: Option<i32>,
    /// Failed or missed polls in a row.
    pub failures: u32,
    /// The source's error message, if the signal has no value.
    pub error: Option<String>,
}

/// One limit that applied.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct LimitStatus {
    /// The limit's name, such as `max-scale`.
    pub limit: String,
    /// The pod count before the limit.
    pub from: i32,
    /// The pod count after the limit.
    pub to: i32,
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

    /// Whether the same rules applied to signals in the same states. Readings and pod counts may differ.
    pub(crate) fn has_reasons_of(&self, other: &SignalsReport) -> bool {
        self.limit_names().eq(other.limit_names())
            && self.source_states().eq(other.source_states())
            && self.cooldown_seconds.is_some() == other.cooldown_seconds.is_some()
    }

    fn limit_names(&self) -> impl Iterator<Item = &str> {
        self.limits.iter().map(|status| &*status.limit)
    }

    /// Returns the name and the state of each signal.
    fn source_states(&self) -> impl Iterator<Item = (&str, &str)> {
        self.sources.iter().map(|source| (&*source.name, &*source.state))
    }

    /// Estimates the bytes of memory in use.
    pub(crate) fn bytes(&self) -> usize {
        let sources: usize = self.sources.iter().map(SignalReport::bytes).sum();
        let limits: usize = self.limits.iter().map(|status| size_of_val(status) + status.limit.len()).sum();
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

    fn bytes(&self) -> usize {
        let error = self.error.as_ref().map_or(0, String::len);
        size_of::<SignalReport>() + self.name.len() + self.kind.len() + self.state.len() + self.unit.len() + error
    }
}
