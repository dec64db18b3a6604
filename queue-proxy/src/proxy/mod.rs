//! The sidecar's request path, with one file per phase.
//!
//! `proxy` below is the general path, which handles any request. `fast.rs` drives
//! the same phases for common HTTP/1.1 requests without building header maps.
//!
//! A *slot* is the app's capacity for one concurrent request. An *offer* is a request that an activator wants served at
//! once, or next if it has waited longer than the direct requests here. If the sidecar cannot do that, it *hands the
//! offer back*, and the activator tries another pod.

mod abandon;
mod admit;
mod app_exit;
mod context;
mod fast;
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

use crate::activity::Lifespan;
use crate::sidecar::Sidecar;
use http::header::ACCEPT;
use http::{HeaderValue, Request, Response, request};
use http_proxy::body::Body;
use http_proxy::body::incoming::Incoming;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::refusal::Refusal;
use observe::End;
use receive::Arrival;
use respond::Expected;
use std::sync::Arc;

/// Takes one request through the phases: receive, admit, queue, upstream, and then respond or reject.
async fn proxy(sidecar: &Arc<Sidecar>, downstream: &Downstream, request: Request<Incoming>) -> Response<Body> {
    if receive::bypasses_activator(sidecar, request.headers()) {
        return Refusal::new(ReasonCode::InternalPort).closing().response();
    }
    let Arrival { mut ctx, mut request, expected } = receive::receive(sidecar, downstream, request);
    if let Some(probe) = &request.head.probe {
        let response = probes::respond(sidecar, downstream, probe, &request.parts.headers, ctx.offer.as_deref()).await;
        return ctx.telemetry.answers(response, End::Whole);
    }
    let upload = request.upload.clone();
    let outcome = 'sent: {
        if small_body::is_awaited(&ctx, &request)
            && let Err(rejection) = Box::pin(small_body::wait(&mut ctx, &mut request)).await
        {
            break 'sent Err(rejection);
        }
        if let Err(rejection) =
            admit::admit(&mut ctx, request.head.proxied, request.is_uncounted, || lifespan(&request.parts, &expected))
        {
            break 'sent Err(rejection);
        }
        if let Err(rejection) = queue::acquire(&mut ctx, &request.parts).await {
            break 'sent Err(rejection);
        }
        upstream::send(&mut ctx, request).await
    };
    match outcome {
        Ok(response) => {
            if let Some(upload) = &upload {
                upload.response_began();
            }
            respond::respond(ctx, expected, response)
        }
        // A timeout of the request's body is the real cause of whichever error followed.
        Err(_) if upload.is_some_and(|upload| upload.has_timed_out()) => {
            ctx.note_client_stayed();
            ctx.telemetry.answers(Refusal::new(ReasonCode::BodyTimeout).closing().response(), End::Whole)
        }
        Err(rejection) => reject::reject(ctx, rejection),
    }
}

#[inline]
fn lifespan(parts: &request::Parts, expected: &Expected) -> Lifespan {
    if expected.upgrade.is_some() {
        return Lifespan::Endless;
    }
    admit::lifespan(&parts.method, parts.headers.get(ACCEPT).map(HeaderValue::as_bytes))
}
