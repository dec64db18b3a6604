//! The sidecar's request path, with one file per phase.
//!
//! A *slot* is the app's capacity for one concurrent request. An *offer* is a request that an activator wants served at
//! once, or next if it has waited longer than the direct requests here. If the sidecar cannot do that, it *hands the
//! offer back*, and the activator tries another pod.

mod abandon;
mod admit;
mod app_exit;
mod context;
mod probes;
mod queue;
mod receive;
mod reject;
mod respond;
mod service;
mod settings;
mod small_body;
mod upstream;
mod version;

pub(crate) use service::ProxyService;
pub(crate) use settings::ProxySettings;
pub(crate) use version::AppVersion;

use crate::sidecar::Sidecar;
use http_proxy::body::incoming::Incoming;
use http_proxy::message::grpc_status;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::handled::Handled;
use http_proxy::server::refusal::{self, Refusal};
use reject::Rejection;
use request_telemetry::End;
use std::future::Future;
use std::sync::Arc;

/// Takes one request through the phases: receive, admit, queue, upstream, and then respond or reject.
#[expect(clippy::manual_async_fn, reason = "`async fn` stores its arguments twice, enlarging the future")]
fn proxy(
    sidecar: Arc<Sidecar>,
    downstream: Arc<Downstream>,
    mut head: RequestHead,
    body: Incoming,
) -> impl Future<Output = Handled> {
    async move {
        let wants_grpc_errors = sidecar.settings.grpc_errors && grpc_status::is_call(&head);
        let finish = |reply| Handled::Reply(if wants_grpc_errors { refusal::as_grpc(reply) } else { reply });
        let (mut ctx, mut request) = receive::receive(&sidecar, &downstream, &mut head, body);
        if let Some(probe) = &request.probe {
            let response = Box::pin(probes::respond(&sidecar, &downstream, probe, &head, ctx.offer.as_deref())).await;
            return finish(ctx.telemetry.answers(response, End::Whole).into());
        }
        let outcome = 'sent: {
            if small_body::is_awaited(&ctx, &head, &request)
                && let Err(rejection) = Box::pin(small_body::wait(&mut ctx, &mut request)).await
            {
                break 'sent Err(rejection);
            }
            if let Err(rejection) = admit::admit(&mut ctx, &head, &request) {
                break 'sent Err(rejection);
            }
            if let Err(rejection) = queue::acquire(&mut ctx, &mut head).await {
                break 'sent Err(rejection);
            }
            upstream::send(&mut ctx, &mut head, &mut request).await
        };
        finish(match outcome {
            Ok(reply) => respond::respond(ctx, request, reply),
            // A timeout of the request's body is the real cause of whichever error followed.
            Err(_) if request.upload.is_some_and(|upload| upload.has_timed_out()) => {
                reject::reject(ctx, Rejection::Refused(Refusal::new(ReasonCode::BodyTimeout).closing()))
            }
            Err(rejection) => reject::reject(ctx, rejection),
        })
    }
}
