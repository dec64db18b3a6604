//! The fast path: the same phases for a request that stays in its wire format.
//! Probes, upgrades and gRPC calls never come here.
//!
//! Every request allocates this future, and glibc's thread cache serves only up
//! to 1,032 bytes, so the rare branches are boxed.

use super::abandon::AtApp;
use super::reject::Rejection;
use super::respond::Expected;
use super::{admit, queue, receive, reject, respond, upstream};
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

#[expect(clippy::manual_async_fn, reason = "`async fn` stores its arguments twice, enlarging the future")]
pub(super) fn proxy(
    sidecar: &Arc<Sidecar>,
    downstream: &Downstream,
    mut request: FastRequest,
) -> impl Future<Output = Option<Answered<Body>>> {
    async move {
        let mut ctx = receive::receive_fast(sidecar, downstream, &mut request);
        let outcome = 'fast: {
            let span = || admit::span(request.method(), request.header("accept"));
            if let Err(rejection) = admit::admit(&mut ctx, request.is_proxied(), false, span) {
                break 'fast Err(rejection);
            }
            if let Err(rejection) = queue::acquire(&mut ctx, &request).await {
                break 'fast Err(rejection);
            }
            ctx.telemetry.at_app_fast(&mut request, ctx.moment);
            let mut attempts = Attempts::default();
            let unsent = {
                let now = ctx.now;
                let mut awaited = Awaited::default();
                let at_app = AtApp { ctx: &mut ctx, call: &mut awaited };
                let result = {
                    let pool = downstream.worker.pool();
                    let call = pin!(pool.send_fast(sidecar.app.get(), request, &mut attempts, at_app.call, now));
                    at_app.ctx.within_deadlines(call).await
                };
                at_app.finish(&result);
                match result {
                    Ok(FastOutcome::Fast(response, home)) => {
                        return Some(Answered::Relay(respond::relay(ctx, response, home)));
                    }
                    Ok(FastOutcome::General(sent, _)) => break 'fast sent.map_err(Rejection::Upstream),
                    Ok(FastOutcome::NotSent(request)) => request,
                    Err(rejection) => break 'fast Err(rejection),
                }
            };
            Box::pin(upstream::send_unpooled(&mut ctx, unsent, attempts)).await
        };
        Some(Answered::Whole(Box::new(match outcome {
            Ok(response) => respond::respond(ctx, Expected::default(), response),
            Err(rejection) => reject::reject(ctx, rejection),
        })))
    }
}
