//! The activator's request path, one file per phase.
//!
//! [`service`] takes a request from its connection, and passes it through these phases:
//!
//! 1. [`receive`] removes untrusted headers and responds to probes.
//! 2. [`route`] chooses the revision, and runs the matched rule's guards.
//! 3. [`admit`] counts the request, wakes the revision and requests a slot.
//! 4. [`queue`] waits for the slot.
//! 5. [`upstream`] makes one attempt at a pod.
//! 6. [`retry`] accepts the result, or sends the request back to phase 4.
//! 7. [`respond`] streams the response.
//!
//! [`forward`] is the loop over phases 4 to 7. Most HTTP/1 requests stay in their wire format and go through [`fast`]
//! instead, which runs the same phases for one attempt.

mod abandon;
mod access_log;
mod additional;
mod admit;
mod affinity;
mod audience;
mod auth;
mod client;
mod context;
mod directory;
mod edge;
mod fast;
mod guard;
mod guarded;
mod hold;
mod loops;
mod memory;
mod offer;
mod outcome;
mod parked;
mod probes;
mod queue;
mod receive;
mod reject;
mod respond;
mod retry;
mod route;
mod route_probe;
pub(crate) mod service;
mod small_body;
mod successor;
mod upstream;
mod waiting_page;
pub(crate) mod wake_limit;
mod wake_rules;

use crate::Listener;
use context::{InboundRequest, RequestContext, Session};
use http::Response;
use http_proxy::admission::limiter::Permit;
use http_proxy::body::Body;
use http_proxy::message::view::{HeaderValues, RequestHead};
use http_proxy::protocol::h1::OnUpgrade;
use policy::admission::retry::Repeat;
use retry::Verdict;
use upstream::AttemptOutcome;

/// Admits a request that has been routed. `Err` is the finished response, if routing or admission has produced one.
fn admit_routed(
    mut session: Session,
    routed: route::Outcome,
    head: &mut (impl RequestHead + HeaderValues),
) -> Result<Box<RequestContext>, Box<Response<Body>>> {
    let admitted = routed.and_then(|mut revision| {
        let admission = admit::admit(&mut session, &mut revision, head)?;
        Ok((admission, revision))
    });
    match admitted {
        Ok((admission, revision)) => Ok(RequestContext::new(session, revision, admission)),
        Err(response) => Err(Box::new(respond::finish(&mut session, *response))),
    }
}

/// Waits for a slot and sends the request, until an attempt is final.
async fn forward(mut ctx: Box<RequestContext>, mut request: Box<InboundRequest>) -> Response<Body> {
    loop {
        let acquired;
        (request, acquired) = queue::acquire(&mut ctx, request).await;
        // The attempt is boxed, so that a queued request does not carry the state of an attempt.
        let attempt = match acquired {
            Ok(mut permit) => Box::pin(async {
                let outcome = match ctx.session.activator.shared.listener {
                    Listener::Additional(_, port) => {
                        Box::pin(additional::send(&mut ctx, &request, &mut permit, port)).await
                    }
                    _ => upstream::send(&mut ctx, &request, &mut permit, None).await,
                };
                let compat = ctx.session.activator.shared.config.compat;
                let repeat = if request.is_buffered() { request.repeat(compat) } else { Repeat::Never };
                conclude(&mut ctx, permit, outcome, repeat, &mut request.upgrade).await
            }),
            Err(refusal) => return queue::give_up(&mut ctx, refusal),
        };
        if let Some(response) = attempt.await {
            return response;
        }
    }
}

/// Turns an attempt into the client's response, or requeues the request and returns `None`.
async fn conclude(
    ctx: &mut RequestContext,
    permit: Permit,
    outcome: AttemptOutcome,
    repeat: Repeat,
    upgrade: &mut Option<OnUpgrade>,
) -> Option<Response<Body>> {
    match retry::classify(ctx, permit.pod(), outcome, repeat).await {
        Verdict::Respond(response) => Some(respond::respond(ctx, permit, *response, upgrade.take())),
        Verdict::Fail(refusal) => Some(reject::reject(ctx, refusal)),
        Verdict::Retry(why) => {
            retry::requeue(ctx, permit, why);
            None
        }
    }
}
