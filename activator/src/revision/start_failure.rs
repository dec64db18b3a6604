//! While pods cannot be started, requests fail at once. One at a time is still queued, as a trial that
//! triggers another start.

use http_proxy::message::reason_code::ReasonCode;
use http_proxy::server::refusal::Refusal;
use model::world::{Trouble, TroubleKind};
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
pub(crate) struct StartFailures(Mutex<State>);

#[derive(Default)]
struct State {
    failure: Option<Trouble>,
    /// When a start or a trial last failed.
    last_failure: Option<Instant>,
    /// A trial is queued.
    trial: bool,
}

impl StartFailures {
    /// Sets the failure, and returns its kind if it is new: the queue is then to be rejected.
    pub(crate) fn update(&self, failure: Option<&Trouble>) -> Option<TroubleKind> {
        let mut state = self.0.lock();
        if state.failure.as_ref() == failure {
            return None;
        }
        state.failure = failure.cloned();
        state.last_failure = Some(Instant::now());
        failure.map(|failure| failure.kind)
    }

    /// The response to a request that is not held, with the cause if the caller may see it.
    pub(crate) fn refusal(&self, with_cause: impl FnOnce() -> bool) -> Option<Refusal> {
        let state = self.0.lock();
        let failure = state.failure.as_ref()?;
        let reason = reason(failure.kind);
        Some(if with_cause() { Refusal::because(reason, failure.text.to_string()) } else { Refusal::new(reason) })
    }

    pub(crate) fn text(&self) -> Option<String> {
        self.0.lock().failure.as_ref().map(|failure| failure.text.to_string())
    }

    /// See [`crate::revision::Revision::trial`].
    pub(crate) fn trial(self: &Arc<Self>) -> Option<Trial> {
        let mut state = self.0.lock();
        let due = state.last_failure.is_none_or(|last_failure| last_failure.elapsed() >= TRIAL_AFTER);
        if state.trial || !due {
            return None;
        }
        state.trial = true;
        Some(Trial(self.clone()))
    }
}

/// A request that is held although pods cannot be started.
pub(crate) struct Trial(Arc<StartFailures>);

impl Drop for Trial {
    fn drop(&mut self) {
        let mut state = self.0.0.lock();
        state.trial = false;
        state.last_failure = Some(Instant::now());
    }
}

/// Why the queue is rejected.
pub(crate) fn refused(kind: TroubleKind) -> Refused {
    match kind {
        TroubleKind::StartFailed => Refused::StartFailed,
        TroubleKind::StartTimeout => Refused::StartTimeout,
    }
}

fn reason(kind: TroubleKind) -> ReasonCode {
    match kind {
        TroubleKind::StartFailed => ReasonCode::StartFailed,
        TroubleKind::StartTimeout => ReasonCode::StartTimeout,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::moment::Moment;

    fn failure(text: &str) -> Trouble {
        Trouble { kind: TroubleKind::StartFailed, text: text.into(), since: Moment::from_unix_millis(0) }
    }

    #[tokio::test(start_paused = true)]
    async fn one_trial_runs_at_a_time_and_only_a_new_failure_rejects_it() {
        let troubled = Arc::<StartFailures>::default();
        assert_eq!(troubled.update(Some(&failure("a"))), Some(TroubleKind::StartFailed));
        assert!(troubled.trial().is_none(), "just heard");
        tokio::time::advance(TRIAL_AFTER).await;
        let trial = troubled.trial().unwrap();
        assert!(troubled.trial().is_none(), "one at a time");
        assert_eq!(troubled.update(Some(&failure("a"))), None, "the same again is no news");
        assert_eq!(troubled.update(Some(&failure("b"))), Some(TroubleKind::StartFailed));
        drop(trial);
        assert!(troubled.trial().is_none(), "just tried in vain");
        tokio::time::advance(TRIAL_AFTER).await;
        assert!(troubled.trial().is_some());
        assert_eq!(troubled.update(None), None);
    }
}
