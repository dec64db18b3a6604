//! The recorded form of what other services ask of a revision.

use policy::scaling::needs::{Need, State};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) enum RecordedNeed {
    #[default]
    None,
    Idle,
    By {
        service: Arc<str>,
        state: String,
    },
}

impl RecordedNeed {
    pub(crate) fn of(need: &Need) -> RecordedNeed {
        match need {
            Need::None => RecordedNeed::None,
            Need::Idle => RecordedNeed::Idle,
            Need::By { service, state } => RecordedNeed::By { service: service.clone(), state: state.as_str().into() },
        }
    }

    pub(crate) fn is_none(&self) -> bool {
        *self == RecordedNeed::None
    }

    pub(crate) fn need(self) -> Result<Need, String> {
        Ok(match self {
            RecordedNeed::None => Need::None,
            RecordedNeed::Idle => Need::Idle,
            RecordedNeed::By { service, state } => {
                let state = State::parse(&state).ok_or_else(|| format!("`need`: unknown state `{state}`"))?;
                Need::By { service, state }
            }
        })
    }
}
