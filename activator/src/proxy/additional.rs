//! Phase 5 on an additional port, whose requests go to the app directly.

use super::context::{InboundRequest, RequestContext};
use super::upstream::{self, AttemptOutcome, Target};
use crate::probing::ejection;
use http_proxy::admission::limiter::{Permit, RequeueCause};
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::server::refusal::Refusal;

pub(super) async fn send(
    ctx: &mut RequestContext,
    request: &InboundRequest,
    permit: &mut Permit,
    port: u16,
) -> AttemptOutcome {
    let closed =
        || AttemptOutcome::Error(Refusal::because(ReasonCode::ConnectFailed, "the app's port is closed"), None);
    let Some(pod) = ctx.revision.pods.get(permit.pod()) else { return AttemptOutcome::NotServed(RequeueCause::Gone) };
    let Some((number, protocol)) = ctx.revision.additional_target(port, &pod.name) else { return closed() };
    let pod = pod.app_at(number);
    let outcome = upstream::send(ctx, request, permit, Some(&Target { pod, protocol })).await;
    if !matches!(outcome, AttemptOutcome::NotServed(RequeueCause::Ejected))
        || !ejection::passes_probe(&ctx.revision, permit.pod(), &ctx.session.downstream.worker).await
    {
        return outcome;
    }
    // The pod serves its main port, so it must not be ejected. It may have started just before the probe.
    if std::mem::replace(&mut ctx.found_port_closed, true) {
        closed()
    } else {
        AttemptOutcome::NotServed(RequeueCause::Gone)
    }
}
