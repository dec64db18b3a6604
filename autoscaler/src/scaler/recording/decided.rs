//! The recorded form of a decision (inputs, limits and order), and the comparison of two decisions.
//!
//! The fields are named as in the stored format. The pod count passes through them in this order:
//!
//! 1. `wish_stable` and `wish_panic` are the pods that each window's load needs.
//! 2. `desired` is the count after the decision's `limits`.
//! 3. `want` is the count after the scale `bounds`, which the evaluation calls `bounded`.
//! 4. `ordered` is the order's `wanted`. It includes retained pods and those that dependants need.

use super::number::Number;
use crate::scaler::decider::Evaluated;
use crate::scaler::demand::SignalsReport;
use crate::scaler::kept::KeptReport;
use model::service::Path;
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
    /// The whole decision on request load, from its inputs to `desired`; `None` if no decision was possible.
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
    /// The pod count after `bounds`, or -1 if it is unknown.
    pub(crate) want: i32,
    /// The dependant's need that has raised the order, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) needs: Option<KeptReport>,
    /// The pods that are ordered now; `None` before the first order.
    pub(crate) ordered: Option<u32>,
    /// Whether requests take the direct path.
    pub(crate) direct: bool,
    /// The number of activators that the revision should use.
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

/// A [`Decided`] without its load figures, for detecting repeats.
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

/// The recorded form of [`Decision`], which explains the fields.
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
        let Evaluated { evaluation: Evaluation { decision, verdict }, signals, wanted, order, kept, .. } = evaluated;
        Decided {
            wish: decision.as_ref().ok().map(LoadDecision::of),
            undecided: decision.as_ref().err().map(|why| why.as_str().to_owned()),
            signals: signals.clone(),
            bounds: limits(&verdict.steps),
            want: verdict.want,
            needs: kept.clone(),
            ordered: *wanted,
            direct: verdict.path == Path::Direct,
            activators: verdict.activators,
            changed: verdict.changed,
            go_first: order.as_ref().map(|order| order.go_first.clone()).unwrap_or_default(),
            doze: order.as_ref().is_some_and(|order| order.doze),
        }
    }

    /// Returns the pods that are ordered, or `None` before the first order.
    pub fn ordered(&self) -> Option<u32> {
        self.ordered
    }

    /// Returns the parts that determine whether two decisions count as the same.
    pub fn outcome(&self) -> Outcome {
        let sources = self.signals.iter().flat_map(|signals| &signals.sources);
        Outcome {
            ordered: self.ordered,
            want: self.want,
            direct: self.direct,
            doze: self.doze,
            in_panic: self.wish.as_ref().is_some_and(|load| load.in_panic),
            undecided: self.undecided.clone(),
            signal_states: sources.map(|source| source.state.clone()).collect(),
            needs: self.needs.as_ref().map(KeptReport::phrase),
        }
    }

    /// Compares this recorded decision with the replayed one. Returns the first field that differs, in the order of
    /// evaluation.
    pub(crate) fn difference(&self, replayed: &Decided) -> Option<Difference> {
        if self == replayed {
            return None;
        }
        let recorded_fields = self.fields(replayed);
        let replayed_fields = replayed.fields(self);
        let mut pairs = recorded_fields.into_iter().zip(replayed_fields);
        let (recorded, replayed) = pairs.find(|(recorded, replayed)| recorded.value != replayed.value)?;
        Some(Difference { what: recorded.name, recorded: recorded.value, now: replayed.value })
    }

    /// Lists the fields in the order of evaluation. The signals take several lines to describe, so their field shows
    /// only the first line that `other` lacks. Without a decision on load, its numbers are NaN and its counts are -1.
    fn fields(&self, other: &Decided) -> Vec<Field> {
        let load = self.wish.as_ref();
        let signals = self.signals.as_deref();
        vec![
            Field::text("undecided", self.undecided.as_deref().unwrap_or("no")),
            Field::number("stable", load.map(|load| load.stable)),
            Field::number("panic", load.map(|load| load.panic)),
            Field::count("ready", load.map(|load| load.ready)),
            Field::count("starting", load.map(|load| load.starting)),
            Field::number("target", load.map(|load| load.target)),
            Field::number("wish_stable", load.map(|load| load.wish_stable)),
            Field::number("wish_panic", load.map(|load| load.wish_panic)),
            Field::number("ratio", load.map(|load| load.ratio)),
            Field::debug("in_panic", load.is_some_and(|load| load.in_panic)),
            Field::debug("by_panic_window", load.is_some_and(|load| load.by_panic_window)),
            Field::limits("limits", load.map_or(&[], |load| &load.limits)),
            Field::count("max_panic_pods", load.map(|load| load.max_panic_pods)),
            Field::text("signals", self.first_signal_line_not_in(other).unwrap_or_default()),
            Field::limits("signal_limits", &self.signal_limits()),
            Field::count("desired", load.map(|load| load.desired)),
            Field::debug("excess_burst_capacity", load.map(|load| load.excess_burst_capacity)),
            Field::limits("bounds", &self.bounds),
            Field::debug("want", self.want),
            Field::text("needs", self.needs.as_ref().map_or("no".to_owned(), KeptReport::phrase)),
            Field::debug("ordered", self.ordered),
            Field::text("path", if self.direct { "direct" } else { "activator" }),
            Field::debug("activators", self.activators),
            Field::debug("changed", self.changed),
            Field::debug("go_first", &self.go_first),
            Field::debug("doze", self.doze),
            // These two catch any difference that the wording of `signals` and `needs` hides.
            Field::debug("signal_details", signals),
            Field::debug("needs_details", &self.needs),
        ]
    }

    /// Returns the first line in the description of the signals that `other` does not have.
    fn first_signal_line_not_in(&self, other: &Decided) -> Option<String> {
        let other_lines = other.signals.as_deref().map(SignalsReport::lines).unwrap_or_default();
        self.signals.as_ref()?.lines().into_iter().find(|line| !other_lines.contains(line))
    }

    fn signal_limits(&self) -> Vec<Limit> {
        let limits = self.signals.iter().flat_map(|signals| &signals.limits);
        limits.map(|status| (status.limit.clone(), status.from, status.to)).collect()
    }
}

/// One field of a decision, with its value as a [`Difference`] shows it.
struct Field {
    name: &'static str,
    value: String,
}

impl Field {
    fn text(name: &'static str, value: impl Into<String>) -> Field {
        Field { name, value: value.into() }
    }

    /// Formats the value with `Debug`, which prints every digit of a float, so that even the smallest difference shows.
    fn debug(name: &'static str, value: impl Debug) -> Field {
        Field::text(name, format!("{value:?}"))
    }

    fn number(name: &'static str, number: Option<Number>) -> Field {
        Field::debug(name, number.map_or(f64::NAN, Number::get))
    }

    fn count(name: &'static str, count: Option<impl Into<i64>>) -> Field {
        Field::debug(name, count.map_or(-1, Into::into))
    }

    fn limits(name: &'static str, limits: &[Limit]) -> Field {
        let texts: Vec<_> = limits.iter().map(|(limit, from, to)| format!("{limit} {from}->{to}")).collect();
        Field::text(name, texts.join(", "))
    }
}

impl LoadDecision {
    fn of(decision: &Decision) -> LoadDecision {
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
            limits: limits(&why.steps),
            desired: decision.desired,
            excess_burst_capacity: decision.excess_burst_capacity,
        }
    }
}

fn limits(steps: &Steps) -> Vec<Limit> {
    steps.iter().map(|step| (step.limit.as_str().to_owned(), step.from, step.to)).collect()
}
