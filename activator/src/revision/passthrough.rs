//! Mesh passthrough: the request names the private Service as its host, and a header makes the mesh keep
//! the pod address that we dialled.

use http::header::HeaderValue;
use http::request::Parts;
use http_proxy::message::headers::PASSTHROUGH;
use http_proxy::message::target;
use model::revision::RevisionId;
use policy::discovery::names::passthrough_host;

/// Marks a request to a pod of this revision.
pub(crate) fn mark(parts: &mut Parts, revision: &RevisionId) {
    let host = passthrough_host(&revision.name, &revision.namespace);
    if let Ok(host) = HeaderValue::from_str(&host) {
        target::to_host(parts, host);
    }
    // Appended beside a client's value, as in Knative.
    parts.headers.append(PASSTHROUGH, HeaderValue::from_static("true"));
}
