//! The part of a decision that another service's need causes, as the history, recordings and diagnostics store it.

use crate::scaler::demand::LimitStatus;
use policy::scaling::needs::{self, Need, NeedState, State};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A need that has raised an order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct KeptReport {
    pub(crate) needed_by: Arc<str>,
    /// That service's state: `active`, `dozing` or `has-pods`.
    pub(crate) state: String,
    /// The revision's own order.
    pub(crate) from: i32,
    pub(crate) to: i32,
}

impl KeptReport {
    pub(crate) fn of(needs: &NeedState, own: Option<u32>) -> Option<KeptReport> {
        let Need::By { service, state } = &needs.need else { return None };
        let to = needs.kept?.try_into().ok()?;
        let from = own?.try_into().ok()?;
        Some(KeptReport { needed_by: service.clone(), state: state.as_str().to_owned(), from, to })
    }

    pub(crate) fn limit(&self) -> LimitStatus {
        LimitStatus { limit: needs::RULE.to_owned(), from: self.from, to: self.to }
    }

    pub(crate) fn phrase(&self) -> String {
        phrase(&self.needed_by, State::parse(&self.state))
    }
}

/// Such as `needed by web, which dozes`.
pub(crate) fn phrase(service: &str, state: Option<State>) -> String {
    let detail = match state {
        Some(State::Dozing) => ", which dozes",
        Some(State::HasPods) => " until its last pod is gone",
        Some(State::Active | State::Asleep) | None => "",
    };
    // A name from a recording must not control the terminal.
    format!("needed by {}{detail}", service.replace(char::is_control, " "))
}
