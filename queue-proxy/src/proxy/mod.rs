//! The sidecar's request path, with one file per phase.
//!
//! `proxy` below is the general path, which handles any request. `fast.rs` drives
//! the same phases for common HTTP/1.1 requests without building header maps.

mod admit;
mod context;
mod fast;
mod probes;
mod queue;
mod receive;
mod reject;
mod respond;
mod service;
mod settings;
mod upstream;
mod version;

pub(crate) use service::ProxyService;
pub(crate) use settings::ProxySettings;
pub(crate) use version::AppVersion;

use crate::sidecar::Sidecar;
use http::{Request, Response};
use observe::End;
use plumbing::body::Body;
use plumbing::body::incoming::Incoming;
use plumbing::server::downstream::Downstream;
use std::sync::Arc;

async fn proxy(sidecar: &Arc<Sidecar>, downstream: &Downstream, request: Request<Incoming>) -> Response<Body> {
    let (mut ctx, request, expected) = receive::receive(sidecar, downstream, request);
    if let Some(probe) = &request.head.probe {
        let response = probes::respond(sidecar, downstream, probe, &request.parts.headers).await;
        return ctx.telemetry.answers(response, End::Whole);
    }
    if let Err(rejection) = admit::admit(&mut ctx, request.head.proxied, request.head.kubelet_probe) {
        return reject::reject(ctx, rejection);
    }
    if let Err(rejection) = queue::acquire(&mut ctx).await {
        return reject::reject(ctx, rejection);
    }
    match upstream::send(&mut ctx, request).await {
        Ok(response) => respond::respond(ctx, expected, response),
        Err(rejection) => reject::reject(ctx, rejection),
    }
}
