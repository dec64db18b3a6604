//! Responds to probes from kubelet, activators and the ingress.

use crate::sidecar::Sidecar;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{HeaderMap, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::message::head::Probe;
use http_proxy::message::headers;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::probe;
use http_proxy::server::refusal::Refusal;
use std::time::Duration;

/// The longest that a probe may wait for a free slot.
const SLOT_WAIT_MAX: Duration = Duration::from_secs(30);

/// Probes are neither limited nor counted, and do not extend a drain.
pub(super) async fn respond(
    sidecar: &Sidecar,
    downstream: &Downstream,
    kind: &Probe,
    fields: &HeaderMap,
) -> Response<Body> {
    if sidecar.drain.is_draining() {
        // Makes the prober stop sending traffic here.
        return Refusal::new(ReasonCode::Draining).response();
    }
    match kind {
        Probe::Readiness => match slot_wait(sidecar, fields) {
            Some(timeout) => free_slot(sidecar, downstream, timeout).await,
            None => readiness(sidecar, downstream).await,
        },
        Probe::Ingress { hash } => probe::ingress(hash.as_ref()),
        Probe::Activator => unexpected("activator"),
        Probe::Unexpected { value } => unexpected(value),
    }
}

/// How long an activator that found this pod full will wait for a slot.
fn slot_wait(sidecar: &Sidecar, fields: &HeaderMap) -> Option<Duration> {
    if !sidecar.settings.offers {
        return None;
    }
    let millis = fields.get(headers::AWAIT_SLOT)?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_millis(millis).min(SLOT_WAIT_MAX))
}

/// A long poll that responds when a slot is free. The app is not probed, since the next offer tests
/// it.
async fn free_slot(sidecar: &Sidecar, downstream: &Downstream, timeout: Duration) -> Response<Body> {
    if let Some(limiter) = &sidecar.limiter {
        tokio::select! {
            _ = limiter.some_free() => {}
            () = downstream.worker.wheel().sleep(timeout) => {}
            () = sidecar.closing.draining() => {}
        }
    }
    let mut response = Response::new(Body::full(Bytes::from_static(b"queue")));
    let fields = response.headers_mut();
    fields.insert(headers::PROXY, HeaderValue::from_static(env!("CARGO_PKG_VERSION")));
    fields.insert(headers::FREE, HeaderValue::from(sidecar.free_slots()));
    response
}

async fn readiness(sidecar: &Sidecar, downstream: &Downstream) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    let probing = sidecar.probe(&downstream.worker);
    if Box::pin(downstream.worker.pool().unblocking(sidecar.app.get(), probing, |_| false)).await {
        *response.body_mut() = Body::full(Bytes::from_static(b"queue"));
        let plain = HeaderValue::from_static("text/plain; charset=utf-8");
        response.headers_mut().insert(CONTENT_TYPE, plain);
    } else {
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    }
    if sidecar.settings.offers {
        // Tells the activator that it may make offers.
        let version = HeaderValue::from_static(env!("CARGO_PKG_VERSION"));
        response.headers_mut().insert(headers::PROXY, version);
    }
    response
}

fn unexpected(value: &str) -> Response<Body> {
    Refusal::because(ReasonCode::Malformed, format!("unexpected probe header value: {value}")).response()
}
