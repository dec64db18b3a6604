//! Mesh passthrough, which lets the activator choose the pod inside a service mesh.
//!
//! The request names the private Service as its host, and a header tells the mesh to keep the pod address that the
//! activator has connected to.

use http::header::HeaderValue;
use http::request::Parts;
use http_proxy::message::headers::PASSTHROUGH;
use http_proxy::message::target;
use model::revision::RevisionId;
use policy::discovery::names::passthrough_host;

/// Sets the host and the passthrough header of a request to one of this revision's pods.
pub(crate) fn mark(parts: &mut Parts, revision: &RevisionId) {
    let host = passthrough_host(&revision.name, &revision.namespace);
    if let Ok(host) = HeaderValue::from_str(&host) {
        target::to_host(parts, host);
    }
    // A value that the client has sent stays beside this one, as in Knative.
    parts.headers.append(PASSTHROUGH, HeaderValue::from_static("true"));
}
