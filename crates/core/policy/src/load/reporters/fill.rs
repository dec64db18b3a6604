//! Estimates the load of reporters whose reports are late.
//!
//! A missing report does not mean zero load: the link or the reporter may be stalled with requests
//! in flight. The last report is therefore carried forward for a bounded time. If the missing
//! report arrives after all, it replaces the estimate for its second.

use super::Reporters;
use super::reporter::{Estimate, Reporter};
use crate::load::collect::Collection;
use model::moment::Moment;
use std::time::Duration;

/// How long after its last report a reporter is late: the report interval of 1 s, plus 0.5 s of delay.
const LATE_AFTER: Duration = Duration::from_millis(1500);
/// How long a late reporter's last report is carried forward: Knative's default stable window.
pub(crate) const COUNTS_ON: Duration = Duration::from_secs(60);

/// What [`Reporters::fill`] does with one reporter.
enum Action {
    /// The reporter stays, and needs no estimate.
    Keep,
    /// The reporter stays, and its last report stands in for the missing reports.
    FillIn,
    Remove,
}

impl Reporters {
    /// Adds an estimate to `load` for each late reporter, and returns the number of those reporters.
    ///
    /// A reporter needs no estimate if `is_scraped` returns true for its name. Late reporters that
    /// were idle, or have been silent for too long, are no longer tracked.
    pub fn fill(&mut self, now: Moment, load: &mut Collection, is_scraped: impl Fn(&str) -> bool) -> u32 {
        let mut filled = 0;
        let mut index = 0;
        while let Some(reporter) = self.list.get_mut(index) {
            match reporter.action(now, &is_scraped) {
                Action::Keep => index += 1,
                Action::FillIn => {
                    reporter.fill_in(now, load);
                    filled += 1;
                    index += 1;
                }
                Action::Remove => {
                    // The last reporter moves to this index, and is visited next.
                    self.remove(index);
                }
            }
        }
        self.shrink_list();
        self.expire_removed(now);
        filled
    }
}

impl Reporter {
    fn action(&self, now: Moment, is_scraped: impl Fn(&str) -> bool) -> Action {
        let silent_for = now.since(self.reported_at);
        if silent_for < LATE_AFTER {
            return Action::Keep;
        }
        let may_carry_forward = silent_for <= COUNTS_ON;
        if may_carry_forward {
            if is_scraped(&self.name) {
                return Action::Keep;
            }
            let had_load = self.concurrency != 0.0 || self.rps > 0.0;
            if had_load {
                return Action::FillIn;
            }
        }
        // A pod can be pushing although none of its reports is recorded, for example because they are invalid.
        // Removing such a pod would cause it to be scraped.
        if self.last_push.is_recent(now) { Action::Keep } else { Action::Remove }
    }

    /// Adds the last report's load to each second up to `now` that has neither a report nor an estimate.
    fn fill_in(&mut self, now: Moment, load: &mut Collection) {
        let adjustments = self.adjustments.get_or_insert_default();
        let estimate = adjustments.estimate.get_or_insert(Estimate {
            last_second: self.reported_at.unix_seconds(),
            concurrency: self.concurrency,
            rps: self.rps.max(0.0),
        });
        for second in estimate.last_second + 1..=now.unix_seconds() {
            load.add(Moment::from_unix_millis(second.saturating_mul(1000)), estimate.concurrency, estimate.rps);
        }
        estimate.last_second = estimate.last_second.max(now.unix_seconds());
    }

    /// Subtracts the estimate for the second of `at` from `load`, if that second was filled in.
    pub(super) fn retract_estimate(&self, at: Moment, load: &mut Collection) {
        let Some(adjustments) = &self.adjustments else { return };
        let Some(estimate) = adjustments.estimate else { return };
        let filled_seconds = self.reported_at.unix_seconds() + 1..=estimate.last_second;
        if filled_seconds.contains(&at.unix_seconds()) {
            load.add(at, -estimate.concurrency, -estimate.rps);
        }
    }
}
