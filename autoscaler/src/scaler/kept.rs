//! The pods that a revision keeps because another service needs it, as the history, recordings and diagnostics store
//! them.

use crate::scaler::demand::LimitStatus;
use policy::scaling::needs::{self, Need, NeedState, State};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A dependant's need that has raised an order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct KeptReport {
    /// The dependant's name.
    pub(crate) needed_by: Arc<str>,
    /// The dependant's state: `active`, `dozing` or `has-pods`.
    pub(crate) state: String,
    /// The pods that the revision's own demand has ordered.
    pub(crate) from: i32,
    /// The pods that are ordered once the need is included.
    pub(crate) to: i32,
}

impl KeptReport {
    /// Returns `None` unless a need has raised the order above `own_order`.
    pub(crate) fn of(needs: &NeedState, own_order: Option<u32>) -> Option<KeptReport> {
        let Need::By { service, state } = &needs.need else { return None };
        let to = needs.kept?.try_into().ok()?;
        let from = own_order?.try_into().ok()?;
        Some(KeptReport { needed_by: service.clone(), state: state.as_str().to_owned(), from, to })
    }

    /// Describes the need as one of the limits that applied.
    pub(crate) fn limit(&self) -> LimitStatus {
        LimitStatus { limit: needs::RULE.to_owned(), from: self.from, to: self.to }
    }

    pub(crate) fn phrase(&self) -> String {
        phrase(&self.needed_by, State::parse(&self.state))
    }
}

/// Describes a need in words, such as `needed by web, which dozes`.
pub(crate) fn phrase(service: &str, state: Option<State>) -> String {
    let detail = match state {
        Some(State::Dozing) => ", which dozes",
        Some(State::HasPods) => " until its last pod is gone",
        Some(State::Active | State::Asleep) | None => "",
    };
    // The name may come from a recording, and must not send control characters to the terminal.
    format!("needed by {}{detail}", service.replace(char::is_control, " "))
}
