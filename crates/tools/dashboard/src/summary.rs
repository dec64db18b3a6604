//! One line about a service, which the page's table, `zeroscale status` and `zeroscale why` have in common.

use serde::Serialize;
use status::Condition;

/// A figure that no source supplies is `None`.
#[derive(Debug)]
pub struct Summary {
    pub namespace: String,
    pub name: String,
    pub condition: Condition,
    pub ready: u64,
    pub wanted: Option<u64>,
    pub usage: Usage,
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
