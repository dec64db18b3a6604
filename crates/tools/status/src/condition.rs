//! Decides a service's state and its problems. `status`, `why` and the dashboard only show the result.

use crate::{Group, Problem, Revision, State, problems};
use activator::traffic::Outcomes;
use autoscaler::diagnostics::text::pods;
use policy::scaling::limit::LimitKind;
use policy::signal;
use serde::Serialize;
use std::sync::Arc;

/// All that a service's [`Condition`] depends on.
#[derive(Clone, Copy, Default)]
pub struct Service<'a> {
    /// Sorted by name. Only a service that is `unserved` may have none.
    pub revisions: &'a [Arc<Revision>],
    /// The sum over its revisions and the activators, as is `held`.
    pub outcomes: Option<&'a Outcomes>,
    pub held: usize,
    /// The mistake that keeps it from being served.
    pub unserved: Option<&'a str>,
    /// Why its last edit has not taken effect.
    pub failed_edit: Option<&'a str>,
    pub is_local: bool,
    /// Its source does not respond, so all else is out of date.
    pub is_lost: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct Condition {
    pub state: State,
    pub label: &'static str,
    pub group: Group,
    /// The state and its reason, without the subject and the full stop, such as `is starting`.
    pub sentence: String,
    /// The worst comes first.
    pub problems: Vec<Problem>,
    /// What one of its pods waits for, unless that is among the problems.
    pub obstacle: Option<String>,
}

impl<'a> Service<'a> {
    pub fn condition(&self) -> Condition {
        let problems = problems::of(self);
        let worst = problems.iter().find_map(|problem| Some((problem.state?, &problem.title)));
        let (state, sentence) = match (worst, self.lead()) {
            (Some((state, title)), _) => (state, format!("{}, because {title}", predicate(state))),
            (None, Some(lead)) if self.ready() > 0 => (self.state_with_pods(), why_awake(lead, self.pod_count())),
            (None, Some(lead)) => self.without_ready_pods(lead),
            (None, None) => (State::Unknown, predicate(State::Unknown)),
        };
        let is_news = |obstacle: &&str| !self.is_lost && problems.iter().all(|problem| problem.line != *obstacle);
        let obstacle = self.obstacle().filter(is_news).map(str::to_owned);
        Condition { state, label: state.label(), group: state.group(), sentence, problems, obstacle }
    }

    /// The revision with the most ready pods; among equals an active one, then the last by name.
    pub fn lead(&self) -> Option<&'a Revision> {
        self.revisions.iter().max_by_key(|revision| (revision.status.ready, revision.is_active())).map(Arc::as_ref)
    }

    pub fn ready(&self) -> u64 {
        self.revisions.iter().map(|revision| u64::from(revision.status.ready)).sum()
    }

    /// `None` if a revision has pods, and no order yet.
    pub fn wanted(&self) -> Option<u64> {
        self.revisions.iter().map(|revision| revision.wanted().map(u64::from)).sum()
    }

    pub(crate) fn any_revision(&self, holds: fn(&Revision) -> bool) -> bool {
        self.revisions.iter().any(|revision| holds(revision))
    }

    pub(crate) fn obstacle(&self) -> Option<&'a str> {
        self.revisions.iter().find_map(|revision| revision.obstacle.as_deref())
    }

    /// The pods that it has, or is about to have.
    fn pod_count(&self) -> u64 {
        self.wanted().unwrap_or_else(|| self.ready())
    }

    fn state_with_pods(&self) -> State {
        let (ready, wanted) = (self.ready(), self.pod_count());
        if wanted == 0 {
            State::Stopping
        } else if wanted > ready {
            State::ScalingUp
        } else if wanted < ready || self.any_revision(is_terminating) {
            State::ScalingDown
        } else if self.any_revision(|revision| revision.status.ready > 0 && revision.doze().is_none()) {
            State::Running
        } else {
            State::Dozing
        }
    }

    fn without_ready_pods(&self, lead: &Revision) -> (State, String) {
        let is_paused = lead.asleep_for_seconds.is_some();
        if !is_paused && (self.pod_count() > 0 || self.held > 0) {
            return (State::Waking, why_waking(lead));
        }
        let state = if self.any_revision(is_terminating) { State::Stopping } else { State::Asleep };
        let reason = if is_paused { "`zeroscale sleep` pauses it" } else { "nothing uses it" };
        (state, format!("is {}, because {reason}", state.label()))
    }
}

fn predicate(problem: State) -> String {
    match problem {
        State::Unknown => "is in an unknown state".to_owned(),
        State::TriggerFailing => "may not wake or scale".to_owned(),
        State::EditFailed => "keeps its earlier version".to_owned(),
        State::Blocked => "has no room".to_owned(),
        _ => format!("is {}", problem.label()),
    }
}

fn is_terminating(revision: &Revision) -> bool {
    revision.status.pods.iter().any(|pod| pod.phase == "terminating")
}

fn why_waking(lead: &Revision) -> String {
    match lead.needs().map(|needs| (&needs.waiting_for[..], &needs.needed_by)) {
        Some((awaited @ [_, ..], _)) => format!("is waking, and waits for {}", awaited.join(", ")),
        Some((_, Some(dependant))) => format!("is waking, because {dependant} needs it"),
        _ => "is waking".to_owned(),
    }
}

/// Gives the main reason why a service has pods.
fn why_awake(lead: &Revision, count: u64) -> String {
    let status = &lead.status;
    let wanted = pods(count.cast_signed());
    let mut limits = status.decisions.first().into_iter().flat_map(|decision| &decision.limits);
    let is_at_minimum = limits.any(|limit| limit.limit == LimitKind::MinScale.as_str());
    let is_kept = lead.sleep.kept_by.as_deref() == Some("min-scale");
    let trigger = lead.signal_sources().find(|source| source.state == signal::State::Active.as_str());
    let has_load = status.stable > 0.0 || status.panic > 0.0 || lead.request_rate > Some(0.0);
    if lead.doze().is_some() {
        "is dozing, because nothing uses it".to_owned()
    } else if let Some(dependant) = lead.needs().and_then(|needs| needs.needed_by.as_ref()) {
        format!("is awake, because {dependant} needs it")
    } else if is_kept && lead.is_worker() && lead.signal_sources().next().is_none() {
        format!("keeps {wanted}, because it is a worker without triggers")
    } else if is_at_minimum {
        format!("keeps {wanted}, because of its min-scale")
    } else if lead.max_scale().is_some() {
        format!("has {wanted}, and its max-scale allows no more")
    } else if let Some(trigger) = trigger {
        format!("has {wanted}, because its trigger {} is active", trigger.name)
    } else if lead.concurrency >= Some(0.5) && lead.request_rate == Some(0.0) {
        format!("has {wanted}, because a request or stream is still open")
    } else if has_load {
        format!("has {wanted}, because it has had requests lately")
    } else if is_kept {
        format!("keeps {wanted}, because of its min-scale")
    } else if lead.awake_for_seconds.is_some() {
        "is awake, because `zeroscale wake` keeps it".to_owned()
    } else if count == 0 {
        "is stopping, because nothing uses it".to_owned()
    } else {
        "is awake and unused, and sleeps once its time is up".to_owned()
    }
}
