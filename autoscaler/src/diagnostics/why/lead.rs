//! The plain sentence with which `why` begins for an instance on one machine, such as "shop is starting." The
//! dashboard shows it too.

use super::Explanation;
use crate::diagnostics::needs::NeedsReport;
use crate::diagnostics::report::RevisionReport;
use crate::diagnostics::signals::SignalsReport;
use crate::diagnostics::text::pods;
use crate::scaler::wakes::active_trigger;
use policy::scaling::limit::LimitKind;

/// What the sentence depends on. An explanation and a status both have it.
struct Facts<'a> {
    wanted: u32,
    has_ready_pod: bool,
    has_starting_pod: bool,
    has_start_failure: bool,
    has_obstacle: bool,
    has_no_room: bool,
    is_dozing: bool,
    has_load: bool,
    has_only_open_requests: bool,
    /// The names of the limits that applied to the last decision.
    limits: Vec<&'a str>,
    needs: Option<&'a NeedsReport>,
    signals: Option<&'a SignalsReport>,
}

pub(super) fn sentence(explanation: &Explanation) -> String {
    let why = &explanation.why;
    let name = &why.service;
    let Some(decision) = &why.decision else { return format!("{name} has only just been added.") };
    let wanted = decision.wanted.unwrap_or(0);
    // Only an explanation of the present has inputs.
    let Some(inputs) = &why.inputs else {
        return format!("At that time, {name} was meant to have {}.", pods(wanted.into()));
    };
    let facts = Facts {
        wanted,
        has_ready_pod: inputs.ready > 0,
        has_starting_pod: inputs.starting > 0,
        has_start_failure: inputs.trouble.is_some(),
        has_obstacle: explanation.obstacle.is_some(),
        has_no_room: inputs.no_room > 0,
        is_dozing: explanation.doze.is_some(),
        has_load: decision.load.as_ref().is_some_and(|load| load.stable > 0.0 || load.panic > 0.0),
        has_only_open_requests: explanation.has_only_open_requests,
        limits: decision.limits.iter().map(|limit| limit.limit.as_str()).collect(),
        needs: explanation.needs.as_ref(),
        signals: explanation.signals.as_deref(),
    };
    format!("{name} {}.", facts.state())
}

impl RevisionReport {
    /// Returns the first sentence of `why`, without its subject and its full stop, such as `is starting`.
    pub fn state_in_words(&self) -> String {
        let status = &self.status;
        let limits = status.decisions.first().into_iter().flat_map(|decision| &decision.limits);
        let facts = Facts {
            wanted: status.wanted.unwrap_or(0),
            has_ready_pod: status.ready > 0,
            has_starting_pod: status.pods.iter().any(|pod| pod.phase == "starting"),
            has_start_failure: status.trouble.is_some(),
            has_obstacle: false,
            has_no_room: status.no_room > 0,
            is_dozing: self.doze().is_some(),
            has_load: status.stable > 0.0 || status.panic > 0.0 || self.request_rate > Some(0.0),
            has_only_open_requests: self.concurrency >= Some(0.5) && self.request_rate == Some(0.0),
            limits: limits.map(|limit| limit.limit.as_str()).collect(),
            needs: self.needs(),
            signals: self.signals.as_deref(),
        };
        facts.state()
    }
}

impl Facts<'_> {
    fn state(&self) -> String {
        if self.has_ready_pod { self.state_with_ready_pods() } else { self.state_without_ready_pods() }
    }

    /// Says why no pod is ready.
    fn state_without_ready_pods(&self) -> String {
        let waiting_for = self.needs.map(|needs| needs.waiting_for.join(", ")).unwrap_or_default();
        if self.has_start_failure {
            "cannot start; the error is below".to_owned()
        } else if !waiting_for.is_empty() {
            format!("is waking, and waits for {waiting_for}")
        } else if self.has_obstacle {
            "is not ready; what it waits for is below".to_owned()
        } else if self.has_no_room {
            "cannot start yet, because --max-pods is reached".to_owned()
        } else if self.has_starting_pod || self.wanted > 0 {
            "is starting".to_owned()
        } else {
            "is asleep, because nothing uses it".to_owned()
        }
    }

    /// Gives the main reason why the service has pods.
    fn state_with_ready_pods(&self) -> String {
        let wanted = pods(self.wanted.into());
        let dependant = self.needs.and_then(|needs| needs.needed_by.as_ref());
        let trigger = self.signals.and_then(active_trigger);
        if self.is_dozing {
            "is dozing, because nothing uses it".to_owned()
        } else if let Some(dependant) = dependant {
            format!("is awake, because {dependant} needs it")
        } else if self.limits.contains(&LimitKind::MinScale.as_str()) {
            format!("keeps {wanted}, because of its min-scale")
        } else if self.limits.contains(&LimitKind::MaxScale.as_str()) {
            format!("has {wanted}, and its max-scale allows no more")
        } else if let Some(trigger) = trigger {
            format!("has {wanted}, because its trigger {trigger} is active")
        } else if self.has_only_open_requests {
            format!("has {wanted}, because a request or stream is still open")
        } else if self.has_load {
            format!("has {wanted}, because it has had requests lately")
        } else {
            "is awake and unused, and sleeps once its time is up".to_owned()
        }
    }
}
