//! Responds to a probe, a request for another replica, or a WebSocket upgrade.

use crate::stats::forward::Owners;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HOST, HeaderMap, HeaderValue, SEC_WEBSOCKET_VERSION, USER_AGENT};
use http::{Request, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::protocol::websocket::accept::accept;

/// The start of the `User-Agent` of the kubelet's probes.
const KUBELET_USER_AGENT: &str = "kube-probe/";
/// The header with which Knative marks the kubelet's probes.
const KUBELET_PROBE_HEADER: &str = "k-kubelet-probe";

/// Returns the response to a request. Its status is 101 if the connection becomes a WebSocket.
pub(super) fn respond<B>(request: &Request<B>, owners: &Owners) -> Response<Body> {
    // As in Knative, a probe succeeds whatever its host is.
    if is_kubelet_probe(request.headers()) {
        return Response::new(Body::empty());
    }
    // A client that wants another replica gets 200 instead of 101, which makes it retry.
    if owners.is_remote_bucket_host(host(request)) {
        return Response::new(Body::empty());
    }
    match accept(request) {
        Ok(upgrade) => upgrade.map(|()| Body::empty()),
        Err(status) => reject_handshake(status),
    }
}

pub(super) fn is_kubelet_probe(headers: &HeaderMap) -> bool {
    let has_kubelet_agent =
        headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(KUBELET_USER_AGENT.as_bytes()));
    has_kubelet_agent || headers.get(KUBELET_PROBE_HEADER).is_some_and(|value| !value.is_empty())
}

/// Returns the `Host` header, or else the authority of the URI, or else an empty string.
fn host<B>(request: &Request<B>) -> &str {
    let header = request.headers().get(HOST).and_then(|host| host.to_str().ok());
    let authority = request.uri().authority().map(|authority| authority.as_str());
    header.or(authority).unwrap_or_default()
}

fn reject_handshake(status: StatusCode) -> Response<Body> {
    let reason = status.canonical_reason().unwrap_or_default();
    let mut response = Response::new(Body::full(Bytes::from(format!("{reason}\n"))));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response.headers_mut().insert(SEC_WEBSOCKET_VERSION, HeaderValue::from_static("13"));
    response
}
