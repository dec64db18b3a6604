//! Recognises the kubelet where it calls from a link-local address, as under GKE Dataplane V2 or Istio's ambient mode.
//!
//! Such a caller is not a trusted peer. If it sends a secret from the pod's spec, it may probe and call the drain hook,
//! but it gains no other rights.

use http_proxy::message::fields::Fields;
use http_proxy::message::secret::Secret;
use std::net::IpAddr;

/// Returns whether `peer` has a link-local address and has sent `secret`.
pub(crate) fn is_link_local_caller(peer: IpAddr, secret: Option<&Secret>, headers: &Fields) -> bool {
    let is_link_local = match peer {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    is_link_local && secret.is_some_and(|secret| secret.is_in(headers))
}
