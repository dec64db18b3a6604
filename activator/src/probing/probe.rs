//! Sends one readiness probe, in the form that Knative's activator sends.

use crate::revision::pods::Pod;
use crate::revision::readiness::ProbeResult;
use crate::revision::{Revision, passthrough};
use bytes::Bytes;
use http::Request;
use http::header::{HOST, HeaderMap, HeaderValue, USER_AGENT};
use http_proxy::body::Body;
use http_proxy::client::Received;
use http_proxy::client::delivery::Delivery;
use http_proxy::message::headers;
use http_proxy::server::worker::Worker;
use hyper::body::Body as _;
use policy::admission::retry::Repeat;
use policy::discovery::probing::Answer;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

/// The number of bytes after which a response body is not read further. A probe's response holds one word, or a
/// mesh's error line.
const BODY_MAX: usize = 1024;

/// The timeout of probes outside the readiness schedule.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(1);

/// Builds a probe request for a pod, with the pod's secret.
pub(crate) fn request(revision: &Revision, pod: &Pod) -> Request<Body> {
    let mut request = request_to_address(revision, pod.address);
    pod.authorize(request.headers_mut());
    request
}

/// Builds a probe request without a secret.
fn request_to_address(revision: &Revision, address: SocketAddr) -> Request<Body> {
    let mut request = Request::new(Body::empty());
    *request.uri_mut() = http::Uri::from_static("/healthz");
    revision.set_tls(request.extensions_mut(), address);
    let fields = request.headers_mut();
    if let Ok(host) = HeaderValue::from_str(&address.to_string()) {
        fields.insert(HOST, host);
    }
    fields.insert(USER_AGENT, HeaderValue::from_static("Knative-Activator-Probe"));
    fields.insert(headers::NETWORK_PROBE, HeaderValue::from_static("queue"));
    if !revision.uses_passthrough() {
        return request;
    }
    let (mut parts, body) = request.into_parts();
    passthrough::mark(&mut parts, &revision.id);
    Request::from_parts(parts, body)
}

/// Probes a pod once. An app without a sidecar would handle a probe like any request, so it only has to accept a
/// connection.
pub(crate) async fn to_pod(revision: &Revision, pod: &Pod, timeout: Duration, worker: &Worker) -> ProbeResult {
    if pod.condition.has_sidecar() {
        return send(pod.address, request(revision, pod), timeout, worker).await;
    }
    match tokio::time::timeout(timeout, tokio::net::TcpStream::connect(pod.address)).await {
        Ok(Ok(_)) => ProbeResult { outcome: Answer::Passed, headers: HeaderMap::new() },
        _ => ProbeResult::failed(),
    }
}

/// Probes the sidecar at `address` once, without a pod's secret.
pub(crate) async fn to_address(
    revision: &Revision,
    address: SocketAddr,
    timeout: Duration,
    worker: &Worker,
) -> ProbeResult {
    send(address, request_to_address(revision, address), timeout, worker).await
}

async fn send(address: SocketAddr, request: Request<Body>, timeout: Duration, worker: &Worker) -> ProbeResult {
    let exchange = async {
        let mut delivery = Delivery::new(Repeat::AfterReuse);
        let sent = worker.pool().deliver(address, request, &mut delivery).await;
        let (parts, body) = sent.ok()?.into_parts();
        let body = read_body(body).await?;
        let is_from_zeroscale = parts.headers.contains_key(headers::PROXY);
        let outcome = Answer::new(parts.status.as_u16(), &body, is_from_zeroscale);
        Some(ProbeResult { outcome, headers: parts.headers })
    };
    let result = tokio::select! {
        result = exchange => result,
        () = worker.wheel().sleep(timeout) => None,
    };
    result.unwrap_or_else(ProbeResult::failed)
}

/// Reads a body up to about [`BODY_MAX`]. If the body ends there, its connection returns to the pool, where the pod's
/// first request can use it.
async fn read_body(mut body: Received) -> Option<Bytes> {
    let mut bytes = Vec::new();
    while !body.is_end_stream() && bytes.len() < BODY_MAX {
        match poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
            Some(Ok(frame)) => {
                if let Some(data) = frame.data_ref() {
                    bytes.extend_from_slice(data);
                }
            }
            Some(Err(_)) => return None,
            None => break,
        }
    }
    if body.is_end_stream() {
        body.put_back();
    }
    Some(bytes.into())
}
