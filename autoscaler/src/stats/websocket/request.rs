//! Responds to a probe, a request for another replica, or a WebSocket upgrade.

use crate::stats::forward::Owners;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HOST, HeaderMap, HeaderValue, SEC_WEBSOCKET_VERSION, USER_AGENT};
use http::{Request, Response};
use http_proxy::body::Body;
use http_proxy::protocol::websocket::accept::accept;

const KUBELET: &str = "kube-probe/";
const KUBELET_MARK: &str = "k-kubelet-probe";

/// The status is 101 if the connection becomes a WebSocket.
pub(super) fn respond<B>(request: &Request<B>, owners: &Owners) -> Response<Body> {
    let host = request.headers().get(HOST).and_then(|host| host.to_str().ok());
    let host = host.or(request.uri().authority().map(|authority| authority.as_str())).unwrap_or_default();
    // As in Knative, a probe passes whatever its host. The client of another replica retries without a 101.
    if is_of_kubelet(request.headers()) || owners.is_for_another(host) {
        return Response::new(Body::empty());
    }
    let status = match accept(request) {
        Ok(switch) => return switch.map(|()| Body::empty()),
        Err(status) => status,
    };
    let reason = status.canonical_reason().unwrap_or_default();
    let mut response = Response::new(Body::full(Bytes::from(format!("{reason}\n"))));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response.headers_mut().insert(SEC_WEBSOCKET_VERSION, HeaderValue::from_static("13"));
    response
}

pub(super) fn is_of_kubelet(fields: &HeaderMap) -> bool {
    let agent = fields.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(KUBELET.as_bytes()));
    agent || fields.get(KUBELET_MARK).is_some_and(|mark| !mark.is_empty())
}
