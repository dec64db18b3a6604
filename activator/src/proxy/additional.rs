//! Phase 5 for a request on an additional port, which bypasses the sidecar and goes to another port of the app.

use super::context::RequestContext;
use super::upstream::{self, AdditionalTarget, AttemptOutcome};
use crate::probing::ejection;
use http_proxy::admission::limiter::{Permit, RequeueCause};
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::server::refusal::Refusal;

/// Makes one attempt at the app's port that the additional port `port` leads to.
pub(super) async fn send(ctx: &mut RequestContext, permit: &mut Permit, port: u16) -> AttemptOutcome {
    let Some(pod) = ctx.revision.pod_of(permit) else { return AttemptOutcome::NotServed(RequeueCause::Gone) };
    let Some((app_port, protocol)) = ctx.revision.additional_target(port, &pod.name) else { return port_closed() };
    let pod = pod.app_at(app_port);
    let outcome = upstream::send(ctx, permit, Some(&AdditionalTarget { pod, protocol })).await;
    if !is_connect_failure(&outcome) {
        return outcome;
    }

    // This outcome would eject the pod, so it stands only if the main port fails too.
    let serves_main_port = ejection::passes_probe(&ctx.revision, permit.pod(), &ctx.session.downstream.worker).await;
    if !serves_main_port {
        return outcome;
    }
    if ctx.found_port_closed {
        return port_closed();
    }
    // The app may have started just before the probe, so the request is requeued once. The cause `Gone` does
    // that without ejecting the pod.
    ctx.found_port_closed = true;
    AttemptOutcome::NotServed(RequeueCause::Gone)
}

fn is_connect_failure(outcome: &AttemptOutcome) -> bool {
    matches!(outcome, AttemptOutcome::NotServed(RequeueCause::Ejected))
}

fn port_closed() -> AttemptOutcome {
    let refusal = Refusal::because(ReasonCode::ConnectFailed, "the app's port is closed");
    AttemptOutcome::Error { refusal, pod_failure: None }
}
