//! Ejects a pod after a *streak* of server errors, that is, several in a row.
//!
//! A pod that fails at once is always the first to have a free slot, so it would attract the requests. A probe proves
//! nothing here: only a good response from the app ends a streak.
//!
//! A pod is ejected only while the other pods do well. The caller measures that with a *balance*: the good responses of
//! all pods minus their errors.

use crate::admission::eject::{self, FailureKind};
use model::moment::Moment;
use std::time::Duration;

/// A pod is ejected after this many errors in a row, if they span [`SPAN_MIN`]. Without the span, one client with a
/// failing path could eject a busy pod between two of its good responses.
const STREAK_MIN: u32 = 5;
const SPAN_MIN: Duration = Duration::from_secs(1);
/// A request that has waited this long takes an ejected pod's free slot.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(1);

/// One pod's server errors since its last good response.
#[derive(Debug)]
pub(super) struct Streak {
    errors: u32,
    began: Moment,
    /// The balance when the streak began or last caused an ejection, minus this pod's errors since then. The current
    /// balance differs from it only by the other pods' responses.
    baseline: i64,
    ejections: u32,
    ejected_until: Option<Moment>,
}

impl Streak {
    pub(super) fn new(now: Moment, balance: i64) -> Streak {
        Streak { errors: 0, began: now, baseline: balance, ejections: 0, ejected_until: None }
    }

    /// Counts another error.
    pub(super) fn extend(&mut self) {
        self.errors = self.errors.saturating_add(1);
        self.baseline -= 1;
    }

    /// Returns whether the pod should be ejected now.
    ///
    /// Each ejection needs more good responses than errors from the other pods. Otherwise the cause may be a dependency
    /// or the requests themselves, and this pod may only be the one that is free to take them.
    pub(super) fn deserves_ejection(&self, now: Moment, balance: i64) -> bool {
        let is_long = self.errors >= STREAK_MIN && now.since(self.began) >= SPAN_MIN;
        let others_do_well = balance > self.baseline;
        is_long && others_do_well && !self.is_ejected()
    }

    /// Ejects the pod, and returns for how long. Each further ejection in a streak doubles the time, up to a cap.
    pub(super) fn eject(&mut self, now: Moment, balance: i64) -> Duration {
        self.baseline = balance;
        self.ejections = self.ejections.saturating_add(1);
        let backoff = eject::backoff(FailureKind::Late, self.ejections);
        self.ejected_until = Some(now + backoff);
        backoff
    }

    pub(super) fn is_ejected(&self) -> bool {
        self.ejected_until.is_some()
    }

    /// Ends the ejection if its time is up, or at once if the pod `is_needed`.
    pub(super) fn readmit(&mut self, now: Moment, is_needed: bool) {
        self.ejected_until.take_if(|until| is_needed || now >= *until);
    }
}

/// Returns whether a response counts against its pod. `grpc_status` is the gRPC status in the response head, if any.
pub fn is_server_error(status: u16, grpc_status: Option<u8>) -> bool {
    // The codes are UNKNOWN, DEADLINE_EXCEEDED, INTERNAL, UNAVAILABLE and DATA_LOSS.
    status >= 500 || matches!(grpc_status, Some(2 | 4 | 13 | 14 | 15))
}
