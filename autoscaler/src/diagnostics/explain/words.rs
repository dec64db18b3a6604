//! Formats replayed decisions as text.

use super::Step;
use crate::diagnostics::signals::describe_inputs;
use crate::diagnostics::status::{metric_name, snap_to_zero};
use crate::diagnostics::text::{self, Calculation};
use crate::scaler::recording::decided::{Decided, LoadDecision};
use model::revision::Metric;

impl Step {
    /// Describes the recorded and the replayed decision, each as `OUTCOME: REASON`.
    pub fn in_words(&self) -> (String, String) {
        let recorded = describe_decision(self.recorded.as_ref(), self.metric);
        let replayed = describe_decision(self.now.as_ref(), self.metric);
        (recorded, replayed)
    }
}

/// Describes a decision in one line: its outcome, its inputs, and then its limits.
fn describe_decision(decision: Option<&Decided>, metric: Metric) -> String {
    let Some(decision) = decision else { return "no decision".to_owned() };
    // `wish` is the part of the decision that the request load made.
    let load_calculation = match &decision.wish {
        Some(load_decision) => calculation(load_decision, metric).to_string(),
        None => text::no_decision(decision.undecided.as_deref().unwrap_or("unknown")),
    };
    let mut reasons = vec![describe_inputs(load_calculation, decision.signals.as_deref())];
    reasons.extend(describe_limits(decision));

    let outcome = text::outcome(decision.ordered, decision.direct);
    format!("{outcome}: {}", reasons.join(", "))
}

/// Describes each limit of a decision, in the order in which the limits applied.
fn describe_limits(decision: &Decided) -> Vec<String> {
    let mut phrases = Vec::new();
    if let Some(load_decision) = &decision.wish {
        for (name, from, to) in &load_decision.limits {
            phrases.push(text::limit(name, *from, *to));
        }
    }
    if let Some(signals) = &decision.signals {
        for limit in &signals.limits {
            phrases.push(text::limit(&limit.limit, limit.from, limit.to));
        }
    }
    for (name, from, to) in &decision.bounds {
        phrases.push(text::limit(name, *from, *to));
    }
    if let Some(need) = &decision.needs {
        phrases.push(need.phrase());
    }
    phrases
}

/// Returns the arithmetic of the window that the decision followed.
fn calculation(decision: &LoadDecision, metric: Metric) -> Calculation<'static> {
    let (window, load, needed_pods) = if decision.by_panic_window {
        ("panic", decision.panic.0, decision.wish_panic.0)
    } else {
        ("stable", decision.stable.0, decision.wish_stable.0)
    };
    Calculation {
        metric: metric_name(metric),
        window,
        load: snap_to_zero(load),
        target: decision.target.0,
        needed_pods,
        in_panic: decision.in_panic,
    }
}
