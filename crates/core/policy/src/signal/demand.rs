//! Explains one decision: the pods that each signal asked for, and the rules that turned them into the pod count.

use super::Requests;
use std::sync::Arc;
use std::time::Duration;

/// The signals' part of a decision.
#[derive(Clone, Debug, PartialEq)]
pub struct Demand {
    /// How requests affect the pod count.
    pub requests: Requests,
    /// Pods that the request load needs; `None` while it is unknown.
    pub by_requests: Option<i32>,
    /// The resources, then the triggers.
    pub signals: Vec<SignalDemand>,
    /// The rules that changed the count, in order, starting from `by_requests`. Each entry has the rule, the pods
    /// before it and the pods after it.
    pub steps: Vec<(Rule, i32, i32)>,
    /// How much of the cooldown is left, if it is running.
    pub cooldown: Option<Duration>,
    /// Desired pods, before bounds.
    pub pods: i32,
}

/// One signal in a decision.
#[derive(Clone, Debug, PartialEq)]
pub struct SignalDemand {
    /// The trigger's name, or the resource with its container, as in `cpu` and `cpu/app`.
    pub name: Arc<str>,
    /// The trigger's type, or the resource.
    pub kind: Arc<str>,
    pub state: State,
    /// The unit of `value` and `target`.
    pub unit: Unit,
    /// The signal's current value, if it has one.
    pub value: Option<f64>,
    /// The signal's target, if it is known.
    pub target: Option<f64>,
    /// The pods that the signal asks for. `None` if the signal fails, or if the revision is scaling to zero.
    pub pods: Option<i32>,
    /// Failed or missed polls in a row.
    pub failures: u32,
    /// Why the signal has no value.
    pub error: Option<Arc<str>>,
}

/// The state of one signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// A trigger that wakes the revision.
    Active,
    /// A trigger at or below its activation threshold.
    Inactive,
    /// A resource with a value.
    Measured,
    /// A resource of a revision that is at zero or on its way there.
    Idle,
    /// There has been no reading yet.
    Unread,
    /// The last reading is too old.
    Stale,
    /// The last reading was an error.
    Failing,
    /// A trigger whose fallback applies.
    Fallback,
}

impl State {
    /// Returns the name in diagnostics and stored files. It must not change.
    pub const fn as_str(self) -> &'static str {
        match self {
            State::Active => "active",
            State::Inactive => "inactive",
            State::Measured => "measured",
            State::Idle => "idle",
            State::Unread => "unread",
            State::Stale => "stale",
            State::Failing => "failing",
            State::Fallback => "fallback",
        }
    }

    /// Whether the signal lacks a current value and has no fallback.
    pub(super) fn is_unknown(self) -> bool {
        matches!(self, State::Unread | State::Stale | State::Failing)
    }
}

/// The unit of a signal's value and target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Percent of the pods' resource requests.
    Percent,
    /// Cores per pod.
    Cores,
    /// Bytes per pod.
    Bytes,
    /// A trigger's own unit, with a target per pod.
    PerPod,
    /// A trigger's own unit, with a target for the whole value.
    Total,
}

impl Unit {
    /// Returns the name in diagnostics and stored files. It must not change.
    pub const fn as_str(self) -> &'static str {
        match self {
            Unit::Percent => "percent",
            Unit::Cores => "cores",
            Unit::Bytes => "bytes",
            Unit::PerPod => "per-pod",
            Unit::Total => "total",
        }
    }
}

/// A rule that can change the count of a revision with signals. The rules apply in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A signal needs more pods than requests do.
    Signal,
    /// A stabilisation window of `behavior`.
    Stabilization,
    ScaleUpPolicy,
    ScaleDownPolicy,
    /// A signal without a current value prevents scaling down.
    UnknownSignal,
    /// An active trigger keeps one pod.
    TriggerActive,
    /// The cooldown keeps one pod.
    Cooldown,
    /// A worker without triggers keeps one pod, because nothing could wake it.
    NoWakeUp,
    ActivationScale,
    /// A schedule's minimum.
    Schedule,
    /// A learned capacity's minimum.
    Capacity,
}

impl Rule {
    pub(crate) const ALL: [Rule; 11] = [
        Rule::Signal,
        Rule::Stabilization,
        Rule::ScaleUpPolicy,
        Rule::ScaleDownPolicy,
        Rule::UnknownSignal,
        Rule::TriggerActive,
        Rule::Cooldown,
        Rule::NoWakeUp,
        Rule::ActivationScale,
        Rule::Schedule,
        Rule::Capacity,
    ];

    /// Returns the name in diagnostics and stored files. It must not change.
    pub const fn as_str(self) -> &'static str {
        match self {
            Rule::Signal => "signal",
            Rule::Stabilization => "stabilization",
            Rule::ScaleUpPolicy => "scale-up-policy",
            Rule::ScaleDownPolicy => "scale-down-policy",
            Rule::UnknownSignal => "unknown-signal",
            Rule::TriggerActive => "trigger-active",
            Rule::Cooldown => "cooldown",
            Rule::NoWakeUp => "no-wake-up",
            Rule::ActivationScale => crate::scaling::limit::LimitKind::ActivationScale.as_str(),
            Rule::Schedule => crate::scaling::limit::LimitKind::Schedule.as_str(),
            Rule::Capacity => crate::scaling::limit::LimitKind::Capacity.as_str(),
        }
    }

    pub fn parse(name: &str) -> Option<Rule> {
        Rule::ALL.into_iter().find(|rule| rule.as_str() == name)
    }
}

impl Demand {
    /// Starts a demand at the pods that the request load asks for.
    pub(super) fn from_requests(requests: Requests, by_requests: Option<i32>, cooldown: Option<Duration>) -> Demand {
        let pods = by_requests.unwrap_or(0);
        Demand { requests, by_requests, signals: Vec::new(), steps: Vec::new(), cooldown, pods }
    }

    /// Sets the count to `pods`, and records the rule if the count changes.
    pub(super) fn apply(&mut self, rule: Rule, pods: i32) {
        if pods != self.pods {
            self.steps.push((rule, self.pods, pods));
            self.pods = pods;
        }
    }

    /// Like [`Demand::apply`], but never lowers the count.
    pub(super) fn raise(&mut self, rule: Rule, pods: i32) {
        self.apply(rule, pods.max(self.pods));
    }
}
