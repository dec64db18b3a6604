//! What `status` and `why` show of a revision that may need a concurrency limit.

use super::text::number;
use crate::scaler::decider::Decider;
use model::moment::Moment;
use serde::{Deserialize, Serialize};

/// Advice for a revision whose pods respond slowly under load.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct CapacityReport {
    /// `learned` if the autoscaler adds pods according to `rate`, or `saturated` if it only gives advice.
    pub state: String,
    /// The responses per second that one pod manages.
    pub rate: f64,
    /// The suggested value for `container-concurrency` or `target`.
    pub suggested: u32,
}

const LEARNED: &str = "learned";

impl CapacityReport {
    /// Returns `None` unless the pods are overloaded or saturated.
    pub(crate) fn of(decider: &Decider, now: Moment) -> Option<CapacityReport> {
        let in_flight = decider.reporters.in_flight();
        let (_, panic_average) = decider.averages()?;
        let concurrency = in_flight.max(panic_average);
        let finding = decider.capacity.as_ref()?.finding(&decider.view.spec, concurrency, now)?;
        let state = if finding.scales { LEARNED } else { "saturated" };
        Some(CapacityReport { state: state.to_owned(), rate: finding.rate, suggested: finding.suggested })
    }

    /// Returns two lines: the finding and the advice.
    pub fn text(&self) -> String {
        let rate = number((self.rate * 10.0).round() / 10.0);
        let finding = if self.state == LEARNED {
            format!("responses slowed and clients gave up, so each pod counts as {rate} requests/s")
        } else {
            format!("responses have slowed, and the pods seem saturated at {rate} requests/s each")
        };
        format!(
            "{finding}\nif requests wait for the app's workers, and not for a database, try container-concurrency {}",
            self.suggested
        )
    }
}
