//! One readiness probe, in the form that Knative's activator sends.

use crate::revision::pods::Pod;
use crate::revision::readiness::ProbeResult;
use crate::revision::{Revision, passthrough};
use bytes::Bytes;
use http::Request;
use http::header::{HOST, HeaderValue, USER_AGENT};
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

/// The most that is read of a response body: a word, or a mesh's error line.
const BODY_MAX: usize = 1024;

/// The timeout of probes outside the readiness schedule.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) fn request(revision: &Revision, pod: &Pod) -> Request<Body> {
    let mut request = to_address(revision, pod.address);
    pod.authorize(request.headers_mut());
    request
}

fn to_address(revision: &Revision, address: SocketAddr) -> Request<Body> {
    let mut request = Request::new(Body::empty());
    *request.uri_mut() = http::Uri::from_static("/healthz");
    revision.secure(request.extensions_mut(), address);
    let fields = request.headers_mut();
    if let Ok(host) = HeaderValue::from_str(&address.to_string()) {
        fields.insert(HOST, host);
    }
    fields.insert(USER_AGENT, HeaderValue::from_static("Knative-Activator-Probe"));
    fields.insert(headers::NETWORK_PROBE, HeaderValue::from_static("queue"));
    if !revision.is_passed_through() {
        return request;
    }
    let (mut parts, body) = request.into_parts();
    passthrough::mark(&mut parts, &revision.id);
    Request::from_parts(parts, body)
}

/// Probes a pod. An app without a sidecar would take a probe for a request, so
/// it only has to accept a connection.
pub(crate) async fn probe(revision: &Revision, pod: &Pod, timeout: Duration, worker: &Worker) -> ProbeResult {
    if pod.condition.has_sidecar() {
        return send(pod.address, request(revision, pod), timeout, worker).await;
    }
    match tokio::time::timeout(timeout, tokio::net::TcpStream::connect(pod.address)).await {
        Ok(Ok(_)) => ProbeResult { outcome: Answer::Passed, ..ProbeResult::failed() },
        _ => ProbeResult::failed(),
    }
}

/// Probes the sidecar at `address` once.
pub(crate) async fn over_http(
    revision: &Revision,
    address: SocketAddr,
    timeout: Duration,
    worker: &Worker,
) -> ProbeResult {
    send(address, to_address(revision, address), timeout, worker).await
}

async fn send(address: SocketAddr, request: Request<Body>, timeout: Duration, worker: &Worker) -> ProbeResult {
    let exchange = async {
        let mut delivery = Delivery::new(Repeat::AfterReuse);
        let sent = worker.pool().deliver(address, request, &mut delivery).await;
        let (parts, body) = sent.ok()?.into_parts();
        let body = read(body).await?;
        let outcome = Answer::new(parts.status.as_u16(), &body, parts.headers.contains_key(headers::PROXY));
        Some(ProbeResult { outcome, headers: parts.headers })
    };
    let result = tokio::select! {
        result = exchange => result,
        () = worker.wheel().sleep(timeout) => None,
    };
    result.unwrap_or_else(ProbeResult::failed)
}

/// Reads the start of a body. If that is all of it, the connection is pooled for the first request.
async fn read(mut body: Received) -> Option<Bytes> {
    let mut seen = Vec::new();
    while !body.is_end_stream() && seen.len() < BODY_MAX {
        match poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
            Some(Ok(frame)) => seen.extend_from_slice(frame.data_ref().map_or(&[][..], |data| data)),
            Some(Err(_)) => return None,
            None => break,
        }
    }
    if body.is_end_stream() {
        body.put_back();
    }
    Some(seen.into())
}
