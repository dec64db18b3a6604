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
//! [`attempt`] runs phases 4 to 7. A request that waits has no future: its connection keeps its [`RequestContext`], and
//! polls that.

mod abandon;
mod access_log;
mod additional;
mod admit;
mod affinity;
mod audience;
mod auth;
mod barred;
mod client;
mod context;
mod directory;
mod edge;
mod guard;
mod guarded;
mod hold;
mod loops;
mod memory;
mod offer;
mod outcome;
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
use context::{InboundRequest, RequestContext, Session, Slot};
use futures::future::Either;
use http_proxy::body::Body;
use http_proxy::message::headers;
use http_proxy::message::response::Reply;
use http_proxy::scheduling::in_place;
use http_proxy::server::handled::{Handled, Handling, HeldRequest};
use retry::Verdict;
use std::future::{Ready, poll_fn, ready};
use std::task::{Context, Poll};
use upstream::AttemptOutcome;

/// What follows admission. An attempt's future is boxed, so that a request which waits does not carry its state.
type Next = Either<Ready<Handled>, Handling>;

fn respond_now(reply: Reply<Body>) -> Next {
    Either::Left(ready(Handled::Reply(reply)))
}

/// Admits a request that has been routed.
#[inline]
fn admit_routed(mut session: Session, routed: route::Outcome, mut request: InboundRequest) -> Next {
    let admitted = routed.and_then(|mut revision| {
        let admission = admit::admit(&mut session, &mut revision, &mut request.head)?;
        Ok((admission, revision))
    });
    let mut ctx = match admitted {
        Ok((admission, revision)) => RequestContext::new(session, request, revision, admission),
        Err(response) => return respond_now(respond::finish(&mut session, *response)),
    };
    ctx.request.head.remove(headers::REVISION);
    if ctx.admission.slot.must_wait() { Either::Left(ready(hold(ctx))) } else { Either::Right(ctx.resume()) }
}

fn hold(mut ctx: Box<RequestContext>) -> Handled {
    queue::shrink(&ctx.session, &mut ctx.request);
    Handled::Held(ctx)
}

impl HeldRequest for RequestContext {
    fn poll_turn(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        queue::poll_acquire(self, cx).map(|acquired| self.admission.slot = Slot::Acquired(acquired.map_err(Box::new)))
    }

    fn resume(self: Box<Self>) -> Handling {
        in_place::pinned(|| attempt(self))
    }
}

/// Takes the request's slot, and sends the request once.
async fn attempt(mut ctx: Box<RequestContext>) -> Handled {
    let mut permit = match poll_fn(|cx| queue::poll_acquire(&mut ctx, cx)).await {
        Ok(permit) => permit,
        Err(refusal) => return Handled::Reply(queue::give_up(&mut ctx, refusal)),
    };
    // Whether the caller is barred can depend on the pod that it has waited for.
    if let Some(reason) = barred::reason(&ctx.session, &ctx.revision) {
        return Handled::Reply(reject::reject(&mut ctx, reason.into()));
    }
    // Each rare step is boxed, so that it does not enlarge every attempt's future.
    let classifying = {
        let outcome = match ctx.session.activator.shared.listener {
            Listener::Additional(_, port) => Box::pin(additional::send(&mut ctx, &mut permit, port)).await,
            _ => upstream::send(&mut ctx, &mut permit, None).await,
        };
        if let AttemptOutcome::Response { response, pod_failure: None } = outcome {
            return Handled::Reply(respond::respond(&mut ctx, permit, response));
        }
        Box::pin(retry::classify(&mut ctx, permit.pod(), outcome))
    };
    match classifying.await {
        Verdict::Respond(response) => Handled::Reply(respond::respond(&mut ctx, permit, *response)),
        Verdict::Fail(refusal) => Handled::Reply(reject::reject(&mut ctx, refusal)),
        Verdict::Retry(why) => {
            retry::requeue(&mut ctx, permit, why);
            hold(ctx)
        }
    }
}
