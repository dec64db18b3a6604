//! Phase 6: whether a request goes to another pod. [`policy::admission::retry`] has the rule, and the pool has made
//! the retries at the same pod.
//!
//! - A request that did not reach the app is retried until its wait limit.
//! - One that the app dropped is retried only if the pod then fails a probe. Otherwise the sidecar has retried it.

use super::context::{RequestContext, Slot};
use super::upstream::{AttemptOutcome, UpstreamResponse};
use super::{admit, reject};
use crate::probing::ejection;
use http_proxy::admission::limiter::{Acquisition, Permit, RequeueCause};
use http_proxy::body::upload::Upload;
use http_proxy::server::refusal::Refusal;
use policy::admission::admit::PodKey;
use policy::admission::eject::FailureKind;
use policy::admission::retry::{Failure, Repeat};

/// What follows an attempt.
pub(super) enum Verdict {
    Respond(Box<UpstreamResponse>),
    Retry(Retry),
    Fail(Refusal),
}

/// Why a request goes back into the queue.
pub(super) enum Retry {
    NotServed(RequeueCause),
    PodDied,
}

/// Applies the rules, and reports a pod that is at fault for ejection. `repeat` is `Never` unless the body is buffered.
pub(super) async fn classify(
    ctx: &mut RequestContext,
    pod: PodKey,
    outcome: AttemptOutcome,
    repeat: Repeat,
) -> Verdict {
    ctx.session.telemetry.tried(summary(&outcome));
    let (verdict, failure) = match outcome {
        AttemptOutcome::NotServed(why) => return Verdict::Retry(Retry::NotServed(why)),
        AttemptOutcome::Response(response, failure) => (Verdict::Respond(response), failure),
        AttemptOutcome::TimedOut(reason) => {
            // One route's short timeout must not eject a pod that other routes use.
            let failure = ctx.session.rule_with_timeouts().is_none().then_some(FailureKind::Late);
            (Verdict::Fail(reject::timed_out(reason)), failure)
        }
        AttemptOutcome::Error(refusal, failure) => (Verdict::Fail(refusal), failure),
    };
    // A pod that waited for a slow or broken upload may time out or close the connection.
    let is_clients_fault = || ctx.session.upload.as_ref().is_some_and(Upload::is_at_fault);
    let failure = failure.filter(|kind| *kind == FailureKind::Unreachable || !is_clients_fault());
    let Some(failure) = failure else { return verdict };
    if !ctx.session.activator.shared.behavior.retry {
        return verdict;
    }
    let worker = &ctx.session.downstream.worker;
    ejection::record_failure(&ctx.revision, pod, failure, worker);
    // The pool has counted a connection of ours that broke, but not one of the sidecar's.
    let is_apps_reset = failure == FailureKind::Reset && matches!(verdict, Verdict::Respond(_));
    // The probe is rare, so it is boxed.
    if is_apps_reset
        && ctx.attempts.may_retry(Failure::Dropped { was_reused: false }, repeat, true)
        && !Box::pin(ejection::passes_probe(&ctx.revision, pod, worker)).await
    {
        return Verdict::Retry(Retry::PodDied);
    }
    verdict
}

/// Returns the slot, and puts the request back at its old position in the queue.
pub(super) fn requeue(ctx: &mut RequestContext, permit: Permit, why: Retry) {
    ctx.client_stayed();
    let RequestContext { session, revision, admission, .. } = ctx;
    // A request from the direct path is in our queue now, so we must count it.
    if revision.plain.is_none() {
        admission.in_flight.get_or_insert_with(|| admit::count(session, revision, || None).0);
    }
    let pod = permit.pod();
    let worker = &session.downstream.worker;
    let position = permit.requeue(match why {
        Retry::NotServed(why) => why,
        Retry::PodDied => RequeueCause::Ejected,
    });
    match why {
        Retry::NotServed(RequeueCause::Ejected) => {
            ejection::record_failure(revision, pod, FailureKind::Unreachable, worker)
        }
        Retry::PodDied => ejection::confirm_dead(revision, pod, worker),
        Retry::NotServed(RequeueCause::Gone | RequeueCause::Full) => {}
    }
    session.telemetry.queued();
    admission.slot = Slot::Requested(Acquisition::Wait(position));
}

/// The response status, or why there is none, for metrics and traces.
fn summary(outcome: &AttemptOutcome) -> Result<u16, &'static str> {
    match outcome {
        AttemptOutcome::Response(upstream, _) => Ok(upstream.response.status().as_u16()),
        AttemptOutcome::NotServed(RequeueCause::Gone) => Err("the pod is gone"),
        AttemptOutcome::NotServed(RequeueCause::Full) => Err("handed back: full"),
        AttemptOutcome::NotServed(RequeueCause::Ejected) => Err("not sent"),
        AttemptOutcome::TimedOut(reason) | AttemptOutcome::Error(Refusal { reason, .. }, _) => Err(reason.name()),
    }
}
