//! The recorded form of a decision (inputs, limits and order), and the comparison of two decisions.

use super::number::Number;
use crate::scaler::decider::Evaluated;
use crate::scaler::demand::SignalsReport;
use crate::scaler::history::limit_name;
use crate::scaler::kept::KeptReport;
use model::world::Path;
use policy::scaling::evaluate::Evaluation;
use policy::scaling::limit::Steps;
use policy::scaling::scale::Decision;
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::sync::Arc;

/// One decision with its inputs, limits and order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Decided {
    /// The decision on request load; `None` if none was possible.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) wish: Option<LoadDecision>,
    /// Why no decision was possible.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) undecided: Option<String>,
    /// The demand of CPU, memory and triggers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) signals: Option<Arc<SignalsReport>>,
    /// The bounds and scale-to-zero limits that applied.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) bounds: Vec<Limit>,
    /// Pods wanted after `bounds`; -1 = unknown.
    pub(crate) want: i32,
    /// Set if another service's need has raised the order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) needs: Option<KeptReport>,
    /// Pods ordered so far.
    pub(crate) ordered: Option<u32>,
    pub(crate) direct: bool,
    pub(crate) activators: u32,
    /// Whether the revision became active, idle or starting.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) changed: bool,
    /// The pods to remove first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) go_first: Vec<Arc<str>>,
    /// Whether the last pod should doze.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) doze: bool,
}

/// A decision without its load figures, for detecting repeats.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    ordered: Option<u32>,
    want: i32,
    direct: bool,
    doze: bool,
    in_panic: bool,
    undecided: Option<String>,
    signal_states: Vec<String>,
    needs: Option<String>,
}

/// The recorded form of [`Decision`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LoadDecision {
    pub(crate) stable: Number,
    pub(crate) panic: Number,
    pub(crate) ready: u32,
    pub(crate) starting: u32,
    pub(crate) target: Number,
    pub(crate) wish_stable: Number,
    pub(crate) wish_panic: Number,
    pub(crate) ratio: Number,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) in_panic: bool,
    pub(crate) max_panic_pods: i32,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) by_panic_window: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) limits: Vec<Limit>,
    pub(crate) desired: i32,
    pub(crate) excess_burst_capacity: i32,
}

/// A limit's name, and the pod count before and after it.
pub(crate) type Limit = (String, i32, i32);

/// The first input, limit or result in which two decisions differ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    /// The name of the field that differs.
    pub what: &'static str,
    /// The recorded value.
    pub recorded: String,
    /// The replayed value.
    pub now: String,
}

impl Decided {
    pub(crate) fn of(evaluated: &Evaluated) -> Decided {
        let Evaluated { evaluation: Evaluation { decision, verdict }, signals, ordered, order, kept, .. } = evaluated;
        Decided {
            wish: decision.as_ref().ok().map(|decision| LoadDecision::of(decision, evaluated.by_capacity)),
            undecided: decision.as_ref().err().map(|why| why.as_str().to_owned()),
            signals: signals.clone(),
            bounds: limits(&verdict.steps, false),
            want: verdict.want,
            needs: kept.clone(),
            ordered: *ordered,
            direct: verdict.path == Path::Direct,
            activators: verdict.activators,
            changed: verdict.changed,
            go_first: order.as_ref().map(|order| order.go_first.clone()).unwrap_or_default(),
            doze: order.as_ref().is_some_and(|order| order.doze),
        }
    }

    /// Pods ordered; `None` before the first order.
    pub fn ordered(&self) -> Option<u32> {
        self.ordered
    }

    /// The parts that determine whether two decisions count as the same.
    pub fn outcome(&self) -> Outcome {
        let Decided { wish, undecided, want, ordered, direct, .. } = self;
        let in_panic = wish.as_ref().is_some_and(|wish| wish.in_panic);
        let signal_states = self.signals.iter().flat_map(|of| &of.sources).map(|of| of.state.clone()).collect();
        Outcome {
            ordered: *ordered,
            want: *want,
            direct: *direct,
            doze: self.doze,
            in_panic,
            undecided: undecided.clone(),
            signal_states,
            needs: self.needs.as_ref().map(KeptReport::phrase),
        }
    }

