//! Phase 6: decide whether a request goes to another pod.
//!
//! [`policy::admission::retry`] has the rule, and the pool has already made any retries at the same pod.
//!
//! - A request that did not reach the app is retried until its wait limit.
//! - A request that the app dropped is retried only if the pod then fails a probe. If the pod is alive, its sidecar has
//!   retried the request already.

use super::context::{RequestContext, Slot};
use super::upstream::{AttemptOutcome, UpstreamResponse};
use super::{admit, client, reject};
use crate::probing::ejection;
use http_proxy::admission::limiter::{Acquisition, Permit, RequeueCause};
use http_proxy::body::upload::Upload;
use http_proxy::server::refusal::Refusal;
use policy::admission::admit::PodKey;
use policy::admission::eject::FailureKind;
use policy::admission::retry::Failure;

/// What follows an attempt.
pub(super) enum Verdict {
    Respond(Box<UpstreamResponse>),
    Retry(Retry),
    Fail(Refusal),
}

/// Why a request goes back into the queue.
pub(super) enum Retry {
    /// The request did not reach the app. [`AttemptOutcome::NotServed`] explains the causes.
    NotServed(RequeueCause),
    /// The app dropped the request, and its pod then failed a probe.
    PodDied,
}

/// Decides what follows an attempt, and counts a failure of the pod towards its ejection.
pub(super) async fn classify(ctx: &mut RequestContext, pod: PodKey, outcome: AttemptOutcome) -> Verdict {
    if let Some(why) = why_no_response(&outcome) {
        ctx.session.telemetry.tried(Err(why));
    }
    let (verdict, pod_failure) = match outcome {
        AttemptOutcome::NotServed(cause) => return Verdict::Retry(Retry::NotServed(cause)),
        AttemptOutcome::Response { response, pod_failure } => (Verdict::Respond(Box::new(response)), pod_failure),
        AttemptOutcome::TimedOut(reason) => {
            // One route's short timeout must not eject a pod that other routes use.
            let pod_failure = if ctx.session.rule_with_timeouts().is_some() { None } else { Some(FailureKind::Late) };
            (Verdict::Fail(reject::timed_out(reason)), pod_failure)
        }
        AttemptOutcome::Error { refusal, pod_failure } => (Verdict::Fail(refusal), pod_failure),
    };
    let Some(failure) = pod_failure else { return verdict };
    // A slow or broken upload can make a healthy pod time out or close the connection.
    if failure != FailureKind::Unreachable && ctx.session.upload.as_ref().is_some_and(Upload::is_at_fault) {
        return verdict;
    }
    if !ctx.session.activator.shared.behavior.retry {
        return verdict;
    }
    let worker = &ctx.session.downstream.worker;
    ejection::record_failure(&ctx.revision, pod, failure, worker);

    // If the activator's own connection broke, the pool has made every retry that is allowed. One case is left: the
    // sidecar has responded that its connection to the app broke.
    let is_reset_by_app = failure == FailureKind::Reset && matches!(verdict, Verdict::Respond(_));
    if !is_reset_by_app {
        return verdict;
    }
    let repeat = ctx.request.repeat(ctx.session.activator.shared.config.compat);
    if !ctx.attempts.may_retry(Failure::Dropped { was_reused: false }, repeat, ctx.request.body.is_buffered()) {
        return verdict;
    }
    let is_alive = ejection::passes_probe(&ctx.revision, pod, worker).await;
    if is_alive { verdict } else { Verdict::Retry(Retry::PodDied) }
}

/// Gives up the slot, and puts the request back at its old position in the queue. A pod that is unreachable or dead
/// is ejected.
pub(super) fn requeue(ctx: &mut RequestContext, permit: Permit, why: Retry) {
    ctx.stop_watching_for_departure();
    let RequestContext { session, request, revision, admission, .. } = ctx;
    if permit.is_pinned() && matches!(why, Retry::NotServed(RequeueCause::Full)) {
        // It waits for the same pod again, and so is no load.
        admission.in_flight = None;
    } else if !revision.is_plain() && admission.in_flight.is_none() {
        // A request from the direct path enters the activator's queue now, so the activator must count it.
        admission.in_flight = Some(admit::count_requeued(session, revision).in_flight);
    }
    let pod = permit.pod();
    let worker = &session.downstream.worker;
    // The cause `Ejected` makes the limiter suspend the pod at once, so that the request cannot return to it.
    let cause = match why {
        Retry::NotServed(cause) => cause,
        Retry::PodDied => RequeueCause::Ejected,
    };
    if let Some(log) = &session.log {
        let state = match cause {
            RequeueCause::Gone => "is gone",
            RequeueCause::Full => "is full",
            RequeueCause::Ejected => "has failed",
        };
        log.step(format_args!("retrying the request, because the pod {state}"));
    }
    let position = permit.requeue(cause);
    match why {
        Retry::NotServed(RequeueCause::Ejected) => {
            ejection::record_failure(revision, pod, FailureKind::Unreachable, worker)
        }
        Retry::PodDied => ejection::confirm_dead(revision, pod, worker),
        Retry::NotServed(RequeueCause::Gone | RequeueCause::Full) => {}
    }
    // The limiter does not know the client of a request that a pod has handed back.
    if session.activator.shared.behavior.reorder_queue {
        position.identify(client::address(session, &request.head));
    }
    session.telemetry.queued();
    admission.slot = Slot::Requested(Acquisition::Wait(position));
}

/// Returns why an attempt got no response, for metrics and traces.
fn why_no_response(outcome: &AttemptOutcome) -> Option<&'static str> {
    Some(match outcome {
        AttemptOutcome::Response { .. } => return None,
        AttemptOutcome::NotServed(RequeueCause::Gone) => "the pod is gone",
        AttemptOutcome::NotServed(RequeueCause::Full) => "handed back: full",
        AttemptOutcome::NotServed(RequeueCause::Ejected) => "not sent",
        AttemptOutcome::TimedOut(reason) | AttemptOutcome::Error { refusal: Refusal { reason, .. }, .. } => {
            reason.name()
        }
    })
}
