//! A pod's 5xx responses in a row, and what they cost it.
//!
//! A pod that fails at once is always the first to have a free slot, so it would attract the requests. A probe proves
//! nothing here: only a good response from the app ends a streak.

use crate::eject::{self, FailureKind};
use model::moment::Moment;
use std::time::Duration;

/// A pod is ejected after this many errors in a row, if they span [`SPAN_MIN`]. Without the span, one client with a
/// failing path could eject a busy pod between two of its good responses.
const STREAK_MIN: u32 = 5;
const SPAN_MIN: Duration = Duration::from_secs(1);
/// How long after an error a pod is the balancer's last choice.
const AVOIDED_FOR: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Streak {
    errors: u32,
    first: Moment,
    last: Moment,
    ejections: u32,
    ejected_until: Option<Moment>,
}

impl Streak {
    pub(super) fn new(now: Moment) -> Streak {
        Streak { errors: 0, first: now, last: now, ejections: 0, ejected_until: None }
    }

    /// Counts an error, and returns whether the pod deserves an ejection.
    pub(super) fn extend(&mut self, now: Moment) -> bool {
        self.errors = self.errors.saturating_add(1);
        self.last = now;
        !self.is_ejected() && self.errors >= STREAK_MIN && now.since(self.first) >= SPAN_MIN
    }

    /// Ejects the pod, and returns for how long.
    pub(super) fn eject(&mut self, now: Moment) -> Duration {
        self.ejections = self.ejections.saturating_add(1);
        let backoff = eject::rest(FailureKind::Late, self.ejections);
        self.ejected_until = Some(now + backoff);
        backoff
    }

    pub(super) fn is_ejected(&self) -> bool {
        self.ejected_until.is_some()
    }

    pub(super) fn is_avoided(&self, now: Moment) -> bool {
        self.is_ejected() || now.since(self.last) < AVOIDED_FOR
    }

    /// Ends the ejection if its time is up, or at once if the pod `is_needed`.
    pub(super) fn readmit(&mut self, now: Moment, is_needed: bool) {
        self.ejected_until.take_if(|until| is_needed || now >= *until);
    }
}

/// Whether a response counts against its pod. `grpc_status` is that of a call which failed in its head.
pub fn is_server_error(status: u16, grpc_status: Option<u8>) -> bool {
    // UNKNOWN, DEADLINE_EXCEEDED, INTERNAL, UNAVAILABLE and DATA_LOSS.
    status >= 500 || matches!(grpc_status, Some(2 | 4 | 13 | 14 | 15))
}
