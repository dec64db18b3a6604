//! Fails requests at once while a revision's pods cannot be started.
//!
//! One request at a time is still queued. This *trial* makes the platform attempt another start.

use http_proxy::message::reason_code::ReasonCode;
use http_proxy::server::refusal::Refusal;
use model::service::{StartFailure, StartFailureKind};
use parking_lot::Mutex;
use policy::admission::admit::Refused;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The pause between a failure and the next trial.
const TRIAL_AFTER: Duration = Duration::from_secs(1);
/// How long a trial waits at most.
pub(crate) const TRIAL_MAX: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct StartFailures {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The failure that the platform currently reports.
    failure: Option<StartFailure>,
    /// When a start or a trial last failed.
    last_failure: Option<Instant>,
    /// Whether a trial is queued.
    has_trial: bool,
}

impl StartFailures {
    /// Sets the failure, and returns its kind if it is new. The caller must then reject the queue.
    pub(crate) fn update(&self, failure: Option<&StartFailure>) -> Option<StartFailureKind> {
        let mut state = self.state.lock();
        if state.failure.as_ref() == failure {
            return None;
        }
        state.failure = failure.cloned();
        state.last_failure = Some(Instant::now());
        failure.map(|failure| failure.kind)
    }

    /// Returns the refusal for the current failure, if there is one. It names the cause if `may_show_cause` allows.
    pub(crate) fn refusal(&self, may_show_cause: impl FnOnce() -> bool) -> Option<Refusal> {
        let state = self.state.lock();
        let failure = state.failure.as_ref()?;
        let reason = reason(failure.kind);
        if may_show_cause() {
            Some(Refusal::because(reason, failure.text.to_string()))
        } else {
            Some(Refusal::new(reason))
        }
    }

    /// Returns the platform's description of the current failure.
    pub(crate) fn text(&self) -> Option<String> {
        self.state.lock().failure.as_ref().map(|failure| failure.text.to_string())
    }

    /// Begins a trial, unless another trial is queued or the last failure was too recent.
    pub(crate) fn trial(self: &Arc<Self>) -> Option<Trial> {
        let mut state = self.state.lock();
        let is_due = state.last_failure.is_none_or(|last_failure| last_failure.elapsed() >= TRIAL_AFTER);
        if state.has_trial || !is_due {
            return None;
        }
        state.has_trial = true;
        Some(Trial { failures: self.clone() })
    }
}

/// Permission for one request to wait although pods cannot be started. Dropping it ends the trial.
pub(crate) struct Trial {
    failures: Arc<StartFailures>,
}

impl Drop for Trial {
    fn drop(&mut self) {
        let mut state = self.failures.state.lock();
        state.has_trial = false;
        state.last_failure = Some(Instant::now());
    }
}

/// Returns the reason with which the limiter rejects its queue after this kind of failure.
pub(crate) fn refused(kind: StartFailureKind) -> Refused {
    match kind {
        StartFailureKind::StartFailed => Refused::StartFailed,
        StartFailureKind::StartTimeout => Refused::StartTimeout,
    }
}

fn reason(kind: StartFailureKind) -> ReasonCode {
    match kind {
        StartFailureKind::StartFailed => ReasonCode::StartFailed,
        StartFailureKind::StartTimeout => ReasonCode::StartTimeout,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::moment::Moment;

    fn failure(text: &str) -> StartFailure {
        StartFailure { kind: StartFailureKind::StartFailed, text: text.into(), since: Moment::from_unix_millis(0) }
    }

    #[tokio::test(start_paused = true)]
    async fn one_trial_runs_at_a_time_and_only_a_new_failure_rejects_it() {
        let failures = Arc::<StartFailures>::default();
        assert_eq!(failures.update(Some(&failure("a"))), Some(StartFailureKind::StartFailed));
        assert!(failures.trial().is_none(), "just heard");
        tokio::time::advance(TRIAL_AFTER).await;
        let trial = failures.trial().unwrap();
        assert!(failures.trial().is_none(), "one at a time");
        assert_eq!(failures.update(Some(&failure("a"))), None, "the same again is no news");
        assert_eq!(failures.update(Some(&failure("b"))), Some(StartFailureKind::StartFailed));
        drop(trial);
        assert!(failures.trial().is_none(), "just tried in vain");
        tokio::time::advance(TRIAL_AFTER).await;
        assert!(failures.trial().is_some());
        assert_eq!(failures.update(None), None);
    }
}
