//! Finds what is wrong with a service.

use crate::{Revision, Service, State};
use serde::Serialize;

/// Fewer failed requests, or a smaller share of them, are everyday life.
const FAILURES_MIN: u64 = 3;
const PERCENT_MIN: u64 = 5;

#[derive(Clone, Debug, PartialEq, Serialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct Problem {
    /// The state in which it puts the service. `None` for one that is only worth knowing.
    pub state: Option<State>,
    /// A clause, such as `it keeps crashing`.
    pub title: String,
    /// It may quote the app or the user's file.
    pub cause: Option<String>,
    /// Both in one line, for a place that shows the state too.
    pub line: String,
}

impl Problem {
    fn new(state: Option<State>, title: &str, cause: Option<&str>) -> Problem {
        let line = cause.map_or_else(|| title.to_owned(), |cause| format!("{title}: {cause}"));
        Problem { state, title: title.to_owned(), cause: cause.map(str::to_owned), line }
    }

    /// For a cause that needs no introduction, and so comes first in the line.
    fn of_cause(state: State, title: &str, cause: &str) -> Problem {
        Problem { line: cause.to_owned(), ..Problem::new(Some(state), title, Some(cause)) }
    }
}

/// The worst comes first.
pub(crate) fn of(service: &Service<'_>) -> Vec<Problem> {
    if service.is_lost {
        let title = if service.is_local { "its instance is lost" } else { "its autoscaler is lost" };
        return vec![Problem::new(Some(State::Unknown), title, None)];
    }
    if let Some(mistake) = service.unserved {
        return vec![Problem::of_cause(State::Invalid, "its description has a mistake", mistake)];
    }
    let Some(lead) = service.lead() else { return Vec::new() };
    let failure = failure(service);
    // A new service's failed release command is both its failure and its failed edit.
    let failed_edit = service.failed_edit.filter(|error| failure.as_ref().is_none_or(|own| own.line != *error));
    let is_blocked = service.any_revision(|revision| revision.status.no_room > 0);
    let is_unready = service.is_local && service.ready() == 0 && service.any_revision(Revision::has_unready_pod);
    // The requests of a service that cannot start fail too, which is no news.
    let of_requests = if failure.is_some() && service.ready() == 0 { Vec::new() } else { of_requests(service) };

    let mut problems = Vec::from_iter(failure);
    problems.extend(of_triggers(lead));
    problems.extend(failed_edit.map(|error| Problem::of_cause(State::EditFailed, "its last edit has failed", error)));
    problems.extend(is_blocked.then(|| Problem::new(Some(State::Blocked), "--max-pods is reached", None)));
    problems.extend(is_unready.then(|| match service.obstacle() {
        Some(obstacle) => Problem::of_cause(State::NotReady, "no pod passes its probe", obstacle),
        None => Problem::new(Some(State::NotReady), "no pod passes its probe", None),
    }));
    problems.extend(of_requests);
    problems.extend(of_pods(service, lead));
    problems
}

fn failure(service: &Service<'_>) -> Option<Problem> {
    let newest_first = || service.revisions.iter().rev();
    if let Some(cause) = newest_first().find_map(|revision| revision.status.trouble.as_deref()) {
        return Some(Problem::of_cause(State::Failing, "no pod can serve it", cause));
    }
    let mut unready = newest_first().filter(|revision| revision.status.ready == 0);
    if let Some(cause) = unready.find_map(|revision| revision.failed_start.as_deref()) {
        return Some(Problem::of_cause(State::Failing, "its last start failed", cause));
    }
    let exit = newest_first().find_map(|revision| revision.crash())?;
    Some(Problem::new(Some(State::Failing), "it keeps crashing", Some(&exit.text)))
}

/// The service's revisions have the same triggers. Usage cannot be read while a pod starts, which is no failure.
fn of_triggers(lead: &Revision) -> impl Iterator<Item = Problem> {
    let triggers = lead.signal_sources().filter(|signal| matches!(signal.unit.as_str(), "per-pod" | "total"));
    let failing = triggers.filter(|signal| matches!(signal.state.as_str(), "failing" | "fallback" | "stale"));
    failing.map(|signal| {
        let cause = signal.error.as_deref().unwrap_or("it has no recent value");
        Problem::new(Some(State::TriggerFailing), &format!("the trigger {} fails", signal.name), Some(cause))
    })
}

/// One for each way in which many recent requests have failed.
fn of_requests(service: &Service<'_>) -> Vec<Problem> {
    let Some(recent) = service.outcomes.and_then(|outcomes| outcomes.recent) else { return Vec::new() };
    let state = (service.ready() > 0 && service.wanted() != Some(0)).then_some(State::Degraded);
    let failures =
        [(recent.server_errors, "got a 5xx response"), (recent.abandoned, "were abandoned by their clients")];
    let mut problems = Vec::new();
    for (count, outcome) in failures {
        let percent = count.saturating_mul(100) / recent.requests.max(1);
        if count >= FAILURES_MIN && percent >= PERCENT_MIN {
            let title = format!("{percent} % of its last {} requests {outcome}", recent.requests);
            problems.push(Problem::new(state, &title, None));
        }
    }
    problems
}

fn of_pods(service: &Service<'_>, lead: &Revision) -> Vec<Problem> {
    let limit = lead.max_scale();
    let limit = limit.map(|limit| format!("its load asks for {} pods, but max-scale is {}", limit.from, limit.to));
    let ejected = service.outcomes.iter().flat_map(|outcomes| &outcomes.ejected_pods);
    let ejected = ejected.map(|pod| format!("its pod {pod} fails, and is ejected"));
    limit.into_iter().chain(ejected).map(|title| Problem::new(None, &title, None)).collect()
}
