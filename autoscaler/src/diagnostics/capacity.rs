//! What `status` and `why` show of a revision that may need a concurrency limit.

use super::text::number;
use crate::scaler::decider::Decider;
use model::moment::Moment;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct CapacityReport {
    /// `learned` if the rate sets a minimum scale, or `saturated` if nothing adds pods.
    pub state: String,
    /// Responses per second and pod.
    pub rate: f64,
    /// A value for `container-concurrency` or `target`.
    pub suggested: u32,
}

const LEARNED: &str = "learned";

impl CapacityReport {
    pub(crate) fn of(decider: &Decider, now: Moment) -> Option<CapacityReport> {
        let concurrency = decider.reporters.in_flight().max(decider.averages()?.1);
        let finding = decider.capacity.as_ref()?.finding(&decider.view.spec, concurrency, now)?;
        let state = if finding.scales { LEARNED } else { "saturated" };
        Some(CapacityReport { state: state.to_owned(), rate: finding.rate, suggested: finding.suggested })
    }

    pub fn text(&self) -> String {
        let rate = number((self.rate * 10.0).round() / 10.0);
        let finding = match self.state == LEARNED {
            true => format!("responses slowed and clients gave up, so each pod counts as {rate} requests/s"),
            false => format!("responses have slowed, and the pods seem saturated at {rate} requests/s each"),
        };
        format!(
            "{finding}\nif requests wait for the app's workers, and not for a database, try container-concurrency {}",
            self.suggested
        )
    }
}
