//! Sends one readiness probe, in the form that Knative's activator sends.

use crate::revision::pods::Pod;
use crate::revision::readiness::ProbeResult;
use crate::revision::{Revision, passthrough};
use bytes::Bytes;
use http::{HeaderMap, Method};
use http_body::Body as _;
use http_proxy::body::Body;
use http_proxy::client::Received;
use http_proxy::client::delivery::Delivery;
use http_proxy::message::name::Name;
use http_proxy::message::request::RequestHead;
use http_proxy::message::response::Reply;
use http_proxy::server::worker::Worker;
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
pub(crate) fn request(revision: &Revision, pod: &Pod) -> RequestHead {
    let mut head = request_to_address(revision, pod.address);
    pod.authorize(&mut head);
    head
}

/// Builds a probe request without a secret.
fn request_to_address(revision: &Revision, address: SocketAddr) -> RequestHead {
    let mut head = RequestHead::new(Method::GET, "/healthz");
    head.address(address.to_string().as_bytes());
    head.append(Name::UserAgent, b"Knative-Activator-Probe");
    head.append(Name::NetworkProbe, b"queue");
    if revision.uses_passthrough() {
        passthrough::mark(&mut head, &revision.id, true);
    }
    head
}

/// Sends a probe request to a pod's sidecar, and returns its response.
pub(super) async fn deliver(
    revision: &Revision,
    pod: &Pod,
    head: RequestHead,
    worker: &Worker,
) -> Option<Reply<Received>> {
    match &pod.callee {
        Some(sidecar) => sidecar.ask_on(worker, &head).await.ok(),
        None => deliver_to(revision, pod.address, head, worker).await,
    }
}

async fn deliver_to(
    revision: &Revision,
    address: SocketAddr,
    mut head: RequestHead,
    worker: &Worker,
) -> Option<Reply<Received>> {
    let mut delivery = Delivery { tls: revision.tls_for(address), ..Delivery::new(Repeat::AfterReuse) };
    worker.pool().forward(address, &mut head, Body::empty(), &mut delivery).await.ok()
}

/// Probes a pod once. An app without a sidecar would handle a probe like any request, so it only has to accept a
/// connection.
pub(crate) async fn to_pod(revision: &Revision, pod: &Pod, timeout: Duration, worker: &Worker) -> ProbeResult {
    if pod.condition.has_sidecar() {
        return result_of(deliver(revision, pod, request(revision, pod), worker), timeout, worker).await;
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
    result_of(deliver_to(revision, address, request_to_address(revision, address), worker), timeout, worker).await
}

async fn result_of(
    response: impl Future<Output = Option<Reply<Received>>>,
    timeout: Duration,
    worker: &Worker,
) -> ProbeResult {
    let exchange = async {
        let Reply { head, body } = response.await?;
        let body = read_body(body).await?;
        let outcome = Answer::new(head.status().as_u16(), &body, head.has(Name::Proxy));
        Some(ProbeResult { outcome, headers: head.to_map() })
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
