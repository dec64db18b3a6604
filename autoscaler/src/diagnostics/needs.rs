//! What `status` and `why` show of a revision's dependencies and dependants.

use crate::scaler::decider::{self, Decider};
use crate::scaler::deciders::Deciders;
use crate::scaler::kept;
use model::revision::RevisionId;
use policy::scaling::needs::start::{self, Progress};
use policy::scaling::needs::{Need, State};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Names in one line of text.
const NAMES_MAX: usize = 20;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct NeedsReport {
    /// The services that it needs.
    pub services: Vec<Arc<str>>,
    /// Those that its first pod waits for.
    pub waiting_for: Vec<Arc<str>>,
    /// The others that have no ready pod yet, while it is wanted.
    pub starting: Vec<Arc<str>>,
    /// The service that keeps it from zero, directly or through others.
    pub needed_by: Option<Arc<str>>,
    /// That service's state: `active`, `dozing` or `has-pods`.
    pub needed_by_state: Option<String>,
}

impl NeedsReport {
    /// `None` unless the revision needs another, or another needs it now.
    pub(crate) fn of(decider: &Decider, deciders: &Deciders) -> Option<NeedsReport> {
        let need = &decider.needs.need;
        if decider.view.needs.is_empty() && !need.is_current() {
            return None;
        }
        let find = |id: &RevisionId| deciders.get(id).map(progress);
        let dependencies: Vec<_> = decider.view.needs.iter().filter_map(|need| find(&need.revision)).collect();
        let is_wanted = decider.wanted() > Some(0) || decider.view.is_kept_awake;
        let waiting_for = if is_wanted { start::waiting_for(&progress(decider), find) } else { Vec::new() };
        let is_starting = |it: &&Progress| is_wanted && !it.is_ready && !waiting_for.contains(&it.name);
        Some(NeedsReport {
            starting: distinct(dependencies.iter().filter(is_starting).map(|it| it.name.clone())),
            services: distinct(dependencies.into_iter().map(|it| it.name)),
            waiting_for: distinct(waiting_for),
            needed_by: need.by().cloned(),
            needed_by_state: if let Need::By { state, .. } = need { Some(state.as_str().to_owned()) } else { None },
        })
    }

    /// Rows of a label and a text.
    pub fn rows(&self) -> Vec<(&'static str, String)> {
        let lists = [("", &self.services), ("waiting for ", &self.waiting_for), ("not ready yet: ", &self.starting)];
        let filled = lists.into_iter().filter(|(_, names)| !names.is_empty());
        let lines: Vec<_> = filled.map(|(start, names)| format!("{start}{}", list(names))).collect();
        let needs = (!lines.is_empty()).then(|| ("needs", lines.join("\n")));
        let state = self.needed_by_state.as_deref().and_then(State::parse);
        let kept = self.needed_by.as_ref().map(|service| ("kept", kept::phrase(service, state)));
        needs.into_iter().chain(kept).collect()
    }
}

fn progress(decider: &Decider) -> Progress {
    let view = &decider.view;
    let is_ready = decider::ready(view) > 0;
    let has_started = is_ready || decider::starting(view) > 0;
    Progress { name: view.spec.service.clone(), needs: view.needs.clone(), has_started, is_ready, failure: None }
}

/// The revisions of one service follow each other.
fn distinct(names: impl IntoIterator<Item = Arc<str>>) -> Vec<Arc<str>> {
    let mut names = Vec::from_iter(names);
    names.dedup();
    names
}

fn list(names: &[Arc<str>]) -> String {
    match names.split_at_checked(NAMES_MAX) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}
