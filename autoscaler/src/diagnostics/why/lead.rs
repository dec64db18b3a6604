//! The plain sentence with which `why` begins for an instance on one machine, such as "shop is starting."

use super::{Decision, Explanation, Inputs};
use crate::diagnostics::text::pods;
use crate::scaler::wakes::active_trigger;
use policy::scaling::limit::LimitKind;

pub(super) fn sentence(explanation: &Explanation) -> String {
    let why = &explanation.why;
    let name = &why.service;
    let Some(decision) = &why.decision else { return format!("{name} has only just been added.") };
    let wanted = pods(decision.wanted.unwrap_or(0).into());
    // Only an explanation of the present has inputs.
    let Some(inputs) = &why.inputs else { return format!("At that time, {name} was meant to have {wanted}.") };
    let state = if inputs.ready == 0 {
        state_without_ready_pods(explanation, inputs)
    } else {
        state_with_ready_pods(explanation, decision, &wanted)
    };
    format!("{name} {state}.")
}

/// Says why no pod is ready.
fn state_without_ready_pods(explanation: &Explanation, inputs: &Inputs) -> String {
    let waiting_for = explanation.needs.as_ref().map(|needs| needs.waiting_for.join(", ")).unwrap_or_default();
    if inputs.trouble.is_some() {
        "cannot start; the error is below".to_owned()
    } else if !waiting_for.is_empty() {
        format!("is waking, and waits for {waiting_for}")
    } else if inputs.no_room > 0 {
        "cannot start yet, because --max-pods is reached".to_owned()
    } else if inputs.starting > 0 {
        "is starting".to_owned()
    } else {
        "is asleep, because nothing uses it".to_owned()
    }
}

/// Gives the main reason why the service has pods. `wanted` is their number in words, such as `2 pods`.
fn state_with_ready_pods(explanation: &Explanation, decision: &Decision, wanted: &str) -> String {
    let dependant = explanation.needs.as_ref().and_then(|needs| needs.needed_by.as_ref());
    let trigger = explanation.signals.as_deref().and_then(active_trigger);
    let has_load = decision.load.as_ref().is_some_and(|load| load.stable > 0.0 || load.panic > 0.0);
    if explanation.doze.is_some() {
        "is dozing, because nothing uses it".to_owned()
    } else if let Some(dependant) = dependant {
        format!("is awake, because {dependant} needs it")
    } else if has_limit(decision, LimitKind::MinScale) {
        format!("keeps {wanted}, because of its min-scale")
    } else if has_limit(decision, LimitKind::MaxScale) {
        format!("has {wanted}, and its max-scale allows no more")
    } else if let Some(trigger) = trigger {
        format!("has {wanted}, because its trigger {trigger} is active")
    } else if explanation.has_only_open_requests {
        format!("has {wanted}, because a request or stream is still open")
    } else if has_load {
        format!("has {wanted}, because it has had requests lately")
    } else {
        "is awake and unused, and sleeps once its time is up".to_owned()
    }
}

fn has_limit(decision: &Decision, kind: LimitKind) -> bool {
    decision.limits.iter().any(|limit| limit.limit == kind.as_str())
}
