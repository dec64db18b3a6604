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

/// The fewest errors in a row that eject a pod.
const STREAK_MIN: u32 = 5;
/// The shortest time that those errors must span. Otherwise one client with a failing path could eject a busy pod
/// between two of the pod's good responses.
const SPAN_MIN: Duration = Duration::from_secs(1);
/// A request that has waited this long takes an ejected pod's free slot.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(1);

/// One pod's server errors since its last good response.
#[derive(Debug)]
pub(super) struct Streak {
    errors: u32,
    began: Moment,
    /// What the balance would be if no other pod had responded since the streak began or last caused an ejection. A
    /// higher balance means that the other pods gave more good responses than errors.
    balance_without_others: i64,
    ejections: u32,
    ejected_until: Option<Moment>,
}

impl Streak {
    pub(super) fn new(now: Moment, balance: i64) -> Streak {
        Streak { errors: 0, began: now, balance_without_others: balance, ejections: 0, ejected_until: None }
    }

    /// Counts another error.
    pub(super) fn extend(&mut self) {
        self.errors = self.errors.saturating_add(1);
        self.balance_without_others -= 1;
    }

    /// Returns whether the pod should be ejected now.
    ///
    /// Each ejection needs more good responses than errors from the other pods. Otherwise the cause may be a dependency
    /// or the requests themselves, and this pod may only be the one that is free to take them.
    pub(super) fn deserves_ejection(&self, now: Moment, balance: i64) -> bool {
        let is_long = self.errors >= STREAK_MIN && now.since(self.began) >= SPAN_MIN;
        let others_do_well = balance > self.balance_without_others;
        is_long && others_do_well && !self.is_ejected()
    }

    /// Ejects the pod, and returns for how long. Each further ejection in a streak doubles the time, up to a cap.
    pub(super) fn eject(&mut self, now: Moment, balance: i64) -> Duration {
        self.balance_without_others = balance;
        self.ejections = self.ejections.saturating_add(1);
        // Server errors back off as timeouts do.
        let backoff = eject::backoff(FailureKind::Late, self.ejections);
        self.ejected_until = Some(now + backoff);
        backoff
    }

    pub(super) fn is_ejected(&self) -> bool {
        self.ejected_until.is_some()
    }

    pub(super) fn ejected_until(&self) -> Option<Moment> {
        self.ejected_until
    }

    /// Ends the ejection if its time is up, or at once if it `ends_early`.
    pub(super) fn readmit(&mut self, now: Moment, ends_early: bool) {
        self.ejected_until.take_if(|until| ends_early || now >= *until);
    }
}

/// Returns whether a response counts against its pod. `grpc_status` is the gRPC status in the response head, if any.
pub fn is_server_error(status: u16, grpc_status: Option<u8>) -> bool {
    // The codes are UNKNOWN, DEADLINE_EXCEEDED, INTERNAL, UNAVAILABLE and DATA_LOSS.
    status >= 500 || matches!(grpc_status, Some(2 | 4 | 13 | 14 | 15))
}
