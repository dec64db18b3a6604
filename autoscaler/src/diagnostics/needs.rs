//! What `status` and `why` show of a revision's dependencies and dependants.

use crate::scaler::decider::{self, Decider};
use crate::scaler::deciders::Deciders;
use crate::scaler::kept;
use policy::scaling::needs::start::{self, Progress};
use policy::scaling::needs::{Need, State};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The most names that one line of text lists.
const NAMES_MAX: usize = 20;

/// The services that a revision needs, and the service that needs the revision.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct NeedsReport {
    /// The revision's dependencies.
    pub services: Vec<Arc<str>>,
    /// The dependencies that the revision's first pod waits for.
    pub waiting_for: Vec<Arc<str>>,
    /// The other dependencies that have no ready pod yet. Empty while the revision should have no pods.
    pub starting: Vec<Arc<str>>,
    /// The service that keeps the revision from scaling to zero, directly or through other services.
    pub needed_by: Option<Arc<str>>,
    /// The state of the service in `needed_by`: `active`, `dozing` or `has-pods`.
    pub needed_by_state: Option<String>,
}

impl NeedsReport {
    /// Returns `None` unless the revision has dependencies, or a service needs it now.
    pub(crate) fn of(decider: &Decider, deciders: &Deciders) -> Option<NeedsReport> {
        let dependencies = &decider.view.needs;
        let dependant_need = &decider.needs.need;
        if dependencies.is_empty() && !dependant_need.is_current() {
            return None;
        }
        let should_run = decider.wanted().is_some_and(|wanted| wanted > 0) || decider.view.is_kept_awake;
        let waiting_for = if should_run {
            start::waiting_for(&progress(decider), |id| deciders.get(id).map(progress))
        } else {
            Vec::new()
        };

        let mut services = Vec::new();
        let mut starting = Vec::new();
        for dependency in dependencies.iter() {
            let Some(Progress { name, is_ready, .. }) = deciders.get(&dependency.revision).map(progress) else {
                continue;
            };
            if should_run && !is_ready && !waiting_for.contains(&name) {
                starting.push(name.clone());
            }
            services.push(name);
        }
        Some(NeedsReport {
            services: without_repeats(services),
            waiting_for: without_repeats(waiting_for),
            starting: without_repeats(starting),
            needed_by: dependant_need.by().cloned(),
            needed_by_state: match dependant_need {
                Need::By { state, .. } => Some(state.as_str().to_owned()),
                _ => None,
            },
        })
    }

    /// Returns the rows that `status` and `why` print, each as a label and a text.
    pub fn rows(&self) -> Vec<(&'static str, String)> {
        let lists = [("", &self.services), ("waiting for ", &self.waiting_for), ("not ready yet: ", &self.starting)];
        let mut lines = Vec::new();
        for (prefix, names) in lists {
            if !names.is_empty() {
                lines.push(format!("{prefix}{}", join_names(names)));
            }
        }

        let mut rows = Vec::new();
        if !lines.is_empty() {
            rows.push(("needs", lines.join("\n")));
        }
        if let Some(dependant) = &self.needed_by {
            let state = self.needed_by_state.as_deref().and_then(State::parse);
            rows.push(("kept", kept::phrase(dependant, state)));
        }
        rows
    }
}

/// Returns how far a revision has got with starting its first pod.
fn progress(decider: &Decider) -> Progress {
    let view = &decider.view;
    let is_ready = decider::ready(view) > 0;
    let has_started = is_ready || decider::starting(view) > 0;
    Progress { name: view.spec.service.clone(), needs: view.needs.clone(), has_started, is_ready, failure: None }
}

/// Names each service once. A service's revisions are listed next to each other, so no sorting is needed.
fn without_repeats(mut names: Vec<Arc<str>>) -> Vec<Arc<str>> {
    names.dedup();
    names
}

fn join_names(names: &[Arc<str>]) -> String {
    if names.len() <= NAMES_MAX {
        return names.join(", ");
    }
    format!("{} and {} more", names[..NAMES_MAX].join(", "), names.len() - NAMES_MAX)
}
