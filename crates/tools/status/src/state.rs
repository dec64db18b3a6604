//! The states of a service, and their names.

use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// Its source does not respond.
    Unknown,
    /// Its description has a mistake, and there is no earlier one.
    Invalid,
    Failing,
    TriggerFailing,
    EditFailed,
    Blocked,
    /// Its pods run, and none passes its probe.
    NotReady,
    /// Many of its recent requests have failed.
    Degraded,
    Waking,
    ScalingUp,
    ScalingDown,
    Stopping,
    Running,
    Dozing,
    Asleep,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum Group {
    /// The service needs its owner's attention.
    Problem,
    Awake,
    Asleep,
}

impl State {
    pub fn label(self) -> &'static str {
        match self {
            State::Unknown => "unknown",
            State::Invalid => "invalid",
            State::Failing => "failing",
            State::TriggerFailing => "trigger failing",
            State::EditFailed => "edit failed",
            State::Blocked => "no room",
            State::NotReady => "not ready",
            State::Degraded => "degraded",
            State::Waking => "waking",
            State::ScalingUp => "scaling up",
            State::ScalingDown => "scaling down",
            State::Stopping => "stopping",
            State::Running => "running",
            State::Dozing => "dozing",
            State::Asleep => "asleep",
        }
    }

    pub fn group(self) -> Group {
        match self {
            State::Unknown
            | State::Invalid
            | State::Failing
            | State::TriggerFailing
            | State::EditFailed
            | State::Blocked
            | State::NotReady
            | State::Degraded => Group::Problem,
            State::Waking | State::ScalingUp | State::ScalingDown | State::Stopping | State::Running => Group::Awake,
            State::Dozing | State::Asleep => Group::Asleep,
        }
    }
}
