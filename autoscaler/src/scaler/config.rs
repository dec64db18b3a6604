//! The scaler's settings and their defaults.

use super::history;
use super::schedule::Schedule;
use model::compat::Compat;
use policy::load::collect::Silence;
use std::sync::Arc;
use std::time::Duration;

/// The offset of a tick within its second, chosen so that the pushed stats have arrived by then.
const AFTER_REPORTS: Duration = Duration::from_millis(100);
/// The offset of a tick within its second when pods are scraped, chosen so that their responses have arrived by then.
/// An earlier decision would see the current second as idle, and that second would dominate a panic window of one or
/// two seconds.
pub const AFTER_ANSWERS: Duration = Duration::from_millis(500);

#[derive(Clone, Debug)]
pub struct Config {
    /// Whether to reproduce Knative's known flaws.
    pub compat: Compat,
    /// Interval between evaluations; 2 s in Knative.
    pub tick: Duration,
    /// Whether an empty window means that the load is unknown, or that there is no load. Within a single process no
    /// stat can be lost, so there an empty window means no load.
    pub silence: Silence,
    /// Offset of a tick within its second, so that the second's stats are complete.
    pub after_reports: Duration,
    /// Scheduled minimum scales; ignored in strict mode.
    pub schedules: Arc<[Schedule]>,
    /// The memory budget of all decision histories, in bytes. One history uses at most 64 KiB, and always keeps its
    /// newest decision.
    pub history_bytes_max: usize,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            compat: Compat::Better,
            tick: Duration::from_secs(2),
            silence: Silence::Unknown,
            after_reports: AFTER_REPORTS,
            schedules: Arc::default(),
            history_bytes_max: history::budget::BYTES_MAX,
        }
    }
}
