//! Mesh passthrough, which lets the activator choose the pod inside a service mesh.
//!
//! The request names the private Service as its host, and a header tells the mesh to keep the pod address that the
//! activator has connected to.

use http_proxy::message::name::Name;
use http_proxy::message::request::RequestHead;
use model::revision::RevisionId;
use policy::discovery::names::passthrough_host;

/// Sets the passthrough header of a request to one of this revision's pods. The host is replaced only if a sidecar
/// restores it.
pub(crate) fn mark(head: &mut RequestHead, revision: &RevisionId, has_sidecar: bool) {
    if has_sidecar {
        head.address(passthrough_host(&revision.name, &revision.namespace).as_bytes());
    }
    // A value that the client has sent stays beside this one, as in Knative.
    head.append(Name::Passthrough, b"true");
}
