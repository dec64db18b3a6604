//! The fast path: the same phases for a request that stays in its wire format.
//! Probes, upgrades and gRPC calls never come here.
//!
//! Every request allocates this future, and glibc's thread cache serves only up
//! to 1,032 bytes, so the rare branches are boxed.

use super::abandon::AbandonGuard;
use super::reject::Rejection;
use super::respond::Expected;
use super::{admit, queue, receive, reject, respond, upstream};
use crate::activity::Lifespan;
use crate::sidecar::Sidecar;
use http_proxy::body::Body;
use http_proxy::client::FastOutcome;
use http_proxy::client::delivery::Awaited;
use http_proxy::message::view::RequestHead;
use http_proxy::protocol::h1::{Answered, FastRequest};
use http_proxy::server::downstream::Downstream;
use policy::admission::retry::Attempts;
use std::pin::pin;
use std::sync::Arc;

/// Proxies one request. If no pooled connection can take the request, the general path's client sends it.
#[expect(clippy::manual_async_fn, reason = "`async fn` stores its arguments twice, enlarging the future")]
pub(super) fn proxy(
    sidecar: &Arc<Sidecar>,
    downstream: &Downstream,
    mut request: FastRequest,
) -> impl Future<Output = Option<Answered<Body>>> {
    async move {
        let mut ctx = receive::receive_fast(sidecar, downstream, &mut request);
        // A response that can stay in its wire format is returned from inside this block. The block's value is a
        // parsed response or a rejection, which the general path's code finishes.
        let outcome = 'fast: {
            let is_uncounted = false;
            if let Err(rejection) = admit::admit(&mut ctx, request.is_proxied(), is_uncounted, || lifespan(&request)) {
                break 'fast Err(rejection);
            }
            if let Err(rejection) = queue::acquire(&mut ctx, &request).await {
                break 'fast Err(rejection);
            }
            ctx.telemetry.at_app_fast(&mut request, ctx.moment);
            let mut attempts = Attempts::default();
            let unsent = if downstream.has_login() {
                request
            } else {
                let now = ctx.now;
                let mut awaited = Awaited::default();
                let guard = AbandonGuard { ctx: &mut ctx, call: &mut awaited };
                let result = {
                    let pool = downstream.worker.pool();
                    let call = pin!(pool.send_fast(sidecar.app.get(), request, &mut attempts, guard.call, now));
                    guard.ctx.within_deadlines(call).await
                };
                guard.disarm_unless_timed_out(&result);
                match result {
                    Ok(FastOutcome::Fast(response, home)) => {
                        return Some(Answered::Relay(respond::relay(ctx, response, home)));
                    }
                    Ok(FastOutcome::General(result, _)) => break 'fast result.map_err(Rejection::Upstream),
                    Ok(FastOutcome::NotSent(request)) => request,
                    Err(rejection) => break 'fast Err(rejection),
                }
            };
            Box::pin(upstream::send_unpooled(&mut ctx, unsent, attempts)).await
        };
        let response = match outcome {
            Ok(response) => respond::respond(ctx, Expected::default(), response),
            Err(rejection) => reject::reject(ctx, rejection),
        };
        Some(Answered::Whole(Box::new(response)))
    }
}

#[inline]
fn lifespan(request: &FastRequest) -> Lifespan {
    admit::lifespan(request.method(), request.header("accept"))
}