    /// The first field in which `now` differs, in the order of evaluation.
    pub fn difference(&self, now: &Decided) -> Option<Difference> {
        if self == now {
            return None;
        }
        let differ = |(recorded, now): (Fact, Fact)| {
            (recorded != now).then_some(Difference { what: recorded.0, recorded: recorded.1, now: now.1 })
        };
        self.facts(now).into_iter().zip(now.facts(self)).find_map(differ)
    }

    fn facts(&self, other: &Decided) -> Vec<Fact> {
        // `Debug` prints every digit, so even the smallest difference shows.
        fn fact(what: &'static str, value: impl Debug) -> Fact {
            (what, format!("{value:?}"))
        }
        let wish = self.wish.as_ref();
        let number = |of: fn(&LoadDecision) -> Number| wish.map_or(f64::NAN, |wish| of(wish).0);
        let count = |of: fn(&LoadDecision) -> i64| wish.map_or(-1, of);
        let acted = |limits: Option<&Vec<Limit>>| {
            let words = limits.into_iter().flatten().map(|(name, from, to)| format!("{name} {from}->{to}"));
            words.collect::<Vec<_>>().join(", ")
        };
        let signals = self.signals.as_deref();
        let others = other.signals.as_deref().map(SignalsReport::lines).unwrap_or_default();
        let own_line = signals.into_iter().flat_map(SignalsReport::lines).find(|line| !others.contains(line));
        let signal_limits = signals.map(|of| of.limits.iter().map(|of| (of.limit.clone(), of.from, of.to)).collect());
        vec![
            ("undecided", self.undecided.clone().unwrap_or_else(|| "no".to_owned())),
            fact("stable", number(|wish| wish.stable)),
            fact("panic", number(|wish| wish.panic)),
            fact("ready", count(|wish| wish.ready.into())),
            fact("starting", count(|wish| wish.starting.into())),
            fact("target", number(|wish| wish.target)),
            fact("wish_stable", number(|wish| wish.wish_stable)),
            fact("wish_panic", number(|wish| wish.wish_panic)),
            fact("ratio", number(|wish| wish.ratio)),
            fact("in_panic", wish.is_some_and(|wish| wish.in_panic)),
            fact("by_panic_window", wish.is_some_and(|wish| wish.by_panic_window)),
            ("limits", acted(wish.map(|wish| &wish.limits))),
            fact("max_panic_pods", count(|wish| wish.max_panic_pods.into())),
            ("signals", own_line.unwrap_or_default()),
            ("signal_limits", acted(signal_limits.as_ref())),
            fact("desired", count(|wish| wish.desired.into())),
            fact("excess_burst_capacity", wish.map(|wish| wish.excess_burst_capacity)),
            ("bounds", acted(Some(&self.bounds))),
            fact("want", self.want),
            ("needs", self.needs.as_ref().map_or("no".to_owned(), KeptReport::phrase)),
            fact("ordered", self.ordered),
            ("path", if self.direct { "direct" } else { "activator" }.to_owned()),
            fact("activators", self.activators),
            fact("changed", self.changed),
            fact("go_first", &self.go_first),
            fact("doze", self.doze),
            fact("signal_details", signals),
            fact("needs_details", &self.needs),
        ]
    }
}

type Fact = (&'static str, String);

impl LoadDecision {
    fn of(decision: &Decision, by_capacity: bool) -> LoadDecision {
        let why = &decision.why;
        LoadDecision {
            stable: Number(why.stable),
            panic: Number(why.panic),
            ready: why.ready,
            starting: why.starting,
            target: Number(why.target),
            wish_stable: Number(why.wish_stable),
            wish_panic: Number(why.wish_panic),
            ratio: Number(why.ratio),
            in_panic: decision.panic,
            max_panic_pods: decision.max_panic_pods,
            by_panic_window: why.by_panic_window,
            limits: limits(&why.steps, by_capacity),
            desired: decision.desired,
            excess_burst_capacity: decision.excess_burst_capacity,
        }
    }
}

fn limits(steps: &Steps, by_capacity: bool) -> Vec<Limit> {
    steps.iter().map(|step| (limit_name(step.limit, by_capacity).to_owned(), step.from, step.to)).collect()
}
