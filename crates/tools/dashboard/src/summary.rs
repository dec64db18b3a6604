//! One line about a service, which the page's table and `zeroscale status` have in common.

use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum State {
    Unknown,
    Failing,
    TriggerFailing,
    EditFailed,
    /// Many of its recent requests have failed.
    Degraded,
    Blocked,
    Waking,
    /// Its pods run, and none passes its probe.
    NotReady,
    Panic,
    ScalingUp,
    ScalingDown,
    Running,
    Dozing,
    Asleep,
}

/// A figure that no source supplies is `None`.
#[derive(Debug)]
pub struct Summary {
    pub namespace: String,
    pub name: String,
    pub state: State,
    pub ready: u64,
    pub wanted: Option<u64>,
    pub usage: Usage,
    /// Why its pods do not start, or why a trigger cannot be read.
    pub error: Option<String>,
    /// What goes wrong although its pods run.
    pub warnings: Vec<String>,
}

/// When a service is used, and what it takes.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Usage {
    pub last_used_seconds: Option<f64>,
    pub sleeps_in_seconds: Option<f64>,
    /// What keeps it from zero whatever its load: `min-scale`, `needs` or `trigger`.
    #[cfg_attr(test, ts(type = r#""min-scale" | "needs" | "trigger" | null"#))]
    pub kept_by: Option<String>,
    pub memory_bytes: Option<u64>,
    /// From 0 to 1.
    pub share_asleep: Option<f64>,
}
