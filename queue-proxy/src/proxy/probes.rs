//! Responds to probes from kubelet, activators and the ingress.

use crate::sidecar::Sidecar;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::message::fields::{self, Fields};
use http_proxy::message::head::Probe;
use http_proxy::message::name::Name;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::{headers, offer};
use http_proxy::server::downstream::Downstream;
use http_proxy::server::probe;
use http_proxy::server::refusal::Refusal;
use runtime::clock;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The body of a passed probe. Probers expect this name of Knative's sidecar.
const READY_BODY: &[u8] = b"queue";
/// The longest that a probe may wait for a free slot.
const SLOT_WAIT_MAX: Duration = Duration::from_secs(30);

/// Responds to a probe. Probes are neither limited nor counted, and do not extend a drain.
pub(super) async fn respond(
    sidecar: &Sidecar,
    downstream: &Downstream,
    kind: &Probe,
    probe_headers: &Fields,
    offer: Option<&[u8]>,
) -> Response<Body> {
    downstream.note_activator();
    if sidecar.drain.is_draining() && !sidecar.is_last_resort.load(Ordering::Relaxed) {
        // A failed probe makes the prober stop sending traffic to this pod.
        return Refusal::new(ReasonCode::Draining).response();
    }
    match kind {
        Probe::Readiness => match requested_slot_wait(sidecar, probe_headers) {
            Some(timeout) => wait_for_free_slot(sidecar, downstream, timeout, offer.and_then(offer::waited)).await,
            None => readiness(sidecar, downstream).await,
        },
        Probe::Ingress { hash } => probe::ingress(hash.as_ref()),
        // This probe is meant for an activator, and has reached a sidecar instead.
        Probe::Activator => unexpected("activator"),
        Probe::Unexpected { value } => unexpected(value),
    }
}

/// Returns how long the probe asks to wait for a free slot. An activator sends such a probe to a full pod.
fn requested_slot_wait(sidecar: &Sidecar, probe_headers: &Fields) -> Option<Duration> {
    if !sidecar.settings.accept_offers {
        return None;
    }
    let millis = fields::text(probe_headers.get(Name::AwaitSlot)?)?.parse().ok()?;
    Some(Duration::from_millis(millis).min(SLOT_WAIT_MAX))
}

/// Responds with the number of free slots as soon as there is one, or when the timeout or a drain ends the wait. The
/// app is not probed, because the activator's next request shows whether the app works.
///
/// `waited` is how long the activator's next request has waited. That request's turn counts as one free slot.
async fn wait_for_free_slot(
    sidecar: &Sidecar,
    downstream: &Downstream,
    timeout: Duration,
    waited: Option<Duration>,
) -> Response<Body> {
    let mut turns = 0;
    if let Some(limiter) = &sidecar.limiter {
        tokio::select! {
            slots = limiter.await_offer(waited.map(|waited| clock::now() - waited)) => turns = slots.min(1),
            () = downstream.worker.wheel().sleep(timeout) => {}
            () = sidecar.connections.draining() => {}
        }
    }
    let mut response = Response::new(Body::full(Bytes::from_static(READY_BODY)));
    response.headers_mut().insert(headers::PROXY, HeaderValue::from_static(env!("CARGO_PKG_VERSION")));
    response.headers_mut().insert(headers::FREE, HeaderValue::from(sidecar.free_slots().max(turns)));
    response
}

/// Probes the app, and responds with 200 if it is ready and 503 otherwise.
async fn readiness(sidecar: &Sidecar, downstream: &Downstream) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    let probing = sidecar.probe(&downstream.worker);
    // Pooled connections may keep the app from accepting the probe's connection, so the pool closes them if the probe
    // stalls. The closure tells the pool that even a passed probe does not prove that the app accepted a connection.
    let is_ready = Box::pin(downstream.worker.pool().unblocking(sidecar.app.get(), probing, |_| false)).await;
    if is_ready {
        *response.body_mut() = Body::full(Bytes::from_static(READY_BODY));
        let plain = HeaderValue::from_static("text/plain; charset=utf-8");
        response.headers_mut().insert(CONTENT_TYPE, plain);
        if sidecar.is_last_resort.load(Ordering::Relaxed) {
            // An activator may learn of a pod's termination before its sidecar does, so a plain pass would not do.
            ReasonCode::Draining.set_header(response.headers_mut());
        }
    } else {
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    }
    if sidecar.settings.accept_offers {
        // This header tells the activator that it may make offers: requests that a full sidecar hands back.
        let version = HeaderValue::from_static(env!("CARGO_PKG_VERSION"));
        response.headers_mut().insert(headers::PROXY, version);
    }
    response
}

fn unexpected(value: &str) -> Response<Body> {
    Refusal::because(ReasonCode::Malformed, format!("unexpected probe header value: {value}")).response()
}
