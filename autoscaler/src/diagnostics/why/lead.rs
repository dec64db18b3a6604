//! The plain sentence that an explanation begins with on one machine.

use super::Explanation;
use crate::diagnostics::text::pods;
use crate::scaler::wakes::active_trigger;
use policy::scaling::limit::LimitKind;

pub(super) fn sentence(whole: &Explanation) -> String {
    let why = &whole.why;
    let name = &why.service;
    let Some(decision) = &why.decision else { return format!("{name} has only just been added.") };
    let wanted = pods(decision.wanted.unwrap_or(0).into());
    let Some(inputs) = &why.inputs else { return format!("At that time, {name} was meant to have {wanted}.") };
    let needs = whole.needs.as_ref();
    let has_limit = |kind: LimitKind| decision.limits.iter().any(|limit| limit.limit == kind.as_str());
    let has_load = decision.load.as_ref().is_some_and(|load| load.stable > 0.0 || load.panic > 0.0);
    let waiting_for = needs.map(|needs| needs.waiting_for.join(", ")).unwrap_or_default();
    let state = match inputs.ready {
        0 if inputs.trouble.is_some() => "cannot start; the error is below".to_owned(),
        0 if !waiting_for.is_empty() => format!("is waking, and waits for {waiting_for}"),
        0 if inputs.no_room > 0 => "cannot start yet, because --max-pods is reached".to_owned(),
        0 if inputs.starting > 0 => "is starting".to_owned(),
        0 => "is asleep, because nothing uses it".to_owned(),
        _ if whole.doze.is_some() => "is dozing, because nothing uses it".to_owned(),
        _ if let Some(dependant) = needs.and_then(|needs| needs.needed_by.as_ref()) => {
            format!("is awake, because {dependant} needs it")
        }
        _ if has_limit(LimitKind::MinScale) => format!("keeps {wanted}, because of its min-scale"),
        _ if has_limit(LimitKind::MaxScale) => format!("has {wanted}, and its max-scale allows no more"),
        _ if let Some(trigger) = whole.signals.as_deref().and_then(active_trigger) => {
            format!("has {wanted}, because its trigger {trigger} is active")
        }
        _ if whole.has_only_open_requests => format!("has {wanted}, because a request or stream is still open"),
        _ if has_load => format!("has {wanted}, because it has had requests lately"),
        _ => "is awake and unused, and sleeps once its time is up".to_owned(),
    };
    format!("{name} {state}.")
}
