//! Converts our error responses to gRPC's trailers-only form: status 200, with the outcome in
//! `grpc-status`.

use crate::body::Body;
use crate::message::headers::{HANDBACK, REASON};
use crate::message::reason_code::ReasonCode;
use http::header::{CONNECTION, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};

const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
const GRPC_MESSAGE: HeaderName = HeaderName::from_static("grpc-message");
/// The `grpc-status` of a cut call whose reason has none of its own.
const UNKNOWN: &str = "2";

/// True for the head of a gRPC call, and for that of its response.
pub fn is_call(fields: &HeaderMap) -> bool {
    let of_grpc = |value: &HeaderValue| {
        let rest = value.as_bytes().strip_prefix(b"application/grpc");
        rest.is_some_and(|rest| matches!(rest.first(), None | Some(b'+' | b';')))
    };
    fields.get(CONTENT_TYPE).is_some_and(of_grpc)
}

/// The `grpc-status` in these fields. Anything but the defined codes 0 to 16 is UNKNOWN (2).
pub fn code(fields: &HeaderMap) -> Option<u8> {
    let code = fields.get(GRPC_STATUS)?.to_str().ok().and_then(|text| text.parse().ok());
    Some(code.filter(|code| *code <= 16).unwrap_or(2))
}

/// Converts an error response of ours. Handbacks and upstream responses are unchanged.
pub fn instead_of(response: Response<Body>) -> Response<Body> {
    let fields = response.headers();
    let Some(reason) = fields.get(REASON).and_then(|name| ReasonCode::from_name(name.as_bytes())) else {
        return response;
    };
    if reason.grpc_status().is_none() || fields.contains_key(HANDBACK) || is_call(fields) {
        return response;
    }
    let (mut head, body) = response.into_parts();
    head.status = StatusCode::OK;
    let fields = &mut head.headers;
    for name in [CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS, CONNECTION] {
        fields.remove(name);
    }
    fields.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    add(fields, reason);
    Response::from_parts(head, body.emptied())
}

/// The trailers of a call that was cut after its response had begun.
pub(crate) fn trailers_of_cut_call(reason: ReasonCode) -> HeaderMap {
    let mut fields = HeaderMap::new();
    reason.set_header(&mut fields);
    add(&mut fields, reason);
    fields
}

fn add(fields: &mut HeaderMap, reason: ReasonCode) {
    fields.insert(GRPC_STATUS, HeaderValue::from_static(reason.grpc_status().unwrap_or(UNKNOWN)));
    fields.insert(GRPC_MESSAGE, HeaderValue::from_static(reason.text()));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::refusal::Refusal;

    #[test]
    fn calls_are_known_by_their_content_type() {
        for (text, is) in [
            ("application/grpc", true),
            ("application/grpc+proto", true),
            ("application/grpc;charset=utf-8", true),
            ("application/grpc-web", false),
            ("text/plain", false),
        ] {
            let fields = [(CONTENT_TYPE, HeaderValue::from_static(text))].into_iter().collect();
            assert_eq!(is_call(&fields), is, "{text}");
        }
    }

    #[test]
    fn each_reason_has_a_status_and_what_is_not_ours_stays() {
        for &reason in ReasonCode::ALL {
            let response = instead_of(Refusal::new(reason).response());
            if reason.grpc_status().is_none() {
                assert!(response.status() == reason.status() && !response.headers().contains_key(GRPC_STATUS));
                continue;
            }
            assert_eq!(response.status(), StatusCode::OK);
            assert!(response.headers()[GRPC_STATUS] != "0" && response.headers()[REASON] == reason.name());
        }
        let mut app = Response::new(Body::empty());
        *app.status_mut() = StatusCode::NOT_FOUND;
        assert_eq!(instead_of(app).status(), StatusCode::NOT_FOUND);
        let mut back = Refusal::new(ReasonCode::QueueFull).response();
        back.headers_mut().insert(HANDBACK, HeaderValue::from_static("n full"));
        assert_eq!(instead_of(back).status(), StatusCode::SERVICE_UNAVAILABLE);
    }
}
