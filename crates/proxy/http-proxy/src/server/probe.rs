//! Probe responses that both proxies share.

use crate::body::Body;
use crate::message::headers;
use crate::message::reason_code::ReasonCode;
use crate::server::refusal::Refusal;
use http::Response;
use http::header::HeaderValue;

/// Echoes the hash of an ingress probe. A probe without one is invalid.
pub fn ingress(hash: Option<&HeaderValue>) -> Response<Body> {
    let Some(hash) = hash.filter(|hash| !hash.is_empty()) else {
        let text = "a probe request must contain a non-empty \"K-Network-Hash\" header";
        return Refusal::because(ReasonCode::Malformed, text).response();
    };
    let mut response = Response::new(Body::empty());
    response.headers_mut().insert(headers::NETWORK_HASH, hash.clone());
    response
}
