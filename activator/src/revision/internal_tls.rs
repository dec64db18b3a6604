//! TLS from the activator to pods, for Knative's setting `system-internal-tls`.
//!
//! The port decides whether a connection is encrypted, so the setting can change while requests are in flight.

use http_proxy::net::tls::upstream::{Roots, UpstreamTls};
use model::revision::RevisionId;
use std::sync::Arc;

/// The TLS ports of a sidecar and of a private Service.
pub(super) const PORTS: [u16; 2] = [8112, 443];

/// Returns the TLS settings for a revision's pods. A sidecar's certificate has two names: `server_name`, which all
/// sidecars share, and `identity`, which names the namespace.
pub(crate) fn of(revision: &RevisionId, roots: &Roots) -> Arc<UpstreamTls> {
    let identity = format!("kn-user-{}", revision.namespace);
    Arc::new(UpstreamTls { roots: roots.clone(), server_name: "data-plane.knative.dev", identity })
}
